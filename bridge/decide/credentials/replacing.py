"""Decide whether to issue a new generation of a credential in this cycle.

The bridge issues a secret's first generation at once, and the next when a rotation is due or
requested. It replaces a failed generation after a pause, and an invalid one at once.

Say that a rotation is due while `api` is still moving from `db_v3` to `db_v4`. Then `db_v5` waits
until that rotation has finished, since three credentials would otherwise be valid at once. Only the
coming expiry of the credential in use overrides that wait.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from math import inf
from typing import Literal

from bridge.decide.context import Context
from bridge.decide.credentials.crashes import crashes_persist_after_reissue, is_stalled_by_crashes
from bridge.decide.credentials.due import (
    RotationSchedule,
    idle_role_rotation_of,
    pending_rotate_on_request,
    rotation_schedule_of,
)
from bridge.decide.credentials.issue import (
    MAX_REPLACEMENT_PAUSE,
    action_to_issue_credential,
    hold_after_repeated_credential_loss,
    is_usable_and_not_expiring_soon,
)
from bridge.decide.credentials.stage import (
    Generation,
    GenerationStage,
    expires_soon,
    forced_rotation_time,
    why_credential_was_lost,
)
from bridge.decide.credentials.usable import (
    credential_kept_for_confirmation,
    failed_service_ids,
    has_generation_failed,
    invalidity_text,
    is_rolled_back_by_operator,
    is_suspect,
    quarantines_caused_by_failures,
    usable_generations,
)
from bridge.decide.versions.approvals import may_issue_outside_windows
from bridge.decide.versions.prune import why_still_needed
from bridge.decide.versions.target import SecretTarget, needs_recreating
from bridge.model.advice.step import (
    Command,
    Shell,
    Step,
)
from bridge.model.backoff import backoff_delay
from bridge.model.configuration.window import next_window_opening
from bridge.model.cycle.actions import MintGeneration
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.requests import Pause, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import PAUSED, UPDATE_IN_PROGRESS
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.source import InvalidatedBy

MAX_FAILED_GENERATIONS = 3
"""The most generations that may fail in a row while services still have a valid credential."""

RETRY_SHARES_BEFORE_EXPIRY = (1, 1 / 2, 1 / 16)
"""The moments at which a failed rotation is tried again before the credential in use expires.

Each is the share that is left of the time from ``forced_rotation_time`` to the expiry.
"""

CRASH_RETRY_DELAY = 1200.0
"""Seconds before the next try if a generation has not ended a crash loop; it doubles each time."""


_REASONS_FOR_SHARED_RETRY = {
    Reason.ROLL_FAILED: Reason.NEW_GENERATION,
    Reason.LEASE_UNSTABLE: Reason.LEASE_VANISHED,
}
"""The reasons of the holds that end early when a locked-out service gets another new credential.

