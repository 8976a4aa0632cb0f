"""Looks up the outcome of the version that ``wait`` waits for, if an instance's status is fresh.

Say that the user has written version 2, while the secret's document still says `Synced` for version
1. That is no success: the bridge has not seen version 2 yet. Success needs a recent heartbeat that
says that the index and each document are up to date, and documents that have seen Vault's current
version.

The module is pure. All times come from Vault's clock.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from math import ceil, inf

from bridge import encode
from bridge.errors import Exit
from bridge.model.advice.sentences import RENAME_FIELD
from bridge.model.configuration.desired import Content, Format, Tree
from bridge.model.cycle.joined_outcome import changes_of_write, objection_to
from bridge.model.reasons import (
    ADVANCING,
    GONE_FROM_VAULT,
    NOT_CONFIGURED,
    VAULT_UNAVAILABLE,
    Reason,
    State,
)
from bridge.model.text.masking import mask_stored_text
from bridge.model.text.times import duration_text, parse_seconds, rounded_duration_text, timestamp
from bridge.model.versions.outcome import OutcomeState, Version, VersionOutcome, unfinished_state
from bridge.report.vault_status.documents import (
    HEARTBEAT,
    INDEX,
    SECRETS,
    HeartbeatDocument,
    Index,
    SecretStatus,
)
from bridge.report.vault_status.explanation import (
    ASK_OPERATORS,
    TEST_NEW_VALUE,
    summary_with_message,
)
from bridge.report.vault_status.field_changes import (
    sentences_on_fields,
    steps_against,
    unfinished_bystanders,
)
from bridge.sources.kv.source import KvPrefix

HEARTBEAT_LEEWAY = 15.0
"""Seconds by which a heartbeat may be late, or ahead of the clock of the Vault node queried."""

RECENT_WRITE_SECONDS = 300.0
"""A version older than this many seconds is probably not the write that the user has just made."""

_USE_ANOTHER_PATH = (
    "if the path is new, write the value to one with another name, and delete this one;"
    " else tell the swarm's operators"
)

_RESTARTING = {
    "Stopped": "the bridge has just stopped, and is probably restarting",
    "Failing": "the bridge has just been interrupted, as when `deploy` restarts it",
}
"""The progress text for a bridge that has only just stopped or begun to fail, by its state.

