"""Lists when each credential in use expires, and raises an alarm if nothing replaces it in time.

Say that `api` logs in with `db_v3`, whose lease reaches its maximum TTL at noon. That is one
``CredentialDeadline``. Usually the bridge issues `db_v4` in time, so the alarm (``LeaseEnding``)
comes only shortly before noon. But if an operator has paused `db`, the deadline has a
``ReplacementObstacle``: `api` will be locked out unless somebody acts, and the alarm comes earlier.
Every output takes the alarm from the holds and findings made here.

The list starts from what specs, tasks and aliases hold, so it depends neither on the configuration
nor on an answer from Vault. In case of doubt, no replacement is assumed to be coming.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from math import inf

from bridge.decide.context import STATE_LOST_MESSAGE, Context
from bridge.decide.credentials.due import idle_role_rotation_of
from bridge.decide.credentials.lifetimes import Lifetime, lifetime_of
from bridge.decide.credentials.stage import Generation, GenerationStage
from bridge.decide.credentials.usable import invalidity_text
from bridge.decide.decision import Decision, actions_in, merge_decisions
from bridge.decide.services.files import service_files_of
from bridge.model.advice.step import Command, Step, Steps
from bridge.model.configuration.desired import LeaseRules
from bridge.model.cycle.actions import CreateSecret, MintGeneration, RollService
from bridge.model.cycle.conditions import Hold, LeaseCondition
from bridge.model.cycle.findings import StatusFinding
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import VAULT_UNAVAILABLE, EffectOfExpiry, Owner, Reason, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import group_by_key
from bridge.model.text.names import abbreviated_list
from bridge.model.text.times import timestamp
from bridge.model.vault.view import ALL_SECRETS, NOT_QUERIED, VaultErrors
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.source import InvalidatedBy


@dataclass(frozen=True, slots=True)
class ReplacementObstacle:
    """Something that may keep the bridge from replacing a credential before it expires.

    An example is an operator's pause of the secret.

    Attributes:
        reason: Selects the advice that operators see. If it is None, they see the advice for the
            reason ``LeaseEnding``.
        steps: Advice to show instead of the usual advice for ``reason``; empty if that fits.
    """

    text: str
    reason: Reason | None = None
    steps: Steps = ()


OBSTACLE_ENTRY_REMOVED = ReplacementObstacle(
    "nothing will replace it, since the secret is no longer in the configuration",
    Reason.UNMAPPED,
    (
        Step("configure it again"),
        Step("deploy these services without it, and remove it", Command("forget")),
    ),
)
OBSTACLE_NO_SUCCESSOR = ReplacementObstacle("no replacement is on its way")


@dataclass(frozen=True, kw_only=True, slots=True)
class CredentialDeadline:
    """The expiry of a credential in one service or alias, and whether it will be replaced in time.

    Attributes:
        service: The service's name; empty if only an alias has the credential.
        obstacle: What may prevent the replacement; None if the replacement is known to be coming.
        is_being_replaced: Whether the service update that replaces the credential has begun.
    """

    generation: Generation
    service: str
    lifetime: Lifetime
    obstacle: ReplacementObstacle | None
    is_being_replaced: bool = False

    @property
    def secret(self) -> str:
        """The name of the secret that the credential belongs to."""
        return self.generation.stored.secret


def credential_deadlines(
    generations: Mapping[str, Sequence[Generation]], decided: Decision, context: Context
) -> list[CredentialDeadline]:
    """Return when each credential in use expires, once for each service that has it.

    Certificates count as credentials. If no service has a credential but an alias does, it is
    listed once, without a service.

    Args:
        decided: The actions and holds that this cycle has planned so far.
    """
    if not generations:
        return []
    forecast = _ReplacementForecast(generations, decided, context)
    deadlines = []
    for generation in (g for of_secret in generations.values() for g in of_secret):
        for service in _services_with_credential(generation.stored, context):
            lifetime = lifetime_of(generation, context)
            is_leaving = forecast.is_being_replaced(generation.stored, service)
            obstacle = None if is_leaving else forecast.obstacle(generation, lifetime, service)
            deadline = CredentialDeadline(
                generation=generation,
                service=service.name if service else "",
                lifetime=lifetime,
                obstacle=obstacle,
                is_being_replaced=is_leaving,
            )
            deadlines.append(deadline)
    return deadlines


def _services_with_credential(version: SecretVersion, context: Context) -> Iterator[Service | None]:
    """Yield each service whose spec or tasks have this version's credential.

    If no service has it but an alias does, yield a single None.
    """
    if version.leased is None:
        return  # a plain value, from before the secret was leased
    swarm = context.swarm
    services = {service.name: service for service in swarm.services_by_secret.get(version.id, ())}
    for task in swarm.tasks_by_secret.get(version.id, ()):
        service = swarm.service_by_id.get(task.service_id)
        if service and task.live and not (task.should_stop or task.lost):
            services[service.name] = service
    yield from (services[name] for name in sorted(services))
    # The alias of a removed entry is a leftover once no service names it.
    if (
        not services
        and version.id in swarm.version_ids_held_by_aliases
        and version.secret not in context.unconfigured_versions
    ):
        yield None


class _ReplacementForecast:
    """Predicts whether each credential will be replaced, from this cycle's actions and holds."""

    def __init__(
        self, generations: Mapping[str, Sequence[Generation]], decided: Decision, context: Context
    ) -> None:
        self._context = context
        self._generations = generations
        self._secrets = {secret.name: secret for secret in context.desired.secrets}
        self._new_names = _renamed_secret_names(context)
        self._swaps: set[tuple[str, str]] = set()
        self._creating: set[str] = set()
        for action in actions_in(decided.chains):
            if isinstance(action, RollService):
                self._swaps.update((swap.secret, action.service_id) for swap in action.swaps)
            elif isinstance(action, CreateSecret | MintGeneration):
                self._creating.add(action.secret)
        self._waiting: set[tuple[str, str]] = set()
        self._held: dict[tuple[str, str], ReplacementObstacle] = {}
        for hold in decided.holds:
            if hold.waits:
                self._waiting.add((hold.secret, hold.service))
            elif self._hold_lasts_until_expiry(hold):
                text = f"{hold.reason}: {hold.message}"
                self._held[hold.secret, hold.service] = ReplacementObstacle(
                    text, hold.cause or hold.reason
                )

    def _hold_lasts_until_expiry(self, hold: Hold) -> bool:
        """Return whether a hold blocks a new credential even when the old one is expiring."""
        secret = self._secrets.get(hold.secret)
        if secret and secret.content.lease:
            # A pipeline chooses its leases' TTL, so their expiry must not lift a hold.
            return hold.reason.expiry != EffectOfExpiry.APART
        return hold.reason.expiry == EffectOfExpiry.STAYS

    def is_being_replaced(self, version: SecretVersion, service: Service | None) -> bool:
        """Return whether a service update that replaces this version is under way, and not held."""
        if service is None:
            return False
        name = self._name_of_secret_that_replaces_version(version, service)
        if (name, service.name) in self._held:
            return False
        if (name, service.id) in self._swaps:
            return True
        rolling_to = self._context.swarm.versions_rolling_to(version.instance, service.id)
        for new in rolling_to:
            if _is_quarantined_without_retry(new, service.id) and new.id in service.secret_ids:
                return False  # that update replaces no further task
        return bool(rolling_to) and version.id not in service.secret_ids

    def obstacle(
        self, generation: Generation, lifetime: Lifetime, service: Service | None
    ) -> ReplacementObstacle | None:
        """Return what may keep a service's credential from being replaced; None if nothing does.

        ``service`` is None if only an alias has the credential.
        """
        version = generation.stored
        name = self._name_of_secret_that_replaces_version(version, service)
        holder = service.name if service else ""
        # Only old tasks have the credential, so the service's update only has to finish.
        if service and version.id not in service.secret_ids:
            return self._held.get(
                (name, holder), ReplacementObstacle("its update has not replaced all tasks")
            )
        if name not in self._secrets:
            return OBSTACLE_ENTRY_REMOVED
        # Obstacles to issuing a successor come first: they are the cause of the service's hold.
        obstacle = (
            _replacement_obstacle_in_vault(generation, lifetime, self._context)
            or self._held.get((name, ""))
            or self._held.get((name, holder))
            or self._obstacle_to_next_replacement(name)
        )
        if obstacle or self._can_expect_newer_credential(name, service, generation, lifetime):
            return obstacle
        return OBSTACLE_NO_SUCCESSOR

    def _name_of_secret_that_replaces_version(
        self, version: SecretVersion, service: Service | None
    ) -> str:
        """Return the name of the secret whose next version replaces this version in a service.

        That is the version's own secret, unless the secret was renamed in the configuration.
        """
        if service is None:
            return version.secret
        return self._new_names.get((service.id, version.id), version.secret)

    def _obstacle_to_next_replacement(self, name: str) -> ReplacementObstacle | None:
        """Return what will keep a secret from getting its next credential; None if nothing will.

        There are four such obstacles:

        - An operator has paused the secret.
        - The state config is lost.
        - The evidence for auditors cannot be written, and that holds up changes.
        - An earlier attempt to create the next version was refused.
        """
        swarm = self._context.swarm
        if pause := swarm.pause_of(name):
            return ReplacementObstacle(pause.text, Reason.PAUSED)
        if self._context.is_state_config_lost:
            return ReplacementObstacle(STATE_LOST_MESSAGE, Reason.STATE_LOST)
        if swarm.audit and swarm.audit.holds:
            return ReplacementObstacle(swarm.audit.error, Reason.AUDIT_UNWRITABLE)
        refusal = swarm.refusals.get(name)
        if refusal is None or refusal.reason == Reason.REVOCATION_FAILED:
            return None
        if name in self._creating or (name, "") in self._waiting:
            return ReplacementObstacle(f"{refusal.reason}: {refusal.message}", refusal.reason)
        return None

    def _can_expect_newer_credential(
        self, name: str, service: Service | None, generation: Generation, lifetime: Lifetime
    ) -> bool:
        """Return whether a service or alias can expect a newer credential of secret ``name``."""
        holder, service_id = (service.name, service.id) if service else ("", "")
        if name in self._creating or not self._waiting.isdisjoint(((name, ""), (name, holder))):
            return True  # it is being made, or waits for its turn
        if self._secrets[name].leased and not lifetime.is_invalid:
            return True  # the bridge issues it when it is due
        live = (g.stored for g in self._generations.get(name, ()) if g.live)
        newer = (version for version in live if version.order > generation.stored.order)
        return any(not _is_quarantined_without_retry(version, service_id) for version in newer)


