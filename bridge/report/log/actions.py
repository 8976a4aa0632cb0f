"""Logs actions: one line for each secret that an action concerns, whatever its result."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass

from bridge.model.cycle.actions import (
    Action,
    Annotate,
    CreateSecret,
    MintGeneration,
    NoteState,
    RemoveSecret,
    RollService,
    SwitchAlias,
    Tend,
    TendGeneration,
    WakeUpdater,
)
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.stored.secret_version import SecretVersion, by_order
from bridge.model.swarm.spec import Swap
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.names import rotation_of
from bridge.model.versions.source import ONE_LIFE, Identity
from bridge.runtime.logs import Log

_ALARMS = frozenset((Reason.LEASE_VANISHED, Reason.FORCED_BY_EXPIRY))
_WARNINGS = frozenset(
    (
        Event.ROLLING_BACK,
        Event.UPDATER_WOKEN,
        Event.SET_ASIDE,
        Event.WISH_REFUSED,
        Event.STALE_DEPLOY,
        Event.RELEASE_ROLLED_BACK,
    )
)

_LEASE_STEP_EVENTS = {
    Tend.MAKE_PERMANENT: Event.CUSTODY_PERMANENT,
    Tend.RENEW_CUSTODY: Event.CUSTODY_RENEWED,
    Tend.RENEW_LEASE: Event.LEASE_RENEWED,
    Tend.RETIRE: Event.RETIRING,
    Tend.SHORTEN: Event.LEASE_SHORTENED,
    Tend.REVOKE: Event.LEASE_REVOKED,
    Tend.RELEASE: Event.CUSTODY_REVOKED,
    Tend.ROTATE: Event.STATIC_ROLE_ROTATED,
    Tend.REVOKE_CERTIFICATE: Event.CERTIFICATE_REVOKED,
}


class ActionLog:
    """Writes the log lines of actions.

    Args:
        log: A structlog logger.
        instance: Name of the bridge's instance.
    """

    def __init__(self, log: Log, instance: str) -> None:
        self._log = log
        self._instance = instance
        self._view: SwarmView | None = None

    def follow(self, view: SwarmView) -> None:
        """Set the view of the swarm from which the following actions were planned."""
        self._view = view

    def tell(self, outcome: Outcome) -> None:
        """Log the outcome of an action. The bridge's own bookkeeping is logged at debug level."""
        action = outcome.action
        for fact in facts_of(action, self._instance, self._view):
            self._log_outcome(outcome, self._log.bind(reason=str(action.reason), **fact.fields))

    @staticmethod
    def _log_outcome(outcome: Outcome, log: Log) -> None:
        action, message = outcome.action, outcome.message
        match outcome.result:
            case Result.DONE:
                event = Event.ALREADY_MIRRORED if message else event_of(action)
                log_normally = log.debug if event == Event.NOTED else log.info
                is_warning = event in _WARNINGS or action.reason in _ALARMS
                (log.warning if is_warning else log_normally)(event, message=message or action.why)
            case Result.MOVED | Result.UNKNOWN:
                log.info(Event.LOOKING_AGAIN, wanted=action.summary, message=message)
            case Result.REFUSED:
                refusal = outcome.verdict.reason if outcome.verdict else action.reason
                log.warning(
                    Event.REFUSED, wanted=action.summary, message=message, reason=str(refusal)
                )
            case Result.FAILED:
                log.warning(Event.FAILED, wanted=action.summary, message=message)


def event_of(action: Action) -> Event:
    """Return the event for an action that was carried out."""
    match action:
        case CreateSecret():
            return Event.MIRRORED
        case MintGeneration():
            return Event.MINTED
        case TendGeneration():
            return _LEASE_STEP_EVENTS[action.step]
        case RollService():
            is_rollback = action.reason == Reason.GOING_BACK
            return Event.ROLLING_BACK if is_rollback else Event.ROLLING
        case WakeUpdater():
            return Event.UPDATER_WOKEN
        case SwitchAlias():
            return Event.ALIAS_SWITCHED
        case RemoveSecret():
            return Event.STRAY_REMOVED if action.stray else Event.PRUNED
        case Annotate() | NoteState():
            return action.transition


