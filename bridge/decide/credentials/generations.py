"""Decide for each credential that Vault issues, such as a database user, what to do with it now.

Each such credential is a *generation*: `db_v3` and `db_v4` are two users of one role, each with a
lease of its own. This module calls the others in order:

1. ``stage`` finds out whether each generation is still valid.
2. ``usable`` selects those that services may use.
3. ``due``, ``replacing`` and ``issue`` decide whether to issue a new one now, and which.
4. ``renew`` keeps each generation valid while it is needed, and ``revoke`` retires it afterwards.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from bridge.decide.context import Context
from bridge.decide.credentials.due import RotationSchedule, rotation_schedule_of
from bridge.decide.credentials.issue import (
    report_repeated_credential_loss,
)
from bridge.decide.credentials.lifetimes import INVALID_STAGES, generation_ids_presumed_expired
from bridge.decide.credentials.renew import plan_renewals_and_revocations
from bridge.decide.credentials.replacing import (
    with_lost_credentials_replaced_together,
    with_new_credential_or_hold,
    with_rotations_batched,
)
from bridge.decide.credentials.shared_user import with_static_roles_of_one_user_held
from bridge.decide.credentials.split import holds_for_fields_split_across_secrets
from bridge.decide.credentials.stage import (
    Generation,
    GenerationStage,
    expires_soon,
    forced_rotation_time,
    generation_of,
)
from bridge.decide.credentials.usable import (
    invalidity_text,
    with_former_role_generations,
    with_leases_from_kv_checked,
    with_usable_generation,
)
from bridge.decide.decision import Decision, merge_decisions, service_updates_in
from bridge.decide.versions.choose import MANY_MISSING_THRESHOLD
from bridge.decide.versions.target import SecretTarget
from bridge.model.configuration.window import next_window_opening
from bridge.model.cycle.actions import (
    Annotate,
    Chain,
    CredentialStep,
    TendGeneration,
    backoff_key_of,
)
from bridge.model.cycle.conditions import Hold, LeaseCondition
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import by_order
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import EXPIRED_OR_REVOKED

Generations = Mapping[str, Sequence[Generation]]
"""The generations of each secret, newest first, by secret name."""


@dataclass(frozen=True, slots=True)
class LeaseDecision:
    """One cycle's planned renewals and revocations, and the resulting status of each credential.

    Attributes:
        conditions: The condition of each generation, by secret name.
        frozen: Whether revocations are suspended, because many secrets or leases are missing in
            Vault at once.
    """

    decision: Decision
    conditions: Mapping[str, tuple[LeaseCondition, ...]]
    frozen: bool = False


def generations_by_name(context: Context) -> Generations:
    """Return all generations of this instance, by secret name and newest first.

    Generations are included even if their role or their secret is no longer configured. If a leased
    secret has a version whose labels name no readable lease, that version is included with the
    stage ``ENDED``.
    """
    leased = {s.name for s in context.desired.secrets if s.leased or s.content.lease}
    versions = [v for v in context.own_versions if v.leased or v.secret in leased]
    newest_first = sorted(versions, key=by_order, reverse=True)
    return group_by_key(
        (version.secret, generation_of(version, context)) for version in newest_first
    )


def configured_source_generations(
    target: SecretTarget, generations: Generations
) -> list[Generation]:
    """Return the generations that come from the secret's configured source."""
    of_secret = generations.get(target.secret.name, ())
    current = {version.id for version in target.versions} if of_secret else set()
    return [generation for generation in of_secret if generation.stored.id in current]


def with_credentials_to_issue(
    targets: Sequence[SecretTarget], generations: Generations, context: Context
) -> list[SecretTarget]:
    """Decide for each leased secret which credentials are usable, and whether to issue one now.

    The result is ``targets``, with those decisions filled in.
    """
    for_scheduling = {
        t.secret.name: _generations_that_determine_next_rotation(t, generations, context.swarm)
        for t in targets
        if t.secret.leased
    }
    results: list[SecretTarget] = []
    for target in targets:
        result = target
        current = configured_source_generations(target, generations) if target.secret.leased else []
        if target.secret.content.lease:
            result = with_leases_from_kv_checked(
                target, configured_source_generations(target, generations), context
            )
        elif target.secret.leased:
            result = with_usable_generation(target, current)
            result = with_new_credential_or_hold(
                result, for_scheduling[target.secret.name], context
            )
            result = with_static_roles_of_one_user_held(result, context)

        if former := _former_source_generations(target, generations):
            result = with_former_role_generations(result, former)
        if lapsed := generation_ids_presumed_expired(
            generations.get(target.secret.name, ()), context
        ):
            result = replace(result, presumed_expired_ids=lapsed)
        urgent = _reasons_to_replace_urgently([*current, *former], context)
        results.append(replace(result, urgent=urgent) if urgent else result)
    results = with_lost_credentials_replaced_together(results, for_scheduling, context)
    return with_rotations_batched(results, for_scheduling, context)