def _is_quarantined_without_retry(version: SecretVersion, service_id: str) -> bool:
    return version.is_quarantined_for(service_id) and not version.will_be_retried_on(service_id)


def _renamed_secret_names(context: Context) -> dict[tuple[str, str], str]:
    """Return the new names of renamed leased secrets, by service id and former version id.

    A secret counts as renamed if it has left the configuration, and a configured secret takes over
    its file in a service.
    """
    swarm = context.swarm
    removed = {
        v.id for versions in context.unconfigured_versions.values() for v in versions if v.leased
    }
    if not removed:
        return {}
    names = {}
    for secret in context.desired.secrets:
        for mapping in secret.services:
            service = swarm.service_by_name.get(mapping.service)
            if service is None or removed.isdisjoint(service.secret_ids):
                continue
            own = {version.id for version in swarm.versions_of(context.instance, secret.name)}
            files = service_files_of(
                service,
                secret.name,
                mapping.files,
                own,
                swarm,
                removed,
                named=secret.content.by_file,
                former_names=secret.former_names,
                owners=context.hand_made_name_owners,
            )
            for reference in files.references:
                names[service.id, reference.secret_id] = secret.name
    return names


def _replacement_obstacle_in_vault(
    generation: Generation, lifetime: Lifetime, context: Context
) -> ReplacementObstacle | None:
    """Return the problem in Vault that may leave services with an expired credential, or None.

    There are three such problems:

    - The credential cannot be looked up or renewed.
    - Services alternate between two static roles, and Vault rotates both at the same time.
    - A new credential would expire no later than this one.
    """
    failure = lifetime.lookup_failure
    if failure and failure.reason not in (Reason.LOOKING_AGAIN, Reason.UNMAPPED):
        return ReplacementObstacle(f"{failure.reason}: {failure.message}", failure.reason)
    idle_role_rotation = idle_role_rotation_of(generation, context)
    if idle_role_rotation and idle_role_rotation.collides:
        step = Step("give both roles a long `rotation_period`", by=Owner.VAULT)
        return ReplacementObstacle(
            f"Vault rotates {idle_role_rotation.role} at the same time", None, (step,)
        )
    if generation.final:
        is_certificate = generation.stored.identity.source.invalidation == InvalidatedBy.EXPIRY
        return ReplacementObstacle(
            generation.final, Reason.CERTIFICATE_INVALID if is_certificate else None
        )
    return None


