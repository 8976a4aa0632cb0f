"""Record and report deploys that gave a service a retired version, or took its secret away.

The rollout rules repair such a service like any other drift. Without this step nobody would learn
that the next deploy does it again, or that Swarm has undone a release.

For example, a stack's file still names ``db_v1`` while the service runs on ``db_v2``:

1. The deploy puts ``db_v1`` into the spec. The repair erases that evidence, so the deploy is
   recorded first, as a ``StaleDeploy`` label on the newest version.
2. The label gives a notice for a day, or until the advice has been followed.
3. If tasks fail on ``db_v1`` and Swarm rolls back, the deploy's new image is gone too. Such a
   *lost release* is a hold, since the service looks healthy while it runs the former release.
4. The label is dropped once a later deploy has named the alias.

A stack file that lacks the secret altogether leads to the same steps, with an empty ``named``. If
the configuration lists the service, the bridge gives it the secret again, which its owner may not
want. So that notice stays beyond the day, until the stack file and the configuration agree.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from bridge.decide.context import Context
from bridge.decide.decision import Decision, each_action_in_own_chain, merge_decisions
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.binding.restored_files import (
    steps_when_deploys_remove_secret,
    why_service_gets_secret,
)
from bridge.decide.rollout.labels import drop_labels, put_label
from bridge.decide.rollout.step import RolloutDecision
from bridge.decide.services.retired import (
    HandMadeIdsByName,
    RetiredVersionUse,
    has_lost_a_file,
    is_rolled_back_by_swarm,
    last_rollout_version_and_time,
    latest_use_of_retired_version,
    seems_redeployed_with_same_files,
)
from bridge.decide.versions.target import SecretTarget
from bridge.model.configuration.desired import AskedBy, DesiredSecret
from bridge.model.configuration.hand_made_names import belongs_to_other_entry
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.marks import StaleDeploy
from bridge.model.stored.requests import RequestCommand
from bridge.model.swarm.service import Service, UpdateState
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.labels import DEPLOY

WARNING_DURATION = 86400.0
"""Seconds for which a stale deploy is shown."""

_WHY_PUT_BACK = {
    AskedBy.FILE: " because the entry's `services` lists it",
    AskedBy.LABEL: " because its label asks for it",
    AskedBy.REFERENCE: "",
}


@dataclass(frozen=True, slots=True)
class _ServiceSecret:
    """One service and one of its secrets, with the facts needed to detect a stale deploy.

    Attributes:
        target: The secret and its versions; ``mirrors[0]`` is the newest.
        binding: The secret's files in the service's spec, and the update that they need.
        hand_made: The secret's hand-made Docker secrets, which a stack file may still name.
    """

    service: Service
    target: SecretTarget
    binding: Binding
    context: Context
    hand_made: HandMadeIdsByName


def plan_stale_deploy_reports(
    targets: Iterable[SecretTarget], services: RolloutDecision, context: Context
) -> Decision:
    """Return the label writes that record stale deploys, and the notices that report them.

    If Swarm rolled such a deploy back, its other changes, such as a new image, are lost too. That
    is reported as a hold.
    """
    decisions = []
    for target in targets:
        if not target.versions:
            continue
        name = target.secret.name
        hand_made = _hand_made_secrets_of(target.secret, context)
        for rollout in services.users[name]:
            case = _ServiceSecret(
                rollout.service, target, rollout.bindings[name], context, hand_made
            )
            if decision := _report_stale_deploy(case):
                decisions.append(decision.with_wakeups_assigned_to(name))
        if notes := tuple(_drop_labels_of_services_without_secret(target, services, context)):
            decisions.append(Decision(chains=each_action_in_own_chain(*notes)))
    return merge_decisions(decisions)


def _hand_made_secrets_of(secret: DesiredSecret, context: Context) -> HandMadeIdsByName:
    """Return the ids of a secret's hand-made Docker secrets, under the name of its first file."""
    ids = tuple(
        each.id
        for each in context.swarm.all_hand_made_versions(secret)
        if each.id not in context.swarm.alias_by_id
        if not belongs_to_other_entry(secret, each.name, context.hand_made_name_owners)
    )
    return {secret.first_file_base_name: ids} if ids else {}


