"""Words ``to_do`` for a reader who has only Vault: a ``vault`` command wherever one helps."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace

from bridge import encode
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.settings import RequestSettings
from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.unchecked import Unchecked
from bridge.model.reasons import Family, Reason, State
from bridge.model.versions.source import Source
from bridge.report.next_step import remedy_for_cause, step_for_unchecked, with_deadline
from bridge.sources.pki.source import PkiRole

OPERATORS = "for the swarm's operators"

_NUMBERED = ("kv", "kv.lease")
_WARNINGS = (Reason.OVERDUE, Reason.STALE_DEPLOY)
_GATES = (Reason.PAUSED, Reason.NEEDS_APPROVAL, Reason.WAITING_FOR_WAVE, Reason.WINDOW_CLOSED)
_FAILED = (Reason.ROLL_FAILED, Reason.FAILED_ELSEWHERE)
_BLOCKED = (Reason.CANNOT_START, Reason.IMAGE_MISSING, Reason.CANNOT_BE_SCHEDULED)
_CAUSE_IN_SWARM = (*_BLOCKED, Reason.SERVICE_UNHEALTHY, Reason.DRIFTED)
_NEEDS_A_VERSION = (
    Reason.PATH_MISSING,
    Reason.NO_VERSION,
    Reason.VERSION_DESTROYED,
    Reason.VERSION_WENT_BACK,
    Reason.CHANGED_MEANWHILE,
    Reason.CONTENT_DIFFERS,
)
_BAD_VERSION = (
    *_FAILED,
    *(r for r in Reason if r.family == Family.CONTENT),
    Reason.NO_WAY_BACK,
    Reason.SET_ASIDE,
)
_NEEDS_A_LEASE = (
    Reason.OVERDUE,
    Reason.VERSION_DELETED,
    Reason.CREDENTIAL_ENDED,
    Reason.LEASE_ENDING,
    Reason.LEASE_VANISHED,
    Reason.RENEWAL_FAILED,
    Reason.FOREIGN_LEASE,
)
_IN_VAULT = (
    Reason.VAULT_UNREACHABLE,
    Reason.VAULT_REFUSED,
    Reason.PERMISSION_DENIED,
    Reason.MOUNT_MISSING,
    Reason.NOT_KV_V2,
    Reason.ROLE_MISSING,
    Reason.MANY_MISSING,
    Reason.VERSION_WENT_BACK,
    Reason.DATABASE_UNREACHABLE,
    Reason.CUSTODY_REFUSED,
    Reason.LEASE_VANISHED,
    Reason.LEASE_UNSTABLE,
    Reason.RENEWAL_FAILED,
    Reason.CERTIFICATE_INVALID,
)
_NEEDS_A_CREDENTIAL = (
    *_FAILED,
    Reason.OVERDUE,
    Reason.GENERATIONS_FAILED,
    Reason.NO_WAY_BACK,
    Reason.CREDENTIAL_ENDED,
)


@dataclass(frozen=True, slots=True)
class Requests:
    """The place at which readers write requests to an instance.

    Attributes:
        paused: The names of the paused secrets; the empty name if all are paused.
    """

    settings: RequestSettings
    instance: str
    paused: Collection[str] = ()

    def command(self, command: str, secret: str, *flags: str) -> str:
        """Return a request as a quoted shell command; without a secret, it is for all."""
        fields = [f"command={command}", *([f"secret={secret}"] if secret else []), *flags]
        return f"`{self.settings.command(self.instance, encode.shell(*fields))}`"


def to_do(
    condition: Condition,
    secret: DesiredSecret | None,
    good: int | None,
    *,
    holds: Collection[Reason] = (),
    requests: Requests | None = None,
) -> str:
    """Return the next step, and the holds that it must then pass; empty if there is none.

    Args:
        good: The version of the path that ``vault kv rollback`` can restore, if any.
        holds: The reasons of the secret's lasting holds, which a worse condition may hide.
        requests: None without ``vault.requests``.
    """
    gates = [gate for gate in _GATES if gate in holds]
    if condition.pause is not None and Reason.PAUSED not in gates:
        gates.insert(0, Reason.PAUSED)
    cause = _cause_of_step(condition, gates)
    if cause is None:
        return _for_unchecked(condition, secret)
    steps = (
        _step(replace(condition, cause=reason), secret, good, requests)
        for reason in dict.fromkeys((cause, *gates))
    )
    text = with_deadline(". Then ".join(dict.fromkeys(filter(None, steps))), condition)
    is_at_risk = cause in _BAD_VERSION and condition.running_version is not None
    if is_at_risk and not (condition.lost or condition.unrevoked):
        return f"{text}. Do not revoke the former value"
    return text


def _cause_of_step(condition: Condition, gates: list[Reason]) -> Reason | None:
    """Return the reason from which the next step follows; None if nobody has to act."""
    is_stuck = condition.state in (State.HELD, State.DEGRADED)
    if is_stuck or condition.cause or condition.reason == Reason.STALE_DEPLOY:
        return condition.innermost
    if any(service.reason == Reason.SERVICE_UNHEALTHY for service in condition.services):
        return Reason.SERVICE_UNHEALTHY
    if gates:
        return gates[0]
    if condition.reason == Reason.OVERDUE:
        return Reason.OVERDUE
    if condition.overdue and condition.state != State.ROLLING and not _has_successor(condition):
        return Reason.OVERDUE
    return None


def _for_unchecked(condition: Condition, secret: DesiredSecret | None) -> str:
    step = step_for_unchecked(condition) if condition.state == State.SYNCED else ""
    if step and condition.unchecked == Unchecked.NO_PASSWORD and secret and secret.lease.rotate_on:
        return f"{_request_credential(secret.lease.rotate_on)}; it restarts the services"
    return step and f"{OPERATORS}: {step}"


def _has_successor(condition: Condition) -> bool:
    running, newest = condition.running_version, condition.vault_version
    return running is not None and newest is not None and newest > running


def _step(
    condition: Condition, secret: DesiredSecret | None, good: int | None, requests: Requests | None
) -> str:
    write = _write(condition, secret, good) if secret else ""
    request = _request(condition, requests) if requests else ""
    if condition.innermost in _CAUSE_IN_SWARM:
        return ". Then ".join(filter(None, (_for_others(condition), write or request)))
    return ". Or ".join(filter(None, (write, request))) or _for_others(condition)


def _write(condition: Condition, secret: DesiredSecret, good: int | None) -> str:
    """Return the step that brings another value; empty if that does not help."""
    reason, rotate_on = condition.innermost, secret.lease.rotate_on
    if secret.kind == "kv":
        return _write_version(condition, secret.source, good)
    if secret.kind == "kv.lease":
        if reason == Reason.LEASE_ENDING and _has_successor(condition):
            return ""
        helps = reason in (*_BAD_VERSION, *_NEEDS_A_VERSION, *_NEEDS_A_LEASE)
        return f"run the pipeline again: it writes a new lease to {secret.source}" if helps else ""
    if reason == Reason.CERTIFICATE_INVALID and isinstance(secret.source, PkiRole):
        return _replace_issuer(secret.source)
    return _request_credential(rotate_on) if rotate_on and reason in _NEEDS_A_CREDENTIAL else ""


def _request_credential(rotate_on: Source) -> str:
    return f"request a new credential: `{_kv_cli('put', rotate_on)} reason=rotate`"


def _replace_issuer(role: PkiRole) -> str:
    if role.issuer_ref:
        step = f"create a valid issuer in {role.mount}/. Then, {OPERATORS}: name it in `issuer_ref`"
    else:
        # `vault write` would reset the role's other settings.
        path = f"{role.mount}/roles/{role.role}"
        patch = encode.shell("vault", "patch", *_namespace_flag(role), path, "issuer_ref=ISSUER")
        step = f"give the role a valid issuer: `{patch}`"
    return f"{step}. If the cause names a clock or a setting of the role, correct that instead"


def _write_version(condition: Condition, source: Source, good: int | None) -> str:
    put = f"`{_kv_cli('put', source)} @fields.json`"
    rollback = ""
    if good:
        command = _kv_cli("rollback", source, f"-version={good}")
        rollback = f", or go back unless v{good} has leaked: `{command}`"
    if condition.innermost in _BAD_VERSION:
        return f"write a corrected value: {put}{rollback}"
    if condition.innermost == Reason.VERSION_DELETED:
        undelete = _kv_cli("undelete", source, f"-versions={condition.vault_version}")
        return f"restore the version, or no further service gets it: `{undelete}`{rollback}"
    if condition.innermost == Reason.SERVICE_UNHEALTHY:
        return f"write a corrected value, if the value is the cause: {put}"
    if condition.innermost == Reason.OVERDUE:
        return f"write a new value: {put}"
    return f"write a new version: {put}" if condition.innermost in _NEEDS_A_VERSION else ""


def _request(condition: Condition, requests: Requests) -> str:
    """Return the step that ``vault.requests`` offers; empty if there is none."""
    name, reason = condition.name, condition.innermost
    if reason == Reason.PAUSED and "" in requests.paused:
        return f"resume all secrets, once their pause may end: {requests.command('resume', '')}"
    steps = {
        Reason.PAUSED: ("resume it, once the pause may end", "resume"),
        Reason.SET_ASIDE: ("resume it, if it was rolled back by mistake", "resume"),
        Reason.NEEDS_APPROVAL: ("approve it, if that many services may be rolled", "approve"),
        Reason.WAITING_FOR_WAVE: (
            "wait for the earlier wave, or let the version skip it",
            "approve",
            "all_waves=true",
        ),
        Reason.WINDOW_CLOSED: (
            "wait for the window, or let this version pass now",
            "approve",
            "outside_windows=true",
        ),
        Reason.DRIFTED: ("retry, to move the service back", "retry"),
        **dict.fromkeys(_FAILED, ("retry, if the service was at fault and is fixed", "retry")),
        **dict.fromkeys(_BLOCKED, ("wait for the next try, or retry at once", "retry")),
    }
    if reason not in steps:
        return ""
    words, command, *flags = steps[reason]
    if reason != Reason.PAUSED and command in condition.futile:
        return ""
    if command == "approve" and condition.kind in _NUMBERED and condition.vault_version:
        flags.append(f"version={condition.vault_version}")  # not a later one, which nobody has seen
    return f"{words}: {requests.command(command, name, *flags)}"


def _for_others(condition: Condition) -> str:
    """Return the remedy of `status`, and name those who can carry it out."""
    remedy = remedy_for_cause(condition)
    if condition.innermost == Reason.REVOCATION_FAILED:
        return remedy  # it needs nothing of the swarm
    if remedy.startswith("nothing"):
        return f"{remedy} ({OPERATORS})"
    if remedy and condition.innermost in _IN_VAULT:
        return f"for Vault's administrators, with the swarm's operators: {remedy}"
    return remedy and f"{OPERATORS}: {remedy}"


def _kv_cli(command: str, source: Source, *flags: str) -> str:
    path = f"{source.mount}/{source.place}"
    return encode.shell("vault", "kv", command, *_namespace_flag(source), *flags, path)


def _namespace_flag(source: Source) -> list[str]:
    return [f"-namespace={source.namespace}"] if source.namespace else []
