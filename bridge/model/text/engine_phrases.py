"""Says in plain words what a task's error from the Docker engine means."""

import re

_KNOWN_ERROR = re.compile(
    r"(?:task: non-zero exit \((?P<code>\d+)\))?"
    r"(?P<unhealthy>(?:: )?dockerexec: unhealthy container(?: \(masked\))?)?"
)


def describe_task_error(error: str) -> str:
    """Return a clause such as "a task exited with code 1" for "task: non-zero exit (1)".

    An unknown error is quoted unchanged, since it is the reader's only hint at the cause.
    """
    known = _KNOWN_ERROR.fullmatch(error) if error else None
    if known is None:
        return f"a task reported: {error or 'no error'}"
    if not known["unhealthy"]:
        return f"a task exited with code {known['code']}"
    if known["code"]:
        return f"its health check failed (exit {known['code']})"
    return "its health check failed"
