"""Looks up the outcomes in a secret's condition.

A cycle stores the evidence of each service apart from that of the secret, and they are joined
here. So one of a thousand services can lose a task without all being decided again. Whether
``precheck`` runs is also known only after the cycle's decision.
"""

from collections.abc import Iterable
from dataclasses import replace

from bridge.model.cycle.conditions import Condition, Obstacle
from bridge.model.versions.outcome import VersionOutcome, unfinished_state


def outcomes_of(condition: Condition) -> tuple[VersionOutcome, ...]:
    """Return the outcome of each version of a secret. An earlier one without any is superseded."""
    delivery = condition.delivery
    are_all_up = all(service.evidence.is_up for service in condition.services)
    outcomes = []
    for outcome in delivery.claimed:
        if not outcome.has_reached_all_tasks:
            outcomes.append(outcome)
        elif are_all_up:
            outcomes.append(replace(outcome, tested=_is_tested(condition)))
        elif outcome.state != "kept":
            state = unfinished_state(delivery.rollout)
            outcomes.append(
                replace(outcome, state=state, former_version=None, freed=(), untried=None)
            )
    return tuple(outcomes)


def current_outcome(condition: Condition) -> VersionOutcome | None:
    """Return the outcome of Vault's current version, or of the newest generation, if any."""
    # The outcomes of the writes to `rotate_on` come last, and have numbers of their own.
    return next((o for o in outcomes_of(condition) if o.version == condition.vault_version), None)


def guesses_behind(condition: Condition) -> list[Obstacle]:
    """Return a warning for each service whose success rests on the guess that it is a worker."""
    return [service.evidence.guess for service in condition.services if service.evidence.guess]


def _is_tested(condition: Condition) -> bool:
    """Return whether ``precheck`` or the services have tested the version that all tasks have.

    A server can stay up and healthy on a mistyped key, and fail each request. Its rollout is
    complete all the same, so this only limits what the outputs claim.
    """
    if condition.delivery.has_precheck and not condition.unchecked:
        return True
    return _have_services_tested(condition, condition.delivery.files_to_test)


def are_all_successors_tested(condition: Condition) -> bool:
    """Return whether each unused value has a tested successor, also from an earlier write."""
    by_field = condition.delivery.files_with_successors
    return _is_tested(condition) and (not by_field or _have_services_tested(condition, by_field))


def _have_services_tested(condition: Condition, files_by_field: Iterable[frozenset[str]]) -> bool:
    evidence = [service.evidence for service in condition.services]
    mounted = frozenset(file for each in evidence for file in each.files)
    tested = {file for each in evidence for file in each.tested_files}
    if not tested or (condition.source and condition.source.leased):
        return bool(tested)  # the files of an issued credential make up one login
    # Each replaced field needs a test in every file that services have it in, and in at least one.
    by_field = [files & mounted for files in files_by_field] or [mounted]
    return all(files and files <= tested for files in by_field)