Each maps to the reason with which the held secret's generation is then issued.
"""

IssueDecision = tuple[Reason, str] | Hold | None
"""The reason and message for issuing a credential now, a hold if it must wait, or else None."""


def with_new_credential_or_hold(
    target: SecretTarget,
    generations: Sequence[Generation],
    context: Context,
) -> SecretTarget:
    """Decide whether a secret gets a new credential now.

    The result is ``target``, with the action that issues the credential, or with the hold that
    delays it. It has neither if no credential is due.

    Args:
        generations: The secret's generations, newest first. The first comes from its configured
            source.
    """
    if generations and _may_services_use_generation(generations[0]):
        newest = generations[0].stored
        is_on_trial = not (newest.is_rollout_complete or newest.quarantined)
        if is_on_trial and rotation_schedule_of(target, generations, context).open:
            target = replace(target, is_rotation_unfinished=True)
    if target.hold:
        return target
    if any(g.stage in (GenerationStage.UNKNOWN, GenerationStage.DOUBTFUL) for g in generations):
        # Nothing is issued until Vault has confirmed the state of every generation.
        return replace(target, hold=next(iter(target.unproven.values()), None))
    decision = _decide_whether_to_issue(target, generations, context)
    if decision is None:
        return target
    if isinstance(decision, Hold):
        return replace(target, hold=decision)
    reason, why = decision
    return _with_new_generation(target, generations, reason, why, context)


def _decide_whether_to_issue(
    target: SecretTarget, generations: Sequence[Generation], context: Context
) -> IssueDecision:
    pause = context.swarm.pause_of(target.secret.name)
    if pause and not target.all_versions:
        return Hold(secret=target.secret.name, reason=Reason.PAUSED, message=pause.text)
    if pause and not generations:
        return None  # services still have a former source's version, and report on that
    if not generations:
        return Reason.NEW_GENERATION, "the secret has no credential yet"
    due = rotation_schedule_of(target, generations, context)
    live = [g for g in generations if _may_services_use_generation(g)]
    if pause:
        return _hold_for_paused_rotation(pause, generations, live, due, context)
    newest = generations[0]
    if newest in live and needs_recreating(newest.stored, target.secret, context.swarm):
        return Reason.NEW_GENERATION, f"a file of {newest.stored.docker_name} was removed"
    return _decide_whether_to_replace_newest(target, generations, live, due, context)


def _may_services_use_generation(generation: Generation) -> bool:
    return generation.live and not (
        has_generation_failed(generation.stored) or generation.stored.is_gone
    )


def _decide_whether_to_replace_newest(
    target: SecretTarget,
    generations: Sequence[Generation],
    live: Sequence[Generation],
    due: RotationSchedule,
    context: Context,
) -> IssueDecision:
    """Decide whether to replace the newest generation; the first case that applies wins.

    Args:
        live: The generations that are valid and have not failed, newest first.
    """
    newest = generations[0].stored
    request_reason = _why_operator_requested_rotation(newest, context.swarm)
    cannot_be_tried = _is_suspect_without_rollback_target(newest, live)

    # After a failure the retry budget applies, unless somebody requests another try.
    has_failed = (
        _has_failed_for_good(generations[0], context.swarm)
        or cannot_be_tried
        or _is_service_stuck_on_expiring_credential(generations, context)
    )
    if has_failed and (
        retry := _decide_whether_to_issue_after_failure(target, generations, live, due, context)
    ):
        return retry

    # Services have no working credential, so neither a window nor a rotation delays the next.
    lost = _invalid_generation_without_replacement(generations, live, context.swarm)
    if lost and lost.stage == GenerationStage.VANISHED and not request_reason:
        return _decide_when_to_replace_lost_credential(target, lost, newest, context)
    if lost or not live or (cannot_be_tried and request_reason):
        return _decide_when_to_replace_unusable_credential(newest, request_reason, context)

    # A rotation to a quarantined generation never finishes, and a leak cannot wait for hours.
    if request_reason and (
        newest.quarantined or _may_have_leaked_and_proof_is_overdue(newest, context)
    ):
        due = replace(due, open=False)
    return _decide_due_or_requested_rotation(live, due, request_reason, context)


def _has_failed_for_good(generation: Generation, swarm: SwarmView) -> bool:
    """Return whether a generation has failed, and only a new one can get a further try."""
    stored = generation.stored
    # A split static pair has no idle role, so the service that failed tries the same password.
    is_split = generation.live and stored.id in swarm.services_by_secret
    is_tried_again = is_split and all(map(stored.will_be_retried_on, failed_service_ids(stored)))
    return has_generation_failed(stored) and not is_tried_again


def _may_have_leaked_and_proof_is_overdue(newest: SecretVersion, context: Context) -> bool:
    """Return whether the newest credential may have leaked, and is taking too long to become good.

    A leak is assumed if an operator's pending ``rotate`` asks to revoke at once. The proof takes
    too long if both of these hold:

    - The generation is older than ``rollout.timeout``, and is not yet good.
    - One of its services needs longer than that timeout for its bake and proof.
    """
    request = context.swarm.pending_request(RequestCommand.ROTATE, newest.secret)
    settings = context.rollout
    if newest.is_rollout_complete or request is None or not request.at_once:
        return False
    users = context.swarm.services_by_secret.get(newest.id, ())
    is_long = any(
        settings.bake_and_proof_seconds(user.may_be_unhealthy_after) > settings.timeout
        for user in users
    )
    return is_long and context.now >= newest.created + settings.timeout


def _why_operator_requested_rotation(newest: SecretVersion, swarm: SwarmView) -> str | None:
    """Return the message for an operator's `rotate` that still needs a new credential, or None."""
    request = swarm.pending_request(RequestCommand.ROTATE, newest.secret)
    if request is None:
        return None
    if any(
        version.was_issued_after(request)
        for version in swarm.versions_of(newest.instance, newest.secret)
    ):
        return None
    if request.why:
        return f"an operator asked for it: {request.why}"
    return "an operator asked for it"


