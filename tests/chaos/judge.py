"""The judgements of a chaos run. They read the record, and nothing that the bridge has stored.

These are the violations:

- refused login: a task used a credential or certificate that was invalid, and the schedule had not
  made it so.
- not recovered: a service lacks tasks, or a task has a dead or outdated credential, later than the
  bound after the last fault: one lookup period, twice ``rollout.timeout``, and the time of the
  rollouts. Or a secret is not ``Synced`` three minutes after the recovery, or the last deploy
  brings no working, current credentials.
- user left over: by that time PostgreSQL has a dynamic user that no task has.
- false claim: ``status`` or the status in Vault said ``unused``, and a task or spec had that
  version afterwards. Or it said ``Synced``, although a login was refused, or an older version ran,
  for 18 s before, unless it named that task and its node, which was down.
- job disturbed: the migration ran although no deploy had asked for it, or was stopped outside an
  outage.
- needless rollback: the timer or worker returned to an older version after a minute without an
  outage, a lost credential or a failed login.
- false report: ``evidence --report`` has a fault, leaves anything unverified but a loss of the
  state config that did happen, lacks a version that tasks used, counts a first version, calls a bad
  value good, or has no period in which two versions both worked. Or it ends the period of a user
  that PostgreSQL still has, calls that rotation good, or lists no failure.
- refused by the guard: with ``--guard``, a guard refused a request, or failed on one.

The 18 s exclude outages and the 30 s after each. For a dropped user, both they and the bound begin
with the next renewal. From a secret's third loss on, the bound begins after the pause between
replacements, which is 30 s to 3 min. A static pair that a rollback has split gets ten minutes more.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from itertools import pairwise

from tests.chaos import layout
from tests.chaos.record import Claim, Record, Task, Use

NOTICE = layout.POLL + 15
"""Seconds without an outage in which the bridge must notice a change, and say so."""

AFTER_OUTAGE = 30
"""Seconds for an election, and for the bridge's backoff, that count as part of an outage."""

PAUSES = (0, 0, 0, 30, 60, 120, 180)
"""Seconds for which a replacement may wait, by the number of credentials that a secret has lost."""

MOST_FOR_ROLLOUTS = 120
"""Rollouts extend the bound by no more seconds, or endless ones would never exceed it."""

STAYING_UP = 600
"""Seconds for which tasks with so slow a health check must run before a version is tried again."""


@dataclass(frozen=True, slots=True)
class Violation:
    """A broken promise, with the secrets and the time at which to look for its cause."""

    judgement: str
    secrets: tuple[str, ...]
    at: float
    message: str


# --- no refused login, unless the schedule killed the credential ---------------------------------


def refused_logins(record: Record) -> Iterator[Violation]:
    refusals: dict[str, list[Use]] = defaultdict(list)
    for use in record.uses:
        kill = record.kills.get(use.credential)
        if use.result == "refused" and (kill is None or use.at < kill.at):
            refusals[use.credential].append(use)
    for credential, uses in refusals.items():
        first, last = min(use.at for use in uses), max(use.at for use in uses)
        tasks = ", ".join(sorted({_describe_task(record, use.task) for use in uses}))
        message = f"{credential} was refused {len(uses)} times until {record.clock(last)}: {tasks}"
        yield Violation("refused login", (uses[0].secret,), first, message)


def _describe_task(record: Record, task_id: str) -> str:
    tasks = (task for snapshot in record.snapshots for task in snapshot.tasks)
    service = next((task.service for task in tasks if task.id == task_id), "unknown")
    return f"task {task_id[:8]} of {service}"


# --- everything recovers within the bound --------------------------------------------------------


def unrecovered(record: Record) -> Iterator[Violation]:
    """Yield what keeps the latest snapshot from having working, current credentials everywhere."""
    snapshot = record.snapshots[-1]
    latest = {(use.task, use.secret): use for use in record.uses}
    for name, service in layout.SERVICES.items():
        if service.runs:
            yield from _unrecovered_runs(record, name, latest)
            continue
        tasks = [task for task in snapshot.tasks if task.service == name and task.running]
        if len(tasks) < service.replicas or name in snapshot.updating:
            message = f"{name} has {len(tasks)} of {service.replicas} tasks"
            message += ", and is being updated" if name in snapshot.updating else ""
            yield Violation("not recovered", service.secrets, snapshot.at, message)
        for task in tasks:
            for secret in service.secrets:
                if problem := _problem(record, latest.get((task.id, secret)), snapshot.at):
                    message = f"task {task.id[:8]} of {name}, {secret}: {problem}"
                    yield Violation("not recovered", (secret,), snapshot.at, message)


