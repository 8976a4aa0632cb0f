"""Logs actions: one line for each secret that an action concerns, whatever its result."""

from collections.abc import Iterable

from bridge.decide.status.answer import former_values_of
from bridge.decide.status.subjects import subjects_of, version_subject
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
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.text.times import parse_seconds
from bridge.report.revocation import STILL_NEEDED, revocation_advice
from bridge.runtime.logs import Log

_SECONDS_TO_REPEAT_UNUSED = 600.0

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
        if self._view is None:
            # The former process may have ended between a label and its line.
            since = view.as_of - _SECONDS_TO_REPEAT_UNUSED
            own = (v for v in view.versions if v.unused and v.instance == self._instance)
            self._labelled_unused = {v.id: v for v in own if parse_seconds(v.unused) > since}
        self._view = view

    def log_unused_values(self, conditions: Iterable[Condition]) -> None:
        """Log each version that this bridge has labelled ``unused``, once ``status`` calls it so.

        People revoke a value on this line, and the label alone does not allow that. A version that
        has worked nowhere gets the label too, but may hold the password in use.
        """
        if not self._labelled_unused or self._view is None:
            return
        by_name = {condition.name: condition for condition in conditions}
        for version in tuple(self._labelled_unused.values()):
            condition = by_name.get(version.secret)
            if condition and self._view.pending_request(RequestCommand.ROLLBACK, version.secret):
                continue  # services may be about to return to it
            is_pruned = version.id not in self._view.version_by_id
            advice = _advice_on_unused_values(version, condition) if condition else ""
            if advice:
                log = self._log.bind(**version_subject(version, "").fields)
                message = f"no service or task uses it. {advice}"
                log.info(Event.UNUSED, reason=str(Reason.NO_LONGER_USED), message=message)
            if is_pruned or advice:
                del self._labelled_unused[version.id]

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
            case Result.MOVED if outcome.reason == Reason.VERIFYING:
                log.debug(Event.LOOKING_AGAIN, wanted=action.summary, message=message)
            case Result.MOVED | Result.UNKNOWN:
                log.info(Event.LOOKING_AGAIN, wanted=action.summary, message=message)
            case Result.REFUSED:
                refusal = outcome.verdict.reason if outcome.verdict else action.reason
                log.warning(
                    Event.REFUSED, wanted=action.summary, message=message, reason=str(refusal)
                )
            case Result.FAILED:
                log.warning(Event.FAILED, wanted=action.summary, message=message)


def _advice_on_unused_values(version: SecretVersion, condition: Condition) -> str:
    """Return a sentence for each answer on a version's unused values; empty if it has none."""
    values = [value for value in former_values_of(condition) if value.version == version.name]
    by_doubt = group_by_key((v.doubt, v) for v in values if v.doubt not in STILL_NEEDED)
    sentences = []
    for alike in by_doubt.values():
        is_whole = alike[0].is_whole and len(by_doubt) == 1
        names = "value" if is_whole else ", ".join(value.field for value in alike)
        sentences.append(revocation_advice(alike[0], f"its {names}"))
    return " ".join(sentences)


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
