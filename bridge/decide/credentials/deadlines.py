"""Lists each credential in use, with when it expires and whether anything will replace it.

Say that `api` logs in with `db_v3`, whose lease reaches its maximum TTL at noon. That is one
``CredentialDeadline``. Usually the bridge issues `db_v4` in time, and nobody needs to hear of it.
But if an operator has paused `db`, the deadline has a ``ReplacementObstacle``: `api` will be
locked out at noon unless somebody acts. The warnings and alarms about expiry are made from this
list.

The list starts from what specs, tasks and aliases hold, so it depends neither on the configuration
nor on an answer from Vault. In case of doubt, no replacement is assumed to be coming.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from bridge.decide.context import STATE_LOST_MESSAGE, Context
from bridge.decide.credentials.due import idle_role_rotation_of
from bridge.decide.credentials.lifetimes import Lifetime, lifetime_of
from bridge.decide.credentials.stage import Generation
from bridge.decide.decision import Decision, actions_in
from bridge.decide.services.files import service_files_of
from bridge.model.advice.step import Command, Step, Steps
from bridge.model.cycle.actions import CreateSecret, MintGeneration, RollService
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import EffectOfExpiry, Owner, Reason
from bridge.model.stored.requests import pause_of
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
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
        if pause := pause_of(swarm.pauses, name):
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
                every_field=secret.content.every_field,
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
