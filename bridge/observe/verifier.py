"""Verifies services in the background. Each cycle names them, and gets the results so far.

Nothing waits for a verification, and one that is no longer needed is abandoned. Each cycle starts
the attempts that are due, each in its own thread. A finished attempt wakes the loop.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass

from bridge.decide.versions.controls import verification_after
from bridge.model.configuration.probe import VERIFICATION_PENDING, Verification, VerificationResult
from bridge.runtime.clock import boot_clock
from bridge.servers.probe_attempt import ProbeAttempt
from bridge.servers.runner import Runner, Try

MAX_PARALLEL_ATTEMPTS = 8
"""Most attempts at the same time."""

TIMEOUT_MARGIN_SECONDS = 5.0
"""Seconds after its timeout at which an attempt counts as failed, even if it still runs."""


@dataclass(slots=True)
class _VerificationProgress:
    """The progress of one verification.

    Attributes:
        due: When the next attempt may begin, on the boot clock.
        failures: Failed attempts in a row.
    """

    due: float = 0.0
    failures: int = 0
    attempt: tuple[ProbeAttempt, Try[str]] | None = None
    result: VerificationResult = VERIFICATION_PENDING


class Verifier:
    """Runs verifications, a few at a time.

    Args:
        clock: Monotonic seconds.
    """

    def __init__(self, clock: Callable[[], float] = boot_clock) -> None:
        self._runner = Runner(clock)
        self._progress: dict[Verification, _VerificationProgress] = {}

    @contextmanager
    def watching(self, wake: Callable[[], object]) -> Iterator[None]:
        """Call ``wake`` at each result until the block exits; then abandon running attempts."""
        self._runner.wake = wake
        try:
            yield
        finally:
            self.set_requested(())

    def results(self) -> Mapping[Verification, VerificationResult]:
        """Return the known results of the requested verifications."""
        for verification, progress in self._progress.items():
            if progress.attempt and not progress.attempt[1].is_running:
                (probe, attempt), progress.attempt = progress.attempt, None
                failure = attempt.result()
                probe.abort()  # it may only have timed out
                progress.failures = progress.failures + 1 if failure else 0
                progress.result = verification_after(
                    progress.result, failure, progress.failures, verification.probe
                )
        return {verification: each.result for verification, each in self._progress.items()}

    def set_requested(self, wanted: Iterable[Verification]) -> None:
        """Begin the attempts that are due, and abandon those that are not requested any more.

        A service that passed is not verified again. One that failed is, since it may recover. The
        attempt that has waited longest begins first, so services that never pass do not delay
        others.
        """
        self.results()
        requested = {each: self._progress.pop(each, _VerificationProgress()) for each in {*wanted}}
        for abandoned in self._progress.values():
            if abandoned.attempt:
                abandoned.attempt[0].abort()
        self._progress = requested
        now = self._runner.clock()
        for verification, progress in sorted(requested.items(), key=_turn):
            is_due = not (progress.attempt or progress.result.passed) and now >= progress.due
            if is_due and self._runner.running_at("") < MAX_PARALLEL_ATTEMPTS:
                probe = ProbeAttempt(verification.probe, verification.service)
                seconds = verification.probe.timeout + TIMEOUT_MARGIN_SECONDS
                progress.attempt = probe, self._runner.start("", probe.run, seconds, str)
                progress.due = now + verification.probe.interval


def _turn(pair: tuple[Verification, _VerificationProgress]) -> tuple[float, str]:
    return pair[1].due, pair[0].service