def _generations_that_determine_next_rotation(
    target: SecretTarget, generations: Generations, swarm: SwarmView
) -> list[Generation]:
    """Return the generations that determine when a secret's next one is issued, newest first.

    These are the generations of the configured source. If it has none yet, the result is empty.

    A generation of a formerly configured source is added while a service has it, since it can
    expire or be lost too. It is left out while Vault does not answer for it, since its mount may be
    gone for good.
    """
    current = configured_source_generations(target, generations)
    if not current:
        return []
    former = [
        generation
        for generation in _former_source_generations(target, generations)
        if generation.stored.id in swarm.services_by_secret
        and generation.stage != GenerationStage.UNKNOWN
    ]
    return [*current, *former]


def _former_source_generations(target: SecretTarget, generations: Generations) -> list[Generation]:
    """Return the generations that come from a source that the secret had before."""
    former = {version.id for version in target.others if version.leased}
    return [g for g in generations.get(target.secret.name, ()) if g.stored.id in former]


def plan_lease_actions(
    targets: Sequence[SecretTarget], generations: Generations, context: Context, *, frozen: bool
) -> LeaseDecision:
    """Plan the renewals and revocations of all credentials, even of secrets no longer configured.

    Args:
        frozen: Whether many secrets are missing in Vault at once. Revocations are then suspended,
            since a missing path must not cause one (I9).
    """
    by_name = {target.secret.name: target for target in targets}
    with_lease = (
        (name, [g for g in of_secret if g.stored.leased]) for name, of_secret in generations.items()
    )
    leased = {name: of_secret for name, of_secret in with_lease if of_secret}
    # Nothing replaces the expired lease of a removed entry, so it would count for ever.
    frozen = frozen or _are_many_leases_missing(
        [leased[name] for name in leased.keys() & by_name.keys()]
    )
    conditions: dict[str, tuple[LeaseCondition, ...]] = {}
    decisions: list[Decision] = []
    for name, of_secret in sorted(leased.items()):
        target = by_name.get(name)
        due: RotationSchedule | None = None
        if target and target.secret.leased:
            due = rotation_schedule_of(
                target,
                _generations_that_determine_next_rotation(target, leased, context.swarm),
                context,
            )
        of_leases, conditions[name] = plan_renewals_and_revocations(
            target, of_secret, due, context, frozen=frozen
        )
        of_leases += report_repeated_credential_loss(of_secret, context)
        of_leases += Decision(wake=_forced_rotation_times(of_secret, context))
        decisions.append(of_leases.with_wakeups_assigned_to(name))
    decision = _with_one_ended_label_per_credential(merge_decisions(decisions), context.swarm)
    opening = next_window_opening(context.rollout.windows, context.now)
    decision += Decision(
        holds=(
            *_unreadable_rotate_on_holds(context),
            *_refused_revocation_holds(decision, context),
            *holds_for_fields_split_across_secrets(context.desired),
        ),
        wake=() if opening is None else (opening,),
    )
    return LeaseDecision(decision, conditions, frozen)


def keep_rollout_targets(credentials: LeaseDecision, rollouts: Decision) -> LeaseDecision:
    """Cancel the planned retirement of each credential that a service gets in this cycle.

    The result is ``credentials`` without those actions. They arise when a credential looks unused
    for a moment: one service has failed on it and was rolled back, and the next service is about to
    get it.
    """
    target_ids = {swap.to_id for roll in service_updates_in(rollouts.chains) for swap in roll.swaps}
    chains = tuple(
        c for c in credentials.decision.chains if not _retires_any_version(c, target_ids)
    )
    return replace(credentials, decision=replace(credentials.decision, chains=chains))


