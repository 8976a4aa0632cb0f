"""After a loss of the chain's head, the evidence claims no more than it can prove."""

import base64
import json
import random
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from bridge.evidence.auditor import Auditor, PendingEvidence
from bridge.evidence.chain import EvidenceLine, chain_head_after, next_record, verify
from bridge.evidence.records import RecordAuthor
from bridge.model.configuration.settings import AuditSettings
from bridge.model.cycle.world import World
from bridge.model.stored.audit_head import AUDIT, AuditHead
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.vault.view import VaultView
from tests.unit.evidence.audit_scenes import DAY, START, record
from tests.unit.evidence.record_files import jsonl, run


def _day(day):
    return timestamp(START + day * DAY)


def _rotation(version, day):
    former = {"former": version - 1} if version > 1 else {}
    return [
        record("mirrored", version, day),
        record("rolling", version, day, service="api", **former),
        record("converged", version, day + 1, service="api"),
        record("good", version, day + 1),
    ]


def _head(records):
    return chain_head_after(records[-1], AuditHead()) if records else AuditHead()


def _part(before, day, bodies, **fields):
    """Return the records of a bridge that leads after some others."""
    records = []
    for body in ({"act": "leads", "at": _day(day), **fields}, *bodies):
        records.append(next_record(body, _head(records or before)))
    return records


def _verify(records, head, **options):
    return verify([EvidenceLine(f"f:{n}", each) for n, each in enumerate(records)], head, **options)


FIRST = _part([], 0, _rotation(1, 0))
BRANCH = _part(FIRST, 10, [*_rotation(2, 10), *_rotation(3, 15)])
AFTER = _part(FIRST, 20, _rotation(4, 21), state_lost=True)
ALL = [*FIRST, *BRANCH, *AFTER]


@pytest.mark.parametrize("fields", [{"state_lost": True}, {}], ids=["recorded", "0.7.0"])
@pytest.mark.parametrize("known", [FIRST, []], ids=["own file", "no file"])
def test_a_forked_log_has_the_figures_of_an_unforked_one(fields, known):
    def report(before):
        records = [*FIRST, *_part(before, 20, _rotation(4, 21), **fields), *BRANCH]
        return run("-", "--report", "--until", _day(30), stdin=jsonl(records))

    forked, straight = report(known), report(BRANCH)
    assert forked.exit_code == 4
    assert f"at {_day(20)} " in forked.stdout
    assert forked.stdout.split("## db")[1] == straight.stdout.split("## db")[1]


@pytest.mark.parametrize(("seconds", "is_lost"), [(30, False), (4 * DAY, True)])
def test_a_branch_without_a_rollout_is_a_loss_if_it_outlasts_a_cycle(seconds, is_lost):
    branch = _part(FIRST, 10, [record("set_aside", 1, 10 + seconds / DAY)])
    after = _part(FIRST, 20, [])
    assert bool(_verify([*FIRST, *branch, *after], _head(after)).unverified) == is_lost


def test_the_files_of_two_bridges_that_0_7_0_forked_on_a_real_engine():
    result = run(str(Path(__file__).with_name("forked_by_0.7.0.jsonl")), "--report")
    assert result.exit_code == 4
    assert "oldest version in use is 3" in result.stdout
    assert result.stdout.count("(4 s) | good |") == 2


@pytest.mark.parametrize(
    ("option", "day", "code"),
    [("--since", 20, 4), ("--since", 20.5, 0), ("--until", 1, 0), ("--until", 2, 4)],
)
def test_only_a_period_without_the_loss_is_whole(option, day, code):
    result = run("-", "--json", option, _day(day), stdin=jsonl([*FIRST, *AFTER]))
    assert (result.exit_code, json.loads(result.stdout)["whole"]) == (code, code == 0)
    assert "state config was lost" in result.stdout


@pytest.mark.parametrize("position", range(len(ALL)))
def test_a_loss_hides_no_tampering(position):
    before, victim, after = ALL[:position], ALL[position], ALL[position + 1 :]
    forged = next_record({"act": "good"}, AuditHead(seq=victim["seq"] - 1, hash=victim["previous"]))

    def verdict(*records):
        return _verify([*before, *records, *after], _head(AFTER))

    assert not verdict(victim).faults
    assert [f.location for f in verdict(victim | {"version": 9}).faults] == [f"f:{position}"]
    if victim is BRANCH[-1]:  # nothing anchors a branch's end
        assert verdict().unverified
    else:
        assert verdict().faults
        assert verdict(forged).faults
    if victim["act"] != "leads":  # else it looks like the last record of a killed bridge
        assert verdict(forged, victim).faults


