"""Logs actions: one line for each secret that an action concerns, whatever its result."""

from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass

from bridge.model.cycle.actions import (
    Action,
    Annotate,
    CreateSecret,
    CredentialStep,
    MintGeneration,
    NoteState,
    RemoveSecret,
    RollService,
    SwitchAlias,
    TendGeneration,
    WakeUpdater,
)
from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.stored.requests import RequestCommand
from bridge.model.stored.secret_version import SecretVersion, by_order
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.names import rotation_name
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity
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
    CredentialStep.MAKE_PERMANENT: Event.CUSTODY_PERMANENT,
    CredentialStep.RENEW_CUSTODY: Event.CUSTODY_RENEWED,
    CredentialStep.RENEW_LEASE: Event.LEASE_RENEWED,
    CredentialStep.RETIRE: Event.RETIRING,
    CredentialStep.SHORTEN: Event.LEASE_SHORTENED,
    CredentialStep.REVOKE: Event.LEASE_REVOKED,
    CredentialStep.RELEASE: Event.CUSTODY_REVOKED,
    CredentialStep.ROTATE: Event.STATIC_ROLE_ROTATED,
    CredentialStep.REVOKE_CERTIFICATE: Event.CERTIFICATE_REVOKED,
}


class ActionLog:
    """Writes a log line for each action that the bridge takes, such as updating a service.

    Args:
        log: A structlog logger.
        instance: Name of the bridge's instance.
    """

    def __init__(self, log: Log, instance: str) -> None:
        self._log = log
        self._instance = instance
        self._view: SwarmView | None = None
        self._labelled_unused: dict[str, SecretVersion] = {}

    def set_view(self, view: SwarmView) -> None:
        """Store the swarm's state, in which the next log lines look up services and versions.

        Pass the state from which the actions to be logged were planned.
        """
        self._view = view

    def log_unused_values(self, conditions: Iterable[Condition]) -> None:
        """Log each version that this bridge has labelled ``unused``, once ``status`` calls it so.

        People revoke a value on this line, and the label alone does not allow that. A version that
        has worked nowhere gets the label too, but may hold the password in use.
        """
        if not self._labelled_unused or self._view is None:
            return
        freed = {condition.name: condition.freed for condition in conditions}
        for version in tuple(self._labelled_unused.values()):
            if self._view.pending_request(RequestCommand.ROLLBACK, version.secret):
                continue  # services may be about to return to it
            message = "no service or task uses it"
            fields = dict(freed.get(version.secret, ())).get(version.name)
            if version.id not in self._view.version_by_id:
                # It was pruned at once. As for `wait`, its successor shows whether it has worked.
                successors = self._view.versions_of(self._instance, version.secret)
                is_unused = any(entry.id == version.id for v in successors for entry in v.replaces)
            elif fields is not None:
                message += f": you can revoke its {', '.join(fields) or 'value'}"
                is_unused = True
            else:
                continue
            del self._labelled_unused[version.id]
            if is_unused:
                log = self._log.bind(**_version_subject(version, "").fields)
                log.info(Event.UNUSED, reason=str(Reason.NO_LONGER_USED), message=message)

    def log_action(self, outcome: Outcome) -> None:
        """Log the outcome of an action. The bridge's own bookkeeping is logged at debug level."""
        action = outcome.action
        is_done = outcome.result == Result.DONE
        if (
            is_done
            and self._view
            and isinstance(action, Annotate)
            and action.log_event == Event.UNUSED
        ):
            self._labelled_unused[action.secret_id] = self._view.version_by_id[action.secret_id]
            return
        for subject in subjects_of(action, self._instance, self._view):
            log = self._log.bind(reason=str(action.reason), **subject.fields)
            if is_done and isinstance(action, TendGeneration):
                if action.step == CredentialStep.REVOKE:
                    # Vault has only queued it, and the database may yet refuse.
                    message = f"Vault is asked to revoke its lease: {action.why}"
                    log.info(Event.RETIRING, message=message)
                    continue
                # A retired lease's custody token is released only once the lease is revoked.
                version = self._view.version_by_id.get(action.secret_id) if self._view else None
                is_retired = version and version.leased and version.leased.retiring
                if is_retired and action.step == CredentialStep.RELEASE:
                    log.info(Event.LEASE_REVOKED, message="Vault no longer has its lease")
            self._log_outcome(outcome, log)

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
    """Return the log event that reports a completed action."""
    match action:
        case CreateSecret():
            return Event.MIRRORED
        case MintGeneration():
            return Event.MINTED
        case TendGeneration():
            return _LEASE_STEP_EVENTS[action.step]
        case RollService(swaps=()):
            return Event.JOB_STARTED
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
            return action.log_event


