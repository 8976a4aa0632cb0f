"""Compose the warnings and explanations that an operator's command prints.

A command such as `rollback` only stores a request, which the leading bridge carries out later. So
these messages say what will happen: which waiting request is cancelled, why services may fail on
the version that they return to, or why a version stays set aside after `resume`.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain

from bridge.decide.versions.approvals import failed_precheck
from bridge.decide.versions.commands import (
    cancelled_commands,
    is_rolled_back,
    merge_with_pending,
    quarantines_lifted_by,
    updates_held_by_failed_release,
    versions_manually_replaced,
)
from bridge.decide.versions.rollback_targets import requested_rollback_target
from bridge.model.advice.spelling import RequestChannel
from bridge.model.stored.history import VersionHistory
from bridge.model.stored.marks import QuarantineCause
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.source import HAND_MADE_VERSION


def command_warnings(
    name: str,
    request: OperatorRequest,
    versions: Sequence[SecretVersion],
    swarm: SwarmView,
    *,
    spelling: RequestChannel = RequestChannel.SHELL,
) -> Iterator[str]:
    """Yield the warnings to print for an operator's command.

    They name the pending requests that the command cancels, and effects that may be unexpected.

    Args:
        name: Name of the secret.
        versions: Its mirrored versions, newest first.
        swarm: The swarm before the request was written.
    """
    pending = swarm.operator_requests.get(name)
    for command in cancelled_commands(request, pending):
        yield f"This cancels `{command}` of {name}, which no bridge had carried out yet."
    pause = swarm.pause_of(name)
    if pause and request.do not in (
        RequestCommand.RESUME,
        RequestCommand.ROLLBACK,
        RequestCommand.FORGET,
    ):
        resume = spelling.command("resume", swarm.paused_as(name) or "")
        effect = (
            "No new credential is made"
            if request.do == RequestCommand.ROTATE
            else "No service is rolled"
        )
        yield f"{name} is {pause.text}. {effect} before {resume}."
    is_rotate_now = request.do == RequestCommand.ROTATE and request.at_once and not request.first
    tasks = (task for version in versions for task in swarm.tasks_by_secret.get(version.id, ()))
    if is_rotate_now and any(task.lost for task in tasks):
        yield (
            "Tasks on a node that is down still have one of its credentials, which stays valid for"
            " `lease.overlap_max` at most, or until the node is back or removed."
            f" `vault-bridge rotate {name} --revoke-first` revokes it now."
        )
    if request.do == RequestCommand.ROLLBACK:
        yield from _rollback_warnings(request, versions, swarm)
    elif request.do in (RequestCommand.RESUME, RequestCommand.RETRY):
        yield from describe_remaining_quarantine(request, versions, swarm, spelling=spelling)


def describe_rollback(
    name: str, request: OperatorRequest, versions: Sequence[SecretVersion], swarm: SwarmView
) -> str:
    """Return the message that says which version ``rollback`` returns services to, or keeps."""
    rollback_target = requested_rollback_target(versions, request)
    subject = (
        request.secret if request.to == HAND_MADE_VERSION else f"version {request.to} of {name}"
    )
    used = {version.id for version in versions if version.id in swarm.services_by_secret}
    if rollback_target and used == {rollback_target.id}:
        return (
            f"Services have {subject} already, and stay there."
            " Another `rollback` goes further back."
        )
    return f"Services will be rolled back to {subject} and stay there."


def describe_retry(name: str, versions: Sequence[SecretVersion], swarm: SwarmView) -> str:
    """Describe the effect of a ``retry``; empty if there is nothing to retry.

    A failed version is not rolled out again if there is a newer one, such as a correction.
    """
    if verdict := failed_precheck(name, swarm):
        return f"Version {verdict.identity.version} of {name} will be tried again."
    if resumed := sorted(
        service.name for _, service in updates_held_by_failed_release(versions, swarm)
    ):
        return (
            f"{name} will be retried. That resumes the unfinished deploy of {', '.join(resumed)},"
            " which `docker service rollback` then no longer undoes."
        )
    if retry_moves_a_service(versions, swarm):
        return f"What failed of {name} will be retried."
    newest = next(filter(_is_usable_after_retry, versions), None)
    if any(version.tried for version in versions):
        return f"The values of {name} will be tried, and its status will have the results."
    if newest is None or not any(map(_has_failure_to_retry, versions)):
        return ""
    return (
        f"There is nothing to retry, since {newest.docker_name} is not set aside for a failure."
        " This only clears the marks of earlier failures."
    )


def retry_moves_a_service(versions: Sequence[SecretVersion], swarm: SwarmView) -> bool:
    """Return whether a ``retry`` would give some service the newest usable version."""
    if any(updates_held_by_failed_release(versions, swarm)):
        return True
    newest = next(filter(_is_usable_after_retry, versions), None)
    return (newest is not None and _has_failure_to_retry(newest)) or bool(
        versions_manually_replaced(versions, swarm)
    )


def _has_failure_to_retry(version: SecretVersion) -> bool:
    return bool(version.blocked or quarantines_lifted_by(version, RequestCommand.RETRY))


def _is_usable_after_retry(version: SecretVersion) -> bool:
    return not version.is_quarantined_for_all or "" in quarantines_lifted_by(
        version, RequestCommand.RETRY
    )


def _rollback_warnings(
    request: OperatorRequest, versions: Sequence[SecretVersion], swarm: SwarmView
) -> Iterator[str]:
    """Yield the reasons why services may fail on the rollback target."""
    version = requested_rollback_target(versions, request)
    if version is None:
        return
    if version.quarantined:
        why = next(VersionHistory(version).quarantines_and_blocks()).why
        service_names = _service_names(version.quarantined_for, swarm)
        yield (
            f"{version.docker_name} was set aside for {service_names}, and is used there again: "
            f"{why}."
        )
    elif version.has_failed:
        yield f"A service has failed on {version.docker_name}, and it has not become good since."
    if version.declared_unused_at:
        yield (
            f"{version.docker_name} has been reported as unused since"
            f" {version.declared_unused_at}: make sure that its value is still valid."
        )
    if version.deletion:
        yield (
            f"{version.docker_name} is {version.deletion} in Vault, so somebody may want nobody to"
            " have it: make sure that its value is still valid, and has not leaked."
        )
    leased, newest = version.leased, versions[0].leased
    if leased and newest and leased.issuer != newest.issuer:
        yield f"{version.docker_name} is of a former issuer: make sure that clients still trust it."
    yield from _replaced_without_services_warnings(version, versions, swarm)


def _replaced_without_services_warnings(
    version: SecretVersion, versions: Sequence[SecretVersion], swarm: SwarmView
) -> Iterator[str]:
    """Yield a warning if ``wait`` may have freed the rollback target, which has no label for it."""
    if version.leased or version.declared_unused_at:
        return
    newest = versions[0]
    if newest.counts_as_working or version.id in swarm.services_by_secret:
        return  # the label would have come, or the value was never free
    users = (service for v in versions for service in swarm.services_by_secret.get(v.id, ()))
    if version.counts_as_working and all(service.created > newest.created for service in users):
        yield (
            f"The services that had {version.docker_name} are gone, so `wait` may have reported it"
            " as no longer needed: make sure that its value is still valid."
        )


def describe_remaining_quarantine(
    request: OperatorRequest,
    versions: Sequence[SecretVersion],
    swarm: SwarmView,
    *,
    spelling: RequestChannel = RequestChannel.SHELL,
) -> Iterator[str]:
    """Yield messages on why the newest version is still not rolled out after `resume` or `retry`.

    The version may be deleted in Vault, or have a quarantine that only the other command lifts. The
    message then names that command.
    """
    newest = next((version for version in versions if not version.is_lost_in_restore), None)
    if newest is None:
        return
    if newest.deletion:
        yield f"{newest.docker_name} is {newest.deletion} in Vault: no further service gets it."
    request = merge_with_pending(request, swarm.operator_requests.get(newest.secret))
    released = frozenset[str]().union(
        *(quarantines_lifted_by(newest, queued.do) for queued in (request, *request.then))
    )
    remaining = newest.quarantined_for - released
    failed = remaining - newest.quarantine_messages(QuarantineCause.OPERATOR).keys()
    if failed:
        yield (
            f"{newest.docker_name} stays set aside for {_service_names(failed, swarm)} after a"
            f" failure: {spelling.command('retry', newest.secret)} tries it again."
        )
    if len(failed) < len(remaining):
        yield (
            f"{newest.docker_name} stays set aside by an operator:"
            f" {spelling.command('resume', newest.secret)} releases it."
        )


def _service_names(service_ids: Collection[str], swarm: SwarmView) -> str:
    """Return the services' names as text for a message; the id "" stands for all services."""
    service_by_id = swarm.service_by_id
    if "" in service_ids:
        return "all services"
    names = {
        service_by_id[service_id].name if service_id in service_by_id else "a removed service"
        for service_id in service_ids
    }
    return ", ".join(sorted(names))