def _retires_any_version(chain: Chain, version_ids: set[str]) -> bool:
    action = chain[0]
    if not isinstance(action, TendGeneration):
        return False
    return action.step == CredentialStep.RETIRE and action.secret_id in version_ids


def _with_one_ended_label_per_credential(decision: Decision, swarm: SwarmView) -> Decision:
    """Drop actions so that a cycle labels at most one version of each credential as ``ended``.

    Several versions may hold the same credential. All but the last are only labelled, and retiring
    the last one revokes the credential. If the last two were labelled in the same cycle, the
    credential would never be revoked.
    """
    chains: list[Chain] = []
    noted: set[tuple[str, ...]] = set()
    for chain in decision.chains:
        action = chain[-1]
        if isinstance(action, Annotate) and EXPIRED_OR_REVOKED in action.put:
            credential_keys = swarm.version_by_id[action.secret_id].credential_keys
            if not noted.isdisjoint(credential_keys):
                continue
            noted.update(credential_keys)
        chains.append(chain)
    return replace(decision, chains=tuple(chains))


def _are_many_leases_missing(generations: Sequence[Sequence[Generation]]) -> bool:
    """Return whether so many leases are missing that Vault seems to be restored or empty."""
    missing = 0
    for of_secret in generations:
        newest = next((g for g in of_secret if g.stage != GenerationStage.RETIRING), None)
        if newest and newest.stage in (GenerationStage.VANISHED, GenerationStage.DOUBTFUL):
            missing += 1
    return missing >= MANY_MISSING_THRESHOLD and missing * 2 >= len(generations)


def _reasons_to_replace_urgently(
    generations: Sequence[Generation], context: Context
) -> dict[str, str]:
    """Return the reason for each credential that must be replaced urgently, by version id.

    A credential is urgent if it is being revoked, is invalid, or expires soon. Its services are
    then updated despite rollout windows and limits.
    """
    urgent: dict[str, str] = {}
    for generation in generations:
        version = generation.stored
        if generation.stage in INVALID_STAGES:
            state = invalidity_text(generation, context)
            urgent[version.id] = f"the credential of {version.docker_name} {state}"
        elif expires_soon(generation, context) and generation.max_expiry is not None:
            when = timestamp(generation.max_expiry)
            urgent[version.id] = f"the credential of {version.docker_name} expires at {when}"
    return urgent


def _forced_rotation_times(
    generations: Iterable[Generation], context: Context
) -> tuple[float, ...]:
    """Return the future times at which services must leave a credential because it expires soon.

    Generations that are already retired or lost are left out.
    """
    times = (
        forced_rotation_time(g, context.rollout.timeout)
        for g in generations
        if not g.is_retired_or_lost
    )
    return tuple(at for at in times if at is not None and at > context.now)


_REVOCATION_STEPS = frozenset(
    (
        CredentialStep.SHORTEN,
        CredentialStep.REVOKE,
        CredentialStep.RELEASE,
        CredentialStep.ROTATE,
        CredentialStep.REVOKE_CERTIFICATE,
    )
)


def _refused_revocation_holds(decision: Decision, context: Context) -> Iterator[Hold]:
    """Yield a hold for each planned revocation whose previous attempt Vault has refused.

    Refused renewals are reported in ``renew.py`` instead.
    """
    for chain in decision.chains:
        action = chain[-1]
        if not isinstance(action, TendGeneration) or action.step not in _REVOCATION_STEPS:
            continue
        backoff = context.memory.backoffs.get(backoff_key_of(action))
        if backoff and not backoff.passes:
            yield Hold(
                secret=action.secret,
                reason=Reason.REVOCATION_FAILED,
                message=f"the bridge cannot {action.summary}: {backoff.message}",
                cause=backoff.reason,
                version_id=action.secret_id,
            )


def _unreadable_rotate_on_holds(context: Context) -> Iterator[Hold]:
    """Yield a hold for each ``rotate_on`` path that cannot be read."""
    for secret in context.desired.secrets:
        path = secret.lease.rotate_on
        document = context.vault.paths.get(path) if path else None
        if (
            isinstance(document, Unreadable)
            and not document.is_vault_unavailable
            and document.reason != Reason.PATH_MISSING
        ):
            message = f"lease.rotate_on: {document.message}"
            yield Hold(secret=secret.name, reason=document.reason, message=message)