def _hold_for_paused_rotation(
    pause: Pause,
    generations: Sequence[Generation],
    live: Sequence[Generation],
    due: RotationSchedule,
    context: Context,
) -> Hold | None:
    """Return a hold if a paused secret needs a new credential; None if it needs none yet."""
    newest = generations[0].stored
    name = newest.secret
    request_reason = _why_operator_requested_rotation(newest, context.swarm)
    if not live:
        in_use = _generations_of_updatable_services(generations, context.swarm) or generations
        state = invalidity_text(in_use[0], context)
        reason, problem = Reason.LEASE_ENDING, f"the credential in use {state}"
    elif _is_rotation_forced_by_expiry(due, context.now):
        reason, problem = Reason.LEASE_ENDING, f"the credential in use expires soon ({due.why})"
    elif request_reason:
        # It may have leaked, so the plan must not look as if nothing were to be done.
        reason, problem = Reason.PAUSED, f"the credential is to be replaced ({request_reason})"
    elif due.is_due(context.now):
        reason, problem = Reason.PAUSED, f"the credential is to be replaced ({due.why})"
    else:
        return None
    message = f"{pause.text}, and {problem}"
    return Hold(secret=name, reason=reason, message=message, cause=Reason.PAUSED)


def _is_rotation_forced_by_expiry(due: RotationSchedule, now: float) -> bool:
    return due.forced_at is not None and due.forced_at <= now


# --- Scheduled and requested rotations ------------------------------------------------------------


def _decide_due_or_requested_rotation(
    live: Sequence[Generation], due: RotationSchedule, request_reason: str | None, context: Context
) -> IssueDecision:
    """Decide whether a due or requested rotation starts now.

    A closed window or an unfinished rotation delays it, unless the credential in use expires soon.
    An operator's approval overrides only the window.
    """
    wanted = request_reason is not None or due.is_due(context.now)
    opening = due.delayed_by_windows_until(context.rollout.windows, context.now)
    if may_issue_outside_windows(live[0].stored, context.swarm):
        opening = None
    may_start = opening is None and not due.open
    if may_start and request_reason:
        return Reason.ROTATION_ASKED, request_reason
    if may_start and wanted:
        return Reason.ROTATION_DUE, due.why
    if _is_rotation_forced_by_expiry(due, context.now):
        return Reason.FORCED_BY_EXPIRY, due.why  # this overrides windows and an open rotation
    if wanted and due.open:
        return _hold_for_last_working_role(live, context.swarm) or _unfinished_rotation_hold(
            live, context
        )
    if wanted and opening is not None:
        name = live[0].stored.secret
        message = f"a new credential is issued at {timestamp(opening)} (rollout.windows)"
        return Hold(secret=name, reason=Reason.WINDOW_CLOSED, message=message, until=opening)
    return None


