"""The auditor writes each record before the next action, and the head once per cycle."""

import gzip
import json
import lzma
import os
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from bridge.errors import SwarmUnreachable, VaultUnreachable
from bridge.evidence.auditor import Auditor, PendingEvidence, plan_while_evidence_is_unwritable
from bridge.evidence.chain import verify
from bridge.evidence.reader import lines_of
from bridge.evidence.records import RecordAuthor
from bridge.model.configuration.settings import AuditSettings, TransitKey
from bridge.model.cycle.actions import CreateSecret, CredentialStep, TendGeneration
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.audit_head import AUDIT, AuditHead
from bridge.model.stored.requests import Approval, OperatorRequest, Pause, RequestCommand
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import VaultView
from tests.support.builders import NOW, PATH, document, identity, wanted

CREATE = CreateSecret(
    secret="db",
    identity=identity(2),
    content=wanted("db").content,
    docker_name="db_v2",
    labels={},
    reason=Reason.NEW_VERSION,
    why="Vault has a newer version",
)
RENEW = TendGeneration(
    secret="db",
    secret_id="id1",
    docker_name="db_v1",
    step=CredentialStep.RENEW_LEASE,
    reason=Reason.LEASE_KEPT,
    why="its time has come",
)
ACTS = Plan(chains=((CREATE,), (RENEW,)), holds=(), conditions=())
NOTHING = Plan(chains=(), holds=(), conditions=())


class _Scene:
    """An auditor, with the swarm's head and Vault's signatures in memory."""

    def __init__(self, file: Path, **settings: Any) -> None:
        self.file = file
        self.settings = AuditSettings(str(file), **settings)
        self.now = NOW
        self.labels: dict[str, str] = {}
        self.writes = self.signings = 0
        self.lines: list[tuple[str, dict[str, Any]]] = []
        self.swarm_down = self.vault_down = self.stopped = False
        self.view = SwarmView(as_of=NOW, secrets=(), services=(), tasks=())
        self.auditor = self.make()

    def make(
        self, bridge: str = "manager-1", pending_evidence: PendingEvidence | None = None
    ) -> Auditor:
        return Auditor(
            self.settings,
            RecordAuthor("default", bridge),
            write_head=self.write_head,
            signer=self,
            log=self,
            clock=lambda: self.now,
            pending_evidence=pending_evidence,
        )

    def write_head(self, put: dict[str, str]) -> None:
        if self.swarm_down:
            raise SwarmUnreachable("away")
        self.writes += 1
        self.labels |= put

    def sign(self, key: TransitKey, text: str) -> str:
        self.signings += 1
        if self.vault_down:
            raise VaultUnreachable("sealed")
        return f"vault:v1:{text[:8]}"

    def info(self, event: str, **fields: Any) -> None:
        self.lines.append((event, fields))

    warning = error = info

    @property
    def head(self) -> AuditHead | None:
        return AuditHead.read(self.labels[AUDIT]) if AUDIT in self.labels else None

    def cycle(self, *actions: CreateSecret, **changes: Any) -> Plan:
        """Run a cycle in which some actions are done."""
        self.view = replace(self.view, audit=self.head, **changes)
        world = World(VaultView(as_of=NOW, paths={PATH: document(2)}), self.view)
        plan = self.auditor.begin_cycle(world, ACTS if actions else NOTHING)
        for action in actions:
            if (action,) in plan.chains and not self.auditor.must_stop_cycle:
                self.auditor.record_outcome(Outcome(action, Result.DONE))
        self.stopped = self.auditor.must_stop_cycle
        self.auditor.finish_cycle()
        return plan

    def records(self) -> list[Mapping[str, Any]]:
        with self.file.open() as stream:
            verdict = verify(lines_of("f", stream), self.head)
        assert verdict.faults == ()
        return list(verdict.records)

    def events(self) -> list[str]:
        return [event for event, _ in self.lines if event != "audit"]


@pytest.fixture
def scene(tmp_path: Path) -> _Scene:
    """Return an auditor with a file."""
    return _Scene(tmp_path / "audit.jsonl")


def test_each_action_is_recorded_and_the_head_is_written_once_per_cycle(scene: _Scene) -> None:
    scene.cycle(CREATE, CREATE)
    assert [record["act"] for record in scene.records()] == ["leads", "mirrored", "mirrored"]
    assert scene.writes == 1
    record = scene.records()[1]
    assert record["asked_by"]["version"] == 2
    assert record["rotation"].startswith("db@2-")
    logged = [fields["record"] for event, fields in scene.lines if event == "audit"]
    assert logged == scene.records()
    scene.cycle()
    assert scene.writes == 1


