"""Compute the delay before the next cycle, without reading a clock.

1. A change in Vault or a swarm event ends the wait at once. During a storm of events, cycles take
   at most half of the time.
2. While work is in progress, a cycle runs each second: a bake waits for tasks to stay up, which
   causes no event.
"""

from bridge.model.backoff import backoff_delay
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.vault.view import NOT_READ_YET

ROLLOUT_POLL_INTERVAL = 1.0
"""Seconds between two reads of the swarm while work is in progress."""

CONFIRMATION_DELAY = 1.0
"""Seconds before Vault is read again to confirm that something is missing."""

EVENT_CYCLE_INTERVAL = 0.2
"""Seconds between two cycles during a long series of events."""

EVENT_BURST_ALLOWANCE = 4 * EVENT_CYCLE_INTERVAL
"""Seconds by which a burst of cycles may run ahead of one cycle per ``EVENT_CYCLE_INTERVAL``.

One change of a service causes a handful of events, some for the bridge's own writes, and each of
them should get a cycle at once."""

SWARM_ELECTION_TIMEOUT = 60.0
"""Seconds for which a running command tolerates a swarm that does not answer. The managers need
10 to 20 s to elect a leader."""

MAX_ERROR_PAUSE = 60.0
"""Longest pause after a failed cycle, in seconds."""

MAX_WRITE_POSTPONEMENT = 30.0
"""Most seconds for which non-urgent writes are postponed, to share one full read of the swarm."""

MIN_FULL_DECISION_INTERVAL, MAX_FULL_DECISION_INTERVAL = 60.0, 600.0
"""Least and most seconds between two decisions that, as a precaution, reuse no cached result."""

FULL_DECISION_TIME_SHARE = 1 / 1000
"""The share of the time spent on decisions that reuse no cached result, within the limits above."""


def seconds_between_uncached_decisions(took: float) -> float:
    """Return the seconds until all secrets are decided again without cached results.

    ``took`` is the duration of the latest such decision, in seconds.
    """
    return min(
        max(took / FULL_DECISION_TIME_SHARE, MIN_FULL_DECISION_INTERVAL), MAX_FULL_DECISION_INTERVAL
    )


def seconds_between_full_swarm_reads(took: float, waiting: int) -> float:
    """Return for how many seconds to postpone non-urgent writes after reading the whole swarm.

    Marking a version as unused, or removing it, needs a fresh read of the whole swarm. Each service
    that still waits for its update will cause such a write later. Postponing the writes lets many
    of them share one read, so that the cost for each service does not grow with the swarm.

    Args:
        took: The duration of the latest read of the whole swarm, in seconds.
        waiting: The number of services whose update waits for ``max_in_flight``.
    """
    return min(took * waiting, MAX_WRITE_POSTPONEMENT)


class EventRateLimiter:
    """Limits how often events from Vault or the swarm start a cycle, during a flood of events.

    No event is lost by the wait, because a cycle sees everything that happened before it began.
    """

    def __init__(self) -> None:
        self._on_pace_at = 0.0
        """The time at which cycles are no longer ahead of their pace."""

    def pause(self, now: float, took: float) -> float:
        """Return the seconds to wait before an event may start a cycle.

        Each call counts as one cycle against the limit.

        Args:
            now: Seconds on a monotonic clock.
            took: The duration of the latest cycle, in seconds. The waits are long enough that
                cycles take at most half of the time.
        """
        pause = max(0.0, self._on_pace_at - EVENT_BURST_ALLOWANCE - now)
        self._on_pace_at = max(self._on_pace_at, now) + max(EVENT_CYCLE_INTERVAL, 2 * took)
        return pause


def pause_after_error(failures: int) -> float:
    """Return the seconds to wait after a failed cycle, given how many have failed in a row."""
    return backoff_delay(failures, 1.0, MAX_ERROR_PAUSE)


def pause_after_cycle(
    plan: Plan,
    now: float,
    *,
    vault_due: float,
    lease: float,
    login: float | None,
    left: float | None,
) -> float:
    """Return the seconds to wait for the next cycle, after a cycle that carried out no action.

    Args:
        vault_due: The time of the next cycle that reads Vault.
        lease: Seconds until this bridge must renew its leadership.
        login: Seconds until the Vault login must be renewed; None if it is not renewed.
        left: Seconds until the loop stops; None if it has no deadline.
    """
    times = [vault_due, now + lease]
    if login is not None:
        times.append(now + login)
    if plan.wake_at is not None:
        times.append(plan.wake_at)
    if not plan.finished:
        times.append(now + ROLLOUT_POLL_INTERVAL)
    if left is not None:
        times.append(now + left)
    return max(0.0, min(times) - now)


LAST_ANSWER_TIMEOUT = 1.0
"""Seconds to wait for Vault's answer to the last request, so that a hanging path delays little."""


def seconds_to_wait_for_unread_paths(desired: Desired, world: World, max_rps: float) -> float:
    """Return the most seconds that `sync` waits for the first read of the remaining Vault paths.

    A decision that is made while paths are unread must be repeated later. That is only worthwhile
    if there is work to start, such as an operator's request or the renewal of a lease. So `sync`
    waits if the swarm seems idle. A wrong guess only delays the decision, and never skips it.
    """
    swarm, instance = world.swarm, desired.instance
    unread = sum(result == NOT_READ_YET for result in world.vault.paths.values())
    if not unread or swarm.operator_requests or swarm.reads:
        return 0.0  # there is nothing to wait for, or an operator waits
    if any(version.instance == instance and version.leased for version in swarm.versions):
        return 0.0  # a renewal may be due
    if not all(swarm.versions_of(instance, secret.name) for secret in desired.secrets):
        return 0.0  # a secret has yet to be mirrored
    return unread / max_rps + LAST_ANSWER_TIMEOUT
