"""The evidence on real servers: complete after rotations, with all tampering detected."""

import base64
import json
import signal
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.lab import Lab
from tests.support.leases import LeasedDatabase
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery

Json = dict[str, Any]
POISON = "grep -q poison /run/secrets/db && exit 3; exec sleep 100000"


def _records(file: Path) -> list[Json]:
    return [json.loads(line) for line in file.read_text().splitlines() if line]


def _assert_one_rollback_of_version_2(lab, records):
    """Swarm rolls back only if the task fails within `monitor`. Otherwise the bridge does."""
    moved = [r["message"] for r in records if r["act"] == "moved_by_others"]
    own = [r["version"] for r in records if r["act"] == "rolling_back" and r["former"] == 2]
    by_swarm = f"{lab.name('api')} went from version 2 to 1: Swarm rolled it back"
    assert (moved, own) in (([by_swarm], []), ([], [1]))


def _enable_signed_evidence(lab: Lab, **more: Any) -> Path:
    """Configure evidence that Vault signs, and return its file."""
    file, mount = lab.folder / "audit.jsonl", lab.name("transit")
    lab.vault.put(f"sys/mounts/{mount}", type="transit")
    lab.vault.put(f"{mount}/keys/audit", type="ed25519")
    transit = {"mount": mount, "key": "audit", "every": 5}
    lab.settings(audit={"file": str(file), "transit": transit, **more})
    return file


def _writer(lab: Lab) -> dict[str, str]:
    """Return the expected writer of version 1: HashiCorp Vault's record, and the declared one."""
    versions = lab.vault.get(f"{lab.mount}/metadata/db")["versions"]
    return {**(versions["1"].get("created_by") or {}), "declared": "pipeline-7"}


def test_evidence_of_a_rotation_and_of_a_failure(lab: Lab) -> None:
    """The chain spans ``sync``, ``run`` and a restart; then each tampering is detected."""
    file = _enable_signed_evidence(lab)
    lab.settings(rollout={"bake": "1s", "timeout": "15s"})
    lab.service("api", replicas=2, command=["sh", "-c", POISON])
    lab.secret("db", {"api": {"target": "db"}})
    lab.vault.put(f"{lab.mount}/metadata/db", custom_metadata={"created_by": "pipeline-7"})
    lab.rotate("db")
    lab.cli("sync")
    after_sync = _records(file)
    assert [r["act"] for r in after_sync[:2]] == ["leads", "mirrored"]
    assert after_sync[1]["asked_by"]["created_by"] == _writer(lab)
    assert "good" in [r["act"] for r in after_sync]
    assert "Whole" in lab.run("evidence").stderr

    yesterday = file.read_text()
    lab.vault.write(lab.mount, "db", password="poison")
    lab.cli("sync", code=5)
    process = lab.start()
    process.wait_for("leads")
    lab.cli("pause", lab.name("db"), "--reason", "a freeze")
    value = lab.rotate("db")
    process.wait_for("held", reason="Paused")
    eventually(lambda: any(r["act"] == "asked" for r in _records(file)))
    lab.cli("resume", lab.name("db"))
    process.wait_for("good", secret=lab.name("db"), version=3)
    assert lab.swarm.read(lab.name("api"), "db") == [value, value]
    eventually(lambda: any(r["act"] == "good" and r["version"] == 3 for r in _records(file)))
    lab.cli("rollback", lab.name("db"), "--reason", "it leaks", "--wait")
    lab.cli("resume", lab.name("db"), "--wait")
    assert lab.swarm.read(lab.name("api"), "db") == [value, value]
    eventually(lambda: ("converged", "resume") in _operator_acts(_records(file)))
    assert process.stop() == 0

    records = _records(file)
    acts = [r["act"] for r in records]
    assert {"set_aside", "asked", "signed"} <= set(acts)
    _assert_one_rollback_of_version_2(lab, records)
    assert [r["seq"] for r in records] == list(range(1, len(records) + 1))
    operator = _operator(records)
    rolls = [r for r in records if r["act"] == "rolling" and r["version"] == 3]
    assert rolls[0]["asked_by"]["kind"] == "vault"
    assert {row["tasks"] for row in rolls[0]["tasks"]} == {2}
    assert not any(canary in file.read_text() for canary in lab.canaries)

    # The log has the same records.
    lines = [line["record"] for line in process.lines("audit")]
    assert lines == records[-len(lines) :]

    report = lab.run("evidence", "--secret", lab.name("db"), "--report").stdout
    for text in ("Yes: ", "ended with", "pipeline-7", f"{operator} by `rollback`: it leaks"):
        assert text in report
    (last,) = (line for line in report.splitlines() if line.startswith(f"| `{lab.name('db')}@3"))
    assert last.count(" s)") == 3  # both were valid for the rollout, the rollback and the resume
    _assert_tampering_is_detected(lab, file, yesterday)
    _assert_offline_verification(lab, file)


def _operator_records(records: list[Json]) -> list[Json]:
    return [r for r in records if (r.get("asked_by") or {}).get("kind") == "operator"]


