"""Describe the work that an operator's command with `--wait` is still waiting for.

Say that an operator runs `rotate db --wait`. The command waits for the leading bridge to issue the
new credential, then for the services to get it, and perhaps for Vault to revoke the old lease.
After each read of the swarm, the functions here say which of these is left, and what delays it.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from bridge.decide.credentials.usable import credential_kept_for_confirmation
from bridge.decide.status.answer import current_outcome
from bridge.decide.status.refusals import refused_write_blocking_next_version
from bridge.decide.versions.prune import why_still_needed
from bridge.model.advice.spelling import RequestChannel
from bridge.model.cycle.conditions import Condition, ServiceCondition
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import ROTATION_DELAY_REASONS, Reason, State
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import ALL_SECRETS, VaultErrors

_COMMANDS_NEEDING_VAULT = frozenset(
    {RequestCommand.ROTATE, RequestCommand.RESYNC, RequestCommand.ADOPT}
)


@dataclass(frozen=True, slots=True)
class PendingWork:
    """The work that an operator's command is still waiting for.

    Attributes:
        text: A description of all that work, for the operator.
        parts: The separate things awaited, such as service names. The command reports progress when
            a new one appears.
    """

    text: str
    parts: frozenset[str]

    def with_delay_reason(self, why: str) -> PendingWork:
        """Return this work with the cause of its delay added; unchanged if ``why`` is empty."""
        return PendingWork(f"{self.text}: {why}", self.parts | {why}) if why else self

    def with_failure(self, message: str) -> PendingWork:
        """Return this work with a sentence on a failure added; unchanged if that is empty."""
        return PendingWork(f"{self.text}. {message}", self.parts | {message}) if message else self


def pending_work_of(name: str, request: OperatorRequest | None, plan: Plan) -> PendingWork | None:
    """Return what a command still waits for; None once its request and rollouts are finished.

    Args:
        name: The secret's name; empty for all secrets. Rollouts of other secrets are not awaited,
            since one secret must not hold up another (I8).
        request: The command's request; None once the leader has carried it out.
    """
    if request is not None:
        return _pending_work_from_text(f"the bridge to carry out `{request.do}`")
    conditions = [condition for condition in plan.conditions if name in ("", condition.name)]
    services = [service for c in conditions for service in c.services] if name else []
    if rolling := [service.name for service in services if service.state == State.ROLLING]:
        return PendingWork(f"services: {', '.join(rolling)}", frozenset(rolling))
    is_running = any(_may_update_change_secret_status(name, service, plan) for service in services)
    if is_running or (plan.moving and not name):
        return _pending_work_from_text("services to finish")
    return next(filter(None, map(_pending_work_of_outcome, conditions)), None)


def _pending_work_of_outcome(condition: Condition) -> PendingWork | None:
    """Return what is left although no service moves: no command succeeds before ``wait`` does."""
    outcome = current_outcome(condition)
    is_unconfirmed = condition.state == State.SYNCED and outcome and outcome.state == "rolling"
    if not (is_unconfirmed or condition.delivery.has_planned_step):
        return None
    obstacles = "; ".join(obstacle.text for obstacle in condition.delivery.obstacles)
    return _pending_work_from_text("services to finish").with_delay_reason(obstacles)


def _may_update_change_secret_status(name: str, service: ServiceCondition, plan: Plan) -> bool:
    """Return whether a service is in an update that may still change the status of a secret."""
    rollout = plan.rollouts.get(service.name)
    if rollout is None or not plan.moving:
        return False
    if service.state == State.SYNCED:
        return False  # every task has the version that it should have
    if rollout.phase == Phase.BAKING:
        return any(change.secret == name for change in rollout.changes)
    # Some rollbacks leave no record, so any other update may be this secret's.
    is_recovering = rollout.phase == Phase.IDLE and rollout.lacks_tasks and not rollout.unhealthy
    return rollout.in_flight or rollout.phase in (Phase.BUSY, Phase.ROLLING_BACK) or is_recovering


def why_request_waits(
    name: str,
    request: OperatorRequest | None,
    versions: Collection[SecretVersion],
    swarm: SwarmView,
    vault_errors: VaultErrors,
    plan: Plan,
) -> str:
    """Return why the leader has not carried out a request yet; empty if that is unknown.

    Args:
        versions: The mirrored versions of the secret.
        vault_errors: The errors that the leader got from Vault, by secret name.
    """
    if request is None:
        return ""
    # No credential is issued while its secret is paused.
    if request.do == RequestCommand.ROTATE and swarm.pause_of(name):
        return why_next_credential_waits(name, swarm, plan)
    # Versions are removed only once nothing needs them.
    if request.do == RequestCommand.FORGET:
        return why_still_needed(versions, swarm)
    if request.do not in _COMMANDS_NEEDING_VAULT:
        return ""
    # Refusals and Vault errors hold up only the commands that need Vault.
    if refusal := refused_write_blocking_next_version(name, swarm):
        return refusal.text
    unreadable = vault_errors.get(name) or vault_errors.get(ALL_SECRETS)
    if unreadable:
        return unreadable.message
    # The plan may hold the rotation itself, for example until a window opens.
    return (
        why_next_credential_waits(name, swarm, plan) if request.do == RequestCommand.ROTATE else ""
    )


def why_next_credential_waits(name: str, swarm: SwarmView, plan: Plan) -> str:
    """Return why a secret's next credential is not issued yet; empty if nothing holds it."""
    pause = swarm.pause_of(name)
    if pause:
        resume = RequestChannel.SHELL.command("resume", swarm.paused_as(name) or "")
        return f"{pause.text}; {resume} lifts the pause"
    holds = (h for h in plan.holds if h.secret == name and h.reason in ROTATION_DELAY_REASONS)
    return next((hold.message for hold in holds if not hold.service), "")