def _unfinished_rotation_hold(live: Sequence[Generation], context: Context) -> Hold | None:
    """Return the hold that makes a new credential wait until the former one is revoked.

    The result is None if no former credential is still valid. It is also None while the newest
    credential is not yet good, since the status then reports its rollout instead.
    """
    newest = live[0].stored
    former = [generation.stored for generation in live[1:]]
    if not (former and newest.is_rollout_complete):
        return None
    message = f"a new credential waits for the revocation of {former[0].docker_name}"
    users = why_still_needed(former, context.swarm)
    if users:
        message += f" ({users})"
    return Hold(secret=newest.secret, reason=Reason.RETIRING, message=message, waits=True)


def with_rotations_batched(
    targets: Iterable[SecretTarget],
    generations: Mapping[str, Sequence[Generation]],
    context: Context,
) -> list[SecretTarget]:
    """Bring a secret's rotation forward if one of its services gets another credential now anyway.

    A service whose two credentials are due within one ``rollout.timeout`` is then updated only
    once. The result is ``targets``, with the added actions.
    """
    targets = list(targets)
    if next_window_opening(context.rollout.windows, context.now) is not None:
        return targets  # outside a window, only what must be issued is
    updated_services: set[str] = set()
    for target in targets:
        if isinstance(target.create, MintGeneration):
            updated_services.update(mapping.service for mapping in target.secret.services)
    for index, target in enumerate(targets):
        secret = target.secret
        if not secret.leased or target.create or target.hold:
            continue
        shares_update = any(mapping.service in updated_services for mapping in secret.services)
        if not shares_update or context.swarm.pause_of(secret.name):
            continue
        own = generations[secret.name]
        due = rotation_schedule_of(target, own, context)
        if not due.open and due.is_due(context.now + context.rollout.timeout):
            why = f"{due.why}; one of its services is updated now anyway"
            targets[index] = _with_new_generation(target, own, Reason.ROTATION_DUE, why, context)
    return targets


def with_lost_credentials_replaced_together(
    targets: Iterable[SecretTarget],
    generations: Mapping[str, Sequence[Generation]],
    context: Context,
) -> list[SecretTarget]:
    """Issue the replacements of all credentials that a service has lost in the same cycle.

    Say that `api` has lost the credentials of `db` and `queue`. The one of `db` is replaced now,
    while `queue` would have to wait after a failure or after repeated losses. But `api` may be
    unable to start until one update brings both, and it must recover without an operator (I17). So
    the wait of `queue` ends now.

    The result is ``targets``, with the added actions.
    """
    targets = list(targets)
    # The ids of the services whose spec has a retired or lost generation, by secret name.
    locked_out: dict[str, set[str]] = {name: set() for name in generations}
    for name, own in generations.items():
        for generation in own:
            if generation.is_retired_or_lost:
                services = context.swarm.services_by_secret.get(generation.stored.id, ())
                locked_out[name].update(s.id for s in services if not s.is_job_never_updated)
    served: set[str] = set()
    for target in targets:
        if isinstance(target.create, MintGeneration):
            served |= locked_out[target.secret.name]
    for index, target in enumerate(targets):
        name = target.secret.name
        reason = _REASONS_FOR_SHARED_RETRY.get(target.hold.reason) if target.hold else None
        if reason and not served.isdisjoint(locked_out.get(name, ())):
            why = "a service has lost it together with another credential, which is replaced now"
            targets[index] = _with_new_generation(
                replace(target, hold=None), generations[name], reason, why, context
            )
    return targets


# --- Failed generations ---------------------------------------------------------------------------


def _is_suspect_without_rollback_target(newest: SecretVersion, live: Iterable[Generation]) -> bool:
    """Return whether the newest generation is a suspect, and services have no other to return to.

    A suspect is normally tried once more by itself, after its service was rolled back. If no
    rollback is possible, that try never comes.
    """
    return is_suspect(newest) and all(generation.stored.quarantined for generation in live)