def test_auditor_without_settings_does_nothing() -> None:
    auditor = Auditor(
        None,
        RecordAuthor("default", "b"),
        write_head=lambda _: pytest.fail("it was written"),
        signer=None,
        log=None,
        clock=lambda: NOW,
    )
    world = World(
        VaultView(as_of=NOW, paths={}), SwarmView(as_of=NOW, secrets=(), services=(), tasks=())
    )
    assert auditor.begin_cycle(world, ACTS) is ACTS
    auditor.record_outcome(Outcome(CREATE, Result.DONE))
    auditor.finish_cycle()
    assert auditor.blocking_reason == ""


def test_disabling_evidence_lifts_its_hold(scene: _Scene) -> None:
    held = AuditHead(seq=3, error="full", holds=True)
    scene.labels = {AUDIT: held.write()}
    scene.settings = None  # type: ignore[assignment]
    scene.auditor = scene.make()
    scene.cycle(CREATE)
    assert scene.head == AuditHead(seq=3)
    scene.cycle(CREATE)
    assert scene.writes == 1


def test_an_idle_bridge_writes_nothing(scene: _Scene) -> None:
    scene.cycle()
    assert (scene.writes, scene.lines, scene.file.exists()) == (0, [], False)


def test_next_bridge_continues_the_chain(scene: _Scene) -> None:
    scene.cycle(CREATE)
    scene.auditor = scene.make("manager-2")
    scene.cycle(CREATE)
    assert [r["seq"] for r in scene.records()] == [1, 2, 3, 4]
    assert scene.records()[-1]["bridge"] == "manager-2"


def test_bridge_killed_before_writing_the_head_continues_from_its_file(scene: _Scene) -> None:
    scene.swarm_down = True
    scene.cycle(CREATE)
    assert scene.head is None
    scene.swarm_down = False
    scene.auditor = scene.make()
    scene.cycle(CREATE)
    assert [r["seq"] for r in scene.records()] == [1, 2, 3, 4]


def test_regained_leadership_continues_from_the_head_in_the_swarm(scene: _Scene) -> None:
    scene.cycle(CREATE)
    scene.auditor.reset_to_swarm_head()
    scene.cycle(CREATE)
    assert [r["act"] for r in scene.records()] == ["leads", "mirrored", "leads", "mirrored"]


@pytest.mark.parametrize("how", ["cut", "gone"])
def test_a_file_that_ends_too_early_is_reported_at_the_start(scene: _Scene, how: str) -> None:
    scene.cycle(CREATE)
    if how == "cut":
        first = scene.file.read_text().splitlines(keepends=True)[0]
        scene.file.write_text(first)
    else:
        scene.file.unlink()
    scene.auditor = scene.make()
    scene.cycle(CREATE)
    assert scene.events() == ["audit_gap"]


def test_chain_continues_across_a_file_rotation(scene: _Scene) -> None:
    scene.cycle(CREATE)
    scene.file.rename(scene.file.with_suffix(".1"))
    scene.cycle(CREATE)
    texts = [scene.file.with_suffix(".1").read_text(), scene.file.read_text()]
    lines = [line for text in texts for line in lines_of("f", text.splitlines())]
    assert verify(lines, scene.head).faults == ()


@pytest.mark.parametrize("hold", [False, True])
def test_unwritable_file_is_reported_and_holds_if_configured(scene: _Scene, *, hold: bool) -> None:
    scene.settings = AuditSettings(str(scene.file.parent / "none" / "audit.jsonl"), hold)
    scene.file = Path(scene.settings.file)
    scene.auditor = scene.make()
    plan = scene.cycle(CREATE)
    assert scene.events() == ["audit_unwritable"]
    if hold:
        assert plan.chains == ((RENEW,),)  # leases are kept alive
        assert [h.reason for h in plan.holds] == [Reason.AUDIT_UNWRITABLE]
    else:
        assert plan is ACTS
    head = scene.head
    assert head is not None
    assert (bool(head.error), head.holds) == (True, hold)
    scene.file.parent.mkdir()
    scene.cycle(CREATE)
    assert scene.events() == ["audit_unwritable", "audit_writable"]
    assert scene.head == replace(scene.head or AuditHead(), error="", holds=False)
    acts = [record["act"] for record in scene.records()]
    assert acts == (["leads", "mirrored"] if hold else ["leads", "mirrored", "mirrored"])