def _pending_work_from_text(text: str) -> PendingWork:
    return PendingWork(text, frozenset({text}))


def pending_revocations(versions: Iterable[SecretVersion], swarm: SwarmView) -> PendingWork | None:
    """Return the revocations of former credentials that a command waits for; None if none is left.

    Former credentials are revoked once the newest credential is good, or once all services that
    have the newest are scaled to 0. A secret that no service uses waits for neither. Nor does a
    command wait for the last credential that worked, which stays until a successor is confirmed.

    Args:
        versions: The mirrored versions of a secret, newest first.
    """
    generations = [version for version in versions if version.leased]
    if not generations:
        return None
    valid = [v for v in generations if v.leased and not v.leased.is_retiring_or_invalid]
    settled = _newest_credential_good_or_scaled_to_zero(valid, swarm)
    if settled is None and valid and _is_none_in_use(generations, swarm):
        # No service will prove the newest, so one that was rolled out stays as a rollback target.
        settled = valid[0]
        generations = [v for v in generations if not _is_kept_until_another_is_good(v)]
    if settled is None:
        return _pending_work_from_text("all services to stay up on the new credential")
    kept = credential_kept_for_confirmation(valid, swarm)
    return _pending_revocations_before(settled, [v for v in generations if v != kept], swarm)


def _pending_revocations_before(
    settled: SecretVersion, generations: Iterable[SecretVersion], swarm: SwarmView
) -> PendingWork | None:
    # After a rollback, a newer one is not awaited: it may stay valid for `resume`, and the operator
    # must hear at once that the older one is kept (``still_valid_former_generations``).
    alive = [
        v for v in generations if v.leased and not v.leased.gone_at and v.order < settled.order
    ]
    if not alive:
        return None
    numbers = ", ".join(f"v{version.identity.version}" for version in reversed(alive))
    refusal = refused_write_blocking_next_version(settled.secret, swarm)
    revocation = _pending_work_from_text(f"the revocation of the former credential ({numbers})")
    return revocation.with_delay_reason(refusal.message if refusal else "")


def _is_none_in_use(versions: Iterable[SecretVersion], swarm: SwarmView) -> bool:
    return not any(version.id in swarm.used_secret_ids for version in versions)


def _is_kept_until_another_is_good(version: SecretVersion) -> bool:
    lease = version.leased
    if lease is None or lease.at_once or lease.is_retiring_or_invalid:
        return False
    return version.is_rollout_complete or version.has_any_rollout


def why_revocations_fail(name: str, plan: Plan) -> str:
    """Return which revocations of a secret fail, and where to find the steps; empty if none."""
    holds = (h for h in plan.holds if h.secret == name and h.reason == Reason.REVOCATION_FAILED)
    messages = [hold.message for hold in holds]
    if not messages:
        return ""
    return ". ".join((*messages, f"`vault-bridge status {name}` gives the next steps"))


def has_credentials_of_one_user(name: str, plan: Plan) -> bool:
    """Return whether a secret's credentials share a user, so that no revocation will come."""
    return any(hold.secret == name and hold.reason == Reason.SHARED_USER for hold in plan.holds)


def still_valid_former_generations(condition: Condition) -> list[int]:
    """Return the numbers of the older generations that still have a valid lease.

    A finished rotation normally leaves none. One remains if services were rolled back to it, or
    have not confirmed its successor.
    """
    newest = condition.vault_version or 0
    return [lease.version for lease in condition.leases if lease.version < newest]


def _newest_credential_good_or_scaled_to_zero(
    valid: Iterable[SecretVersion], swarm: SwarmView
) -> SecretVersion | None:
    """Return the newest credential that is good, or whose services are all scaled to 0.

    The result is None while a newer credential may still become good.
    """
    for version in valid:
        if version.quarantined and version.id not in swarm.used_secret_ids:
            continue  # services have left it, even if it was good
        if version.is_rollout_complete or swarm.is_used_only_at_zero_tasks(version.id):
            return version
        if not version.quarantined:
            return None  # services may fail on it, and recover
    return None


def pending_next_credential(versions: Sequence[SecretVersion]) -> PendingWork:
    """Return the ``PendingWork`` of a command that waits for a secret's next credential.

    Such a command has just removed an obstacle to rotation, so a new credential may be issued next.

    Args:
        versions: The mirrored versions of a secret, newest first.
    """
    newest_lease = versions[0].leased if versions else None
    if newest_lease and newest_lease.is_retiring_or_invalid:
        return _pending_work_from_text("the next credential")
    return _pending_work_from_text("the next credential, if one is due")