def _unrecovered_runs(
    record: Record, name: str, latest: Mapping[tuple[str, str], Use]
) -> Iterator[Violation]:
    """Judge a timer or worker by its latest run, and a job by the one that is under way."""
    snapshot, service = record.snapshots[-1], layout.SERVICES[name]
    if service.is_job:
        task_ids = {task.id for task in snapshot.tasks if task.service == name and task.running}
        if not task_ids:
            return
    else:
        task_ids = _tasks_of(record, name).keys()
    pause = service.restart_delay or 0
    for secret in service.secrets:
        uses = (latest[task, secret] for task in task_ids if (task, secret) in latest)
        use = max(uses, key=lambda use: use.at, default=None)
        if problem := _problem(record, use, snapshot.at - pause):
            message = f"the latest run of {name}, {secret}: {problem}"
            yield Violation("not recovered", (secret,), snapshot.at, message)


def _tasks_of(record: Record, service: str) -> dict[str, Task]:
    """Return all tasks that a service was seen to have, by id."""
    tasks = (task for snapshot in record.snapshots for task in snapshot.tasks)
    return {task.id: task for task in tasks if task.service == service}


def without_a_run(record: Record, since: float) -> Iterator[Violation]:
    """Yield the services that have yet to show that they exit by design.

    A job or timer needs one run for that. A worker needs two, since one exit may be a server's.
    """
    finished = {use.task for use in record.uses if use.at > since} & record.finished_runs
    for name, service in layout.SERVICES.items():
        if len(finished.intersection(_tasks_of(record, name))) < min(len(service.runs), 2):
            yield Violation("not recovered", service.secrets, since, f"{name} has too few runs")


def not_on_aliases(record: Record, since: float) -> Iterator[Violation]:
    """Yield the services that a deploy has not brought to log in with the aliases.

    A job that the bridge had no reason to scale to 0 does not run again.
    """
    logged_in = {use.task for use in record.uses if use.result == "ok" and use.at > since}
    before = next(s for s in reversed(record.snapshots) if s.at <= since)
    for name, service in layout.UNCHANGED.items():
        if service.is_job and not any(before.specs[name].values()):
            continue
        tasks = (task for task in _tasks_of(record, name).values() if task.id in logged_in)
        if all(any(task.versions.values()) for task in tasks):
            message = f"no task of {name} has logged in with the aliases since the last deploy"
            yield Violation("not recovered", service.secrets, since, message)


def _problem(record: Record, use: Use | None, now: float) -> str | None:
    if use is None or now - use.at > 10:
        return "it does not log in"
    if use.result != "ok" or use.credential in record.kills:
        return f"{use.credential} does not work"
    if use.credential in record.outdated:
        return f"{use.credential} has not been rotated"
    if written := record.written.get(use.secret):
        _, newest = written[max(written)]
        if use.credential != newest:
            return f"it has {use.credential}, and Vault has {newest}"
    return None


def bound(record: Record, last_fault: float) -> float:
    """Return the seconds after the last fault within which all must have recovered (I17).

    That is one lookup period, twice ``rollout.timeout``, and the time in which Swarm was updating
    a service or a service was baking. It begins once the replacements of all losses are due.
    """
    shown = max(_replacements_due(record), default=0.0)
    rolling, baked_at = 0.0, 0.0
    for before, after in pairwise(s for s in record.snapshots if s.at >= last_fault):
        if before.updating:
            baked_at = after.at + layout.BAKE
        if before.at < baked_at:
            rolling += after.at - before.at
    hidden = max(0.0, shown - last_fault)
    return hidden + layout.POLL + 2 * layout.TIMEOUT + min(rolling, MOST_FOR_ROLLOUTS)


def _replacements_due(record: Record) -> Iterator[float]:
    """A dropped user may show only at the next renewal, and repeated losses bring a pause."""
    losses: Counter[str] = Counter()
    for kill in sorted(record.kills.values(), key=lambda kill: kill.at):
        losses[kill.secret] += kill.secret in layout.ISSUED
        pause = PAUSES[min(losses[kill.secret], len(PAUSES) - 1)]
        yield kill.at + max(kill.hidden_for, pause)


def await_only_a_split_pair(record: Record, violations: Collection[Violation]) -> bool:
    """Return whether all violations are of the static pair, and a rollback has split it.

    Both its roles are then in use, so no successor can be issued. The service that was rolled back
    tries the same version again, once its tasks have stayed up (I11).
    """
    if {violation.secrets for violation in violations} != {(layout.STATIC,)}:
        return False
    histories = [
        [s.specs.get(name, {}).get(layout.STATIC) or 0 for s in record.snapshots]
        for name, service in layout.SERVICES.items()
        if layout.STATIC in service.secrets
    ]
    newest = max(versions[-1] for versions in histories)
    return any(versions[-1] < newest and newest in versions for versions in histories)


