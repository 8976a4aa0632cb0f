"""Verifies services in the background. Each cycle names them, and gets the results so far.

Nothing waits for a verification, and one that is no longer needed is abandoned. Each cycle starts
the attempts that are due, each in its own thread. A finished attempt wakes the loop.
"""

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass

from bridge.model.configuration.probe import VERIFICATION_PENDING, Verification, VerificationResult
from bridge.runtime.clock import boot_clock
from bridge.servers.probe_attempt import ProbeAttempt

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
    attempt: ProbeAttempt | None = None
    deadline: float = 0.0
    result: VerificationResult = VERIFICATION_PENDING


class Verifier:
    """Runs verifications, a few at a time.

    Args:
        clock: Monotonic seconds.
    """

    def __init__(self, clock: Callable[[], float] = boot_clock) -> None:
        self._clock = clock
        self._wake: Callable[[], object] = lambda: None
        self._progress: dict[Verification, _VerificationProgress] = {}
        self._lock = threading.RLock()

    @contextmanager
    def watching(self, wake: Callable[[], object]) -> Iterator[None]:
        """Call ``wake`` at each result until the block exits; then abandon running attempts."""
        self._wake = wake
        try:
            yield
        finally:
            self.set_requested(())

    def results(self) -> Mapping[Verification, VerificationResult]:
        """Return the known results of the requested verifications."""
        with self._lock:
            return {
                verification: progress.result for verification, progress in self._progress.items()
            }

    def set_requested(self, wanted: Iterable[Verification]) -> None:
        """Begin the attempts that are due, and abandon those that are not requested any more.

        A service that passed is not verified again. One that failed is, since it may recover. The
        attempt that has waited longest begins first, so services that never pass do not delay
        others.
        """
        requested = dict.fromkeys(wanted)
        with self._lock:
            for abandoned in [tracked for tracked in self._progress if tracked not in requested]:
                attempt = self._progress.pop(abandoned).attempt
                if attempt:
                    attempt.abort()
            for verification in requested:
                self._progress.setdefault(verification, _VerificationProgress())
            for verification, progress in sorted(
                self._progress.items(), key=lambda pair: pair[1].due
            ):
                self._time_out_or_start_attempt(verification, progress)

    def _time_out_or_start_attempt(
        self, verification: Verification, progress: _VerificationProgress
    ) -> None:
        now = self._clock()
        if progress.attempt and now >= progress.deadline:
            progress.attempt.abort()
            self._finish_attempt(verification, progress.attempt, "it timed out")
        running = sum(other.attempt is not None for other in self._progress.values())
        if (
            progress.attempt
            or progress.result.passed
            or now < progress.due
            or running >= MAX_PARALLEL_ATTEMPTS
        ):
            return
        probe = verification.probe
        progress.attempt = attempt = ProbeAttempt(probe, verification.service)
        progress.due, progress.deadline = (
            now + probe.interval,
            now + probe.timeout + TIMEOUT_MARGIN_SECONDS,
        )
        name, arguments = f"verify {verification.service}", (verification, attempt)
        threading.Thread(target=self._run_attempt, args=arguments, name=name, daemon=True).start()

    def _run_attempt(self, verification: Verification, attempt: ProbeAttempt) -> None:
        try:
            failure = attempt.run()
        except Exception as error:  # noqa: BLE001 - any error leaves the service unverified
            failure = f"the try failed ({type(error).__name__})"
        self._finish_attempt(verification, attempt, failure)

    def _finish_attempt(
        self, verification: Verification, attempt: ProbeAttempt, failure: str
    ) -> None:
        with self._lock:
            progress = self._progress.get(verification)
            if progress is None or progress.attempt is not attempt:
                return  # the attempt was abandoned
            progress.attempt = None
            retries = verification.probe.retries
            progress.failures = progress.failures + 1 if failure else 0
            if not failure:
                progress.result = VerificationResult(True)
            elif progress.failures >= retries:
                progress.result = VerificationResult(False, f"{failure}, {retries} times in a row")
            elif progress.result.passed is None:
                progress.result = VerificationResult(None, failure)
        self._wake()