def test_records_that_wait_for_a_disk_survive_a_reload_and_another_file(scene: _Scene) -> None:
    """Somebody whose disk is full names another file, and reloads."""
    scene.cycle(CREATE)
    kept = PendingEvidence()
    scene.auditor = scene.make(pending_evidence=kept)
    full, room = scene.file.with_name("audit.jsonl.1"), scene.file
    scene.file.rename(full)
    scene.file.mkdir()
    scene.swarm_down = True  # the swarm does not know of the last records either
    scene.cycle(CREATE)
    room.rmdir()
    scene.swarm_down = False
    scene.settings = AuditSettings(str(room.with_name("other.jsonl")))
    scene.auditor = scene.make(pending_evidence=kept)
    scene.cycle(CREATE)
    texts = [full.read_text(), Path(scene.settings.file).read_text()]
    lines = [line for text in texts for line in lines_of("f", text.splitlines())]
    verdict = verify(lines, scene.head)
    assert verdict.faults == ()
    assert [record["seq"] for record in verdict.records] == [1, 2, 3, 4, 5, 6]
    assert scene.events() == ["audit_unwritable", "audit_writable"]


def test_gap_after_a_restart_is_attributed_to_the_full_disk(scene: _Scene) -> None:
    scene.cycle(CREATE)
    kept = scene.file.read_text()
    scene.file.unlink()
    scene.file.mkdir()
    scene.cycle(CREATE)
    verdict = verify(lines_of("f", kept.splitlines()), scene.head)
    assert "the log has them, and the file does not yet" in str(verdict.faults[0])
    scene.file.rmdir()
    scene.file.write_text(kept)
    scene.auditor = scene.make()
    scene.cycle(CREATE)
    gap = next(fields for event, fields in scene.lines if event == "audit_gap")
    assert "waited for its disk" in gap["message"]


def test_the_chain_of_another_instance_is_its_own(tmp_path: Path) -> None:
    kept = PendingEvidence(instance="other", head=AuditHead(seq=9, hash="x"))
    kept.offered.append(AuditHead().hash)
    scene = _Scene(tmp_path / "audit.jsonl")
    scene.auditor = scene.make(pending_evidence=kept)
    scene.cycle(CREATE)
    assert [record["seq"] for record in scene.records()] == [1, 2]


def test_write_error_stops_the_cycle_but_renewals_continue(scene: _Scene) -> None:
    """An unrenewed lease is an outage, so a hold must not stop renewals."""
    scene.settings = AuditSettings(str(scene.file), hold=True)
    scene.auditor = scene.make()
    scene.cycle(CREATE)
    scene.file.rename(scene.file.with_suffix(".1"))
    scene.file.mkdir()  # the disk is full in the middle of a cycle
    scene.cycle(CREATE)
    assert scene.stopped
    plan = scene.cycle(CREATE)
    assert plan.chains == ((RENEW,),)
    assert not scene.stopped


def test_held_back_plan_is_retried_soon() -> None:
    held = plan_while_evidence_is_unwritable(replace(ACTS, wake_at=NOW + 60), "why", NOW)
    assert held.wake_at == NOW + 5
    assert plan_while_evidence_is_unwritable(held, "why", NOW).holds == held.holds


def test_signatures_after_some_records_and_after_some_time(tmp_path: Path) -> None:
    key = TransitKey(mount="transit", key="audit", every=3, interval=60.0)
    scene = _Scene(tmp_path / "audit.jsonl", transit=key)
    scene.cycle(CREATE)
    assert "signed" not in [r["act"] for r in scene.records()]
    scene.now += 59
    scene.cycle()
    assert "signed" not in [r["act"] for r in scene.records()]
    scene.now += 2
    scene.cycle()
    assert scene.records()[-1]["act"] == "signed"
    scene.now += 1000
    scene.cycle()
    assert len(scene.records()) == 3  # nothing is left to sign
    scene.cycle(CREATE, CREATE, CREATE)
    assert scene.records()[-1]["act"] == "signed"
    assert scene.records()[-1]["key"] == "transit/audit"
    assert scene.head
    assert scene.head.signed == 7


def test_signing_failure_blocks_nothing_and_is_retried(tmp_path: Path) -> None:
    key = TransitKey(mount="transit", key="audit", every=1, interval=60.0)
    scene = _Scene(tmp_path / "audit.jsonl", transit=key)
    scene.vault_down = True
    scene.cycle(CREATE)
    scene.cycle(CREATE)
    assert scene.events() == ["audit_unsigned"]
    assert len(scene.records()) == 3
    assert scene.signings == 1  # a Vault that hangs must not hold up each cycle
    scene.now -= 86400  # a clock that is set back must not delay the retry
    scene.cycle()
    scene.vault_down = False
    scene.now += 61
    scene.cycle()
    assert scene.records()[-1]["act"] == "signed"


