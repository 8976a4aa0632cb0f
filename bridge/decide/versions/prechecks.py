"""Decide when a new KV version is tried at the servers of its ``precheck``, and what holds it.

Say that version 3 of `db` has a typo. The database refuses it, so it is not mirrored, and no alias,
deploy or repair can hand it out. The stored verdict counts the tries, so that a restart of the
bridge adds none. A secret's first version waits only if it would replace a file of a running
service. Otherwise it is tried once it is mirrored, since its database may not exist yet.

Another secret that contains the typo, such as a URL, waits with it: see ``apply/new_values.py``.
"""

from collections.abc import Iterator
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.versions.approvals import failed_precheck, is_damage_approved
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.try_results import version_that_worked
from bridge.model.advice.step import Command, Shell, Step, Write
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.probe import digest_of_prechecks
from bridge.model.cycle.actions import CreateSecret, DuePrechecks, NoteState
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.refusals import ContentVerdict, RefusedValue
from bridge.model.versions.labels import REFUSED

_STEPS_AFTER_REFUSAL = (
    Step("write a corrected value", Write(corrects=True)),
    Step("retry", Command("retry"), when="the server accepts the value by now"),
)
_APPROVE = Step("approve it", Command("approve"), when="it may go to the services untested")
_STEPS_WITHOUT_CONTROL = (
    Step("write a corrected value", Write(corrects=True), when="the value is wrong"),
    Step("correct `precheck` or the server, and retry", Command("retry")),
    _APPROVE,
)
_STEPS_WITHOUT_ANSWER = (Step("let the bridge reach the server of `precheck`"), _APPROVE)


def with_prechecks(target: SecretTarget, context: Context) -> SecretTarget:
    """Return ``target`` with the prechecks of its next version, or with the hold of a failed one.

    The hold stays during further tries, so that a status or an alert does not come and go.
    """
    secret, create, versions = target.secret, target.create, target.all_versions
    if hold := _hold_for_contained_value(target, context):
        return replace(target, create=None, hold=hold)
    if not (secret.prechecks and isinstance(create, CreateSecret)):
        return target
    if not (versions or _would_replace_a_file(secret, context)):
        return target
    if any((v.identity, v.shape) == (create.identity, secret.content.shape) for v in versions):
        return target  # it is only recreated
    failure = latest_precheck_failure(target, context)
    failure = failure and _under_present_settings(failure, secret)
    own_failure = failure if failure and failure.identity == create.identity else None
    may_go_untested = _may_go_untested(target, own_failure, context)
    due = DuePrechecks(
        prechecks=secret.prechecks,
        newest=next(iter(versions), None),
        worked=version_that_worked(versions),
        failure=failure,
        may_go_untested=may_go_untested,
        is_approved=may_go_untested and _is_approved(target, context),
    )
    with_tries = replace(target, create=replace(create, prechecks=due))
    if own_failure is None or due.may_go_untested:
        return with_tries
    return _with_hold_for_failure(with_tries, own_failure, context.now)


def _would_replace_a_file(secret: DesiredSecret, context: Context) -> bool:
    usual = {secret.name, *secret.names.values()}
    for mapping in secret.services:
        service = context.swarm.service_by_name.get(mapping.service)
        tasks = context.swarm.tasks_by_service.get(service.id, ()) if service else ()
        if service and any(task.running for task in tasks):
            targets = {file.target for file in mapping.files} | usual
            if any(reference.target in targets for reference in service.references):
                return True
    return False


def _entries_with_same_verdict(secret: DesiredSecret, context: Context) -> list[str]:
    """Return the entries of a path that share a precheck, so that one command serves them all."""
    entries = context.desired.secrets_by_source.get(secret.source, ())
    shared = (each.name for each in entries if not set(each.prechecks).isdisjoint(secret.prechecks))
    return list(dict.fromkeys((secret.name, *shared)))


def _may_lock(failure: ContentVerdict | None) -> bool:
    """Return whether the latest try has ended with a refused login, so that none may follow."""
    return bool(failure and failure.tries and failure.tries.may_lock)


def refused_value_in(target: SecretTarget, context: Context) -> RefusedValue | None:
    """Return the value of another secret for which Vault's current version was not mirrored."""
    secret, current = target.secret, target.current
    verdict = context.memory.verdicts.get(secret.name) or context.swarm.verdicts.get(secret.name)
    if not (verdict and verdict.follows and verdict.applies_to(current, secret)):
        return None
    return None if any(v.identity == current for v in target.all_versions) else verdict.follows


def _hold_for_contained_value(target: SecretTarget, context: Context) -> Hold | None:
    """Return the hold of a version that waits for another secret, until that gets a version."""
    value = refused_value_in(target, context) if target.create else None
    if value is None or value.secret in context.unconfigured_versions:
        return None
    newest_ids = [v.id for v in context.swarm.versions_of(context.instance, value.secret)[:1]]
    if newest_ids != [value.newest_id]:
        return None
    look = Shell(("vault-bridge", "status", value.secret), only_shows=True)
    return Hold(
        secret=target.secret.name,
        reason=Reason.PRECHECK_FAILED,
        message=value.message,
        steps=(
            _STEPS_AFTER_REFUSAL[0],
            Step(f"take the next step that is listed for {value.secret}", look, when="it is right"),
        ),
    )