def _operator_acts(records: list[Json]) -> list[tuple[str, str]]:
    return [(r["act"], r["asked_by"]["command"]) for r in _operator_records(records)]


def _operator(records: list[Json]) -> str:
    """Return the operator's name, after checking that all resulting acts carry it."""
    (paused,) = (r for r in records if r["act"] == "asked" and r["asked_by"]["command"] == "pause")
    assert paused["asked_by"]["reason"] == "a freeze"
    name: str = paused["asked_by"]["name"]
    assert {r["asked_by"].get("name") for r in _operator_records(records)} == {name}
    moved = _operator_acts(records)
    rolled_back, resumed = (
        moved.index(("rolling_back", "rollback")),
        moved.index(("rolling", "resume")),
    )
    assert rolled_back < resumed
    assert ("converged", "rollback") in moved[rolled_back:resumed]
    assert moved[-1] == ("converged", "resume")
    return name


def _assert_tampering_is_detected(lab: Lab, file: Path, yesterday: str) -> None:
    """Assert that each change to the file is detected, and its first wrong line named."""
    lines = file.read_text().splitlines(keepends=True)
    changed = json.loads(lines[2]) | {"service": "other"}
    cases = {
        "changed": ([*lines[:2], json.dumps(changed) + "\n", *lines[3:]], 3, "was changed"),
        "dropped": ([*lines[:3], *lines[4:]], 4, "missing before"),
        "inserted": ([*lines[:3], lines[2].replace("api", "web"), *lines[3:]], 4, "was changed"),
        "cut": (lines[:-2], len(lines) - 2, "missing after"),
        "yesterday": (yesterday.splitlines(keepends=True), yesterday.count("\n"), "an old copy"),
    }
    for name, (content, line, message) in cases.items():
        copy = lab.folder / f"{name}.jsonl"
        copy.write_text("".join(content))
        result = lab.run("evidence", str(copy), "--json", code=3)
        first = json.loads(result.stdout)["faults"][0]
        assert first["place"] == f"{copy}:{line}", (name, first)
        assert message in first["message"], (name, first)


def _assert_offline_verification(lab: Lab, file: Path) -> None:
    """Verify with the public key alone: only signatures reveal a rewritten chain."""
    key = lab.folder / "audit.pub"
    transit_key = lab.vault.get(f"{lab.name('transit')}/keys/audit")
    key.write_text(transit_key["keys"]["1"]["public_key"])
    arguments = ("evidence", "--offline", "--public-key", str(key), str(file), "--json")
    answer = json.loads(lab.run(*arguments).stdout)
    assert answer["whole"]
    assert answer["signed"] >= 5
    key.write_text(base64.b64encode(bytes(32)).decode())
    answer = json.loads(lab.run(*arguments, code=3).stdout)
    assert "signature" in answer["faults"][0]["message"]


def test_a_bridge_that_was_killed_leaves_evidence_that_is_whole(lab: Lab) -> None:
    """The successor continues from the file if the swarm lacks the last records."""
    file = lab.folder / "audit.jsonl"
    lab.settings(audit={"file": str(file)})
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    lab.cli("sync")
    for event in ("mirrored", "rolling", "converged"):
        lab.rotate("db")
        process = lab.start()
        process.wait_for(event)
        process.kill()
    value = lab.rotate("db")
    lab.cli("sync")
    assert lab.swarm.read(lab.name("api"), "db") == [value]
    assert "Whole" in lab.run("evidence").stderr
    records = _records(file)
    assert [record["act"] for record in records].count("leads") == 5


def test_versions_that_somebody_brings_back_are_in_the_report(lab: Lab) -> None:
    """First by `docker service rollback`, then by an update while no bridge runs."""
    file = lab.folder / "audit.jsonl"
    lab.settings(audit={"file": str(file)})
    lab.secret("db", {"api": {"target": "db"}, "web": {"target": "db"}})
    for name in ("api", "web"):
        lab.service(name, replicas=1)
    process = lab.start()
    for version in (1, 2):
        lab.rotate("db")
        process.wait_for("good", secret=lab.name("db"), version=version)
    assert "; " not in _both_valid(lab, 2)

    raw = lab.swarm.service(lab.name("api"))
    path = f"/services/{raw['ID']}/update"
    lab.swarm.call("POST", path, raw["Spec"], version=raw["Version"]["Index"], rollback="previous")
    eventually(lambda: ("converged", "others") in _kinds(_records(file)))
    assert _both_valid(lab, 2).endswith("Z on")
    assert process.stop() == 0

    former = lab.swarm.service(lab.name("api"))["Spec"]["TaskTemplate"]["ContainerSpec"]["Secrets"]
    lab.swarm.update_service(
        lab.name("web"),
        lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=former),
    )
    process = lab.start()
    eventually(lambda: "while no bridge led" in file.read_text())
    lab.rotate("db")
    process.wait_for("good", secret=lab.name("db"), version=3)
    assert process.stop() == 0
    assert _both_valid(lab, 2).count(" s)") == 2
    moves = [r["message"] for r in _records(file) if r["act"] == "moved_by_others"]
    assert moves == [
        f"{lab.name('api')} went from version 2 to 1: `docker service rollback`",
        f"{lab.name('web')} went from version 2 to 1, while no bridge led",
    ]


