"""The inputs from which each rule decides what the bridge does in one cycle.

A ``Context`` has the configuration, the latest reads of Vault and of the swarm, what this process
remembers, and the time. If an action has failed before, the memory has a *backoff* for it: a pause
before the next try.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from bridge.decide.hand_made import HandMade, PlaceInUse, find_hand_made_secrets
from bridge.model.configuration.desired import Desired, Rollout
from bridge.model.configuration.hand_made_names import secret_names_by_hand_made_name
from bridge.model.cycle.actions import Action, Chain, MintGeneration, backoff_key_of
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.memory import Backoff, Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.health import Health
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.vault.view import VaultView
from bridge.model.versions.source import Source

STATE_LOST_MESSAGE = "the Docker config that records pauses and approvals is gone"


@dataclass(frozen=True)
class Context:
    """The inputs of one decision; equal inputs always give an equal plan.

    Attributes:
        now: Seconds since the epoch. No rule reads a clock.
        unmet: Holds for the trees, paths and service labels that could not be turned into secrets.
    """

    desired: Desired
    world: World
    memory: Memory
    now: float
    unmet: tuple[Hold, ...] = ()

    @cached_property
    def instance(self) -> str:
        """Name of this bridge's instance."""
        return self.desired.instance

    @property
    def rollout(self) -> Rollout:
        """The configured rollout settings."""
        return self.desired.rollout

    @cached_property
    def own_versions(self) -> tuple[SecretVersion, ...]:
        """The versions that this bridge created, including those of unconfigured secrets."""
        instance = self.instance
        return tuple(version for version in self.swarm.versions if version.instance == instance)

    @cached_property
    def failed_versions(self) -> Mapping[Source, Sequence[SecretVersion]]:
        """The KV versions on which a service has failed, by their path."""
        failed = (v for v in self.own_versions if v.quarantined and v.failed_service_ids)
        return group_by_key((v.identity.source, v) for v in failed if not v.leased)

    @property
    def is_state_config_lost(self) -> bool:
        """Whether the state config is missing, although versions of this instance exist."""
        return self.swarm.has_lost_state_config(self.instance)

    @cached_property
    def last_update_by_service(self) -> Mapping[str, float]:
        """The time of this process's latest update of each service, by service id."""
        sent: dict[str, float] = {}
        for (service_id, _), times in self.memory.rolls.items():
            sent[service_id] = max(times[-1], sent.get(service_id, times[-1]))
        return sent

    @cached_property
    def unconfigured_versions(self) -> Mapping[str, Sequence[SecretVersion]]:
        """This bridge's versions of secrets that left the configuration, by secret name."""
        configured = {secret.name for secret in self.desired.secrets}
        configured.update(
            hold.secret for hold in self.unmet if hold == hold_until_conversion(hold.secret)
        )
        return group_by_key((v.secret, v) for v in self.own_versions if v.secret not in configured)

    @cached_property
    def alias_names(self) -> frozenset[str]:
        """The names of all configured aliases, in lower case."""
        secrets = self.desired.secrets
        return frozenset(name.lower() for secret in secrets for _, name in secret.aliases)

    @cached_property
    def hand_made_name_owners(self) -> Mapping[str, str]:
        """The configured secret that each name of a hand-made Docker secret belongs to."""
        return secret_names_by_hand_made_name(self.desired.secrets)

    @cached_property
    def hand_made(self) -> tuple[HandMade, ...]:
        """The hand-made Docker secrets that may hold a former value of one of our secrets."""
        return tuple(
            find_hand_made_secrets(self.desired.secrets, self.unconfigured_versions, self.swarm)
        )

    @cached_property
    def _hand_made_secrets_by_source(self) -> Mapping[Source, tuple[HandMade, ...]]:
        def may_be_former(each: HandMade) -> bool:
            versions = self.swarm.versions_of(self.instance, each.secret)
            return not (isinstance(each, PlaceInUse) and each.has_only_successor(versions))

        former = filter(may_be_former, self.hand_made)
        return group_by_key((source, each) for each in former for source in each.sources)

    def hand_made_secrets_of(self, source: Source) -> tuple[HandMade, ...]:
        """Return the hand-made Docker secrets that may hold a former value of a Vault path."""
        by_source = self._hand_made_secrets_by_source
        # Most swarms have no hand-made secrets, so avoid the cost of hashing the source.
        return by_source.get(source, ()) if by_source else ()

    def has_hand_made_secret(self, source: Source) -> bool:
        """Return whether a hand-made Docker secret may hold a former value of a path."""
        return bool(self.hand_made_secrets_of(source))

    def health_of(self, service: Service) -> Health:
        """Return how a service is doing in this cycle."""
        return self.world.swarm.health_of(service, self.now)

    @cached_property
    def swarm(self) -> SwarmView:
        """The latest observation of the swarm."""
        return self.world.swarm

    @property
    def vault(self) -> VaultView:
        """The latest observation of Vault."""
        return self.world.vault


def backoff_of(action: Action, context: Context) -> Backoff | None:
    """Return the backoff that delays an action after an earlier failure; None if none does."""
    backoff = context.memory.backoffs.get(backoff_key_of(action))
    if backoff is None or backoff.until <= context.now:
        return None
    if isinstance(action, MintGeneration) and action.issuer != backoff.issuer:
        return None  # the failure was the former issuer's
    if isinstance(action, MintGeneration) and action.is_urgent and backoff.is_slowed:
        return None  # the credential in use is lost, or about to expire (I17)
    if isinstance(action, MintGeneration) and action.request not in ("", backoff.request):
        return backoff if backoff.unknown else None  # somebody has asked since (I13, I17)
    return backoff


def backoffs_of(chain: Chain, context: Context) -> list[Backoff]:
    """Return the backoffs that delay any of a sequence of actions after earlier failures."""
    return [backoff for action in chain if (backoff := backoff_of(action, context))]


def hold_until_conversion(name: str) -> Hold:
    """Return the hold of a secret with ``files: all`` whose versions still store several files."""
    message = "the leading bridge has yet to label each of its fields as a secret"
    return Hold(secret=name, reason=Reason.LOOKING_AGAIN, message=message, waits=True)


def hold_for_backoff(name: str, service: str, backoff: Backoff) -> Hold:
    """Return the hold that reports that a failed action waits for its next try.

    Args:
        name: Name of the secret.
        service: Name of the service; empty if none is concerned.
    """
    return Hold(
        secret=name,
        reason=backoff.reason,
        message=backoff.message,
        service=service,
        until=backoff.until,
        waits=backoff.passes,
    )