@dataclass(frozen=True, kw_only=True, slots=True)
class Fact:
    """The subject of an action, for one secret and one service.

    Attributes:
        secret: Name in the configuration; empty if the action concerns no secret.
        service: Name of the service; empty if the action concerns none, or all.
        version: The version that is created, rolled to, kept or removed; None if there is none.
        former: For a roll: the version that the service leaves; None if it had none.
        rotation: Name of the rotation. A rollback belongs to the rotation of the version that the
            service leaves. Empty if there is none.
        docker_secret: Name of the Docker secret of ``version``.
    """

    secret: str = ""
    service: str = ""
    version: int | None = None
    former: int | None = None
    rotation: str = ""
    docker_secret: str = ""

    @property
    def fields(self) -> dict[str, object]:
        """The facts as fields of a log line, without empty ones."""
        return {key: value for key, value in asdict(self).items() if value not in ("", None)}


def facts_of(action: Action, instance: str, view: SwarmView | None) -> tuple[Fact, ...]:
    """Return the facts of an action: one for each secret that it concerns, and at least one.

    Args:
        view: The swarm from which the action was planned; None if unknown.
    """
    versions = {} if view is None else view.mirror_by_id
    match action:
        case CreateSecret():
            return (_creation_fact(action, instance, action.identity),)
        case MintGeneration():
            identity = Identity(action.source, ONE_LIFE, action.version, ONE_LIFE)
            return (_creation_fact(action, instance, identity),)
        case TendGeneration() | RemoveSecret():
            return (_action_fact(action, versions.get(action.secret_id)),)
        case Annotate():
            if adopted := action.adopts:
                return (_creation_fact(action, instance, adopted),)
            return (
                _action_fact(
                    action, versions.get(action.secret_id), _service_name(action.service_id, view)
                ),
            )
        case RollService():
            is_rollback = action.reason == Reason.GOING_BACK
            service = action.service_name
            return tuple(
                _swap_fact(swap, service, versions, is_rollback=is_rollback)
                for swap in action.swaps
            )
        case WakeUpdater():
            rolled = view.rolling_to(instance, action.service_id) if view else ()
            facts = tuple(_version_fact(version, action.service_name) for version in rolled)
            return facts or (Fact(service=action.service_name),)
        case SwitchAlias():
            return (_version_fact(action.version, ""),)
        case NoteState():
            return (Fact(secret=action.secret),)


def _creation_fact(
    action: CreateSecret | MintGeneration | Annotate, instance: str, identity: Identity
) -> Fact:
    return Fact(
        secret=action.secret,
        version=identity.version,
        rotation=rotation_of(instance, action.secret, identity),
        docker_secret=action.docker_name,
    )


def _action_fact(
    action: TendGeneration | RemoveSecret | Annotate,
    version: SecretVersion | None,
    service: str = "",
) -> Fact:
    if version is None:
        return Fact(secret=action.secret, service=service, docker_secret=action.docker_name)
    return _version_fact(version, service)


def _version_fact(version: SecretVersion, service: str) -> Fact:
    return Fact(
        secret=version.secret,
        service=service,
        version=version.identity.version,
        rotation=version.rotation,
        docker_secret=version.docker_name,
    )


def _service_name(service_id: str, view: SwarmView | None) -> str:
    service = view.service_by_id.get(service_id) if view else None
    return service.name if service else ""


def _swap_fact(
    swap: Swap, service: str, versions: Mapping[str, SecretVersion], *, is_rollback: bool
) -> Fact:
    target = versions.get(swap.to_id)
    former = max(
        (version for secret_id in swap.replaces if (version := versions.get(secret_id))),
        key=by_order,
        default=None,
    )
    rotated = former if is_rollback and former else target
    return Fact(
        secret=swap.secret,
        service=service,
        version=target.identity.version if target else None,
        former=former.identity.version if former else None,
        rotation=rotated.rotation if rotated else "",
        docker_secret=swap.to_name,
    )