def test_operator_requests_are_recorded_once(scene: _Scene) -> None:
    scene.cycle(CREATE)
    request = OperatorRequest(
        do=RequestCommand.RETRY, at="2027-01-15T08:00:01Z", why="cured", by="alice@desk"
    )
    pauses = {"db": Pause("2027-01-15T08:00:02Z", "freeze", "bob@desk")}
    approvals = {
        "db": Approval(
            version=2, created="c", at="2027-01-15T08:00:03Z", why="fine", by="carol@desk"
        )
    }
    scene.cycle(operator_requests={"db": request}, pauses=pauses, approvals=approvals)
    scene.cycle()
    scene.cycle(pauses={}, resumed={"db": Pause("2027-01-15T08:00:04Z", "thaw", "dan@desk")})
    scene.cycle(pauses=pauses, resumed={})
    scene.cycle(pauses={})  # somebody took the label away
    commands = [r["asked_by"] for r in scene.records() if r["act"] == "asked"]
    assert [(by["command"], by.get("name")) for by in commands] == [
        ("retry", "alice@desk"),
        ("pause", "bob@desk"),
        ("approve", "carol@desk"),
        ("resume", "dan@desk"),
        ("pause", "bob@desk"),
        ("resume", None),
    ]


def test_requests_made_while_no_bridge_ran_are_recorded(scene: _Scene) -> None:
    scene.cycle(CREATE)
    assert scene.head
    scene.auditor = scene.make()
    old, new = "2020-01-01T00:00:00Z", "2099-01-01T00:00:00Z"
    scene.cycle(pauses={"db": Pause(new, "freeze"), "old": Pause(old), "odd": Pause("t")})
    assert [r["secret"] for r in scene.records() if r["act"] == "asked"] == ["db"]


@pytest.mark.parametrize(
    ("result", "recorded"),
    [
        (Result.DONE, False),
        (Result.MOVED, False),
        (Result.FAILED, True),
    ],
)
def test_renewals_are_recorded_where_they_fail(
    scene: _Scene, result: Result, *, recorded: bool
) -> None:
    scene.cycle(CREATE)
    scene.auditor.record_outcome(Outcome(RENEW, result, "no answer"))
    assert (len(scene.records()) == 3) == recorded


