"""Delays reporting a version as good while a service of unknown kind only exits with 0 (I16).

A server behind ``app | tee`` exits with 0 whenever its password is refused. If v1 is revoked and v2
has a typo, the server looks exactly like a worker. So its exits do not count as proof of v2.

The rollout still treats the service as a worker, so v2 gets the label ``good``, and other services,
aliases and the next credential need not wait. But v2 also gets the label ``unconfirmed``, which
names the service. While v2 has that label, no older version is unused, `wait` does not succeed, and
no ``good`` event is recorded. The service's name is removed from the label only when one of its
tasks works as its ``kind`` demands, or stays up.

A service may also begin to exit with 0 after v2 was proved, as one that only prints the secret
does. That doubt ends with the service, and the earlier proof stands.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from math import inf

from bridge.decide.context import Context
from bridge.decide.decision import EMPTY_DECISION, Decision, each_action_in_own_chain
from bridge.decide.rollout.labels import drop_labels, put_label
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.use import may_be_in_crash_loop
from bridge.model.advice.step import Command, Step, Steps, Write
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import ServiceKind
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.marks import UnconfirmedServices
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from bridge.model.swarm.service_kinds import (
    has_yet_to_confirm_version,
    kind_unknown_until,
    steps_to_declare_kind,
)
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import UNCONFIRMED


def services_blocking_confirmation(
    version: SecretVersion, rollouts: Sequence[ServiceRollout]
) -> frozenset[str]:
    """Return the names of the services that have yet to show that they work on the version.

    These are services whose tasks have only exited with 0, so that each may be a worker or a
    failing server. The names are stored in the version's ``unconfirmed`` label. A name stays there
    even if its service is removed from the swarm; but see ``_end_late_doubts_of_removed_services``.
    """
    names = set(version.unconfirmed.services if version.unconfirmed else ())
    for rollout in rollouts:
        name, now = rollout.service.name, rollout.context.now
        if has_yet_to_confirm_version(rollout.service, version, rollout.context.swarm):
            names.add(name)  # a new version settles nothing, even together with a `kind`
        if now < _time_when_service_kind_is_known(rollout):
            # A service at 0 that owes no proof leaves the others' proof standing.
            if rollout.service.desired_tasks:
                names.add(name)
        elif name in names and now >= _time_when_service_confirms_version(rollout, version):
            names.remove(name)
    return frozenset(names)


def _time_when_service_kind_is_known(rollout: ServiceRollout) -> float:
    """Return when the service's tasks will have shown that it is a server; 0 without a doubt."""
    if rollout.service.counts_as != ServiceKind.UNKNOWN:
        return 0.0
    return kind_unknown_until(rollout.service, rollout.context.swarm)


def _time_when_service_confirms_version(rollout: ServiceRollout, version: SecretVersion) -> float:
    """Return when a service of known kind will have shown that it works on the version.

    Return 0 if it already has, and infinity if none of its present tasks can be expected to show
    it.

    Setting ``kind: server`` does not confirm the version by itself. The service's exits with 0 then
    count as failures, so a task must still stay up.
    """
    service, history, context = rollout.service, rollout.history, rollout.context
    if not _has_version_with_no_change_pending(rollout, version):
        return inf
    if rollout.status.unhealthy or may_be_in_crash_loop(version, context.swarm, context.now):
        return inf
    tasks = [task for task in history.tasks if version.id in task.secret_ids]
    if service.is_job:
        return 0.0 if any(task.exited_with_0 for task in tasks) else inf
    if rollout.status.lacks_tasks:
        return inf
    if any(task.id in rollout.observed.progress.runs.regular for task in tasks):
        return 0.0
    if service.restart_delay >= RECENT_FAILURE_SECONDS and not service.is_server:
        return inf  # a timer's run may fail at its very end
    # Any shorter life may be about to end as those before it did, which a deploy may have erased.
    return rollout.health.up_since([version.id]) + RECENT_FAILURE_SECONDS


def _has_version_with_no_change_pending(rollout: ServiceRollout, version: SecretVersion) -> bool:
    """Return whether a service has finished its rollout to a version, and is not about to leave it.

    Only such a version may be confirmed. Say that v2 has a typo, and an operator sets the service's
    `kind` and writes a corrected v3 at the same time. Knowing the kind must not confirm v2.
    """
    service, binding = rollout.service, rollout.bindings[version.secret]
    if service.is_inconsistent or binding.swap or binding.target.create:
        return False
    return version.id in service.secret_ids and not version.is_rolling_to(service.id)


def plan_unconfirmed_labels_and_holds(
    target: SecretTarget,
    rollouts: Sequence[ServiceRollout],
    context: Context,
    written: Collection[str] = (),
) -> Decision:
    """Record and report which services have yet to show that they work on the secret's versions.

    The result has the writes of the ``unconfirmed`` label, and a hold for each such service. These
    holds only inform, and delay no update.

    Args:
        written: Ids of the versions that are marked good in this cycle. Their ``unconfirmed`` label
            is written together with ``good``, so it is not written here.
    """
    has_doubt = any(context.now < _time_when_service_kind_is_known(r) for r in rollouts)
    if not has_doubt and not any(version.unconfirmed for version in target.all_versions):
        return EMPTY_DECISION  # as for most secrets
    holds = list(_holds_for_removed_services(target, rollouts, context))
    wake: list[float] = []
    versions: dict[str, SecretVersion] = {}
    for rollout in rollouts:
        binding = rollout.bindings[target.secret.name]
        version = binding.current
        if version is None:
            continue
        # Write the label before the rollout finishes. Otherwise another secret of the same Vault
        # path could declare the former value unused.
        if version.id not in written:
            versions[version.id] = version
        if binding.swap or version.is_rolling_to(rollout.service.id):
            continue  # the rollout's own status is more informative than this hold
        if awaited := _explain_why_version_is_unconfirmed(rollout, version):
            ends_at, message, steps = awaited
            holds.append(binding.make_hold(Reason.KIND_UNKNOWN, message, steps=steps))
            if ends_at < inf:
                wake.append(ends_at)
    marks = [
        mark
        for version in versions.values()
        for mark in _update_unconfirmed_label(version, rollouts)
    ]
    if not marks:  # one write of a label at a time
        marks += _end_late_doubts_of_removed_services(target, rollouts, context)
    return Decision(chains=each_action_in_own_chain(*marks), holds=tuple(holds), wake=tuple(wake))


