"""The evidence after a clean-up of Docker configs, and after a restore of the swarm."""

import json
import signal
from contextlib import closing

import pytest

from bridge.model.text.times import parse_seconds, timestamp
from tests.support.lab import Lab
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery


def _set_up(lab):
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})


def _start(lab, host, role, file=None):
    lab.settings(audit={"file": str(lab.folder / f"{file or host}.jsonl")})
    bridge = lab.start(BRIDGE_HOST=host)
    bridge.wait_for(role)
    return bridge


def _records(bridge):
    return [line["record"] for line in bridge.lines("audit")]


def _rotate(lab, bridge, version):
    lab.rotate("db")
    eventually(
        lambda: ("good", version) in {(r["act"], r.get("version")) for r in _records(bridge)}
    )


def _clean_up(lab):
    for config in lab.swarm.call("GET", "/configs"):
        if lab.prefix in config["Spec"]["Name"]:
            lab.swarm.call("DELETE", f"/configs/{config['ID']}")


def _report(lab, files, *arguments, code):
    paths = (str(lab.folder / f"{file}.jsonl") for file in files)
    return lab.cli("evidence", "--report", *paths, *arguments, code=code)


def _assert_loss_is_reported(lab, files, bridge):
    """Assert the time of the loss, the version in use, and a whole period after the loss."""
    at = _records(bridge)[0]["at"]
    page = _report(lab, files, code=4)
    assert page.count("**Not verified:**") == 1
    assert f"**Not verified:** at {at} " in page
    assert "oldest version in use is 3" in page
    assert "crash" not in page
    later = _report(lab, files, "--since", timestamp(parse_seconds(at) + 1), code=0)
    assert "Evidence: whole." in later
    return page


@pytest.mark.parametrize("shared", [None, pytest.param("a", marks=pytest.mark.acceptance)])
def test_a_standby_that_leads_after_a_clean_up_records_the_loss(lab, shared):
    _set_up(lab)
    a = _start(lab, "a", "leads")
    _rotate(lab, a, 1)
    assert a.stop() == 0
    b = _start(lab, "b", "leads", shared)
    a = _start(lab, "a", "stands_by")
    _rotate(lab, b, 2)

    b.signal(signal.SIGSTOP)  # so that the standby notices first
    _clean_up(lab)
    a.wait_for("leads")
    b.kill()
    lab.cli("resume")
    _rotate(lab, a, 3)
    assert a.stop() == 0

    page = _assert_loss_is_reported(lab, ["a"], a)
    if not shared:
        page = _assert_loss_is_reported(lab, ["a", "b"], a)
    assert "- Rotations: 2 (2 good)." in page
    assert page.count(" s) | good") == 2  # each overlap has ended


def test_only_a_leader_that_outlasts_a_clean_up_keeps_the_chain_whole(lab):
    _set_up(lab)
    a = _start(lab, "a", "leads")
    _rotate(lab, a, 1)
    _clean_up(lab)
    lease = json.dumps({"name": [f"vault-bridge.{lab.name('bridge')}.leader"]})
    eventually(lambda: lab.swarm.call("GET", "/configs", filters=lease))
    a.wait_for("held", reason="StateLost")
    lab.cli("resume")
    eventually(lambda: "Evidence: whole." in _report(lab, ["a"], code=None))
    assert a.stop() == 0

    # The next bridge has no file, and finds a state config.
    _clean_up(lab)
    lab.cli("resume")
    b = _start(lab, "b", "leads")
    b.wait_for("audit")
    assert b.stop() == 0
    for files in (["b"], ["a", "b"]):
        assert "the state config was lost" in _report(lab, files, code=4)


@pytest.mark.acceptance
@pytest.mark.parametrize(("leader", "removes_state"), [("a", False), ("a", True), ("b", False)])
def test_a_swarm_that_is_restored_from_a_backup(tmp_path, own_swarm, vault, leader, removes_state):
    """Only b has records from after the backup, so only b can notice the restore by itself."""
    with closing(Lab(tmp_path, own_swarm, vault)) as lab:
        _set_up(lab)
        a = _start(lab, "a", "leads")
        _rotate(lab, a, 1)
        assert a.stop() == 0
        own_swarm.back_up()
        b = _start(lab, "b", "leads")
        _rotate(lab, b, 2)
        assert b.stop() == 0

        own_swarm.restore()
        assert lab.versions("db") == {1}
        assert "as after a restore" in _report(lab, ["a", "b"], code=4)
        lab.rotate("db")
        if removes_state:
            own_swarm.call("DELETE", f"/configs/vault-bridge.{lab.name('bridge')}.state")
        bridge = _start(lab, leader, "leads")
        if removes_state:
            lab.cli("resume")
        bridge.wait_for("good", version=3)
        assert bridge.stop() == 0

        assert ("state_lost" in _records(bridge)[0]) == (leader == "b" or removes_state)
        if removes_state:
            _assert_loss_is_reported(lab, ["a"], bridge)
        assert "- Rotations: 2 (2 good)." in _assert_loss_is_reported(lab, ["a", "b"], bridge)