A restart by `deploy` can show as ``Failing``, since `deploy` also restarts the engine's proxy.
"""


class WaitResult(StrEnum):
    """The result of ``wait`` for one secret or one instance."""

    DONE = "done"
    SKIPPED = "skipped"
    ROLLING = "rolling"
    HELD = "held"
    UNCONFIRMED = "unconfirmed"
    AWAY = "away"
    FAILED = "failed"


EXIT_CODES = {
    WaitResult.DONE: Exit.DONE,
    WaitResult.SKIPPED: Exit.DONE,
    WaitResult.ROLLING: Exit.HELD,
    WaitResult.HELD: Exit.HELD,
    WaitResult.UNCONFIRMED: Exit.UNREACHABLE,
    WaitResult.AWAY: Exit.UNREACHABLE,
    WaitResult.FAILED: Exit.ROLL_FAILED,
}

_RESULTS: Mapping[OutcomeState, tuple[WaitResult, WaitResult]] = {
    "requested": (WaitResult.ROLLING, WaitResult.ROLLING),
    "rolling": (WaitResult.ROLLING, WaitResult.ROLLING),
    "held": (WaitResult.HELD, WaitResult.HELD),
    "failed": (WaitResult.FAILED, WaitResult.FAILED),
    "kept": (WaitResult.DONE, WaitResult.HELD),
    "retiring": (WaitResult.DONE, WaitResult.ROLLING),
    "retirement held": (WaitResult.DONE, WaitResult.HELD),
    "unchanged": (WaitResult.DONE, WaitResult.DONE),
    "first": (WaitResult.DONE, WaitResult.DONE),
    "done": (WaitResult.DONE, WaitResult.DONE),
}
"""For each outcome, the results of ``--until running`` and of ``--until unused``."""


@dataclass(frozen=True, slots=True)
class WaitVerdict:
    """A result of ``wait``, with its message and the next steps.

    Attributes:
        lasted: For how many seconds this result has been true, as far as is known.
        ends_in: Seconds until a hold ends by itself, as when a window opens; None if unknown.
        outcome, status: The awaited version's outcome, and the document that has it; None if the
            result does not rest on an outcome.
        keep_former: Whether the former value must be kept valid as long as the result is not
            ``DONE``. It is False if a credential no longer works, or its revocation is failing.
        is_late: Whether the secret is skipped, although an earlier write to it is unfinished.
        is_imminent: Whether the result usually changes within moments.
        is_advancing: Whether a service rolls, bakes, or waits for its turn.
        steps: ``to_do`` with each step as a line; empty if only ``to_do`` is available.
        at_first: A progress text that is shown in place of ``message`` until the result has lasted
            long enough to be final.
    """

    result: WaitResult
    message: str
    to_do: str = ""
    lasted: float = 0.0
    ends_in: float | None = None
    outcome: VersionOutcome | None = field(default=None, kw_only=True)
    status: SecretStatus | None = field(default=None, kw_only=True, repr=False)
    keep_former: bool = field(default=True, kw_only=True)
    is_late: bool = field(default=False, kw_only=True)
    is_imminent: bool = field(default=False, kw_only=True)
    is_advancing: bool = field(default=False, kw_only=True, compare=False)
    steps: tuple[str, ...] = field(default=(), kw_only=True)
    at_first: str = field(default="", kw_only=True, compare=False)

    @property
    def state(self) -> OutcomeState | None:
        """The state of ``outcome``; None without one."""
        return self.outcome.state if self.outcome else None


UPDATING = WaitVerdict(
    WaitResult.UNCONFIRMED,
    "the bridge is bringing its status up to date",
    "try again in a minute; if it lasts, tell the swarm's operators",
)


@dataclass(frozen=True, slots=True)
class WaitGoal:
    """The version and state that ``wait`` waits for.

    Attributes:
        wanted: The awaited version; its ``created`` is empty for a generation of a role.
        current: Vault's current version; None for a role.
        fields: The fields whose former values the user asks about; empty for the whole write.
        is_request: Whether the path holds no secret, and is only written to request a new
            credential (``lease.rotate_on``). Messages then leave out the path's version numbers,
            which readers would mistake for the credential's.
        age: Seconds between the write of ``wanted`` and the start of ``wait``; None if unknown.
    """

    path: str
    wanted: Version
    current: Version | None
    until_unused: bool = False
    fields: tuple[str, ...] = field(default=(), kw_only=True)
    is_request: bool = field(default=False, kw_only=True)
    age: float | None = field(default=None, kw_only=True)

    @property
    def is_recent(self) -> bool:
        """Whether the awaited version is new enough to be what the user has just written."""
        return self.age is None or self.age <= RECENT_WRITE_SECONDS

    @property
    def awaited_text(self) -> str:
        """The awaited version or credential, to begin a sentence: ``v2 of secret/shop/db``."""
        if self.is_request:
            return f"The credential requested at {self.path}"
        return f"v{self.wanted.version} of {self.path}"


@dataclass(frozen=True, kw_only=True, slots=True)
class InstanceDocuments:
    """The documents that ``wait`` or ``list`` has read from Vault for one instance.

    A document is None if it is missing or not understood.

    Attributes:
        folder: The instance's folder in Vault, ``MOUNT/PREFIX/INSTANCE``.
        age: Seconds since the heartbeat was written.
        answered: False while the bridge has not reacted to a write by ``wait`` to the path in
            ``poll.trigger``. The heartbeat shows that reaction.
        now: Vault's time, seconds since the epoch.
    """

    folder: str
    heartbeat: HeartbeatDocument | None
    age: float
    answered: bool
    index: Index | None
    secrets: Mapping[str, SecretStatus | None]
    now: float = 0.0


def wait_verdicts(
    goal: WaitGoal, instance: InstanceDocuments, others: Sequence[InstanceDocuments] = ()
) -> dict[str, WaitVerdict]:
    """Return the result of ``wait`` for each secret that mirrors the awaited path, by secret name.

    A result for the whole instance, as when its bridge is absent, has the key "". The dictionary is
    empty if the instance is running, but does not mirror the path.

    Args:
        others: The other instances. The write may have replaced a value only in one of those.
    """
    heartbeat, index = instance.heartbeat, instance.index
    absence = absent_bridge_verdict(instance)
    if heartbeat is None or index is None or not heartbeat.confirms_up_to_date(INDEX):
        return {"": absence or outdated_document_verdict(heartbeat, INDEX)}
    is_in_tree = any(_trees_covering_path(goal.path, index))
    if absence:
        if instance.secrets or heartbeat.state == "Conflict" or is_in_tree:
            return {"": absence}
        return {"": WaitVerdict(WaitResult.SKIPPED, "it is away, and did not mirror this path")}
    verdicts = _verdicts_by_secret(goal, instance, heartbeat, others)
    # A tree takes a path up again, so the status of its former secret may predate the write.
    verdicts |= _verdicts_on_unmirrored_secrets(goal.path, index, instance.secrets.values())
    if goal.path in index.refused:
        message = index.refused[goal.path]
        to_do = _USE_ANOTHER_PATH if is_in_tree else ""
        if message.startswith(Reason.FORMAT_CANNOT_HOLD):
            to_do = RENAME_FIELD
        verdicts = {"": WaitVerdict(WaitResult.HELD, message, to_do)}
    if not instance.answered and (verdicts or is_in_tree):
        to_do = f"{ASK_OPERATORS} see whether it runs, and logs `trigger_unreadable`"
        message = "the bridge has not answered yet"
        return {"": WaitVerdict(WaitResult.UNCONFIRMED, message, to_do, is_imminent=True)}
    return verdicts


def absent_bridge_verdict(instance: InstanceDocuments) -> WaitVerdict | None:
    """Return the result ``AWAY`` of ``wait`` if an instance has no working bridge; otherwise None.

    A bridge counts as absent if its heartbeat is missing, late, dated in the future, or not
    ``Running``. None of the instance's documents can be trusted then.
    """
    heartbeat = instance.heartbeat
    if heartbeat is None:
        return WaitVerdict(
            WaitResult.AWAY, "it has no readable heartbeat", _absent_bridge_advice(instance)
        )
    late = instance.age - heartbeat.interval - HEARTBEAT_LEEWAY
    if heartbeat.state != "Running":
        to_do = "" if heartbeat.state == "Conflict" else _absent_bridge_advice(instance)
        message = f"{heartbeat.state}: {heartbeat.message}"
        at_first = _RESTARTING.get(heartbeat.state, "")
        return WaitVerdict(WaitResult.AWAY, message, to_do, instance.age, at_first=at_first)
    if late > 0:
        message = f"no heartbeat from {heartbeat.host} for {rounded_duration_text(instance.age)}"
        return WaitVerdict(WaitResult.AWAY, message, _absent_bridge_advice(instance), late)
    if instance.age < -HEARTBEAT_LEEWAY:
        return WaitVerdict(
            WaitResult.AWAY, "its heartbeat is dated in the future: check Vault's clocks"
        )
    return None


def _absent_bridge_advice(instance: InstanceDocuments) -> str:
    commands = "; ".join(
        encode.shell("vault", "kv", "metadata", "delete", f"{instance.folder}/{key}")
        for key in (HEARTBEAT, INDEX)
    )
    return (
        "tell the swarm's operators. Only if that swarm is gone for good"
        f" (needs the right to delete its status's metadata): `{commands}`"
    )


def outdated_document_verdict(heartbeat: HeartbeatDocument | None, key: str) -> WaitVerdict:
    """Return the result of ``wait`` when a status document is missing or out of date.

    Args:
        heartbeat: The bridge's heartbeat in Vault, which lists the documents that are out of date.
        key: The document's path below the instance.
    """
    if heartbeat is None or heartbeat.confirms_up_to_date(key):
        return WaitVerdict(WaitResult.AWAY, f"the document {key} is missing or not understood")
    if heartbeat.message:
        return WaitVerdict(WaitResult.AWAY, f"its status is outdated: {heartbeat.message}")
    return UPDATING


def _trees_covering_path(path: str, index: Index) -> Iterator[tuple[Tree, str]]:
    """Yield each tree that covers a Vault path, with the secret name that it gives the path."""
    for entry in index.trees:
        tree = Tree(
            folder=KvPrefix("", "", ""),
            content=Content(format=Format.JSON),
            name=entry.name,
            include=entry.include,
            exclude=entry.exclude,
            mirror_all=entry.mirror_all,
        )
        relative = path.removeprefix(entry.folder)
        if relative != path and tree.includes(relative):
            yield tree, tree.name_of(relative)


def may_mirror_path(path: str, index: Index) -> bool:
    """Return whether an instance has a secret of a Vault path, or a tree that covers it."""
    return path in index.paths or any(_trees_covering_path(path, index))


def _verdicts_on_unmirrored_secrets(
    path: str, index: Index, statuses: Iterable[SecretStatus | None]
) -> Iterator[tuple[str, WaitVerdict]]:
    """Yield the secrets that a tree should create from a Vault path, but has not created yet.

    Each item is the secret's name, and the result that ``wait`` reports for it.
    """
    is_followed = any(not status or status.reason not in NOT_CONFIGURED for status in statuses)
    for tree, name in _trees_covering_path(path, index):
        if name in index.unresolved or (tree.mirror_all and not is_followed):
            reason = index.unresolved.get(name) or index.unresolved.get(tree.name)
            if reason in (None, Reason.LABEL_MISTAKEN, Reason.PATH_MISSING, Reason.LOOKING_AGAIN):
                yield (
                    name,
                    WaitVerdict(WaitResult.UNCONFIRMED, "its tree has not listed the path yet"),
                )
            else:
                result = WaitResult.AWAY if reason in VAULT_UNAVAILABLE else WaitResult.HELD
                yield name, WaitVerdict(result, f"its tree does not mirror the path ({reason})")


def _verdicts_by_secret(
    goal: WaitGoal,
    instance: InstanceDocuments,
    heartbeat: HeartbeatDocument,
    others: Sequence[InstanceDocuments],
) -> dict[str, WaitVerdict]:
    bystanders, concerned = _bystanders_and_others(goal, (instance, *others))
    objection = _verdict_on_objection(goal, concerned) if goal.until_unused else None
    verdicts = {}
    for name, status in instance.secrets.items():
        if status is None or not heartbeat.confirms_up_to_date(SECRETS + name):
            verdicts[name] = outdated_document_verdict(heartbeat, SECRETS + name)
            continue
        if (is_late := bystanders.get((instance.folder, name))) is not None:
            message = "it is not concerned with this write"
            verdicts[name] = WaitVerdict(WaitResult.SKIPPED, message, is_late=is_late)
            continue
        verdict = _why_status_has_no_answer(goal, status) or _looked_up_verdict(goal, status)
        if objection and verdict.result == WaitResult.DONE:
            verdict = replace(objection, outcome=verdict.outcome, status=status)
        if status.resumes and verdict.state in ("held", "retirement held"):
            verdict = replace(verdict, ends_in=parse_seconds(status.resumes) - instance.now)
        keep_former = not (status.lost or status.unrevoked or status.kept_users)
        verdicts[name] = replace(verdict, keep_former=keep_former)
    return verdicts


def _bystanders_and_others(
    goal: WaitGoal, instances: Sequence[InstanceDocuments]
) -> tuple[dict[tuple[str, str], bool], list[SecretStatus | None]]:
    """Return the ``unfinished_bystanders`` by folder and name, and the statuses of the others."""
    statuses = {
        (each.folder, n): status for each in instances for n, status in each.secrets.items()
    }
    is_seen = all(status and status.seen == goal.current for status in statuses.values())
    bystanders = unfinished_bystanders(goal.path, goal.wanted, statuses) if is_seen else {}
    for each in instances if is_seen and goal.fields else ():
        bystanders |= {(each.folder, name): False for name in _superseded_secrets(goal, each)}
    return bystanders, [status for key, status in statuses.items() if key not in bystanders]


def _superseded_secrets(goal: WaitGoal, instance: InstanceDocuments) -> list[str]:
    """Return the secrets that `--field` does not ask about, since a later write has changed them.

    Some other secret of the instance must have the field. It frees no value that these still have.
    """
    outcomes = {name: _outcome_of(goal, s) for name, s in instance.secrets.items() if s}
    replaced = changes_of_write(filter(None, outcomes.values())).replaced
    has_fields = set(goal.fields).issubset(replaced)
    return [name for name, outcome in outcomes.items() if has_fields and outcome is None]


def _why_status_has_no_answer(goal: WaitGoal, status: SecretStatus) -> WaitVerdict | None:
    """Return the result of ``wait`` if a status is not about the path's current state."""
    has_moved = goal.current is not None and goal.path not in (status.source, status.rotate_on)
    if status.reason == Reason.LEASE_ENDING and status.cause in NOT_CONFIGURED:
        return _verdict_from_status(WaitResult.HELD, status)
    if status.reason in NOT_CONFIGURED and status.cause == Reason.ALIAS_UNMANAGED:
        return WaitVerdict(WaitResult.HELD, status.summary, status.to_do)
    if has_moved or status.reason in NOT_CONFIGURED:
        message = "tasks use this path's value, but the bridge no longer follows it"
        return WaitVerdict(WaitResult.HELD, message, f"{ASK_OPERATORS} configure the path again")
    if status.outcomes is None:
        message = "the bridge is older than this command, and does not say what became of a version"
        return WaitVerdict(WaitResult.AWAY, message, f"{ASK_OPERATORS} upgrade the bridge")
    if goal.current in (None, status.seen):
        return None

    # Most holds are about an older version now. Only those count that keep Vault from being read.
    if status.reason in VAULT_UNAVAILABLE:
        return _verdict_from_status(WaitResult.AWAY, status)
    if status.reason in (Reason.PERMISSION_DENIED, Reason.VAULT_REFUSED):
        return _verdict_from_status(WaitResult.HELD, status)
    unseen = f"v{goal.current.version}" if goal.current and not status.rotate_on else "the request"
    return WaitVerdict(WaitResult.UNCONFIRMED, f"the bridge has not seen {unseen} yet")


