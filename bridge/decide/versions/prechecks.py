"""Decide when a new KV version is tried at the servers of its ``precheck``, and what holds it.

Say that version 3 of `db` has a typo. The database refuses it, so it is not mirrored, and no alias,
deploy or repair can hand it out. The stored verdict counts the tries, so that a restart of the
bridge adds none. A secret's first version is not tried, since its database may not exist yet.
"""

from collections.abc import Iterator
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import Command, Step, Write
from bridge.model.cycle.actions import CreateSecret, DuePrechecks, NoteState
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.refusals import ContentVerdict
from bridge.model.versions.labels import REFUSED

_STEPS_AFTER_REFUSAL = (
    Step("write a corrected value", Write(corrects=True)),
    Step("retry", Command("retry"), when="the server accepts the value by now"),
)
_STEPS_WITHOUT_ANSWER = (
    Step("let the bridge reach the server of `precheck`"),
    Step("approve it", Command("approve"), when="it may go to the services untested"),
)


def with_prechecks(target: SecretTarget, context: Context) -> SecretTarget:
    """Return ``target`` with the prechecks of its next version, or with the hold of a failed one.

    The hold stays during further tries, so that a status or an alert does not come and go.
    """
    secret, create, versions = target.secret, target.create, target.all_versions
    if not (secret.prechecks and versions and isinstance(create, CreateSecret)):
        return target
    if any(version.identity == create.identity for version in versions):
        return target  # it is only recreated
    failure = _latest_failure(target, context)
    due = DuePrechecks(
        prechecks=secret.prechecks,
        in_use=next((version for version in versions if not version.quarantined), versions[-1]),
        failure=failure,
        may_go_untested=_may_go_untested(target, failure, context),
    )
    target = replace(target, create=replace(create, prechecks=due))
    if failure is None or due.may_go_untested:
        return target
    return _with_hold_for_failure(target, failure, context.now)


def _may_go_untested(
    target: SecretTarget, failure: ContentVerdict | None, context: Context
) -> bool:
    if failure and failure.tries and failure.tries.refused:
        return False
    approval = context.swarm.approvals.get(target.secret.name)
    if approval and approval.untested and target.current and approval.covers(target.current):
        return True
    return _has_service_down(target, context)


def _with_hold_for_failure(
    target: SecretTarget, failure: ContentVerdict, now: float
) -> SecretTarget:
    """Return ``target`` with its hold, and without its action unless a further try is due."""
    secret, tries = target.secret, failure.tries
    if not (tries and tries.count):
        return target  # an operator has run `retry`
    message = f"version {failure.identity.version} of {secret.source}: {failure.message}"
    hold = Hold(
        secret=secret.name,
        reason=Reason.PRECHECK_FAILED,
        message=message + ("; the bridge will try it again" if tries.next_at else ""),
        steps=_STEPS_AFTER_REFUSAL if tries.refused else _STEPS_WITHOUT_ANSWER,
    )
    if tries.next_at and tries.next_at <= now:
        return replace(target, hold=hold)
    return replace(target, create=None, hold=replace(hold, until=tries.next_at))


def _latest_failure(target: SecretTarget, context: Context) -> ContentVerdict | None:
    name = target.secret.name
    verdicts = (context.memory.verdicts.get(name), context.swarm.verdicts.get(name))
    failures = (
        v for v in verdicts if v and v.tries and v.applies_to(target.current, target.secret)
    )
    return max(failures, key=lambda verdict: verdict.tried_at, default=None)


def _has_service_down(target: SecretTarget, context: Context) -> bool:
    """Return whether a service of the secret keeps failing, and may need just this value."""
    by_secret = context.swarm.services_by_secret
    services = (s for version in target.all_versions for s in by_secret.get(version.id, ()))
    healths = (context.health_of(service) for service in services if not service.is_job)
    return any(health.is_down and health.needs_repair for health in healths)


def plan_precheck_retry(target: SecretTarget, context: Context) -> Iterator[NoteState]:
    """Yield the write with which `retry` lets the tries of a held value begin anew."""
    failure, name = _latest_failure(target, context), target.secret.name
    if (
        failure
        and failure.tries
        and not any(v.identity == failure.identity for v in target.versions)
    ):
        # The time only has to outrank that of the latest try, whichever bridge's clock gave it.
        tries = replace(failure.tries, count=0, at=max(context.now, failure.tried_at + 1))
        put = {f"{REFUSED}{name}": replace(failure, tries=tries).write()}
        why = f"an operator wants version {failure.identity.version} of {name} tried again"
        yield NoteState(name, put, {}, Reason.WISHED, why)