@dataclass(frozen=True, kw_only=True, slots=True)
class ActionSubject:
    """The secret, service and version that an action concerns, as one log line names them.

    Attributes:
        secret: Name in the configuration; empty if the action concerns no secret.
        service: Name of the service; empty if the action concerns no service, or all services.
        version: The version that is created, rolled to, kept or removed; None if there is none.
        former: The version that the service had before this rollout; None if it had none.
        rotation: The name by which log, metrics and evidence identify the rotation, such as
            ``shop_db@7-k3qz``; empty if there is none. A rollback belongs to the rotation of the
            version that the service leaves.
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
        """The attributes that are not empty, as the fields of a log line."""
        return {key: value for key, value in asdict(self).items() if value not in ("", None)}


def subjects_of(action: Action, instance: str, view: SwarmView | None) -> tuple[ActionSubject, ...]:
    """Return the secret, service and version that an action concerns, once for each secret.

    The result is never empty, so that every action gets a log line.

    Args:
        view: The swarm from which the action was planned; None if unknown.
    """
    versions = {} if view is None else view.version_by_id
    match action:
        case CreateSecret():
            return (_subject_of_new_version(action, instance, action.identity),)
        case MintGeneration():
            identity = Identity(action.source, ROLE_PATH_CREATED, action.version, ROLE_PATH_CREATED)
            return (_subject_of_new_version(action, instance, identity),)
        case Annotate(adopted_identity=Identity() as adopted):
            return (_subject_of_new_version(action, instance, adopted),)
        case TendGeneration() | RemoveSecret() | Annotate():
            return (_subject_of_action_on_version(action, view),)
        case RollService():
            return _subjects_of_service_update(action, versions)
        case WakeUpdater():
            rolled = view.versions_rolling_to(instance, action.service_id) if view else ()
            facts = tuple(_version_subject(version, action.service_name) for version in rolled)
            return facts or (ActionSubject(service=action.service_name),)
        case SwitchAlias():
            return (_version_subject(action.version, ""),)
        case NoteState():
            return (ActionSubject(secret=action.secret),)


def _subject_of_new_version(
    action: CreateSecret | MintGeneration | Annotate, instance: str, identity: Identity
) -> ActionSubject:
    return ActionSubject(
        secret=action.secret,
        version=identity.version,
        rotation=rotation_name(instance, action.secret, identity),
        docker_secret=action.docker_name,
    )


def _subject_of_action_on_version(
    action: TendGeneration | RemoveSecret | Annotate, view: SwarmView | None
) -> ActionSubject:
    service_id = action.service_id if isinstance(action, Annotate) else ""
    service = view.service_by_id.get(service_id) if view else None
    name = service.name if service else ""
    if view and (version := view.version_by_id.get(action.secret_id)):
        return _version_subject(version, name)
    return ActionSubject(secret=action.secret, service=name, docker_secret=action.docker_name)


def _version_subject(version: SecretVersion, service: str) -> ActionSubject:
    return ActionSubject(
        secret=version.secret,
        service=service,
        version=version.identity.version,
        rotation=version.rotation,
        docker_secret=version.docker_name,
    )


def _subjects_of_service_update(
    action: RollService, versions: Mapping[str, SecretVersion]
) -> tuple[ActionSubject, ...]:
    service = action.service_name
    if not action.swaps:
        return (ActionSubject(service=service),)  # it only sets a job's count
    subjects = []
    for swap in action.swaps:
        target = versions.get(swap.to_id)
        former = max(filter(None, map(versions.get, swap.replaces)), key=by_order, default=None)
        rotated = former if former and action.reason == Reason.GOING_BACK else target
        subjects.append(
            ActionSubject(
                secret=swap.secret,
                service=service,
                version=target.identity.version if target else None,
                former=former.identity.version if former else None,
                rotation=rotated.rotation if rotated else "",
                docker_secret=swap.to_name,
            )
        )
    return tuple(subjects)