def _under_present_settings(failure: ContentVerdict, secret: DesiredSecret) -> ContentVerdict:
    """Return a refusal under other settings as one that stands until a new try passes."""
    if failure.tries is None or failure.applies_to(failure.identity, secret):
        return failure
    digest, refused = digest_of_prechecks(secret.prechecks), failure.tries.refused
    if digest != failure.tries.digest:
        refused = tuple(range(len(secret.prechecks)))  # the positions may be of other servers
    tries = replace(failure.tries, digest=digest, count=0, refused=refused)
    return replace(failure, shape=secret.content.shape, tries=tries)


def _is_approved(target: SecretTarget, context: Context) -> bool:
    approvals = map(context.swarm.approvals.get, _entries_with_same_verdict(target.secret, context))
    return any(a and a.untested and target.current and a.covers(target.current) for a in approvals)


def _may_go_untested(
    target: SecretTarget, failure: ContentVerdict | None, context: Context
) -> bool:
    tries = failure.tries if failure else None
    if tries and tries.refused:
        return False
    if _is_approved(target, context):
        return True
    return not _may_lock(failure) and _are_all_services_down(target, context)


def _with_hold_for_failure(
    target: SecretTarget, failure: ContentVerdict, now: float
) -> SecretTarget:
    """Return ``target`` with its hold, and without its action unless a further try is due."""
    secret, tries = target.secret, failure.tries
    if not (tries and tries.count):
        return target  # an operator has run `retry`
    message = f"version {failure.identity.version} of {secret.source}: {failure.message}"
    is_doubtful = tries.is_answered or tries.may_lock
    steps = _STEPS_WITHOUT_CONTROL if is_doubtful else _STEPS_WITHOUT_ANSWER
    hold = Hold(
        secret=secret.name,
        reason=Reason.PRECHECK_FAILED,
        message=message + ("; the bridge will try it again" if tries.next_at else ""),
        steps=_STEPS_AFTER_REFUSAL if tries.refused else steps,
    )
    if tries.next_at and tries.next_at <= now:
        return replace(target, hold=hold)
    return replace(target, create=None, hold=replace(hold, until=tries.next_at))


def latest_precheck_failure(target: SecretTarget, context: Context) -> ContentVerdict | None:
    """Return the failure of Vault's current version, or else the refusal of an earlier write.

    The current version may repeat the refused value. A refusal ends once that write or a later one
    is mirrored.
    """
    name = target.secret.name
    verdicts = filter(None, (context.memory.verdicts.get(name), context.swarm.verdicts.get(name)))
    failures = (verdict for verdict in verdicts if _does_failure_stand(verdict, target))
    return max(failures, key=lambda v: (v.identity == target.current, v.tried_at), default=None)


def _does_failure_stand(verdict: ContentVerdict, target: SecretTarget) -> bool:
    secret, versions = target.secret, target.all_versions
    if not (verdict.tries and secret.prechecks):
        return False
    if verdict.applies_to(verdict.identity, secret):
        if verdict.identity == target.current:
            return True
        versions = tuple(version for version in versions if version.shape == verdict.shape)
    is_unmirrored = all(version.identity.order < verdict.identity.order for version in versions)
    return is_unmirrored and bool(verdict.tries.refused)


def _are_all_services_down(target: SecretTarget, context: Context) -> bool:
    """Return whether the secret's services all keep failing, so that no value can harm one."""
    swarm = context.swarm
    services = [s for v in target.all_versions for s in swarm.services_by_secret.get(v.id, ())]
    services += filter(None, (swarm.service_by_name.get(m.service) for m in target.secret.services))
    healths = [context.health_of(service) for service in services if not service.is_job]
    return bool(healths) and all(health.is_down and health.needs_repair for health in healths)


def plan_precheck_retry(target: SecretTarget, context: Context) -> Iterator[NoteState]:
    """Yield the write with which `retry` lets the tries of a held value begin anew."""
    failure, name = latest_precheck_failure(target, context), target.secret.name
    if (
        failure
        and failure.tries
        and not is_damage_approved(failure, name, target.versions, context.swarm)
    ):
        others = _entries_with_same_verdict(target.secret, context)[1:]
        failures = {name: failure} | {each: failed_precheck(each, context.swarm) for each in others}
        # The time only has to outrank that of the latest try, whichever bridge's clock gave it.
        at = max(context.now, *(each.tried_at + 1 for each in failures.values() if each))
        put = {
            f"{REFUSED}{entry}": replace(each, tries=replace(each.tries, count=0, at=at)).write()
            for entry, each in failures.items()
            if each and each.tries
        }
        why = f"an operator wants version {failure.identity.version} of {name} tried again"
        yield NoteState(name, put, {}, Reason.WISHED, why)
