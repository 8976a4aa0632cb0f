"""The plan of one cycle, predicates that classify its actions, and the cycle's report."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import filterfalse

from bridge.model.configuration.probe import Verification
from bridge.model.cycle.actions import (
    Action,
    Annotate,
    Chain,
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
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.cycle.leadership import LeaderLeaseHolder
from bridge.model.cycle.memory import Outcome
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.reporting.outage import Outage
from bridge.model.stored.marks import version_ids_in_references
from bridge.model.stored.refusals import RefusedWrite
from bridge.model.vault.view import VaultErrors
from bridge.model.versions.labels import EXPIRED_OR_REVOKED, RETIRING, UNUSED
from bridge.model.versions.source import Source


@dataclass(frozen=True, kw_only=True, slots=True)
class Plan:
    """The decision of one cycle: the actions to carry out, and the status to report.

    Attributes:
        notices: Information that requires no action.
        wake_at: When the plan may change without any event, seconds since the epoch.
        rolling: Whether a change is in progress, so that the swarm should be read again soon.
        moving: Whether services are still changing. False if only former credentials remain to be
            retired.
        doubtful: Names of the secrets to read from Vault again soon, to confirm the last answer.
        refusals: Writes that a server refuses, by secret name. The leader stores them in the state
            config, for commands that run in other processes.
        verifications: The services to verify now, in the background.
        vault_errors: Why Vault's current versions cannot be used, by secret name. The leader's
            heartbeat publishes them.
        rollouts: The status of each service that has or gets a secret, by service name.
    """

    chains: tuple[Chain, ...]
    holds: tuple[Hold, ...]
    conditions: tuple[Condition, ...]
    notices: tuple[Hold, ...] = ()
    wake_at: float | None = None
    rolling: bool = False
    moving: bool = False
    doubtful: frozenset[str] = frozenset()
    refusals: Mapping[str, RefusedWrite] = field(default_factory=dict)
    verifications: tuple[Verification, ...] = ()
    vault_errors: VaultErrors = field(default_factory=dict)
    rollouts: Mapping[str, RolloutStatus] = field(default_factory=dict)

    @property
    def finished(self) -> bool:
        """Whether the bridge has nothing left to do or to wait for.

        Holds that only an operator can end may remain.
        """
        return not self.chains and not self.rolling and not any(h.waits for h in self.holds)


_RENEWALS = frozenset((CredentialStep.RENEW_LEASE, CredentialStep.RENEW_CUSTODY))
"""The steps that keep a credential valid, whatever the state of the swarm."""


def is_renewal(action: Action) -> bool:
    """Return whether an action renews a lease or custody token, which is always safe."""
    return isinstance(action, TendGeneration) and action.step in _RENEWALS


def only_renews(chain: Chain) -> bool:
    """Return whether a sequence of actions only renews leases and custody tokens."""
    return all(map(is_renewal, chain))


def only_keeps_credentials_valid(chain: Chain) -> bool:
    """Return whether a sequence of actions only extends leases and custody tokens.

    That includes the first extension of a new custody token, which is created with a short TTL.
    """
    steps = (action.step if isinstance(action, TendGeneration) else None for action in chain)
    return all(step in _RENEWALS or step == CredentialStep.MAKE_PERMANENT for step in steps)


def has_writes_besides_renewals(plan: Plan) -> bool:
    """Return whether a plan contains any write other than a renewal."""
    return not all(map(only_renews, plan.chains))


def only_mirrors_kv_versions(chain: Chain) -> bool:
    """Return whether a sequence of actions only copies KV versions into Docker secrets."""
    return all(isinstance(action, CreateSecret) for action in chain)


def needs_fresh_swarm_read(chain: Chain) -> bool:
    """Return whether the swarm must be read again before a sequence of actions is carried out.

    Only the objects that the actions rely on need reading. No read is needed if all the actions are
    renewals, or if all mirror KV versions. Mirroring a KV version changes no service, and the
    engine refuses a name that is taken.
    """
    return not (only_mirrors_kv_versions(chain) or only_renews(chain))


def needs_read_of_whole_swarm(plan: Plan) -> bool:
    """Return whether the whole swarm must be read before a plan is executed.

    That is so if an action cannot be undone, or is safe only if a Docker secret is unused.
    """
    return any(_depends_on_whole_swarm(action) for chain in plan.chains for action in chain)


def _depends_on_whole_swarm(action: Action) -> bool:
    """Return whether an action cannot be undone, or is safe only if a Docker secret is unused."""
    match action:
        case CreateSecret() | RollService() | WakeUpdater() | NoteState():
            return False
        case Annotate():
            is_final = not action.put.keys().isdisjoint((UNUSED, RETIRING, EXPIRED_OR_REVOKED))
            return is_final or bool(action.gone) or action.reason == Reason.ADOPTED
        case SwitchAlias():
            return bool(action.removes)
        case _:
            return not only_keeps_credentials_valid((action,))


def may_be_postponed(chain: Chain) -> bool:
    """Return whether a sequence of actions can wait for the next read of the whole swarm.

    Each of its actions must need such a read, and none may be urgent.
    """
    return all(
        _depends_on_whole_swarm(action) and not _is_too_urgent_to_postpone(action)
        for action in chain
    )


def _is_too_urgent_to_postpone(action: Action) -> bool:
    match action:
        case RemoveSecret():
            return False
        case Annotate():
            return UNUSED not in action.put
        case SwitchAlias():
            return action.urgent
        case TendGeneration():
            return action.even_used
        case _:
            return True


def without_postponable_actions(plan: Plan) -> Plan:
    """Return the plan without the actions that can wait for the next read of the whole swarm."""
    return replace(plan, chains=tuple(filterfalse(may_be_postponed, plan.chains)))


def vault_paths_to_read_again(plan: Plan, world: World) -> set[Source]:
    """Return the Vault paths to read once more before a plan is carried out.

    These are the KV paths of the versions that services get, and the roles from which the plan
    issues credentials. Static roles, and paths that the bridge does not poll, are left out.
    """
    paths: set[Source] = set()
    for action in (action for chain in plan.chains for action in chain):
        if isinstance(action, MintGeneration) and action.source.is_issued_once:
            paths.add(action.source)
        if not isinstance(action, RollService):
            continue
        for swap in action.swaps:
            for version_id in (swap.to_id, *version_ids_in_references(swap.restore or ())):
                version = world.swarm.version_by_id.get(version_id)
                if version and not version.identity.source.leased:
                    paths.add(version.identity.source)
    return paths & world.vault.paths.keys()


@dataclass(frozen=True, kw_only=True, slots=True)
class CycleReport:
    """The result of one cycle of a running bridge.

    Attributes:
        at: When the cycle finished, seconds since the epoch.
        took: Its duration in seconds.
        leader: The leader's host if another bridge leads, in which case this one only observes.
        error: The error message of a failed cycle, without any secret value; otherwise empty.
        world: The observed state; None if the cycle read nothing or failed.
        plan: The decision; None without ``world``.
        outcomes: The executed actions and their results, in order.
        holder: The holder of the leader lease, possibly this bridge; None if unknown.
        login_expires_at: When the bridge's own Vault credential expires, seconds since the epoch;
            None if Vault does not report it or it was not queried.
        outage: After a failed cycle: the state of the leased credentials, if there are any.
    """

    at: float
    took: float
    leader: str = ""
    error: str = ""
    world: World | None = None
    plan: Plan | None = None
    outcomes: tuple[Outcome, ...] = ()
    holder: LeaderLeaseHolder | None = None
    login_expires_at: float | None = None
    outage: Outage | None = None

    @property
    def leads(self) -> bool:
        """Whether this bridge is known to have led during the cycle."""
        return self.plan is not None and not self.leader