def test_partly_written_line_is_followed_by_the_complete_one(
    scene: _Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A disk that is full in the middle of a line: nothing is removed, and nothing is lost."""
    scene.cycle(CREATE)
    real = os.write

    def half(file: int, data: bytes) -> int:
        if len(data) < 60:
            raise OSError(28, "No space left on device")
        return real(file, data[:50])

    monkeypatch.setattr(os, "write", half)
    scene.cycle(CREATE)
    monkeypatch.undo()
    assert scene.events() == ["audit_unwritable"]
    scene.cycle()
    assert scene.events() == ["audit_unwritable", "audit_writable"]
    assert len(scene.records()) == 3
    assert json.loads(scene.file.read_text().splitlines()[-1])["seq"] == 3


def logged(scene: _Scene) -> list[str]:
    """Return the records in the log, as lines."""
    return [json.dumps(fields["record"]) for event, fields in scene.lines if event == "audit"]


def in_the_log(folder: Path) -> _Scene:
    """Return an auditor that has no file."""
    scene = _Scene(folder / "none")
    scene.settings = AuditSettings("")
    scene.auditor = scene.make()
    return scene


def test_leadership_lost_before_writing_the_head_continues_from_its_own_records(
    tmp_path: Path,
) -> None:
    """The manager fails in the middle of a cycle; no other bridge has led when it returns."""
    scene = in_the_log(tmp_path)
    scene.cycle(CREATE)
    scene.swarm_down = True
    scene.cycle(CREATE)
    scene.swarm_down = False
    scene.auditor.reset_to_swarm_head()
    scene.cycle(CREATE)
    verdict = verify(lines_of("log", logged(scene)), scene.head)
    assert (verdict.faults, verdict.notes) == ((), ())
    assert [r["seq"] for r in verdict.records] == [1, 2, 3, 4, 5]


def test_a_bridge_that_is_killed_before_it_wrote_the_head_is_no_tampering(tmp_path: Path) -> None:
    """With only the log, no bridge can continue from its last records."""
    scene = in_the_log(tmp_path)
    scene.cycle(CREATE)
    scene.swarm_down = True
    scene.cycle(CREATE)
    scene.swarm_down = False
    scene.auditor = scene.make()
    pause = Pause("2099-01-01T00:00:00Z", "freeze")
    scene.cycle(CREATE, pauses={"db": pause})
    verdict = verify(lines_of("log", logged(scene)), scene.head)
    assert verdict.faults == ()
    assert len(verdict.notes) == 1
    assert [r["act"] for r in verdict.records][-2:] == ["asked", "mirrored"]


def test_file_that_ends_on_a_dead_branch_is_not_continued(scene: _Scene) -> None:
    """One host was killed, another one has led since, and the first one leads again."""
    scene.cycle(CREATE)
    scene.swarm_down = True
    scene.cycle(CREATE, CREATE, CREATE)
    scene.swarm_down = False
    first, second = scene.file, scene.file.with_name("other.jsonl")
    scene.settings = AuditSettings(str(second))
    scene.auditor = scene.make("manager-2")
    scene.cycle(CREATE)
    assert scene.head
    assert scene.head.seq == 4
    scene.settings = AuditSettings(str(first))
    scene.auditor = scene.make()
    scene.cycle(CREATE)
    assert scene.head.seq == 6
    assert scene.events() == []
    texts = [file.read_text() for file in (first, second)]
    lines = [line for text in texts for line in lines_of("f", text.splitlines())]
    verdict = verify(lines, scene.head)
    assert verdict.faults == ()
    assert len(verdict.notes) == 3


def test_leadership_lost_while_records_wait_for_the_disk_is_no_gap(scene: _Scene) -> None:
    scene.cycle(CREATE)
    kept = scene.file.rename(scene.file.with_suffix(".kept"))
    scene.file.mkdir()
    scene.cycle(CREATE)
    scene.file.rmdir()
    kept.rename(scene.file)
    scene.auditor.reset_to_swarm_head()
    scene.cycle(CREATE)
    assert scene.events() == ["audit_unwritable", "audit_writable"]
    assert [r["seq"] for r in scene.records()] == [1, 2, 3, 4, 5]


def test_a_clock_that_is_set_back_delays_no_signature(tmp_path: Path) -> None:
    key = TransitKey(mount="transit", key="audit", every=9, interval=60.0)
    scene = _Scene(tmp_path / "audit.jsonl", transit=key)
    scene.cycle(CREATE)
    scene.now -= 86400
    scene.cycle()
    scene.now += 61
    scene.cycle()
    assert scene.records()[-1]["act"] == "signed"


@pytest.mark.parametrize("left", [False, True])
def test_a_start_after_the_file_was_rotated_is_no_gap(scene: _Scene, *, left: bool) -> None:
    """Records in the rotated file are kept even if the swarm does not know them yet."""
    scene.cycle(CREATE)
    scene.swarm_down = left
    scene.cycle(CREATE)
    scene.swarm_down = False
    rotated = scene.file.rename(scene.file.with_name(f"{scene.file.name}.1"))
    os.utime(rotated, (NOW, NOW))
    rotated.with_suffix(".2").write_text("{}\n")
    os.utime(rotated.with_suffix(".2"), (NOW - 9, NOW - 9))
    scene.auditor = scene.make()
    scene.cycle(CREATE)
    assert scene.events() == []
    texts = [rotated.read_text(), scene.file.read_text()]
    lines = [line for text in texts for line in lines_of("f", text.splitlines())]
    verdict = verify(lines, scene.head)
    assert (verdict.faults, verdict.notes) == ((), ())
    assert [r["seq"] for r in verdict.records] == [1, 2, 3, 4, 5]


@pytest.mark.parametrize(
    ("suffix", "compress"), [(".gz", gzip.compress), (".xz", lzma.compress), (".zst", bytes)]
)
def test_a_start_after_the_file_was_compressed_is_no_gap(
    scene: _Scene, suffix: str, compress: Any
) -> None:
    """A second rotation without any new record has left an empty file, too."""
    scene.cycle(CREATE)
    rotated = scene.file.with_name(f"{scene.file.name}.2{suffix}")
    rotated.write_bytes(compress(scene.file.read_bytes()))
    os.utime(rotated, (NOW - 9, NOW - 9))
    scene.file.write_text("")
    empty = scene.file.with_name(f"{scene.file.name}.1.gz")
    empty.write_bytes(gzip.compress(b""))
    os.utime(empty, (NOW, NOW))
    scene.auditor = scene.make()
    scene.cycle()
    assert scene.events() == []


def test_a_compressed_file_that_was_cut_is_a_gap(scene: _Scene) -> None:
    scene.cycle(CREATE)
    first = scene.file.read_bytes().splitlines(keepends=True)[0]
    scene.file.with_name(f"{scene.file.name}.1.gz").write_bytes(gzip.compress(first))
    scene.file.unlink()
    scene.auditor = scene.make()
    scene.cycle()
    assert scene.events() == ["audit_gap"]
