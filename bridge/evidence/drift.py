"""Records which services gained or lost a version without the bridge, and when they converged.

It compares each view of the swarm with the previous one, so it needs no engine event and no
command: a rollback by hand or by Swarm, a stack deploy, a new service and a removed one are all
handled alike.

After downtime, the bridge compares with the rollouts recorded in the labels. It considers only
services written since the last record, so it may miss that a service was removed meanwhile.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass

from bridge.evidence.records import RecordAuthor, RecordBody, task_counts_by_node
from bridge.model.cycle.actions import RollService
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.rollout import ROLLED_BACK
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.stored.history import VersionHistory
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds, parse_seconds_or_none, timestamp

BY_OTHERS: Mapping[str, object] = {"kind": "others"}

_VersionsBySecret = Mapping[str, SecretVersion]
"""The version that a service has of each secret, by the secret's name."""


@dataclass(frozen=True, slots=True)
class _ServiceVersionChange:
    """A service's change from one version of a secret to another; None stands for no version."""

    secret: str
    service: Service
    left: SecretVersion | None
    to: SecretVersion | None


class DriftRecorder:
    """Tracks the versions that services have, from one view of the swarm to the next.

    Args:
        clock: Seconds since the epoch.
    """

    def __init__(self, author: RecordAuthor, clock: Callable[[], float]) -> None:
        self._author = author
        self._clock = clock
        self._own_rolls: dict[str, dict[str, str]] = {}
        self._may_have_sent: dict[tuple[str, str], bool] = {}  # by service id and version id
        self._moving: dict[tuple[str, str], str] = {}

    def note_own_rollout(self, outcome: Outcome) -> None:
        """Note a rollout by this bridge, which has its own record and is not drift."""
        action = outcome.action
        if not isinstance(action, RollService):
            return
        for swap in action.swaps:
            if outcome.result in (Result.DONE, Result.UNKNOWN):
                self._may_have_sent[action.service_id, swap.to_id] = True
            else:
                self._may_have_sent.setdefault((action.service_id, swap.to_id), False)
        if outcome.result == Result.DONE:
            own_rolls = self._own_rolls.setdefault(action.service_id, {})
            own_rolls |= {swap.secret: swap.to_id for swap in action.swaps}

    def changes_by_others(
        self, former: SwarmView | None, view: SwarmView, since: str
    ) -> Iterator[RecordBody]:
        """Yield record bodies for the changes that others made since the previous view.

        Args:
            former: The previous view; None if there is none.
            since: Without a previous view, the time of the last record, RFC 3339; empty if there is
                no record.
        """
        yield from self._records_of_newly_converged_services(view)
        last = parse_seconds_or_none(since)
        if former:
            for move in _version_changes_between(
                former, view, self._author.instance, self._own_rolls
            ):
                if not self._is_own_update_whose_reply_was_lost(move):
                    yield self._drift_record(move, view, former.as_of, away=False)
        elif last is not None:
            for move in _version_changes_while_leaderless(view, self._author.instance, last):
                if self._is_own_update_whose_reply_was_lost(move):
                    continue
                if (move.service.update_started or move.service.written) > last:
                    yield self._drift_record(move, view, last, away=True)
                elif move.to:  # it began before that record, and converged later
                    self._moving[move.service.id, move.secret] = move.to.id
        self._forget_applied_or_obsolete_updates(view)

    def _is_own_update_whose_reply_was_lost(self, move: _ServiceVersionChange) -> bool:
        """Return whether a move is a bridge's update whose answer was lost."""
        if move.to is None or not move.to.is_rolling_to(move.service.id):
            return False
        # The record is open too if a deploy of that version has overtaken the update.
        return self._may_have_sent.get((move.service.id, move.to.id), True)

    def _forget_applied_or_obsolete_updates(self, view: SwarmView) -> None:
        for service_id, version_id in tuple(self._may_have_sent):
            service = view.service_by_id.get(service_id)
            is_removed = version_id not in view.version_by_id
            if service is None or is_removed or version_id in service.secret_ids:
                del self._may_have_sent[service_id, version_id]

    def _drift_record(
        self, move: _ServiceVersionChange, view: SwarmView, unseen_since: float, *, away: bool
    ) -> RecordBody:
        service, to, left = move.service, move.to, move.left
        versions = view.versions_of(self._author.instance, move.secret)
        in_use = (m for m in versions if m.id in view.services_by_secret or m == left)
        newest = next(in_use, to or left)
        unused = _unused_field_for_record(versions, view)
        if to and _has_task_with_other_version(service, to, view):
            self._moving[service.id, move.secret] = to.id
        return self._author.body(
            self._clock(),
            str(Event.MOVED_BY_OTHERS),
            outcome="done",
            reason=str(Reason.DRIFTED),
            message=_describe_version_change(move, view, away=away)
            + ("; no service has it now" if unused else ""),
            secret=move.secret,
            service=service.name,
            version=to.identity.version if to else None,
            former=left.identity.version if left else None,
            rotation=newest.rotation if newest else "",
            docker_secret=to.docker_name if to else "",
            asked_by=BY_OTHERS,
            unused=unused,
            began=self._update_start_time(move, unseen_since),
            tasks=task_counts_by_node(service.name, versions, view) if to else None,
        )

    def _update_start_time(self, move: _ServiceVersionChange, unseen_since: float) -> str | None:
        """Return when Swarm began a move: a long cycle delays its record, but not the overlap."""
        started = move.service.update_started
        return timestamp(started) if move.to and unseen_since < started < self._clock() else None

    def _records_of_newly_converged_services(self, view: SwarmView) -> Iterator[RecordBody]:
        """Yield a record for each service that others moved and that has now converged."""
        for (service_id, secret), to_id in tuple(self._moving.items()):
            service, to = view.service_by_id.get(service_id), view.version_by_id.get(to_id)
            if service is None or to is None or to_id not in service.secret_ids:
                del self._moving[service_id, secret]  # moved again, which gets its own record
            elif not _has_task_with_other_version(service, to, view):
                del self._moving[service_id, secret]
                versions = view.versions_of(self._author.instance, secret)
                yield self._author.body(
                    self._clock(),
                    str(Event.CONVERGED),
                    outcome="done",
                    reason=str(Reason.DRIFTED),
                    message=f"no task of {service.name} has another version any more",
                    secret=secret,
                    service=service.name,
                    version=to.identity.version,
                    rotation=to.rotation,
                    docker_secret=to.docker_name,
                    asked_by=BY_OTHERS,
                    tasks=task_counts_by_node(service.name, versions, view),
                )


