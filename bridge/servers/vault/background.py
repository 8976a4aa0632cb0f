"""Lets a slow write to Vault continue in the background while cycles go on.

Vault may wait 90 s for a database. Meanwhile other leases must be renewed, services rolled back,
and the leader's lease kept. So a cycle waits briefly, and a later one takes the result.
"""

from collections.abc import Callable, Iterator
from concurrent.futures import Future, wait
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from typing import Any

from bridge.model.cycle.actions import (
    Action,
    CredentialStep,
    MintGeneration,
    TendGeneration,
    affected_names,
)
from bridge.model.cycle.memory import Outcome
from bridge.model.cycle.plan import is_renewal
from bridge.runtime.cancellation import Cancellation, start_in_thread
from bridge.runtime.clock import boot_clock
from bridge.servers.vault.client import Vault

FOREGROUND_WAIT_SECONDS = 2.0
"""Seconds for which a cycle waits for a write."""

MIN_RENEWAL_RETRY_SECONDS = 10.0
"""Minimum seconds before an unanswered renewal is repeated; its lease may expire soon."""

_Write = MintGeneration | TendGeneration


class WriteStillRunning(Exception):
    """The write has no answer yet; ``BackgroundWrites.finished`` yields it later."""


@dataclass(frozen=True, slots=True)
class _PendingWrite:
    action: _Write
    result: Future[Any]
    finish: Callable[[], Outcome] | None
    since: float


class BackgroundWrites:
    """Runs the cycle's writes to Vault. Outside of ``enabled``, each write is synchronous.

    Args:
        leads: Returns whether this bridge is still the leader. The write's thread calls it before
            each request, since a login may have delayed the write.
    """

    def __init__(
        self,
        vault: Vault,
        cancellation: Cancellation | None = None,
        leads: Callable[[], bool] = lambda: True,
    ) -> None:
        self._leads = leads
        self._vault = vault
        self._cancellation = cancellation or Cancellation()
        self._wake: Callable[[], object] | None = None
        self._idle: Vault | None = None
        self._pending: list[_PendingWrite] = []

    @contextmanager
    def enabled(self, wake: Callable[[], object]) -> Iterator[None]:
        """Let writes outlast a cycle. Those pending on exit are abandoned, as in a crash.

        Args:
            wake: Called from any thread when a write has finished.
        """
        self._wake = wake
        try:
            yield
        finally:
            self._wake = None
            if not all(
                pending.result.done() or is_renewal(pending.action) for pending in self._pending
            ):
                self._cancellation.record_abandoned_write()
            self.drop_results()
            if self._idle:
                self._idle.close()

    @property
    def session(self) -> Vault:
        """The session for the next write. A slow write keeps it, and the next gets a new one."""
        if self._wake is None:
            return self._vault
        if self._idle is None:
            self._idle = self._vault.for_thread(self._cancellation)
            self._idle.is_urgent = True  # it writes for a cycle
        return self._idle

    def run[T](
        self, action: _Write, write: Callable[[], T], on_result: Callable[[T], Outcome]
    ) -> Outcome:
        """Run ``write`` and pass its result to ``on_result`` in the cycle's thread.

        Raises:
            WriteStillRunning: The write is slow, and continues in the background.
        """
        wake, session, cancellation = self._wake, self.session, self._cancellation
        if wake is None:
            return on_result(write())

        def start() -> Future[T]:
            started = start_in_thread(write)
            wait([started], FOREGROUND_WAIT_SECONDS)
            if cancellation.is_stop_requested:  # no cycle follows, so use the grace period
                wait([started])
            return started

        def finish() -> Outcome:
            session.set_cancellation(cancellation)
            with closing(session), cancellation.with_grace_period():
                return on_result(result.result())

        self._idle = None
        session.set_cancellation(cancellation.for_background_thread(lambda: not self._leads()))
        result = cancellation.run(start, write=True)
        if not result.done():
            self._pending.append(_PendingWrite(action, result, finish, boot_clock()))
            result.add_done_callback(lambda _: wake())
            raise WriteStillRunning
        session.set_cancellation(cancellation)
        self._idle = session
        return on_result(result.result())

    def finished(self) -> Iterator[tuple[Action, Callable[[], Outcome]]]:
        """Yield each finished write once, with the call that completes its action."""
        for pending in tuple(self._pending):
            if pending.result.done():
                self._pending.remove(pending)
                if pending.finish:
                    yield pending.action, pending.finish

    def blocks(self, action: Action) -> bool:
        """Return whether an action conflicts with a write whose result is still uncollected."""
        return any(_conflicts_with_pending_write(pending, action) for pending in self._pending)

    def drop_results(self) -> None:
        """Drop all results. A credential that nobody commits expires with its custody token.

        A write that is still running may yet take effect, so it goes on blocking.
        """
        self._pending = [
            replace(pending, finish=None) for pending in self._pending if not pending.result.done()
        ]


def _conflicts_with_pending_write(pending: _PendingWrite, action: Action) -> bool:
    running = pending.action
    if running.secret not in affected_names(action)[0]:
        return False
    match running:
        case MintGeneration(rotate=True) | TendGeneration(step=CredentialStep.ROTATE):
            return True  # which password is valid may change at any moment
        case MintGeneration():
            return isinstance(action, MintGeneration)
        case _ if not isinstance(action, TendGeneration) or action.secret_id != running.secret_id:
            return False
        case _ if is_renewal(running) and is_renewal(action) and not pending.result.done():
            return boot_clock() < pending.since + max(
                MIN_RENEWAL_RETRY_SECONDS, running.max_retry_delay
            )
        case _:
            return True
