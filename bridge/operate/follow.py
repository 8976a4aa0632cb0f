"""Waits until a bridge has carried out an operator's request.

This needs only Docker: each read of the swarm shows the remaining work.
"""

import time
from collections.abc import Callable, Sequence
from math import inf

from tenacity import RetryCallState, retry, retry_if_exception_type, wait_fixed

from bridge.decide.commands.pending_work import (
    PendingWork,
    has_credentials_of_one_user,
    pending_next_credential,
    pending_revocations,
    pending_work_of,
    why_next_credential_waits,
    why_request_waits,
    why_revocations_fail,
)
from bridge.decide.commands.requested_version import ExpectedVersion
from bridge.decide.credentials.orphaned_users import users_whose_sessions_would_stay
from bridge.decide.cycle import decide
from bridge.decide.inputs.inferred import infer_vault_view
from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.decide.next_cycle.cadence import SWARM_ELECTION_TIMEOUT
from bridge.decide.next_cycle.remember import next_memory
from bridge.decide.status.unchecked import with_prechecks_skipped_by_leader
from bridge.errors import ELECTION_ERRORS, BridgeError, Exit
from bridge.leader.lease import read_lease_holder
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.leadership import LEADER_LEASE_TTL, LeaderLeaseHolder
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import CycleReport, Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import ADVANCING, Reason
from bridge.model.stored.leased import UnconfirmedUser
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.swarm.view import SwarmView
from bridge.model.wait_until import WaitUntil
from bridge.observe.swarm.read import read_swarm_view
from bridge.operate.refusal import RequestRefused
from bridge.runtime.clock import Clock
from bridge.servers.swarm import Swarm

SWARM_POLL_INTERVAL = 0.5
"""Seconds between two reads of the swarm."""

ISSUE_WAIT_SECONDS = 5.0
"""Seconds within which a bridge issues a due credential and the swarm shows it."""


class RequestTimedOut(BridgeError):
    """No bridge has carried out the request in time. It stays in the swarm, so one still may."""

    exit_code = Exit.HELD


def wait_for_request(
    swarm: Swarm,
    desired: Desired,
    name: str,
    timeout: float,
    *,
    clock: Callable[[], float] | None = None,
    until: WaitUntil = WaitUntil.ROLLED,
    afresh: bool = False,
    show_progress: Callable[[str], object] = lambda _: None,
    show: Callable[[CycleReport], object] = lambda _: None,
    expected: Sequence[ExpectedVersion] = (),
    outlasts_rollouts: bool = False,
) -> Plan:
    """Wait until a request was carried out and no service is rolling; return the final plan.

    Args:
        clock: Seconds since the epoch, from a clock that nobody sets while it runs.
        until: ``ENDED`` also waits until the former credentials are no longer valid.
        afresh: Also wait for the next generation of a leased credential, if one is due. Only the
            bridge knows that, so nothing must happen for ``ISSUE_WAIT_SECONDS`` seconds.
        show_progress: Called with a progress message whenever there is something new to wait for.
        show: Called with a report after each read of the swarm.
        expected: Versions that must be mirrored first.
        outlasts_rollouts: Whether the timeout starts anew while a service rolls or bakes.

    Raises:
        RequestRefused: The bridge refused the request.
        RequestTimedOut: The request was not carried out in time.
    """
    clock = clock or Clock()
    wait = _CommandWaitState(desired, name, until, afresh=afresh, since=clock())
    memory = Memory()
    deadline = clock() + timeout
    while True:
        view, holder = _read_swarm(swarm, desired, clock, deadline, show_progress)
        request = _pending_request(name, view)
        now = clock()
        # Vault's errors are no result of the command, and an unread role would hide the real one.
        world = World(infer_vault_view(desired, view, now, vault_errors={}), view)
        resolved = resolve_trees_and_labels(desired, world)
        plan = decide(resolved, world, memory, now)
        show(CycleReport(at=now, took=0.0, world=world, plan=plan))
        waiting = wait.remaining_work(request, plan, view, now)
        waiting = waiting or _pending_work_for_missing_version(
            expected, desired.instance, view, plan, holder
        )
        if not waiting:
            return with_prechecks_skipped_by_leader(plan, holder, desired, view, now)
        waiting = wait.with_cause_of_delay(waiting, request, plan, world, holder)
        if not waiting.parts <= wait.announced:
            show_progress(f"Waiting for {waiting.text}.")
        wait.announced |= waiting.parts
        if outlasts_rollouts and _is_rollout_advancing(plan, name):
            deadline = now + timeout
        if now >= deadline:
            message = f"{name} is not finished after {timeout:g} s; it waits for {waiting.text}"
            raise RequestTimedOut(message, hint="`vault-bridge status` shows its progress")
        memory = next_memory(resolved, memory, world, (), now)
        time.sleep(SWARM_POLL_INTERVAL)


def read_users_whose_sessions_would_stay(
    swarm: Swarm, desired: Desired, name: str
) -> list[UnconfirmedUser]:
    """Return the present users of a secret whose open sessions a revocation would leave."""
    view, _ = _read_swarm(swarm, desired, Clock(), inf, lambda _: None)
    return users_whose_sessions_would_stay(view.versions_of(desired.instance, name))


def _is_rollout_advancing(plan: Plan, name: str) -> bool:
    """Return whether a secret's services roll or bake, or wait behind one that does."""
    services = [(c.name, service) for c in plan.conditions for service in c.services]
    own = {service.reason for secret, service in services if name in ("", secret)}
    if Reason.WAITING_FOR_TURN in own:
        return any(service.reason in ADVANCING for _, service in services)
    return not own.isdisjoint(ADVANCING)