def _is_service_stuck_on_expiring_credential(
    generations: Sequence[Generation], context: Context
) -> bool:
    """Return whether a service failed on the newest credential, and has one that expires soon.

    A credential that is already retired or lost counts too. This service needs a new credential,
    but no other rule would issue one if the newest is good for all other services.
    """
    failed_ids = failed_service_ids(generations[0].stored)
    for former in generations[1:]:
        services = context.swarm.services_by_secret.get(former.stored.id, ())
        if not any(service.id in failed_ids for service in services):
            continue
        if former.is_retired_or_lost or expires_soon(former, context):
            return True
    return False


def _decide_whether_to_issue_after_failure(
    target: SecretTarget,
    generations: Sequence[Generation],
    live: Sequence[Generation],
    due: RotationSchedule,
    context: Context,
) -> IssueDecision:
    """Decide when to issue the next credential after a failed one.

    The result is normally the reason for issuing it now, or a hold until the next try. A request
    for a rotation, by `rotate` or by a write to ``rotate_on``, changes that:

    - If a service has a retired or lost credential, the next one is issued at once.
    - Otherwise the result is None, and the rules for ordinary rotations apply. In this case, a
      write to ``rotate_on`` counts only after the previous rotation has finished.
    """
    newest = generations[0].stored
    request_reason = _why_operator_requested_rotation(newest, context.swarm)
    vault_request = pending_rotate_on_request(target, newest, context.vault)
    in_use = _generations_of_updatable_services(generations, context.swarm)
    if _is_any_credential_retired_or_lost(in_use):
        # A request is answered at once: no window or open rotation delays it.
        if request_reason:
            return Reason.ROTATION_ASKED, request_reason
        if vault_request:
            return Reason.ROTATION_DUE, f"a write to {vault_request.path} requested it"
    if request_reason or (vault_request and not due.open):
        return None
    return _retry_or_hold_after_failure(generations, live, context)


def _retry_or_hold_after_failure(
    generations: Sequence[Generation], live: Sequence[Generation], context: Context
) -> tuple[Reason, str] | Hold:
    """Return the reason for replacing a failed generation now, or the hold until the next try."""
    newest = generations[0]
    if newest.live and newest.max_expiry is not None and expires_soon(newest, context):
        # Other services may run on it, and must not lose their credential.
        return Reason.FORCED_BY_EXPIRY, f"it expires at {timestamp(newest.max_expiry)}"

    version, now = newest.stored, context.now
    tries = version.leased.tries if version.leased else 1
    marks = quarantines_caused_by_failures(version)
    failed_at = max(
        context.memory.event_time(version.id, parse_seconds(mark.at), now) for mark in marks
    )
    in_use = _generations_of_updatable_services(generations, context.swarm)
    has_fallback = _has_valid_rollback_target(newest, live)
    did_not_help = crashes_persist_after_reissue(version, context)
    spent = MAX_FAILED_GENERATIONS if did_not_help else tries
    until = _time_to_issue_after_failure(
        failed_at, spent, in_use, context.rollout.timeout, has_fallback=has_fallback
    )
    if did_not_help:
        # The credential in use may be dead all the same, and the try may have come too early (I17).
        until = min(until, failed_at + backoff_delay(tries, CRASH_RETRY_DELAY, inf))
    if until <= now:
        return Reason.NEW_GENERATION, f"{version.docker_name} failed, and this is try {tries + 1}"

    name, why = version.secret, marks[0].why
    if (
        spent >= MAX_FAILED_GENERATIONS
        and has_fallback
        and not _is_any_credential_retired_or_lost(in_use)
    ):
        # The budget is spent and services have a credential, so an operator has time to act.
        message = f"{tries} new credentials failed one after the other: {why}"
        if did_not_help:
            message = (
                f"tasks keep crashing, and {version.docker_name} did not help: {why}."
                f" The bridge tries again at {timestamp(until)}"
            )
        wake = until if until < inf else None
        return Hold(secret=name, reason=Reason.GENERATIONS_FAILED, message=message, until=wake)
    message = (
        f"{version.docker_name} failed: {why}. The next credential is issued at {timestamp(until)}"
    )
    return Hold(secret=name, reason=Reason.ROLL_FAILED, message=message, until=until)