def _both_valid(lab: Lab, version: int) -> str:
    """Return when two versions were in use for a rotation, from the report."""
    report = lab.run("evidence", "--report").stdout.splitlines()
    (row,) = (line for line in report if line.startswith(f"| `{lab.name('db')}@{version}-"))
    return row.split(" | ")[5]


def _kinds(records: list[Json]) -> set[tuple[str, str]]:
    return {(r["act"], r["asked_by"]["kind"]) for r in records if "asked_by" in r}


@pytest.fixture
def small_disk(lab: Lab) -> Iterator[Path]:
    """Return a folder on a file system that a few kilobytes fill."""
    folder = lab.folder / "small"
    folder.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16k", "tmpfs", str(folder)], check=True)
    yield folder
    subprocess.run(["umount", str(folder)], check=True)


def _fill(file: Path) -> Path:
    """Fill a file's disk, and lastly its own final block; return the filler file.

    The bridge may still write a record meanwhile, which must not begin another block.
    """
    filler = file.with_name("filler")
    subprocess.run(["dd", "if=/dev/zero", f"of={filler}"], check=False, stderr=subprocess.DEVNULL)
    with file.open("ab") as stream:
        stream.write(b"\n" * (-file.stat().st_size % 4096))
    return filler


@pytest.mark.parametrize("how", ["hold", "warn"])
def test_full_disk_holds_or_warns_as_configured(lab: Lab, small_disk: Path, how: str) -> None:
    file = small_disk / "audit.jsonl"
    lab.settings(audit={"file": str(file), "on_failure": how})
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    first = lab.rotate("db")
    lab.cli("sync")
    filler = _fill(file)
    process = lab.start()
    process.wait_for("leads")
    value = lab.rotate("db")
    process.wait_for("audit_unwritable")
    if how == "hold":
        process.wait_for("held", reason="AuditUnwritable")
        status = lab.status(code=3)["db"]
        assert (status["state"], status["reason"]) == ("Held", "AuditUnwritable")
        assert "No space left" in status["message"]
        assert lab.swarm.read(lab.name("api"), "db") == [first]
    else:
        process.wait_for("good", secret=lab.name("db"), version=2)
        assert lab.swarm.read(lab.name("api"), "db") == [value]
    (finding,) = (f for f in lab.json("check", code=None)["findings"] if f["where"] == "audit.file")
    assert (finding["level"], "nothing is free" in finding["message"]) == ("error", True)
    process.signal(signal.SIGHUP)
    process.wait_for("configuration_reloaded")
    filler.unlink()
    process.wait_for("audit_writable")
    process.wait_for("good", secret=lab.name("db"), version=2)
    assert lab.swarm.read(lab.name("api"), "db") == [value]
    eventually(lambda: any(r["act"] == "good" and r["version"] == 2 for r in _records(file)))
    assert process.stop() == 0
    assert "Whole" in lab.run("evidence").stderr
    assert {s["state"] for s in lab.status().values()} == {"Synced"}


def test_leases_are_renewed_while_evidence_cannot_be_written(
    lab: Lab, leased_database: Callable[..., LeasedDatabase], small_disk: Path
) -> None:
    """Causing an outage would not improve the evidence. No record has a lease id or accessor."""
    file = small_disk / "audit.jsonl"
    lab.settings(audit={"file": str(file), "on_failure": "hold"})
    leased = leased_database(default_ttl="12s")
    bridge = leased.start()
    load = leased.load(replicas=1)
    leased.settle_on(1)
    filler = _fill(file)
    leased.ask()
    bridge.wait_for("held", reason="AuditUnwritable")

    def renewals() -> int:
        return sum(line["version"] == 1 for line in bridge.lines("lease_renewed"))

    # Wait longer than a lease: the generation whose record hit the full disk must survive too.
    renewed = renewals()
    eventually(lambda: renewals() >= renewed + 5)
    assert leased.refers_to() == 1
    filler.unlink()
    leased.settle_on(2)
    totals = load.totals()
    assert (totals.refused, totals.other) == (0, 0), load.refusals() + load.others()
    assert bridge.stop() == 0
    records = _records(file)
    assert {"minted", "custody_permanent", "retiring"} <= {record["act"] for record in records}
    second = {r["act"]: r["asked_by"] for r in records if r.get("version") == 2}
    for act in ("minted", "custody_permanent", "rolling", "good"):
        assert (second[act]["kind"], second[act]["through"]) == ("vault", "lease.rotate_on")
    leased.note_canaries()
    assert not any(canary in file.read_text() for canary in lab.canaries)
    assert "Whole" in lab.run("evidence").stderr