def _outcome_of(goal: WaitGoal, status: SecretStatus) -> VersionOutcome | None:
    """Return the outcome of the awaited version; None if it is superseded."""
    if goal.current:
        of_fields = replace(status, outcomes=status.partial if goal.fields else ())
        return status.outcome_of(goal.path, goal.wanted) or of_fields.outcome_of(
            goal.path, goal.wanted
        )
    outcome = status.outcome_of(status.source, goal.wanted)  # for both roles of a static pair
    number = goal.wanted.version
    if outcome is None and number >= (status.vault_version or 0):  # it is not issued yet
        state = unfinished_state(status.rollout)
        return VersionOutcome(path=status.source, version=number, created="", state=state)
    return outcome


def _looked_up_verdict(goal: WaitGoal, status: SecretStatus) -> WaitVerdict:
    """Return the result of ``wait`` for the outcome that a fresh status has."""
    outcome, number = _outcome_of(goal, status), goal.wanted.version
    if outcome is None or (outcome.state == "kept" and goal.until_unused):
        # The later version may bring the former value back, so that value is never called unused.
        message = f"v{number} is superseded: {status.summary}"
        return WaitVerdict(WaitResult.HELD, message, _advice_to_wait_for_newest(goal, status))
    result = _RESULTS[outcome.state][goal.until_unused]
    verdict = _verdict_from_status(result, status)
    first = status.since.version if status.since and outcome.fields else number
    match outcome.state:
        case "kept":  # the status's advice is on the later version
            verdict = WaitVerdict(result, status.summary)
        case "requested":
            verdict = WaitVerdict(result, "no credential has been issued for the request yet")
        case "failed":
            verdict = _failure_with_next_step(verdict, goal, status)
        case "retiring":
            verdict = replace(verdict, is_imminent=goal.until_unused)
        case "done" if goal.until_unused and first < number:
            to_do = (
                f"revoke only the value from before v{first}. Tasks use the one that v{first} has"
            )
            verdict = WaitVerdict(result, status.summary, to_do)
    return replace(verdict, outcome=outcome, status=status)