def _time_to_issue_after_failure(
    failed_at: float,
    tries: int,
    in_use: Sequence[Generation],
    timeout: float,
    *,
    has_fallback: bool,
) -> float:
    """Return when to issue a new credential after the newest one has failed; infinity for never.

    Each try restarts healthy services too, so the number of tries is limited (I11). If several
    rules give a time, the earliest counts.

    Args:
        tries: The number of tries that are used up; normally how many generations have failed in a
            row.
        in_use: The generations that services have.
        timeout: ``rollout.timeout``, in seconds.
        has_fallback: Whether services have another valid generation to roll back to.
    """
    last_tries: list[float] = []  # shortly before a credential in use expires
    for generation in in_use:
        forced_at, expiry = forced_rotation_time(generation, timeout), generation.max_expiry
        if generation.live and forced_at is not None and expiry is not None:
            span = expiry - forced_at
            last_tries.extend(expiry - span * share for share in RETRY_SHARES_BEFORE_EXPIRY)
    times: list[float] = []
    if tries < MAX_FAILED_GENERATIONS:
        times.append(failed_at + timeout * tries)  # a pause of one timeout, then of two
        times.extend(last_tries)
    else:
        times.extend(at for at in last_tries if at > failed_at)  # the earlier ones are used up
    if not has_fallback:
        times.append(failed_at + timeout)  # services have nothing to roll back to
    if _is_any_credential_retired_or_lost(in_use):
        # All secrets try at the same moments: a service that lost two needs both in one update.
        period = min(timeout, MAX_REPLACEMENT_PAUSE)
        times.append(failed_at + period - failed_at % period)
    return min(times, default=inf)


def _has_valid_rollback_target(newest: Generation, live: Iterable[Generation]) -> bool:
    """Return whether services can roll back from ``newest`` to another valid generation.

    A suspect does not count.
    """
    return any(other is not newest and not is_suspect(other.stored) for other in live)


def _generations_of_updatable_services(
    generations: Iterable[Generation], swarm: SwarmView
) -> list[Generation]:
    """Return the generations that are in a service's spec, ignoring jobs that are never updated.

    A new generation would not reach those jobs.
    """
    in_use = []
    for generation in generations:
        services = swarm.services_by_secret.get(generation.stored.id, ())
        if any(not service.is_job_never_updated for service in services):
            in_use.append(generation)
    return in_use


def _is_any_credential_retired_or_lost(in_use: Iterable[Generation]) -> bool:
    return any(generation.is_retired_or_lost for generation in in_use)


# --- Lost generations -----------------------------------------------------------------------------


def _invalid_generation_without_replacement(
    generations: Sequence[Generation], live: Sequence[Generation], swarm: SwarmView
) -> Generation | None:
    """Return a retired or lost generation whose services need a newly issued one; else None.

    They need one if they cannot move to any of the existing generations.
    """
    newest = generations[0]
    services_have_left = has_generation_failed(newest.stored) or is_rolled_back_by_operator(
        newest.stored
    )
    if newest.is_retired_or_lost and not services_have_left:
        return newest  # an older one may be valid, but services never return to it
    in_use = _generations_of_updatable_services(generations, swarm)
    for generation in generations:
        if generation.stored.quarantined:
            continue
        if generation in live:
            return None  # services have a valid one to move to
        if generation.stage == GenerationStage.VANISHED and generation in in_use:
            return generation  # only an older one may be valid
    # As after an operator's rollback: the newest is valid but quarantined, and the older vanished.
    return next((g for g in generations if g.stage == GenerationStage.VANISHED), None)