# --- alarms ---------------------------------------------------------------------------------------


ALARM_TTL_SHARE = 1 / 3
"""The share of its TTL that a lease has left when a failing lookup or renewal raises the alarm.

A renewal is due when two thirds are left.
"""

_ALARM_REASONS = frozenset((Reason.LEASE_ENDING, Reason.LEASE_UNSTABLE))
_ALARM_NOW = -inf
_NO_ALARM = inf
_HOUR = 3600.0


def plan_expiry_alarms(
    deadlines: Sequence[CredentialDeadline], decided: Decision, context: Context
) -> Decision:
    """Return a hold for each expiry alarm that is due, and wake-up times for the later alarms."""
    if not deadlines:
        return Decision()
    alarmed = {hold.secret for hold in decided.holds if hold.reason in _ALARM_REASONS}
    rules = {secret.name: secret.lease for secret in context.desired.secrets}
    decisions = []
    alike_groups = group_by_key(
        ((d.generation.stored.id, d.obstacle, d.is_being_replaced), d) for d in deadlines
    )
    for alike in alike_groups.values():
        name = alike[0].secret
        alarm_at = _alarm_time(alike[0], rules.get(name, LeaseRules()), context.rollout.timeout)
        # The secret as a whole may have an alarm already.
        if alarm_at <= context.now and name not in alarmed:
            decisions.append(Decision(holds=tuple(_expiry_alarm_holds(alike, context))))
        times = [alarm_at]
        expires_at = alike[0].lifetime.expires_at
        if expires_at and (alike[0].obstacle or alarm_at <= context.now):
            times += (expires_at - _HOUR, expires_at)  # the text changes
        wake = tuple(at for at in times if context.now < at < _NO_ALARM)
        decisions.append(Decision(wake=wake).with_wakeups_assigned_to(name))
    return merge_decisions(decisions)