def _failure_with_next_step(
    verdict: WaitVerdict, goal: WaitGoal, status: SecretStatus
) -> WaitVerdict:
    """Return the result for a failed version. Waiting cannot help, so it always has advice."""
    is_request = goal.path == status.rotate_on
    newest = status.vault_version or 0
    if goal.current:  # the versions from `since` on have one value
        newest = (status.since or goal.current).version
    if goal.wanted.version < newest and not is_request:
        message = f"v{goal.wanted.version} failed; now {status.summary}"
        return WaitVerdict(verdict.result, message, _advice_to_wait_for_newest(goal, status))
    # A status has no steps while services are still being rolled back.
    is_written = goal.current and not is_request
    remedy = "write a corrected value" if is_written else "request a new credential"
    to_do = verdict.to_do or f"find the cause in the service's log, then {remedy}"
    return replace(verdict, to_do=to_do)


def _advice_to_wait_for_newest(goal: WaitGoal, status: SecretStatus) -> str:
    if goal.current is None:  # a role's path needs the number
        return f"wait for the newest credential: --version {status.vault_version}"
    return "wait for the current version: leave out --version"


def _verdict_on_objection(
    goal: WaitGoal, statuses: Sequence[SecretStatus | None]
) -> WaitVerdict | None:
    """Return the result ``HELD`` if ``objection_to`` has one to the write.

    The question is about all secrets of the path together, since a field such as a user name may
    stay while another is replaced. It is open as long as any of them is unfinished.
    """
    outcomes = []
    for status in statuses:
        outcome = _outcome_of(goal, status) if status else None
        if outcome is None or not outcome.is_finished:
            return None
        outcomes.append(outcome)
    objection = objection_to(outcomes, goal.fields) if outcomes else None
    if objection is None:
        return None
    changes = changes_of_write(outcomes)
    steps = steps_against(objection, changes, goal.fields)
    earlier = [
        outcome.version
        for status in filter(None, statuses)
        for outcome in status.outcomes or ()
        if outcome.state == "done" and outcome.fields and outcome.version < goal.wanted.version
    ]
    if earlier and not changes.replaced:
        last = max(earlier)
        steps.append(f"only for the older value that v{last} replaced, wait with --version {last}")
    message = " ".join((f"v{goal.wanted.version} is delivered.", *sentences_on_fields(changes)))
    return WaitVerdict(WaitResult.HELD, message, "; ".join(steps), steps=tuple(steps))


