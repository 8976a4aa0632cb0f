"""The health of a running bridge, and whether a restart would help."""

from dataclasses import dataclass

from bridge.model.reporting.outage import Outage
from bridge.model.vault.view import NOT_READ_YET, VaultView
from bridge.model.versions.documents import Unreadable


@dataclass(frozen=True, slots=True)
class Health:
    """The result of a health check.

    Attributes:
        healthy: False only if a restart helps: the bridge is stuck, is a standby that could not
            take over, or is not running.
        message: The reason, in one line and without any secret value.
    """

    healthy: bool
    message: str


@dataclass(frozen=True, slots=True)
class HealthProblem:
    """A problem that restarting the bridge may fix: a state such as ``stuck``, and its cause."""

    state: str
    cause: str


STUCK_AFTER_SECONDS = 180.0
"""Seconds without a heartbeat, beyond the planned pause, after which a bridge counts as stuck.

Requests time out after 30 s, and a manager without a leader answers after 20 s. This limit allows
several such requests in a row.
"""


@dataclass(frozen=True, kw_only=True, slots=True)
class HeartbeatRecord:
    """The latest heartbeat of a bridge.

    Attributes:
        at: When the last cycle finished or failed, or the bridge started, on the boot clock.
        pause: Seconds that the bridge planned to wait after that.
        cycles: The number of successful cycles.
        leader: The leader's host, if another bridge leads.
        vault: Why Vault cannot be used, or not yet; empty if it can; None if it was not queried.
        trouble: The last cycle's error message; empty if it succeeded.
        unfit: Why this standby could not take over, if a restart would help; otherwise empty.
        outage: The state of the leased credentials, while the swarm cannot be used.
    """

    at: float
    pause: float = 0.0
    cycles: int = 0
    leader: str = ""
    vault: str | None = None
    trouble: str = ""
    unfit: str = ""
    outage: Outage | None = None


def health_status(vitals: HeartbeatRecord, age: float) -> Health:
    """Return whether a bridge is healthy, with a message, given its latest heartbeat.

    A bridge stays healthy if Vault or the swarm is unreachable, since a restart would not help. It
    also stays healthy if its credential is refused. The exception is a refusal during an update of
    the bridge's own service: the bridge is then unhealthy, so that Swarm rolls the update back.

    Args:
        age: Seconds since the last heartbeat.
    """
    if problem := health_problem(vitals, age):
        return Health(healthy=False, message=f"{problem.state}: {problem.cause}")
    if vitals.outage and vitals.outage.renews_leases:
        return Health(healthy=True, message=f"waits, and renews leases: {vitals.trouble}")
    if vitals.trouble:
        prefix = "" if vitals.cycles else "no cycle has run yet: "
        return Health(healthy=True, message=f"waits: {prefix}{vitals.trouble}")
    if not vitals.cycles:
        return Health(healthy=True, message="starts: the first cycle has not ended yet")
    role = f"stands by, the bridge on {vitals.leader} leads" if vitals.leader else "leads"
    parts = [role, f"last cycle {age:.0f} s ago"]
    if vitals.vault is not None:
        parts.append(vitals.vault or "Vault answers")
    return Health(healthy=True, message="; ".join(parts))


def health_problem(vitals: HeartbeatRecord, age: float) -> HealthProblem | None:
    """Return why a bridge is unhealthy, ``age`` seconds after its heartbeat; None if it is not."""
    if vitals.outage and vitals.outage.renews_leases:
        return None  # however long the cycle hangs: a restarted bridge would not know these leases
    if age > vitals.pause + STUCK_AFTER_SECONDS:
        due = f"the next one was due after {vitals.pause:.0f} s"
        return HealthProblem("stuck", f"no sign of life for {age:.0f} s, and {due}")
    if vitals.unfit:
        return HealthProblem("unfit", vitals.unfit)
    return None


def is_first_read_pending(view: VaultView) -> bool:
    """Return whether the first read of Vault has produced neither an answer nor an error yet."""
    return bool(view.paths) and all(document == NOT_READ_YET for document in view.paths.values())


def vault_problem_message(view: VaultView) -> str:
    """Return a message if all of Vault is unusable or not yet read; otherwise an empty string.

    Errors of single paths are left to ``status``.
    """
    if outage := vault_outage(view):
        return f"Vault cannot be used: {outage.message}"
    return "the first look at Vault is under way" if is_first_read_pending(view) else ""


def vault_outage(view: VaultView) -> Unreadable | None:
    """Return the error that makes all of Vault unusable, if there is one."""
    errors = [
        result
        for result in view.paths.values()
        if isinstance(result, Unreadable) and result.is_vault_unavailable
    ]
    outage = next((result for result in errors if result.everywhere), None)
    if outage is None and errors and len(errors) == len(view.paths):
        outage = next((result for result in errors if result != NOT_READ_YET), None)
    return outage