def _alarm_time(deadline: CredentialDeadline, rules: LeaseRules, timeout: float) -> float:
    lifetime, obstacle = deadline.lifetime, deadline.obstacle
    source = deadline.generation.stored.identity.source
    if deadline.is_being_replaced:
        return _NO_ALARM
    if obstacle == OBSTACLE_ENTRY_REMOVED or (obstacle and lifetime.is_invalid):
        return _ALARM_NOW
    if lifetime.expires_at is None:
        # It may end at any moment, unless it is being renewed.
        is_pending = (
            lifetime.lookup_failure is None
            or lifetime.lookup_failure.reason == Reason.LOOKING_AGAIN
        )
        return _ALARM_NOW if obstacle and not is_pending else _NO_ALARM
    if obstacle is None and source.is_renewed_by_vault:
        return _NO_ALARM  # a single static role gets its next password only when Vault rotates it
    return lifetime.expires_at - _alarm_lead_time(deadline, rules, timeout)


def _alarm_lead_time(deadline: CredentialDeadline, rules: LeaseRules, timeout: float) -> float:
    """Return how many seconds before a credential's known expiry the alarm is raised."""
    lifetime, source = deadline.lifetime, deadline.generation.stored.identity.source
    time_for_rollouts = min(2 * timeout, lifetime.length / 2)
    if deadline.obstacle is None:
        return time_for_rollouts / 2  # the forced rollout may still succeed
    if deadline.obstacle.reason == Reason.RELEASE_FAILED:
        time_for_rollouts *= 2  # warn before the forced rollout stops a healthy task
    if lifetime.lookup_failure and source.has_lease:
        return lifetime.length * ALARM_TTL_SHARE  # a short outage wakes nobody
    if deadline.obstacle == OBSTACLE_NO_SUCCESSOR or source.is_renewed_by_vault:
        return time_for_rollouts  # the successor comes from outside, and may come late
    return max(time_for_rollouts, rules.rotate_before * lifetime.length / 2)