def _decide_when_to_replace_unusable_credential(
    newest: SecretVersion, request_reason: str | None, context: Context
) -> tuple[Reason, str] | Hold:
    """Return the reason and message for issuing a credential because services have no usable one.

    If a service that had the newest credential seems to have been removed, the result is a hold
    instead. A Swarm manager that lags can omit a service, so a second read of the swarm must
    confirm the removal. An operator's `rotate` does not wait for that read.
    """
    why = "services cannot use the former credential"
    if request_reason:
        return Reason.ROTATION_ASKED, why
    if context.swarm.removed_service_ids(newest):
        # The service may still exist: a manager that lags can omit it, and so hide its failure.
        message = f"a service that had {newest.docker_name} is gone; the bridge looks once more"
        return Hold(secret=newest.secret, reason=Reason.LOOKING_AGAIN, message=message, waits=True)
    return Reason.NEW_GENERATION, why


def _decide_when_to_replace_lost_credential(
    target: SecretTarget, lost: Generation, newest: SecretVersion, context: Context
) -> tuple[Reason, str] | Hold:
    """Return the reason and message for replacing a lost credential now, or a hold that delays it.

    The replacement is delayed if the secret has lost several credentials recently. A write to
    ``rotate_on`` ends that delay.
    """
    why = why_credential_was_lost(lost)
    if target.secret.source.is_renewed_by_vault:
        return Reason.ROTATION_DUE, why  # Vault rotates a single static role by design
    pause = hold_after_repeated_credential_loss(lost, newest, context)
    if pause and not pending_rotate_on_request(target, newest, context.vault):
        return pause
    return Reason.LEASE_VANISHED, why


# --- Issuing, and the idle role of a static pair --------------------------------------------------


def _with_new_generation(
    target: SecretTarget,
    generations: Sequence[Generation],
    reason: Reason,
    why: str,
    context: Context,
) -> SecretTarget:
    """Return a copy of ``target`` with the action that issues a new credential.

    If the credential needs a static role that cannot be rotated now, the copy has a hold instead.
    """
    create = action_to_issue_credential(target, generations, reason, why, context)
    if not create.rotate:
        return replace(target, create=create)  # it invalidates no existing password
    role_hold = _hold_if_static_role_is_in_use(create, generations, context.swarm)
    if role_hold:
        return replace(target, hold=role_hold)
    usable = usable_generations(generations)
    if not usable:
        return replace(target, create=create)  # services have no valid password to protect

    name, current = create.secret, usable[0]
    if _must_roll_back_before_rotating(usable, context):
        message = f"a new credential waits for the rollback from {current.stored.docker_name}"
        hold = Hold(secret=name, reason=Reason.RETIRING, message=message, waits=True)
        return replace(target, hold=hold, failing=current.stored)
    idle_role_rotation = idle_role_rotation_of(current, context)
    if idle_role_rotation and idle_role_rotation.imminent:
        # Vault would replace the new password before services could leave it again.
        message = (
            "a new credential waits until Vault has rotated "
            f"{idle_role_rotation.role} by its schedule, at"
            f" {timestamp(idle_role_rotation.at)}"
        )
        hold = Hold(secret=name, reason=Reason.WAITING_FOR_TURN, message=message, waits=True)
        return replace(target, hold=hold)
    return replace(target, create=create)


def _must_roll_back_before_rotating(usable: Sequence[Generation], context: Context) -> bool:
    """Return whether services must return to their former password before a new one is issued.

    Services alternate between two static roles. Say that they have moved from role A to role B. The
    next credential would come from rotating A, which invalidates A's password. They are rolled back
    to A first if all of these hold:

    - They crash on B's password, which is not yet good.
    - A's password is good, and not about to expire.
    - B can become free: its password is in no job that the bridge never updates.

    The bridge can then rotate B instead. A good password thus stays valid until a newer one is good
    (I4).
    """
    newest, former = usable[0].stored, usable[1:]
    if newest.is_rollout_complete:
        return False  # a failure on it counts against the service
    services = context.swarm.services_by_secret.get(newest.id, ())
    if any(service.is_job_never_updated for service in services):
        return False  # a job would keep the failing role, so no role would become free
    if not any(
        g.stored.is_rollout_complete and is_usable_and_not_expiring_soon(g, context) for g in former
    ):
        return False  # no good password lasts until services could leave it again
    return is_stalled_by_crashes(newest, [g.stored for g in former], context.swarm, context.now)