def _drop_labels_of_services_without_secret(
    target: SecretTarget, services: RolloutDecision, context: Context
) -> Iterator[Annotate]:
    """Yield the writes that drop the records of stale deploys for services that gave up a secret.

    Otherwise the warning about the old deploy would return if such a service got the secret again.
    """
    recorded_ids = {service_id for version in target.all_versions for service_id in version.deploys}
    if not recorded_ids:
        return
    user_ids = {rollout.service.id for rollout in services.users[target.secret.name]}
    for service_id in sorted(recorded_ids - user_ids):
        service = context.swarm.service_by_id.get(service_id)
        # Swarm may still roll an unfinished update back.
        if service and not (service.is_inconsistent or service.rollback_secret_ids):
            yield from _drop_stale_deploy_labels(target, service, "is without the secret")


def _report_stale_deploy(case: _ServiceSecret) -> Decision | None:
    context = case.context
    service_id = case.service.id
    deploys = [v.deploys[service_id] for v in case.target.all_versions if service_id in v.deploys]
    deploy = max(deploys, key=lambda deploy: (deploy.started, deploy.rolled_back), default=None)
    new_label = None

    # A pending rollback may be about to make a retired version usable again.
    rollback_request = context.swarm.pending_request(
        RequestCommand.ROLLBACK, case.target.secret.name
    )
    if not (case.service.is_inconsistent or rollback_request):
        deploy, new_label = _latest_stale_deploy(case, deploy)
    if deploy is None:
        return None
    if new_label is None and _has_correct_deploy_followed(case, deploy):
        notes = _drop_stale_deploy_labels(case.target, case.service, "names the secret")
        return Decision(chains=each_action_in_own_chain(*notes))

    holds = []
    if _is_release_undone_by_rollback(case, deploy):
        holds.append(
            case.binding.make_hold(Reason.RELEASE_ROLLED_BACK, _rolled_back_release_message(deploy))
        )

    notices = []
    warning_expires_at = parse_seconds(deploy.at) + WARNING_DURATION
    lasts = context.now < warning_expires_at or (case.service.stack and not deploy.named)
    if lasts and not _was_stale_deploy_advice_followed(case, deploy):
        steps = () if deploy.named else steps_when_deploys_remove_secret(case.binding)
        message = _stale_deploy_message(case, deploy)
        waits = _service_awaits_newest_version_again(case, deploy)
        notices.append(
            case.binding.make_hold(Reason.STALE_DEPLOY, message, waits=waits, steps=steps)
        )
    return Decision(
        chains=each_action_in_own_chain(new_label),
        holds=tuple(holds),
        notices=tuple(notices),
        wake=(warning_expires_at,),
    )


def _service_awaits_newest_version_again(case: _ServiceSecret, deploy: StaleDeploy) -> bool:
    """Return whether a service has yet to get the newest version back after a stale deploy."""
    newest = case.target.versions[0]
    if newest.created >= deploy.started:
        return False  # a later rotation rolls the service anyway
    finished_at = newest.rollout_finished_at(case.service.id)
    return finished_at is None or finished_at < parse_seconds(deploy.at)


def _has_correct_deploy_followed(case: _ServiceSecret, deploy: StaleDeploy) -> bool:
    """Return whether a later, correct deploy has finished, so that a stale one can be forgotten."""
    service, aliases = case.service, dict(case.target.secret.aliases).values()
    if service.is_inconsistent or deploy.named in aliases:
        return False
    if service.update not in (None, UpdateState.COMPLETED) or _find_retired_version_or_dropped_file(
        case
    ):
        return False
    if (service.update_started or service.written) <= deploy.started:
        return False
    if _was_deployed_on_alias(case):
        return True
    # A deploy with `render` looks like any other update, so it ends no warning of the first day.
    is_old = case.context.now >= parse_seconds(deploy.at) + WARNING_DURATION
    return is_old and not deploy.named and seems_redeployed_with_same_files(service)