def unsynced(record: Record, sources: Collection[str], since: float) -> Iterator[Violation]:
    """Yield the secrets that the bridge has not called ``Synced`` in its latest word since then."""
    for source in sources:
        claims = record.latest_claims(source)
        for secret in layout.SECRETS:
            claim = claims.get(secret)
            if claim is None or claim.asked < since:
                yield Violation("not recovered", (secret,), since, f"{source} says nothing of it")
            elif claim.state != "Synced":
                message = f"{source} says {claim.state} ({claim.reason}): {claim.message}"
                yield Violation("not recovered", (secret,), claim.asked, message)


# --- the bridge neither runs nor stops a job, and rolls back nothing that works -------------------


def disturbed_jobs(record: Record) -> Iterator[Violation]:
    """Yield the runs that the bridge has started or stopped. Deploys name only the aliases."""
    for name, service in layout.SERVICES.items():
        for task in _tasks_of(record, name).values() if service.is_job else ():
            times = [use.at for use in record.uses if use.task == task.id]
            if times and any(task.versions.values()):
                message = f"task {task.id[:8]} of {name} ran, and no deploy had asked for it"
                yield Violation("job disturbed", service.secrets, min(times), message)
            stopped_at = record.stopped_runs.get(task.id)
            if stopped_at and not _has_outage(record, stopped_at, stopped_at):
                message = f"task {task.id[:8]} of {name} was cut short"
                yield Violation("job disturbed", service.secrets, stopped_at, message)


def needless_rollbacks(record: Record) -> Iterator[Violation]:
    """Yield each return of a timer or worker to an older version while nothing was wrong."""
    for before, after in pairwise(record.snapshots):
        for name, service in layout.UNCHANGED.items():
            for secret, left in before.specs.get(name, {}).items() if service.runs else ():
                version = after.specs[name][secret]
                if left and version and version < left and _was_calm(record, after.at):
                    message = f"{name} went from version {left} to {version}, and no task failed"
                    yield Violation("needless rollback", (secret,), after.at, message)


def _was_calm(record: Record, at: float) -> bool:
    """Return whether no outage, kill or failed login came within two ``rollout.timeout`` before."""
    since = at - 2 * layout.TIMEOUT
    failures = [use.at for use in record.uses if use.result != "ok"]
    failures += [kill.at for kill in record.kills.values()]
    return not _has_outage(record, since, at) and not any(since <= t <= at for t in failures)


def _has_outage(record: Record, start: float, end: float) -> bool:
    return any(o.start <= end and start <= o.end + AFTER_OUTAGE for o in record.outages)


# --- no user is left over ------------------------------------------------------------------------


def leftover_users(record: Record, users: Collection[str]) -> Iterator[Violation]:
    """Yield the users of dynamic roles that no running task has."""
    snapshot = record.snapshots[-1]
    running = {task.id for task in snapshot.tasks if task.running}
    in_use = {use.credential.partition("#")[0] for use in record.uses if use.task in running}
    for user in sorted(set(users) - in_use):
        times = [use.at for use in record.uses if use.credential.startswith(f"{user}#")]
        history = f"last used at {record.clock(max(times))}" if times else "never used"
        secrets = tuple(secret for secret in layout.DYNAMIC if f"-{secret}-" in user)
        message = f"PostgreSQL still has {user}, {history}"
        yield Violation("user left over", secrets, max(times, default=snapshot.at), message)


# --- no `Synced` or `unused` was false -----------------------------------------------------------


def false_claims(record: Record) -> Iterator[Violation]:
    """Yield the first claim of each source that one fact contradicts."""
    facts = _Facts(record)
    reported = set()
    for claim in record.claims:
        for word, fact in facts.against(claim):
            if (claim.source, claim.secret, fact) not in reported:
                reported.add((claim.source, claim.secret, fact))
                message = f"{claim.source} said `{word}`, but {fact}"
                yield Violation("false claim", (claim.secret,), claim.asked, message)


def names_task(message: str, task_id: str, node: str) -> bool:
    return task_id[:12] in message and node in re.findall(r"[\w.-]+", message)


@dataclass(slots=True)
class _Span:
    first: float
    last: float


def _extend(spans: dict, key: object, at: float) -> None:
    span = spans.setdefault(key, _Span(at, at))
    span.first, span.last = min(span.first, at), max(span.last, at)