@dataclass(frozen=True, slots=True)
class ResumeEffect:
    """The pauses and rollbacks that an operator's ``resume`` ends, and the command's output.

    Attributes:
        said: The lines to print for the operator.
        pauses: The names of the secrets whose pauses are lifted; "" stands for the pause of all
            secrets.
        released: Names of the secrets whose rollbacks are undone.
    """

    said: tuple[str, ...]
    pauses: tuple[str, ...] = ()
    released: tuple[str, ...] = ()


def resume_effect(
    name: str,
    request: OperatorRequest,
    by_secret: Mapping[str, Sequence[SecretVersion]],
    swarm: SwarmView,
    *,
    spelling: RequestChannel = RequestChannel.SHELL,
) -> ResumeEffect:
    """Return the pauses or rollbacks that ``resume`` lifts, and the lines to print.

    Args:
        name: Name of the secret; empty for all.
        by_secret: The mirrored versions of each secret that the command is for, newest first.
        swarm: The swarm before the request was written.
    """
    rolled_back = tuple(
        n
        for n, versions in by_secret.items()
        if is_rolled_back(versions, swarm.operator_requests.get(n))
    )
    quarantined = _describe_versions_unquarantined_by_resume(
        chain.from_iterable(by_secret[n] for n in rolled_back)
    )
    pauses = tuple(filter({name, *by_secret}.__contains__, swarm.pauses) if name else swarm.pauses)
    paused = pauses or swarm.pause_of(name)
    state_is_lost = not swarm.has_state and any(by_secret.values())  # this holds like a pause
    if paused or state_is_lost:
        # Rollbacks stay in force: the operator may lift the pause just to let a rollback proceed.
        rollbacks = _remaining_rollback_messages(name, rolled_back, quarantined, spelling)
        lines = (_pause_status_message(name, swarm, spelling), *rollbacks)
        return ResumeEffect(lines, pauses=pauses)
    if rolled_back:
        summary = _pause_status_message(name, swarm, spelling)
        if quarantined:
            summary = f"No longer set aside by an operator: {quarantined}."
        warnings: list[str] = []
        for secret_name in rolled_back:
            warnings += command_warnings(
                secret_name, request, by_secret[secret_name], swarm, spelling=spelling
            )
        return ResumeEffect((summary, *warnings), released=rolled_back)
    if not name:
        return ResumeEffect(("No secret is paused or rolled back.",))
    describe = partial(describe_remaining_quarantine, request, swarm=swarm, spelling=spelling)
    stays = chain.from_iterable(map(describe, by_secret.values()))
    return ResumeEffect((f"{name} is neither paused nor rolled back.", *stays))