def _was_deployed_on_alias(case: _ServiceSecret) -> bool:
    """Return whether a deploy gave a service the secret's alias, and all the files that it needs.

    An alias that the bridge itself put into the spec, in a repair, does not count.
    """
    binding = case.binding
    if not binding.on_alias or binding.files.adds:
        return False
    # The bridge's own repair names the alias too, if the version has no other Docker secret.
    repair_ids = {
        file.id for version in case.target.all_versions for file in version.available_files.values()
    }
    named_ids = {ref.docker_id or ref.secret_id for ref in binding.files.references}
    return not named_ids <= repair_ids or seems_redeployed_with_same_files(case.service)


def _drop_stale_deploy_labels(
    target: SecretTarget, service: Service, outcome: str
) -> Iterator[Annotate]:
    """Yield the writes that drop the labels about a service's stale deploy from all versions.

    Otherwise the warning about that deploy would return when the next rotation moves the service
    off the alias.

    Args:
        outcome: The end of the logged sentence "a later deploy of SERVICE ...".
    """
    why = f"a later deploy of {service.name} {outcome}"
    for version in target.all_versions:
        if service.id in version.deploys:
            yield drop_labels(version, [DEPLOY + service.id], why)


def _was_stale_deploy_advice_followed(case: _ServiceSecret, deploy: StaleDeploy) -> bool:
    """Return whether the operator seems to have fixed the cause of a stale deploy, as advised.

    If the deploy named a retired version, the fix is to configure an alias for the secret. If the
    deploy lacked the secret, the fix is a later deploy that names the alias.
    """
    if not deploy.named:
        return _was_deployed_on_alias(case)
    return bool(case.target.secret.aliases) and not deploy.aliased


def _find_retired_version_or_dropped_file(case: _ServiceSecret) -> RetiredVersionUse | None:
    use = latest_use_of_retired_version(
        case.service, case.target, case.context.swarm, case.hand_made
    )
    return use or _deploy_that_dropped_file(case)


def _deploy_that_dropped_file(case: _ServiceSecret) -> RetiredVersionUse | None:
    """Return the deploy that removed one of a secret's files from a service's spec; or None."""
    service, binding = case.service, case.binding
    if binding.is_rollback or not binding.swap:
        return None
    if not has_lost_a_file(service, binding.files, case.target, case.context.swarm):
        return None
    return RetiredVersionUse(
        name="", started=service.update_started or service.written, in_spec=True
    )


def _latest_stale_deploy(
    case: _ServiceSecret, stored: StaleDeploy | None
) -> tuple[StaleDeploy | None, Annotate | None]:
    """Return a service's latest stale deploy, and the label write that records it.

    The deploy is None if there was none. The write is None if there is nothing new to record.

    Args:
        stored: The stale deploy that a label already records, if any.
    """
    service = case.service
    if stored and is_rolled_back_by_swarm(service) and stored.started == service.update_started:
        if stored.rolled_back:
            return stored, None
        # The label is proof enough, even if the engine has already dropped the failed tasks.
        deploy = replace(stored, rolled_back=True)
        return deploy, _record_stale_deploy_action(case, deploy, Reason.RELEASE_ROLLED_BACK)
    if service.stack or is_rolled_back_by_swarm(service):
        use = _find_retired_version_or_dropped_file(case)
    else:
        # no stack file would repeat a manual change of the version
        use = _deploy_that_dropped_file(case)
    if use is None:
        return stored, None
    if stored is None or _is_new_stale_deploy(case, use, stored):
        deploy = StaleDeploy(
            named=use.name,
            started=use.started,
            at=timestamp(case.context.now),
            rolled_back=use.rolled_back,
            repeats=use.in_spec and _follows_rolled_back_stale_deploy(case, stored),
            aliased=bool(case.target.secret.aliases),
        )
        reason = Reason.RELEASE_ROLLED_BACK if use.rolled_back else Reason.STALE_DEPLOY
        return deploy, _record_stale_deploy_action(case, deploy, reason)
    if use.in_spec and service.update == UpdateState.UPDATING and use.started > stored.started:
        # The deploy is known, but a rollback of this update must be recognised.
        deploy = replace(stored, started=use.started)
        return deploy, _record_stale_deploy_action(case, deploy, Reason.SUPERSEDED)
    return stored, None


