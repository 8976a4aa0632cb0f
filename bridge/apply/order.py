"""Orders a plan's actions, and limits the time that one cycle gives to those that come in masses.

Say that a new tree has 5,000 secrets to mirror, and that a service's password is rotated meanwhile.
That version is mirrored first. The tree gets only a slice of each cycle, and a short one while the
rotation lasts, since a rollout takes several cycles.
"""

from collections.abc import Callable
from enum import IntEnum, auto
from math import inf

from bridge.model.cycle.actions import Action, Chain, CreateSecret, MintGeneration, SwitchAlias
from bridge.model.cycle.plan import Plan, only_renews
from bridge.model.reasons import Reason, State

MIRROR_SECONDS = 2.0
"""Seconds for which one cycle mirrors the secrets that services have or ask for.

Without a rotation that would wait, only the limit of the whole plan applies: each further cycle
decides all secrets again if the services share one.
"""

BACKGROUND_SECONDS = 5.0
"""Seconds for which a cycle with nothing else to do works on the secrets without a service."""

SHORTEST_SLICE = 0.25
"""Seconds to which either is cut while services wait for the next cycle."""


class Turn(IntEnum):
    """The order in which chains are carried out. Those of one turn keep their order in the plan."""

    RENEWAL = auto()  # nothing may let a lease expire
    ORDINARY = auto()
    MIRROR = auto()  # there may be a thousand, and services can roll meanwhile
    ALIAS_WITHOUT_SERVICE = auto()  # each cycle decides all that are due again, so few must be
    ROTATION_WITHOUT_SERVICE = auto()
    FIRST_VERSION_WITHOUT_SERVICE = auto()
    ISSUE = auto()  # each may wait for an unresponsive database, which would delay rollbacks (I8)


_BACKGROUND = frozenset(
    (Turn.ALIAS_WITHOUT_SERVICE, Turn.ROTATION_WITHOUT_SERVICE, Turn.FIRST_VERSION_WITHOUT_SERVICE)
)


class PlanSchedule:
    """The order of one plan's chains, and the time that is left for mirroring and aliases.

    Args:
        clock: Monotonic seconds.
        since_last_plan: The seconds since the previous plan was carried out.
    """

    def __init__(self, plan: Plan, clock: Callable[[], float], since_last_plan: float) -> None:
        self._clock = clock
        self._with_services = {c.name for c in plan.conditions if c.services}
        self._deadlines: dict[bool, float] = {}

        # No slice is shorter than the decision took, or many versions would cost their square.
        short = min(max(SHORTEST_SLICE, since_last_plan), MIRROR_SECONDS)
        has_queue = any(hold.reason == Reason.WAITING_FOR_TURN for hold in plan.holds)
        long = MIRROR_SECONDS if _replaces_a_version(plan) else inf
        self._mirror_seconds = short if has_queue else long
        turns = set(map(self.turn_of, plan.chains))
        is_rotating = plan.moving or not turns.isdisjoint((Turn.MIRROR, Turn.ISSUE))
        self._background_seconds = short if is_rotating else BACKGROUND_SECONDS

    def turn_of(self, chain: Chain) -> Turn:
        """Return the key by which chains are sorted."""
        match chain[0]:
            case MintGeneration():
                return Turn.ISSUE
            case CreateSecret(secret=name) if name in self._with_services:
                return Turn.MIRROR
            case CreateSecret(earlier=()):
                return Turn.FIRST_VERSION_WITHOUT_SERVICE
            case CreateSecret():
                return Turn.ROTATION_WITHOUT_SERVICE
            case SwitchAlias(secret=name) if name not in self._with_services:
                return Turn.ALIAS_WITHOUT_SERVICE
            case _:
                return Turn.RENEWAL if only_renews(chain) else Turn.ORDINARY

    def take_time_for(self, action: Action) -> bool:
        """Return whether an action may still begin. A slice begins with its first action."""
        turn = self.turn_of((action,))
        is_background = turn in _BACKGROUND
        if not is_background and turn != Turn.MIRROR:
            return True
        seconds = self._background_seconds if is_background else self._mirror_seconds
        now = self._clock()
        return now < self._deadlines.setdefault(is_background, now + seconds)


def _replaces_a_version(plan: Plan) -> bool:
    """Return whether any secret is on its way from one version to another."""
    if any(isinstance(first, CreateSecret) and first.earlier for first, *_ in plan.chains):
        return True
    return any(c.state != State.SYNCED and len(c.versions) > 1 for c in plan.conditions)