def _version_changes_between(
    former: SwarmView, view: SwarmView, instance: str, own_rolls: dict[str, dict[str, str]]
) -> Iterator[_ServiceVersionChange]:
    """Yield the moves between two views, except for the rollouts that the engine confirmed.

    Args:
        own_rolls: Ids of the versions that this bridge rolled services to since the previous view,
            by service id and secret name. Entries that the new view reflects are removed.
    """
    if former is view:
        return
    for service in view.services:
        before = former.service_by_id.get(service.id)
        if before and before.index == service.index:
            continue
        rolled_to = own_rolls.pop(service.id, {})
        if before and not rolled_to and before.secret_ids == service.secret_ids:
            continue
        had = dict(_versions_in_service_spec(before, former, instance)) if before else {}
        for secret, to_id in rolled_to.items():
            had.pop(secret, None)
            had |= {secret: view.version_by_id[to_id]} if to_id in view.version_by_id else {}
        yield from _version_changes_of_service(
            service, had, _versions_in_service_spec(service, view, instance)
        )
    if any(unread.kind == "service" for unread in view.unread):
        return  # it is not known which services exist
    for removed_id in former.service_by_id.keys() - view.service_by_id.keys() - view.unclear:
        service = former.service_by_id[removed_id]
        own_rolls.pop(removed_id, None)
        yield from _version_changes_of_service(
            service, _versions_in_service_spec(service, former, instance), {}
        )


def _version_changes_while_leaderless(
    view: SwarmView, instance: str, since: float
) -> Iterator[_ServiceVersionChange]:
    """Yield how services written after ``since`` differ from a bridge's last rollouts to them."""
    written = {service.id: service for service in view.services if service.written > since}
    own_rolls: defaultdict[str, dict[str, SecretVersion]] = defaultdict(dict)
    rollouts = [
        (parse_seconds(attempt.started), service_id, version)
        for version in view.versions
        if written and version.instance == instance
        for service_id, attempt in VersionHistory(version).attempts.items()
        if attempt.started
    ]
    for _, service_id, version in sorted(rollouts, key=lambda rollout: -rollout[0]):
        own_rolls[service_id].setdefault(version.secret, version)
    for service in written.values():
        yield from _version_changes_of_service(
            service, own_rolls[service.id], _versions_in_service_spec(service, view, instance)
        )


def _version_changes_of_service(
    service: Service, had: _VersionsBySecret, has: _VersionsBySecret
) -> Iterator[_ServiceVersionChange]:
    for secret in sorted(had.keys() | has.keys()):
        left, to = had.get(secret), has.get(secret)
        if left is None or to is None or left.id != to.id:
            yield _ServiceVersionChange(secret, service, left, to)


def _versions_in_service_spec(
    service: Service, view: SwarmView, instance: str
) -> _VersionsBySecret:
    versions = (view.version_by_id.get(secret_id) for secret_id in service.secret_ids)
    return {
        version.secret: version for version in versions if version and version.instance == instance
    }


def _has_task_with_other_version(service: Service, to: SecretVersion, view: SwarmView) -> bool:
    """Return whether a live task of a service has another version of the secret."""
    others = {m.id for m in view.versions_of(to.instance, to.secret) if m.id != to.id}
    tasks = view.tasks_by_service.get(service.id, ())
    return any(
        task.live and not task.is_stranded_on_lost_node and task.secret_ids & others
        for task in tasks
    )


def _unused_field_for_record(versions: Iterable[SecretVersion], view: SwarmView) -> bool | None:
    """Return True if no service has any of a secret's versions; else None, which a record omits."""
    unsure = view.may_miss_references
    return not (unsure or any(m.id in view.services_by_secret for m in versions)) or None


def _describe_version_change(move: _ServiceVersionChange, view: SwarmView, *, away: bool) -> str:
    """Describe a move, including its cause if the service shows it."""
    name, left, to = move.service.name, move.left, move.to
    exists = move.service.id in view.service_by_id
    if not exists:
        message = f"{name} was removed"
    elif to is None:
        message = f"{name} does not have the secret any more"
    elif left is None:
        message = f"{name} came with {to.name.with_version_word()}"
    else:
        word = "version" if left.name.docker_name else ""
        message = (
            f"{name} went from {left.name.with_version_word()} to {to.name.with_version_word(word)}"
        )
    if exists and left and move.service.update in ROLLED_BACK:
        by_hand = move.service.previous is not None
        message += ": `docker service rollback`" if by_hand else ": Swarm rolled it back"
    return f"{message}, while no bridge led" if away else message