@pytest.mark.parametrize("kept", range(1, 5))
def test_a_forged_loss_excuses_neither_a_cut_nor_itself(kept):
    forged = _part(FIRST[:kept], 5, [], state_lost=True)
    assert _verify([*FIRST[:kept], *forged], _head(FIRST)).faults
    assert _verify([*FIRST, *forged], _head(FIRST)).faults


def test_a_record_added_to_a_branch_leaves_its_own_time_unverified():
    forged = next_record(record("good", 9, 40), _head(BRANCH))
    assert _verify([*ALL, forged], _head(AFTER)).for_period(START + 30 * DAY, None).unverified


def test_a_loss_excuses_no_missing_or_wrong_signature(tmp_path):
    key = tmp_path / "audit.pub"
    key.write_bytes(base64.b64encode(bytes(32)))
    assert run("-", "--public-key", str(key), stdin=jsonl(ALL)).exit_code == 3
    signed = next_record({"act": "signed", "at": _day(17)}, _head(BRANCH))
    assert _verify([*ALL, signed], _head(AFTER), check=lambda *_: "wrong").faults


def test_a_branch_whose_oldest_files_were_removed_verifies_as_partial():
    assert _verify([*BRANCH[6:], *AFTER], _head(AFTER)).faults
    assert not _verify([*BRANCH[6:], *AFTER], _head(AFTER), partial=True).faults
    assert _verify([BRANCH[4], *BRANCH[6:], *AFTER], _head(AFTER), partial=True).faults


class _Managers:
    """Bridges that lead in turn, each with its own file."""

    def __init__(self, folder):
        self.folder = folder
        self.labels = {}
        self.log = Mock()
        self.day = 0
        self.pending_evidence = {}

    @property
    def head(self):
        return AuditHead.read(self.labels.get(AUDIT, ""))

    @property
    def written(self):
        return [call.kwargs["record"] for call in self.log.info.call_args_list]

    def lose_state(self):
        self.labels[AUDIT] = AuditHead(lost=True).write()

    def lead(self, host, *, killed=False):
        self.day += 2
        auditor = Auditor(
            AuditSettings(str(self.folder / host)),
            RecordAuthor("default", host),
            write_head=self.labels.update,
            signer=None,
            log=self.log,
            clock=lambda: START + self.day * DAY,
            pending_evidence=self.pending_evidence.setdefault(host, PendingEvidence()),
        )
        view = SwarmView(as_of=0, secrets=(), services=(), tasks=())
        auditor.observe(World(VaultView(as_of=0, paths={}), replace(view, audit=self.head)))
        author = {"instance": "default", "bridge": host}
        append = auditor._append_to_hash_chain  # noqa: SLF001 - the actions behind the records do not matter
        for body in _rotation(self.day, self.day):
            append(body | author)
        auditor.finish_cycle()
        if killed:
            append(record("pruned", 1, self.day + 1) | author)
            del self.pending_evidence[host]


def _play(folder, seed):
    draw, managers = random.Random(seed), _Managers(folder)
    backups = []
    losses = 0
    for _ in range(8):
        if backups and draw.random() < 0.2:
            managers.lose_state()
            losses += 1
        elif backups[:-1] and draw.random() < 0.15:
            managers.labels[AUDIT] = draw.choice(backups[:-1])
            losses += 1
        managers.lead(draw.choice("abc"), killed=draw.random() < 0.3)
        backups.append(managers.labels[AUDIT])

        verdict = _verify(managers.written, managers.head)
        assert not verdict.faults
        assert list(verdict.records) == managers.written
        assert bool(verdict.unverified) == bool(losses)
        assert len(verdict.unverified) <= losses


@pytest.mark.parametrize("seed", [*range(6), 125])
def test_kills_losses_and_restores_in_any_order_accuse_nobody(tmp_path, seed):
    _play(tmp_path, seed)