def _describe_versions_unquarantined_by_resume(versions: Iterable[SecretVersion]) -> str:
    """Return the names of the versions whose quarantine ``resume`` would lift, as text."""
    return ", ".join(
        version.docker_name
        for version in versions
        if quarantines_lifted_by(version, RequestCommand.RESUME)
    )


def _pause_status_message(name: str, swarm: SwarmView, spelling: RequestChannel) -> str:
    """Return the line that tells an operator whether rollouts continue after ``resume``.

    They do not if all secrets are paused and ``resume`` names a single secret.
    """
    if not swarm.has_state:
        return (
            "The rolls of all secrets continue."
            " The state config was gone: repeat any `pause` that it had."
        )
    if name and "" in swarm.pauses:
        resume = spelling.command("resume")
        return f"All secrets are still {swarm.pauses[''].text}; {resume} lifts the pause."
    return f"The rolls of {name or 'all secrets'} continue."


def _remaining_rollback_messages(
    name: str, rolled_back: Sequence[str], quarantined: str, spelling: RequestChannel
) -> tuple[str, ...]:
    """Return the message that `resume` has only lifted a pause, and has not undone rollbacks.

    The result is empty if no secret is rolled back.

    Args:
        rolled_back: Names of the secrets that are rolled back.
        quarantined: Names of the quarantined Docker secrets; empty if the rollback is still
            pending.
    """
    if not rolled_back:
        return ()
    stays = f" Still set aside: {quarantined}." if quarantined else ""
    command = spelling.command("resume", name)
    return (
        f"The rollback of {', '.join(rolled_back)} goes on.{stays} Another {command} undoes it.",
    )
