"""Two secrets of one service cause no more outages than their verdicts need."""

import pytest

from tests.support.swarm import SLEEP

pytestmark = pytest.mark.delivery


def _deploy(lab, paths):
    """Deploy a service that names two aliases, and starts only if their values are equal."""
    lab.settings(rollout={"bake": "3s"})
    for name, path in paths.items():
        lab.secret(name, {"api": {"target": name}}, kv={"path": path, "field": name}, alias=True)
    for path in set(paths.values()):
        lab.vault.write(lab.mount, path, crt="1", key="1")
    lab.sync()
    matches = '[ "$(cat /run/secrets/crt)" = "$(cat /run/secrets/key)" ]'
    lab.service(
        "api",
        replicas=1,
        command=["sh", "-c", f"{matches} || exit 3; {SLEEP}"],
        secrets=[(lab.name(name), name) for name in paths],
        update={"FailureAction": "pause"},
    )
    lab.sync()


def test_a_pair_that_failed_one_by_one_is_retried_in_one_update(lab):
    _deploy(lab, {"crt": "crt", "key": "key"})
    for name in ("crt", "key"):
        lab.vault.write(lab.mount, name, **{name: "2"})
        lab.sync()
    retry = "retry", lab.name("crt"), lab.name("key")
    assert " ".join(retry) in " ".join(lab.cli("status", retry[1], code=5).split())
    lab.start().wait_for("state")
    lab.cli(*retry, "--wait")
    assert [lab.swarm.read(lab.name("api"), name) for name in ("crt", "key")] == [["2"], ["2"]]


def test_an_unchanged_field_costs_no_second_outage(lab):
    _deploy(lab, {"crt": "tls", "key": "tls"})
    lab.vault.write(lab.mount, "tls", crt="1", key="wrong")
    lab.sync()
    status = lab.status(code=5)
    assert (status["crt"]["state"], status["key"]["reason"]) == ("Synced", "RollFailed")
    assert "TriedAlone" not in lab.loop_log()
    assert lab.swarm.read(lab.name("api"), "key") == ["1"]