def _expiry_alarm_holds(alike: Sequence[CredentialDeadline], context: Context) -> Iterator[Hold]:
    """Yield the holds that warn of one credential's expiry, one for each service or alias with it.

    ``alike`` has the deadlines of those services, or of the alias. Each hold's message lists the
    services. If Vault is unavailable and the expiry is unknown, a single hold is yielded for the
    whole secret.
    """
    first = alike[0]
    obstacle, failure = first.obstacle, first.lifetime.lookup_failure
    is_undated = first.lifetime.expires_at is None and not first.lifetime.is_invalid
    if is_undated and obstacle and obstacle.reason in VAULT_UNAVAILABLE:
        # That is true of all leased secrets at once, and equal messages are shown as one.
        message = f"{obstacle.text}; the credential in use {_expiry_text(first, context)}"
        yield Hold(
            secret=first.secret, reason=Reason.LEASE_ENDING, message=message, cause=obstacle.reason
        )
        return
    names = [deadline.service or "its alias" for deadline in alike]
    message = (
        f"the credential of {first.generation.stored.docker_name} {_expiry_text(first, context)},"
        f" and {abbreviated_list(names)} still {'have' if names[1:] else 'has'} it"
    )
    if obstacle:
        message += f"; {obstacle.text}"
    if failure and obstacle == OBSTACLE_ENTRY_REMOVED:
        message += f"; {failure.reason}: {failure.message}"
    for deadline in alike:
        yield Hold(
            secret=first.secret,
            reason=Reason.LEASE_ENDING,
            message=message,
            service=deadline.service,
            cause=obstacle.reason if obstacle else None,
            steps=obstacle.steps if obstacle else (),
        )


def _expiry_text(deadline: CredentialDeadline, context: Context) -> str:
    lifetime, expires_at = deadline.lifetime, _displayed_expiry(deadline, context)
    if expires_at is not None and expires_at <= context.now:
        return (
            f"{'expired' if lifetime.is_invalid else 'was due to expire'} at "
            f"{timestamp(expires_at)}"
        )
    if lifetime.is_invalid:
        return invalidity_text(deadline.generation, context)
    if deadline.generation.stage == GenerationStage.DOUBTFUL:
        return "was not found in Vault"
    if expires_at is not None:
        return f"expires at {timestamp(expires_at)}"
    if lifetime.lookup_failure:
        return "may expire at any moment (the bridge cannot look up when)"
    if context.vault.inferred:
        return "will expire (`status --vault` says when)"
    return "expires at its maximum TTL (the bridge cannot look up when)"


def _displayed_expiry(deadline: CredentialDeadline, context: Context) -> float | None:
    """Return a credential's expiry as messages show it; None if it is unknown.

    It is rounded down to the minute, so that the text does not change with each lookup. A
    certificate's expiry, and any expiry within the next hour, is not rounded.
    """
    expires_at = deadline.generation.expiry_to_report(deadline.lifetime.expires_at)
    is_exact = deadline.generation.stored.identity.source.invalidation == InvalidatedBy.EXPIRY
    if expires_at is None or is_exact or expires_at <= context.now + _HOUR:
        return expires_at
    return expires_at // 60 * 60  # it may be shown for weeks, and each new text is written to Vault


# --- Findings -------------------------------------------------------------------------------------


def services_at_risk_in_vault_outage(
    deadlines: Iterable[CredentialDeadline], alarms: Mapping[str, Hold], context: Context
) -> Iterator[tuple[str, Reason]]:
    """Yield ``(service name, reason)`` for each credential that may expire while Vault is down.

    The reason says why Vault is unavailable. In the leader, a service is included once the outage
    has raised the expiry alarm of its secret. A command such as ``status`` does not know the
    leader's alarms, so it includes the service as soon as the leader reports the outage.
    """
    for deadline in deadlines:
        alarm = alarms.get(deadline.secret)
        reason = alarm.cause if alarm else None
        answer = context.vault.result_for(deadline.generation.stored.identity.source)
        if context.vault.inferred and isinstance(answer, Unreadable) and answer != NOT_QUERIED:
            reason = answer.reason  # a command has the leader's error, but not its alarm
        if reason and reason in VAULT_UNAVAILABLE:
            yield deadline.service, reason