def _verdict_from_status(result: WaitResult, status: SecretStatus) -> WaitVerdict:
    message = mask_stored_text(status.error or status.message)  # a stored text may be unmasked
    is_of_failure = status.error or status.reason == Reason.ROLL_FAILED
    if result == WaitResult.DONE or (is_of_failure and result != WaitResult.FAILED):
        message = ""  # it is about another version, or no news
    if status.state == State.ROLLING and result == WaitResult.ROLLING and status.vault_name:
        message = ""  # progress is not worth a Docker name that looks like another version
    text = summary_with_message(status.summary, message, status.state)
    reasons = ADVANCING | {Reason.WAITING_FOR_TURN}
    advances = result == WaitResult.ROLLING and any(s.reason in reasons for s in status.services)
    if status.steps[:1] == (TEST_NEW_VALUE,):
        return WaitVerdict(result, text)  # `wait` advises on that once all swarms have answered
    return WaitVerdict(result, text, status.to_do, steps=status.steps, is_advancing=advances)


_SHORT_PERIOD = 2
"""Poll periods up to this many seconds are ignored: ``wait`` takes longer to give up on a hold."""

_MAX_REPORT_DELAY = 5.0
"""Maximum seconds between the bridge's read of a path and the status that shows the result."""

_READ_ERRORS = GONE_FROM_VAULT | {Reason.VAULT_REFUSED, Reason.VERSION_DELETED, Reason.MANY_MISSING}
"""The holds that the next read may lift although nobody has written a version."""