def _is_new_stale_deploy(case: _ServiceSecret, use: RetiredVersionUse, stored: StaleDeploy) -> bool:
    """Return whether a service's use of a retired version comes from a new stale deploy.

    It must have begun after ``stored``, the deploy that is already recorded. If both name the same
    version, one of these must also be true:

    - Swarm has rolled back one of the two deploys.
    - The bridge has rolled the service to a version since it noticed the recorded deploy.
    - The warning about the recorded deploy has expired.
    """
    if use.started <= stored.started:
        return False
    if use.rolled_back or use.name != stored.named:
        return True
    if stored.rolled_back:
        return use.in_spec  # else these are the tasks of the update that was rolled back
    _, rolled_at = last_rollout_version_and_time(case.service, case.target)
    noticed = parse_seconds(stored.at)
    # The same name again is news only after a repair, or once the notice has expired.
    return rolled_at >= noticed or case.context.now >= noticed + WARNING_DURATION


def _follows_rolled_back_stale_deploy(case: _ServiceSecret, stored: StaleDeploy | None) -> bool:
    """Return whether Swarm rolled back the recorded stale deploy, and no rollout has followed."""
    _, rolled_at = last_rollout_version_and_time(case.service, case.target)
    return stored is not None and stored.rolled_back and rolled_at < parse_seconds(stored.at)


def _is_release_undone_by_rollback(case: _ServiceSecret, deploy: StaleDeploy) -> bool:
    service = case.service
    if deploy.rolled_back:
        return is_rolled_back_by_swarm(service) and service.update_started == deploy.started
    # Another try with the same file recovers nothing until it has succeeded.
    is_trying = service.update in (None, UpdateState.UPDATING)
    named = case.context.swarm.secret_by_lower_name.get(deploy.named.lower())
    return deploy.repeats and is_trying and named is not None and named.id in service.secret_ids


def _record_stale_deploy_action(
    case: _ServiceSecret, deploy: StaleDeploy, reason: Reason
) -> Annotate:
    service = case.service
    why = _stale_deploy_message(case, deploy)
    if deploy.rolled_back:
        why = f"{service.name}: {_rolled_back_release_message(deploy)}"
    return put_label(case.target.versions[0], DEPLOY + service.id, deploy.write(), why, reason)


def _rolled_back_release_message(deploy: StaleDeploy) -> str:
    fault = f"named the retired {deploy.named}" if deploy.named else "lacked the secret"
    return (
        f"Swarm rolled back a deploy that {fault}, so none of that deploy's changes are in effect"
    )


def _stale_deploy_message(case: _ServiceSecret, deploy: StaleDeploy) -> str:
    effect = f"gave {case.service.name} the retired {deploy.named}"
    if not deploy.named:
        effect = f"took {case.target.secret.name} away from {case.service.name}"
    update = "a deploy" if case.service.stack else "an update"
    text = f"{update} at {timestamp(deploy.started)} {effect}"
    if deploy.rolled_back:
        return f"{text}, and Swarm rolled that deploy back"
    if deploy.named:
        return text
    repair = "will put" if case.binding.files.adds else "has put"
    return (
        f"{text}, and the bridge {repair} the file "
        f"back{_WHY_PUT_BACK[why_service_gets_secret(case.binding)]}"
    )
