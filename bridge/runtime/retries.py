"""Repeats a call to a server that may need a moment, such as a Vault standby that lags behind."""

from collections.abc import Callable, Sequence

lazy import tenacity


def repeat_until_true[T](
    call: Callable[[], T], pauses: Sequence[float], sleep: Callable[[float], None]
) -> T | None:
    """Call at once, and again after each pause. Return the first true result; None without one."""
    return tenacity.Retrying(
        retry=tenacity.retry_if_not_result(bool),
        stop=tenacity.stop_after_attempt(len(pauses) + 1),
        wait=tenacity.wait_chain(*map(tenacity.wait_fixed, pauses)),
        sleep=sleep,
        retry_error_callback=lambda _: None,
    )(call)
