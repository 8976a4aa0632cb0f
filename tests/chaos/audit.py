"""Holds the auditor's report against the record of a run, and lets a revocation fail."""

import math
import re
import time
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from psycopg.sql import SQL, Identifier

from tests.chaos import judge, layout
from tests.chaos.judge import Violation, _versions_of_credentials
from tests.chaos.record import Record
from tests.chaos.scene import Scene
from tests.chaos.watcher import Watcher
from tests.support.processes import eventually

JUDGEMENT = "false report"

SLACK = 3.0
"""Seconds by which the report may differ: it has whole seconds, and a task takes two to stop."""

VICTIM = "queue"

_TIME = r"\d{4}-\d\d-\d\dT[\d:]{8}Z"
_ROW = re.compile(
    r"\| `(?P<secret>[^`@]+)@(?P<version>\d+)[^`]*` \|.* \| (?P<both>.*) \| (?P<end>.*) \|"
)


@dataclass(frozen=True, slots=True)
class Row:
    """One version in the report, with its periods of overlap; an open one ends at infinity."""

    secret: str
    version: int
    periods: tuple[tuple[float, float], ...]
    outcome: str

    @property
    def is_good(self) -> bool:
        return self.outcome.startswith("good")


@dataclass(frozen=True, slots=True)
class Survivor:
    """A version whose revocation failed, and the last time at which PostgreSQL had its user."""

    secret: str
    version: int
    seen: float
    is_gone: bool


def rows_of(page: str, prefix: str = "") -> list[Row]:
    rows = []
    for match in filter(None, map(_ROW.fullmatch, page.splitlines())):
        spans = re.findall(rf"({_TIME}) (?:to ({_TIME})|on)", match["both"])
        periods = tuple((_moment(a), _moment(b) if b else math.inf) for a, b in spans)
        secret = match["secret"].removeprefix(prefix)
        rows.append(Row(secret, int(match["version"]), periods, match["end"]))
    return rows