def _hold_if_static_role_is_in_use(
    create: MintGeneration, generations: Iterable[Generation], swarm: SwarmView
) -> Hold | None:
    """Return a hold if ``create`` would rotate a static role whose password is still needed.

    Services alternate between two static roles. There is no third to take instead, so the new
    credential must wait.
    """
    if create.source.is_renewed_by_vault:
        return None  # a single role can only be rotated while it is in use
    live = [generation.stored for generation in generations if generation.live]
    of_next_role = [v for v in live if v.leased and v.leased.role == create.role]
    why_needed = _why_password_is_needed(of_next_role, swarm)
    if why_needed is None:
        return None
    name = create.secret
    message = f"a new credential needs the role {create.role} ({why_needed})"
    # A quarantine for particular services may keep them from all moving to the same role.
    all_in_use = all(version.id in swarm.services_by_secret for version in live)
    quarantined_for_some = any(version.quarantined_for - {""} for version in live)
    if not (all_in_use and quarantined_for_some):
        return Hold(secret=name, reason=Reason.RETIRING, message=message, waits=True)
    command: Literal["resume", "retry"] = (
        "resume" if is_rolled_back_by_operator(live[0]) else "retry"
    )
    older = live[-1].identity.version  # without `--to`, a generation that failed is skipped
    steps = (
        Step("move all services to the newer credential", Command(command)),
        Step("move them all to the older one", Command("rollback", to=older)),
    )
    return Hold(secret=name, reason=Reason.RETIRING, message=message, steps=steps)


def _why_password_is_needed(versions: Sequence[SecretVersion], swarm: SwarmView) -> str | None:
    """Return why a static role's password is still needed; None if the role may be rotated.

    ``versions`` are the versions that hold the password. A password must stay valid while it is in
    use, or is a rollback target (I4).
    """
    ids = {version.id for version in versions}
    if ids & swarm.used_secret_ids:
        return why_still_needed(versions, swarm) or "it may still be in use"
    why = "it is the rollback target of an open rollout"
    if ids & swarm.baseline_ids:
        return why
    unfailed_ids = {version.id for version in versions if not has_generation_failed(version)}
    for service in swarm.services:
        if service.update in UPDATE_IN_PROGRESS and ids & service.rollback_secret_ids:
            return why
        # A paused update stays paused. If it kept a failed generation, no role would become free.
        if service.update in PAUSED and unfailed_ids & service.rollback_secret_ids:
            return why
    return None


def _hold_for_last_working_role(live: Sequence[Generation], swarm: SwarmView) -> Hold | None:
    """Return a hold if a static pair's next rotation would invalidate the last working password."""
    newest = live[0].stored
    kept = credential_kept_for_confirmation([generation.stored for generation in live], swarm)
    if kept is None or newest.identity.source.invalidation != InvalidatedBy.ROTATION:
        return None
    message = (
        f"a new credential needs the role of {kept.docker_name}, which is the last that worked."
        f" No task has confirmed {newest.docker_name}"
    )
    rotate_now = Shell(("vault-bridge", "rotate", newest.secret, "--now"))
    steps = (
        Step("scale its services up, or give them a `kind`, and let a task work"),
        Step(f"give up the password of {kept.docker_name}", rotate_now),
    )
    return Hold(secret=newest.secret, reason=Reason.RETIRING, message=message, steps=steps)
