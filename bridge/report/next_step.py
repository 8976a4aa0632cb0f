"""Words a secret's one next step for the swarm's operators, from its innermost cause."""

from __future__ import annotations

from collections.abc import Iterator

from bridge import encode
from bridge.model.cycle.conditions import Condition, Unrevoked
from bridge.model.cycle.unchecked import Unchecked
from bridge.model.reasons import Reason
from bridge.model.text.times import timestamp
from bridge.report.remedies import remedy

_FOR_UNCHECKED = {
    Unchecked.NO_PASSWORD: (
        "`vault-bridge rotate {name}` issues a credential that is checked; it restarts the services"
    ),
    Unchecked.INCONCLUSIVE: "let the bridge reach the database of `precheck`",
}


def next_step(condition: Condition, *, name: str = "", service: str | None = None) -> str:
    """Return the remedy, the pause that would hold it up, and the deadline; empty without one.

    Args:
        name: The word for the secret in commands; by default its name.
        service: The word for the affected service; by default its name, if there is only one.
    """
    name = name or condition.name
    step = remedy_for_cause(condition, name=name, service=service)
    if step and condition.pause is not None and condition.innermost != Reason.PAUSED:
        step += f". It is also paused: {_resume_command(condition, name)} lets rollouts go on"
    return with_deadline(step, condition)


def remedy_for_cause(condition: Condition, *, name: str = "", service: str | None = None) -> str:
    """Return the remedy for the innermost cause, with only the commands that would work."""
    name, cause = name or condition.name, condition.innermost
    if cause == Reason.PAUSED and condition.pause is not None:
        return _resume_command(condition, name)
    if service is None:
        affected = affected_services(condition)
        service = affected[0] if len(affected) == 1 else ""
    return remedy(
        cause,
        name,
        service,
        kind=condition.kind,
        futile=condition.futile,
        words=dict(_words_for(condition.unrevoked[0])) if condition.unrevoked else None,
    )


def affected_services(condition: Condition) -> list[str]:
    """Return the names of the services that the innermost cause applies to."""
    return [s.name for s in condition.services if s.reason == condition.innermost]


def with_deadline(step: str, condition: Condition) -> str:
    """Return a step, followed by the time that is left for it."""
    if step and condition.lost:
        return f"{step}. This is urgent: the credential in use is no longer valid"
    if step and condition.deadline is not None:
        return f"{step}. The credential in use expires at {timestamp(condition.deadline)}"
    return step


def step_for_unchecked(condition: Condition, *, name: str = "") -> str:
    """Return the step that lets ``precheck`` watch the credential in use; empty without one."""
    step = _FOR_UNCHECKED.get(condition.unchecked, "") if condition.unchecked else ""
    return step.format(name=name or condition.name)


def _resume_command(condition: Condition, name: str) -> str:
    return f"`vault-bridge resume {name}`" if condition.pause else "`vault-bridge resume`"


def _words_for(credential: Unrevoked) -> Iterator[tuple[str, str]]:
    yield "USER", credential.user or f"of v{credential.version}"
    if credential.lease:
        namespace = [f"-namespace={credential.namespace}"] if credential.namespace else []
        yield "LEASE", encode.shell(*namespace, credential.lease)