def _moment(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


# --- the judgement -------------------------------------------------------------------------------


def false_report(
    record: Record, page: str, survivor: Survivor | None = None, prefix: str = ""
) -> Iterator[Violation]:
    """Yield what the record contradicts in the output of ``evidence --report``."""
    rows, now = rows_of(page, prefix), record.uses[-1].at
    if "- Evidence: whole." not in page and not _lacks_only_lost_ends(record, page):
        yield Violation(JUDGEMENT, (), now, "the evidence is not called whole")
    # Every secret begins with version 1, which replaces nothing.
    rotations = sum(row.version > 1 and not row.outcome.startswith("unchanged") for row in rows)
    if not re.search(rf"^- Rotations: {rotations}\b", page, re.MULTILINE):
        yield Violation(JUDGEMENT, (), now, f"the summary does not count {rotations} rotations")
    for secret, logins in _logins(record).items():
        own = {row.version: row for row in rows if row.secret == secret}
        messages = [*_against_rotations(record, secret, own, logins)]
        messages += _against_overlaps(record, own, logins)
        if survivor and survivor.secret == secret:
            messages += _against_survivor(survivor, own, page)
        yield from (Violation(JUDGEMENT, (secret,), now, message) for message in messages)


def _lacks_only_lost_ends(record: Record, page: str) -> bool:
    """Return whether a report has no fault, and doubts only losses of the state that happened."""
    gaps = re.findall(r"^- \*\*Not verified:\*\* (.*)", page, re.MULTILINE)
    losses = [(loss.start, loss.end + judge.AFTER_OUTAGE) for loss in record.state_losses]
    for gap in gaps:
        match = re.match(rf"at ({_TIME}) .* the state config was lost", gap)
        if not match or not _covers(losses, _moment(match[1])):
            return False
    return bool(gaps) and "- Evidence: **not verified**" in page


def _logins(record: Record) -> dict[str, dict[int, list[float]]]:
    """Return the times of the successful logins in their order, by secret and version."""
    versions = _versions_of_credentials(record)
    logins: dict[str, dict[int, list[float]]] = defaultdict(lambda: defaultdict(list))
    for use in sorted(record.uses, key=lambda use: use.at):
        if use.result == "ok" and use.credential in versions:
            logins[use.secret][versions[use.credential]].append(use.at)
    return logins


def _against_rotations(
    record: Record, secret: str, rows: dict[int, Row], logins: dict[int, list[float]]
) -> Iterator[str]:
    for version in sorted(logins.keys() - rows.keys()):
        yield f"tasks logged in with version {version}, which has no row"
    for version, (_, credential) in record.written.get(secret, {}).items():
        if credential in record.kills and version in rows and rows[version].is_good:
            yield f"version {version} never worked, and is called good"


def _against_overlaps(
    record: Record, rows: dict[int, Row], logins: dict[int, list[float]]
) -> Iterator[str]:
    """Yield the logins with a former version that no period covers, although a good one worked."""
    periods = [period for row in rows.values() for period in row.periods]
    # A bridge that is killed may lose the record of an update, and so of a period's start.
    excused = [(outage.start, outage.end + judge.AFTER_OUTAGE) for outage in record.outages]
    for version, times in logins.items():
        if version not in rows or not rows[version].is_good:
            continue
        for former in (number for number in logins if number < version):
            both = (at for at in logins[former] if at > times[0] and _is_near(times, at))
            if missed := [at for at in both if not _covers([*periods, *excused], at)]:
                when = record.clock(missed[-1])
                yield f"versions {former} and {version} both worked at {when}, outside every period"


def _is_near(times: list[float], at: float) -> bool:
    """Return whether a version was in use at a time; between a rollback and a retry it is not."""
    return bisect_left(times, at - SLACK) < bisect_left(times, at + SLACK)


def _covers(periods: list[tuple[float, float]], at: float) -> bool:
    return any(begin - SLACK <= at <= end + SLACK for begin, end in periods)


def _against_survivor(survivor: Survivor, rows: dict[int, Row], page: str) -> Iterator[str]:
    user = f"the user of version {survivor.version}"
    successors = [row for version, row in rows.items() if version > survivor.version]
    end = max((end for row in successors for _, end in row.periods), default=0.0)
    if end < survivor.seen - SLACK or (end == math.inf) == survivor.is_gone:
        yield f"{user} is {'gone' if survivor.is_gone else 'there'}, but its period says otherwise"
    if not survivor.is_gone and all(row.is_good for row in successors):
        yield f"{user} is there, and its rotation is called good"
    failure = rf"^- {_TIME} `[^`]*{survivor.secret}@{survivor.version}\b.*revo"
    if not re.search(failure, page, re.MULTILINE):
        yield f"{user} outlived its revocation, and no failure is listed"


# --- the fault -----------------------------------------------------------------------------------


def fail_a_revocation(scene: Scene, record: Record, watcher: Watcher) -> list[Violation]:
    """Rotate a user that owns a table; judge the report while it is there, and when it is gone.

    This is the last fault, since the schedule could neither revoke nor drop such a user.
    """
    credential = next(use.credential for use in reversed(record.uses) if use.secret == VICTIM)
    user, version = credential.partition("#")[0], _versions_of_credentials(record)[credential]

    def judged(survivor: Survivor) -> list[Violation]:
        """Give the bridge the time to notice; return the violations that remain."""
        deadline = time.time() + judge.NOTICE + layout.TIMEOUT
        while True:
            watcher.read_logins()
            page = scene.command("evidence", "--report")
            violations = list(false_report(record, page, survivor, scene.lab.prefix))
            if not violations or time.time() > deadline:
                return violations
            time.sleep(2)

    # The role's statements reach only its own database, so a table in another one stays.
    scene.postgres.execute(SQL("create table owned ()"))
    scene.postgres.execute(SQL("alter table owned owner to {}").format(Identifier(user)))
    record.steps.append((time.time(), f"rotate {VICTIM}, whose user owns a table"))
    scene.request_rotation(VICTIM)
    eventually(lambda: _has_expired(scene, watcher.leases[user]))
    violations = judged(Survivor(VICTIM, version, time.time(), is_gone=False))

    assert user in scene.dynamic_users(), "the revocation has not failed"
    seen = time.time()
    record.steps.append((seen, "drop the table, and revoke its owner"))
    scene.postgres.execute(SQL("drop table owned"))
    scene.database.revoke(watcher.leases[user])
    later = judged(Survivor(VICTIM, version, seen, is_gone=True))
    reported = {violation.message for violation in violations}
    return violations + [violation for violation in later if violation.message not in reported]


def _has_expired(scene: Scene, lease: str) -> bool:
    return bool(scene.vault.put("sys/leases/lookup", lease_id=lease)["data"]["ttl"] <= 0)
