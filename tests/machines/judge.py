"""Compares the bridge's claims with what the engine and the tasks showed.

These are the violations:

- wrong verdict: a version that works was set aside, or the bad one was called good.
- ``unused`` too early: the spec or a task had the version afterwards, even on a node that is down,
  or a task logged in with it.
- refused login: PostgreSQL refused a credential that a running task had.
- repeated bad value: the bad version was rolled out more than once.
- failed requests: more failed in ``kv``, ``bad-value`` or ``database`` than in ``by-hand``; if that
  did not run, any.
- no end: a step took over 15 minutes. A KV rotation ends when the new version is good, the former
  one is ``unused``, and both machines answer ten times in a row with the new one.
"""

import time
from collections.abc import Container, Iterator, Mapping
from itertools import pairwise

from tests.machines.record import Period, Record
from tests.machines.scene import KV


def violations(record: Record, kv_users: Mapping[str, int]) -> list[str]:
    """Return a message for each violation so far.

    Args:
        kv_users: The KV version of each PostgreSQL user.
    """
    return [
        *_wrong_verdicts(record),
        *_unused_too_early(record, kv_users),
        *_refused_logins(record),
        *_repeated_bad_values(record),
    ]


def excess_failures(
    record: Record, periods: list[Period], control: str, rotations: Container[str]
) -> list[str]:
    """Return a violation for each rotation with more failed requests than the control had."""
    controls = [len(period.failures(record)) for period in periods if period.scenario == control]
    allowed = max(controls, default=0)
    violations = []
    for period in periods:
        failed = len(period.failures(record))
        if period.scenario in rotations and failed > allowed:
            violations.append(f"{period.scenario}: {failed} requests failed; by hand {allowed}")
    return violations


def clock(at: float) -> str:
    """Return a time as the bridge's log has it."""
    return time.strftime("%H:%M:%S", time.gmtime(at))


def _wrong_verdicts(record: Record) -> Iterator[str]:
    for claim, at in list(record.claims.items()):
        is_bad = claim.secret == KV and claim.version in record.bad_versions
        if claim.word == "set_aside" and not is_bad:
            yield f"{claim.secret} v{claim.version} works, but was set aside by {clock(at)}"
        if claim.word == "good" and is_bad:
            yield f"{claim.secret} v{claim.version} is bad, but was called good by {clock(at)}"


def _unused_too_early(record: Record, kv_users: Mapping[str, int]) -> Iterator[str]:
    for claim, at in list(record.claims.items()):
        if claim.word != "unused":
            continue
        subject = f"{claim.secret} v{claim.version} was called unused by {clock(at)}"
        if any(s.at > at and s.uses(claim.secret, claim.version) for s in record.snapshots):
            yield f"{subject}, but a task or the spec had it afterwards"
        users = {request.users.get(claim.secret) for request in record.requests_since(at)}
        if any(kv_users.get(user) == claim.version for user in users):
            yield f"{subject}, but a task logged in with it afterwards"


def _refused_logins(record: Record) -> Iterator[str]:
    """No task that answers has a bad value, so a refused credential was revoked too early."""
    for user in sorted({user for request in record.requests for user in request.refused}):
        yield f"PostgreSQL refused {user}, which a task still had"


def _repeated_bad_values(record: Record) -> Iterator[str]:
    specs = [snapshot.versions[KV] for snapshot in record.snapshots]
    arrivals = [after for before, after in pairwise(specs) if before != after]
    for version in sorted(record.bad_versions):
        if arrivals.count(version) > 1:
            yield f"{KV} v{version} is bad, and was rolled out more than once"
