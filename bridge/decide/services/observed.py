"""How do the tasks of a service stand with what is on trial there, and were they verified?"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from math import inf

from bridge.decide.context import Context
from bridge.decide.services.bindings import Binding
from bridge.decide.services.crashing import Crashing, crashing
from bridge.decide.services.own import awaits_answer
from bridge.decide.services.progress import (
    Progress,
    baked_at,
    on_trial,
    progress_of,
    settled_at,
    watched,
)
from bridge.decide.services.verification import had_to_leave, result_of, verification_of
from bridge.model.configuration.probe import Verification
from bridge.model.cycle.memory import Watch
from bridge.model.reasons import Reason
from bridge.model.swarm.service import Service, Task


@dataclass(frozen=True, kw_only=True, slots=True)
class Observed:
    """The tasks of a service, against the versions that are on trial there.

    Attributes:
        settled_at: When it frees its place in flight; never while they have not converged.
        baked_at: When they will have baked as they are; None while they have not converged or where
            they were verified in vain, never while there is an answer to wait for.
        verification: What is to be verified of them.
        awaits: The answer that is waited for, as a reason and in words.
        refuted: Why their verification has failed; empty where it has not.
        crashing: What is known of it where its tasks fail again and again.
        tried: Whether a version is on trial there. Of other services nobody remembers since when
            their tasks are as they are.
    """

    tasks: tuple[Task, ...]
    progress: Progress
    watch: Watch
    settled_at: float = inf
    baked_at: float | None = None
    verification: Verification | None = None
    awaits: tuple[Reason, str] | None = None
    refuted: str = ""
    crashing: Crashing | None = None
    tried: bool = False

    @property
    def wake(self) -> tuple[float, ...]:
        """When time alone changes what is concluded from them."""
        recovers = (self.crashing.until,) if self.crashing else ()
        if self.baked_at in (None, inf) or not self.tried:
            return recovers
        return (self.baked_at, *recovers)

    @property
    def lacks_tasks(self) -> bool:
        """Whether some are missing."""
        return len(self.progress.good) < self.progress.desired

    @property
    def trouble(self) -> str:
        """What is wrong with a service that is not well."""
        return self.refuted or (self.crashing.text if self.crashing else self.progress.story)

    @property
    def not_starting(self) -> bool:
        """Whether some are missing, and the engine says why they do not start."""
        return self.lacks_tasks and self.progress.starts.hindered


def observe(service: Service, wants: Iterable[Binding], known: Context) -> Observed:
    """Return how the tasks of a service are doing, and when they will have settled and baked."""
    trial = on_trial(service, known.swarm, known.instance)
    tasks = known.swarm.tasks_by_service.get(service.id, ())
    progress = progress_of(service, tasks, trial or service.secret_ids)
    watch = watched(service, progress, known.memory.watches.get(service.id), known.now)
    crashes = crashing(service, tasks, known.now)
    observed = Observed(
        tasks=tasks, progress=progress, watch=watch, crashing=crashes, tried=bool(trial)
    )
    if not progress.converged:
        return observed
    settled = settled_at(service, tasks, watch, known.memory, known.now)
    observed = replace(observed, settled_at=settled)
    baked = baked_at(settled, watch, known.rollout)
    if awaits_answer(service, trial, known):
        awaits = Reason.BAKING, "Vault has yet to answer the bridge that runs on it"
        return replace(observed, baked_at=inf, awaits=awaits)
    observed = _verified(replace(observed, baked_at=baked), service, trial, known)
    if observed.refuted and had_to_leave(service, wants):
        return replace(observed, baked_at=baked, refuted="")
    return observed


def _verified(
    observed: Observed, service: Service, trial: frozenset[str], known: Context
) -> Observed:
    """Return what was observed with the result of its verification, where there is one to be."""
    if observed.baked_at is None or observed.baked_at > known.now:
        return observed
    wanted = verification_of(service, trial, observed.watch.good, known)
    found = result_of(wanted, known) if wanted else None
    if found is None or found.passed:
        return replace(observed, verification=wanted)
    if found.passed is None:
        more = f", and has yet to pass: {found.message}" if found.message else ""
        awaits = Reason.VERIFYING, f"it is being verified{more}"
        return replace(observed, baked_at=inf, verification=wanted, awaits=awaits)
    refuted = f"its verification failed: {found.message}"
    return replace(observed, baked_at=None, verification=wanted, refuted=refuted)