def _pending_work_for_missing_version(
    expected: Sequence[ExpectedVersion],
    instance: str,
    view: SwarmView,
    plan: Plan,
    holder: LeaderLeaseHolder | None,
) -> PendingWork | None:
    """Return the first expected version that the swarm lacks. Raises ``RequestTimedOut``."""
    for each in expected:
        if not each.is_newer_than_all(view.versions_of(instance, each.secret)):
            continue
        text = f"version {each.version} of {each.secret}"
        if cause := each.why_unusable(view, holder.vault_errors if holder else {}):
            hint = f"`vault-bridge status {each.secret}` gives the next steps"
            raise RequestTimedOut(f"{text} is not mirrored: {cause}", hint=hint)
        return PendingWork(text, frozenset({text})).with_delay_reason(
            why_next_credential_waits(each.secret, view, plan)
        )
    return None


def _read_swarm(
    swarm: Swarm,
    desired: Desired,
    clock: Callable[[], float],
    deadline: float,
    notify: Callable[[str], object],
) -> tuple[SwarmView, LeaderLeaseHolder | None]:
    """Return the swarm's view and the leader, retrying while the managers hold an election.

    Args:
        deadline: The time after which the swarm's error is raised in any case.
    """
    deadline = min(deadline, clock() + SWARM_ELECTION_TIMEOUT)

    def notify_once(attempt: RetryCallState) -> None:
        error = attempt.outcome.exception() if attempt.outcome else None
        if attempt.attempt_number == 1 and isinstance(error, BridgeError):
            notify(f"Waiting for the swarm: {error.message}.")

    @retry(
        retry=retry_if_exception_type(ELECTION_ERRORS),
        stop=lambda _: clock() >= deadline,
        wait=wait_fixed(SWARM_POLL_INTERVAL),
        before_sleep=notify_once,
        reraise=True,
    )
    def read() -> tuple[SwarmView, LeaderLeaseHolder | None]:
        view = read_swarm_view(swarm, desired.instance, clock(), rollout=desired.rollout)
        return view, read_lease_holder(swarm, desired.instance)

    return read()


class _CommandWaitState:
    """The state of one command's wait, carried from read to read.

    Attributes:
        announced: The awaited items that were already announced.
    """

    def __init__(
        self, desired: Desired, name: str, until: WaitUntil, *, afresh: bool, since: float
    ) -> None:
        self.announced = frozenset[str]()
        self._name, self._instance = name, desired.instance
        self._until = until
        named = (secret for secret in desired.secrets if name in ("", secret.name))
        self._afresh = afresh and any(secret.leased for secret in named)
        self._busy_at, self._led_at = since, float("-inf")

    def remaining_work(
        self, request: OperatorRequest | None, plan: Plan, view: SwarmView, now: float
    ) -> PendingWork | None:
        """Return the work that is still awaited; None once there is none."""
        waiting = pending_work_of(self._name, request, plan)
        if waiting:
            self._busy_at = now
            return waiting
        versions = view.versions_of(self._instance, self._name)
        if has_credentials_of_one_user(self._name, plan):
            return None  # the plan has the hold to report
        if self._until == WaitUntil.ENDED:
            return pending_revocations(versions, view)
        return (
            pending_next_credential(versions)
            if self._afresh and now - self._busy_at < ISSUE_WAIT_SECONDS
            else None
        )

    def with_cause_of_delay(
        self,
        waiting: PendingWork,
        request: OperatorRequest | None,
        plan: Plan,
        world: World,
        holder: LeaderLeaseHolder | None,
    ) -> PendingWork:
        """Return the awaited work together with the cause of its delay.

        Raises:
            RequestTimedOut: No bridge is running, nor has one taken over. Or the request waits for
                static roles to get different users, which takes longer than any timeout.
        """
        view, now = world.swarm, world.vault.as_of
        unreadable = holder.vault_errors if holder and holder.is_unexpired(now) else None
        self._led_at = self._led_at if unreadable is None else now
        if now - self._led_at > LEADER_LEASE_TTL:  # until then another bridge may take over
            message = f"no bridge is running, and {self._name or 'this'} waits for {waiting.text}"
            raise RequestTimedOut(message, hint="`vault-bridge sync` carries it out")
        error = (unreadable or {}).get(self._name)
        is_rotation = request is not None and request.do == RequestCommand.ROTATE
        if is_rotation and error and error.reason == Reason.SHARED_USER:
            hint = f"`vault-bridge status {self._name}` gives the steps"
            raise RequestTimedOut(f"{error.message}. The request waits for that", hint=hint)
        versions = view.versions_of(self._instance, self._name)
        cause = why_request_waits(self._name, request, versions, view, unreadable or {}, plan)
        if self._afresh and not cause:
            cause = why_next_credential_waits(self._name, view, plan)
        return waiting.with_delay_reason(cause).with_failure(why_revocations_fail(self._name, plan))


def _pending_request(name: str, view: SwarmView) -> OperatorRequest | None:
    """Return a secret's pending request, or without a name any pending ``resume``.

    Raises:
        RequestRefused: The bridge refused the request.
    """
    resumed = (
        n for n, pending in view.operator_requests.items() if pending.do == RequestCommand.RESUME
    )
    request = view.operator_requests.get(name or next(resumed, ""))
    if request and request.refused:
        hint = f"`vault-bridge status {name}` gives the next steps" if name else ""
        raise RequestRefused(f"{request.do} of {name}: {request.refused}", hint=hint)
    return request