class _Facts:
    """From when to when each credential was refused, and each version was in a task or spec."""

    def __init__(self, record: Record) -> None:
        self._record = record
        self._refused: dict[str, dict[str, _Span]] = defaultdict(dict)
        self._used: dict[str, dict[tuple[int, str], _Span]] = defaultdict(dict)
        self._in_spec: dict[str, dict[tuple[int, str], _Span]] = defaultdict(dict)
        self._refused_tasks: dict[str, dict[str, _Span]] = defaultdict(dict)
        self._down_nodes: dict[str, str] = {}
        versions = _versions_of_credentials(record)
        for use in record.uses:
            if use.result == "refused":
                _extend(self._refused[use.secret], use.credential, use.at)
                _extend(self._refused_tasks[use.credential], use.task, use.at)
            if use.credential in versions:
                _extend(self._used[use.secret], (versions[use.credential], use.task), use.at)
        for snapshot in record.snapshots:
            self._down_nodes.update((t.id, t.down_node) for t in snapshot.tasks if t.down_node)
            for service, spec in snapshot.specs.items():
                for secret, version in spec.items():
                    _extend(self._in_spec[secret], (version, service), snapshot.at)

    def against(self, claim: Claim) -> Iterator[tuple[str, str]]:
        """Yield each word of a claim that is false, with the fact that shows it."""
        if claim.state == "Synced":
            for fact in self._against_synced(claim):
                yield "Synced", fact
        for fact in self._against_unused(claim):
            yield "unused", fact

    def _against_synced(self, claim: Claim) -> Iterator[str]:
        record, clock = self._record, self._record.clock
        for credential, span in self._refused[claim.secret].items():
            kill = record.kills.get(credential)
            since = span.first + (kill.hidden_for if kill else 0.0)
            tasks = self._refused_tasks[credential].items()
            goes_on = any(self._goes_on_unreported(task, times, claim) for task, times in tasks)
            if goes_on and self._is_noticeable(since, claim):
                yield f"{credential} was refused from {clock(span.first)} to {clock(span.last)}"
        for version, (at, _) in record.written.get(claim.secret, {}).items():
            # While no task runs, for another secret's sake, there is no running version.
            claimed = claim.running_version or claim.vault_version or 0
            if version > claimed and self._is_noticeable(at, claim):
                yield f"Vault had version {version} since {clock(at)}, which was not running"
        for (version, task), span in self._used[claim.secret].items():
            is_older = version < max(claim.running_version or 0, claim.vault_version or 0)
            goes_on = is_older and self._goes_on_unreported(task, span, claim)
            if goes_on and self._is_noticeable(span.first, claim):
                who = _describe_task(record, task)
                yield f"{who} used the older version {version} until {clock(span.last)}"

    def _goes_on_unreported(self, task: str, span: _Span, claim: Claim) -> bool:
        """``Synced`` excludes a task on a node that is down, but only if it names both."""
        if span.last <= claim.answered:
            return False
        node = self._down_nodes.get(task)
        return node is None or not names_task(claim.message, task, node)

    def _against_unused(self, claim: Claim) -> Iterator[str]:
        """Allow no delay here: people revoke a value on this word."""
        clock = self._record.clock
        for (version, task), span in self._used[claim.secret].items():
            if version in claim.unused and span.last > claim.answered:
                who = _describe_task(self._record, task)
                yield f"{who} used version {version} from {clock(span.first)} to {clock(span.last)}"
        for (version, service), span in self._in_spec[claim.secret].items():
            if version in claim.unused and span.last > claim.answered:
                yield f"the spec of {service} had version {version} at {clock(span.last)}"

    def _is_noticeable(self, since: float, claim: Claim) -> bool:
        """Return whether the bridge had the time to notice a fact before it made a claim."""
        clear, position = 0.0, since
        for outage in self._record.outages:
            clear += max(0.0, min(outage.start, claim.asked) - position)
            position = max(position, outage.end + AFTER_OUTAGE)
        return clear + max(0.0, claim.asked - position) > NOTICE


def _versions_of_credentials(record: Record) -> dict[str, int]:
    """Return the version of each credential, so that a task with an alias has one too."""
    tasks = {task.id: task for snapshot in record.snapshots for task in snapshot.tasks}
    versions = {}
    for use in record.uses:
        if use.task in tasks and (version := tasks[use.task].versions[use.secret]):
            versions[use.credential] = version
        elif use.at < record.start:
            versions.setdefault(use.credential, 1)
    for written in record.written.values():
        versions.update({credential: version for version, (_, credential) in written.items()})
    return versions