def with_expiry_added_to_outage_message(
    errors: VaultErrors, deadlines: Iterable[CredentialDeadline], context: Context
) -> VaultErrors:
    """Return the errors from Vault, with the earliest credential expiry added if Vault is down.

    The leader publishes the extended message, since commands such as ``status`` cannot look up the
    expiry during the outage.
    """
    outage = errors.get(ALL_SECRETS)
    in_use = [deadline for deadline in deadlines if deadline.service]
    if outage is None or outage.reason not in VAULT_UNAVAILABLE or not in_use:
        return errors
    first = min(
        in_use, key=lambda deadline: (deadline.lifetime.expires_at or _ALARM_NOW, deadline.secret)
    )
    expiry = _expiry_text(first, context)
    message = f"{outage.message}; the leader reports that the credential of {first.secret} {expiry}"
    return {ALL_SECRETS: replace(outage, message=message)}


def has_lost_credential(deadlines: Iterable[CredentialDeadline]) -> bool:
    """Return whether a service has a credential that no longer works."""
    return any(deadline.service and deadline.lifetime.is_invalid for deadline in deadlines)


def earliest_credential_expiry(
    deadlines: Iterable[CredentialDeadline], context: Context
) -> float | None:
    """Return the earliest known expiry of the credentials that are not being replaced, or None."""
    times = []
    for deadline in deadlines:
        is_only_renamed = deadline.secret in context.unconfigured_versions and not deadline.obstacle
        if not (deadline.is_being_replaced or is_only_renamed):
            times.append(_displayed_expiry(deadline, context))
    return min(filter(None, times), default=None)


def lease_conditions_of_removed_entry(
    leases: Iterable[LeaseCondition], deadlines: Iterable[CredentialDeadline]
) -> tuple[LeaseCondition, ...]:
    """Return the status of each lease of a secret that was removed from the configuration."""
    by_number = {d.generation.stored.identity.version: d for d in deadlines}
    return tuple(
        _lease_condition_of_removed_entry(lease, by_number.get(lease.version)) for lease in leases
    )


def _lease_condition_of_removed_entry(
    lease: LeaseCondition, deadline: CredentialDeadline | None
) -> LeaseCondition:
    """Correct a lease's status for the fact that its secret was removed from the configuration.

    The result shows the credential's real expiry, and announces no replacement.
    """
    if deadline is None or deadline.obstacle != OBSTACLE_ENTRY_REMOVED:
        return lease
    lifetime = deadline.lifetime
    if lease.static:
        lease = replace(lease, lease_expires_at=lifetime.expires_at)
    if lease.static or lifetime.is_invalid:
        lease = replace(lease, next="nothing replaces it", next_at=None)
    return lease if lifetime.lookup_failure else replace(lease, max_expiry=lifetime.expires_at)


def finding_for_expiry_alarm(
    alarm: Hold, deadlines: Sequence[CredentialDeadline], context: Context, *, is_only_outage: bool
) -> StatusFinding:
    """Turn the alarm that a secret's credential expires into a finding for the secret's status.

    Args:
        is_only_outage: Whether an outage of Vault is the only problem: the secret is held for it,
            and no service fails.
    """
    if alarm.cause == Reason.LEASE_VANISHED:
        # That says more than the alarm, and is the documented reason for a pipeline's lease.
        alarm = replace(alarm, reason=Reason.LEASE_VANISHED)
    if alarm.cause not in VAULT_UNAVAILABLE:
        return alarm.as_finding(Rank.EXPIRES, State.HELD)
    is_guess = earliest_credential_expiry(deadlines, context) is None and not has_lost_credential(
        deadlines
    )
    rank = Rank.MAY_EXPIRE if is_guess and is_only_outage else Rank.EXPIRES_IN_OUTAGE
    return alarm.as_finding(rank, State.HELD)