def _explain_why_version_is_unconfirmed(
    rollout: ServiceRollout, version: SecretVersion
) -> tuple[float, str, Steps] | None:
    """Explain why the service has not yet confirmed the version, and for how long that may last.

    The result is the expected end of the wait (infinity if unknown), a message, and advice. Return
    None if the service does not delay the confirmation.
    """
    service, now = rollout.service, rollout.context.now
    read_log, _, deploy = USUAL_STEPS[Reason.KIND_UNKNOWN]
    is_labelled = version.awaits_confirmation_from(service.name)
    unproved = f"its tasks have exited with 0, and none has confirmed {version.docker_name} since"
    ends_at = _time_when_service_kind_is_known(rollout)
    if now < ends_at:
        message = (
            f"its tasks exit with 0. That does not confirm {version.docker_name}, since it may be a"
            " worker or a failing server"
        )
        as_worker, as_server = steps_to_declare_kind(service.name)
        steps: Steps = (read_log, replace(as_worker, then=True), as_server, deploy)
        exits = (task for task in rollout.observed.tasks if task.exited_with_0)
        if ends_at < inf and not any(version.id in task.secret_ids for task in exits):
            message = f"{unproved}. Its task does so by staying up until {timestamp(ends_at)}"
    elif is_labelled and now < (ends_at := _time_when_service_confirms_version(rollout, version)):
        message, steps = unproved, (read_log,)
        if ends_at < inf:
            message += f". Its task does so by staying up until {timestamp(ends_at)}"
    else:
        return None
    if service.desired_tasks:
        return ends_at, message, steps
    if not is_labelled:
        return None
    scale_up = Step(f"scale {service.name} up, and let a task work")
    return inf, f"{unproved}. It is scaled to 0, which proves nothing", (scale_up,)


def _holds_for_removed_services(
    target: SecretTarget, rollouts: Sequence[ServiceRollout], context: Context
) -> Iterator[Hold]:
    """Yield a hold for each service that was removed before it had confirmed the version.

    The same applies to a service that still exists, but no longer has the secret. In both cases the
    service's name stays in the version's ``unconfirmed`` label. A version that was proved before
    the doubt arose gets no hold.
    """
    swarm = context.swarm
    in_use = [version for version in target.all_versions if version.id in swarm.services_by_secret]
    for version in (in_use or target.versions)[:1]:
        if version.unconfirmed is None or version.is_proved:
            continue
        message = (
            f"its tasks exited with 0, and it was removed or lost the secret before one confirmed"
            f" {version.docker_name}"
        )
        replace_it = Command("rotate") if version.leased else Write()
        for name in sorted(version.unconfirmed.services - {r.service.name for r in rollouts}):
            steps = (
                Step(f"deploy {name} again, and let a task work"),
                Step("let the others prove a new version", replace_it, when="it is gone for good"),
            )
            yield Hold(
                secret=version.secret,
                service=name,
                reason=Reason.KIND_UNKNOWN,
                message=message,
                steps=steps,
            )


def _end_late_doubts_of_removed_services(
    target: SecretTarget, rollouts: Sequence[ServiceRollout], context: Context
) -> Iterator[Annotate]:
    """Take the services that no longer have the secret out of the labels of proved versions."""
    if context.swarm.has_unparsed_objects:
        return  # an unreadable service may still have it
    users = {rollout.service.name for rollout in rollouts}
    for version in target.all_versions:
        label = version.unconfirmed
        if label is None or not version.is_proved or label.services <= users:
            continue
        gone = ", ".join(sorted(label.services - users))
        why = f"its proof stands, since {gone} no longer has the secret"
        if names := label.services & users:
            yield put_label(version, UNCONFIRMED, replace(label, services=names).write(), why)
        else:
            yield drop_labels(version, [UNCONFIRMED], why)


def _update_unconfirmed_label(
    version: SecretVersion, rollouts: Sequence[ServiceRollout]
) -> Iterator[Annotate]:
    names = services_blocking_confirmation(version, rollouts)
    label = version.unconfirmed or UnconfirmedServices(was_confirmed=version.is_rollout_complete)
    if names and names != label.services:
        text = replace(label, services=names).write()
        yield put_label(
            version, UNCONFIRMED, text, unconfirmed_version_message(names), Reason.KIND_UNKNOWN
        )
    elif version.unconfirmed and not names:
        reason, why = Reason.SUPERSEDED, "no service of unknown kind withholds its confirmation"
        if version.is_rollout_complete and not label.was_confirmed:
            reason, why = Reason.CONVERGED, "it is good: every service works on it"
        yield drop_labels(version, [UNCONFIRMED], why, reason)


def unconfirmed_version_message(names: frozenset[str]) -> str:
    """Return the log message that the services in ``names`` have yet to confirm a version."""
    return f"it is not confirmed, since tasks of {', '.join(sorted(names))} exit with 0"