def with_time_of_next_vault_read(
    verdict: WaitVerdict,
    goal: WaitGoal,
    instance: InstanceDocuments,
    secret: str,
    *,
    started: float,
    indexed: float = inf,
) -> WaitVerdict:
    """Return a result of ``wait`` whose message says when the bridge next reads the path.

    Say that the bridge was denied a path, and the user corrects the policy and runs ``wait``. The
    status shows the old error until the next read, so ``wait`` must not fail on that error yet. A
    success needs no such care: it always rests on a read that has seen Vault's current version.

    The time is added only if that read may change the result, and the bridge polls slowly.

    Some holds, as for a denied path or a deleted version, may be gone at the next read. Such a hold
    is reported as ``UNCONFIRMED`` until the bridge has had time to read the path again.

    Args:
        started: When ``wait`` began.
        indexed: When the instance's index was written.
    """
    period = instance.heartbeat.poll_period if instance.heartbeat else None
    if goal.current is None or period is None or period <= _SHORT_PERIOD:
        return verdict
    pace = f"reads the path every {duration_text(period)}"

    if verdict.result == WaitResult.HELD:
        written = parse_seconds(goal.current.created)
        if secret and _is_held_by_vault_read_error(instance, secret):
            due = ceil(started + period)
        elif _may_hold_predate_write(goal, instance, secret, is_index_older=indexed < written):
            due = ceil(written + period)
        else:
            return verdict
        if instance.now > due + _MAX_REPORT_DELAY:
            return verdict
        message = f"the bridge {pace}, next by {timestamp(due)}. Until now: {verdict.message}"
        return replace(verdict, result=WaitResult.UNCONFIRMED, message=message)

    status = instance.secrets.get(secret)
    is_unseen = status is None or status.seen != goal.current
    if secret and verdict.result == WaitResult.UNCONFIRMED and is_unseen:
        due = ceil(parse_seconds(goal.current.created) + period)
        if instance.now > due + HEARTBEAT_LEEWAY:
            return replace(verdict, message=f"{verdict.message}; it normally {pace}")
        return replace(verdict, message=f"{verdict.message}; it {pace}, next by {timestamp(due)}")
    return verdict


def _may_hold_predate_write(
    goal: WaitGoal, instance: InstanceDocuments, secret: str, *, is_index_older: bool
) -> bool:
    """Return whether a hold may be from before the bridge read the path's current version."""
    status = instance.secrets.get(secret)
    if status is None:
        return is_index_older  # the index has the hold, as for a path that a tree refuses
    # A tree takes a deleted path up again. An entry that was removed does not come back.
    index = instance.index
    is_of_tree = index is not None and any(goal.path.startswith(t.folder) for t in index.trees)
    return is_of_tree and status.reason in NOT_CONFIGURED and status.seen != goal.current


def _is_held_by_vault_read_error(instance: InstanceDocuments, secret: str) -> bool:
    if status := instance.secrets.get(secret):
        return status.reason in _READ_ERRORS or status.cause in _READ_ERRORS
    # Without a document, it is a path that a tree does not mirror yet.
    unresolved = instance.index.unresolved if instance.index else {}
    if secret in unresolved:
        return unresolved[secret] in _READ_ERRORS
    return not _READ_ERRORS.isdisjoint(unresolved.values())
