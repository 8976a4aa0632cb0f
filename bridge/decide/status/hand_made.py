"""Reports each service that uses a hand-made Docker secret which no rollout will replace.

Say that `api` uses `db_old`, which somebody created with `docker secret create`. The status warns
of that at first. Once the secret is rotated and `api` still has `db_old`, the warning becomes a
hold.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.decision import Decision
from bridge.decide.hand_made import HandMade, HandMadeSecret, PlaceInUse
from bridge.decide.services.files import service_files_of
from bridge.model.advice.step import SERVICE, Command, Shell, Step, Steps
from bridge.model.advice.table import USE_ALIAS_IN_STACK_FILE
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.hand_made_names import match_hand_made_name, why_not_adoptable
from bridge.model.cycle.conditions import HandMadeUse, Hold
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.same_content import version_ids_with_same_value
from bridge.model.stored.secret_version import SecretVersion, by_order
from bridge.model.swarm.service import Service
from bridge.model.swarm.stack_files import (
    adoption_steps,
    condition_that_it_is_related,
    renaming_step,
)
from bridge.model.swarm.variables import Place
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.text.times import parse_seconds
from bridge.model.versions.names import is_named_like_hand_made_version
from bridge.model.versions.source import Source


def report_hand_made_secrets_in_use(
    hand_made: Sequence[HandMade], instance: str, swarm: SwarmView
) -> Decision:
    """Report each service that uses a hand-made Docker secret which no rollout will replace.

    The report is a hold if the secret was rotated after that Docker secret was created, and
    otherwise a notice. There is one report for each pair of secret and service, and one for its
    variables with the secret's value.
    """
    left_in_use: dict[tuple[str, str], list[HandMadeSecret]] = {}
    for each in hand_made:
        if isinstance(each, PlaceInUse):
            continue
        if each.docker_secret.id in swarm.ids_being_adopted(each.secret):
            continue
        for service in swarm.services_by_secret.get(each.docker_secret.id, ()):
            if not _is_handled_by_rollout(each, service, instance, swarm):
                left_in_use.setdefault((each.secret, service.id), []).append(each)

    holds: list[Hold] = []
    notices: list[Hold] = []
    for (name, service_id), kept in left_in_use.items():
        service, versions = swarm.service_by_id[service_id], swarm.versions_of(instance, name)
        names = " and ".join(sorted(each.docker_secret.name for each in kept))
        report = Hold(
            secret=name,
            service=service.name,
            reason=Reason.HAND_MADE_IN_USE,
            message=f"it has the hand-made {names}, which no rotation replaces",
            steps=_advice_for_hand_made_secret(kept[0], service, versions),
        )
        if any(_was_rotated_since(each.docker_secret.created, versions) for each in kept):
            message = f"it still has the hand-made {names}, although Vault has a newer value"
            holds.append(replace(report, message=message))
        else:
            notices.append(report)
    of_variables = _report_variables(hand_made, instance, swarm)
    return Decision(holds=tuple(holds), notices=tuple(notices)) + of_variables


def _report_variables(hand_made: Sequence[HandMade], instance: str, swarm: SwarmView) -> Decision:
    holds: list[Hold] = []
    notices: list[Hold] = []
    in_specs = group_by_key(
        ((each.secret, each.service), each)
        for each in hand_made
        if isinstance(each, PlaceInUse) and each.is_in_spec
    )
    for (name, service_name), variables in in_specs.items():
        names = " and the ".join(each.place.text for each in variables)
        report = Hold(
            secret=name,
            service=service_name,
            reason=Reason.HAND_MADE_IN_USE,
            message=f"it has the value in the {names}, which no rotation replaces",
            steps=_advice_for_place(variables[0].place, name),
        )
        versions = swarm.versions_of(instance, name)
        if any(_was_rotated_since(each.place.at, versions) for each in variables):
            message = f"it may still have a former value in the {names}"
            holds.append(replace(report, message=message))
        else:
            notices.append(report)
    return Decision(holds=tuple(holds), notices=tuple(notices))


def _advice_for_place(place: Place, secret: str) -> Steps:
    look = Shell(("vault-bridge", "adopt", secret))
    look_again = Step("let the bridge look again", look, when="you have changed it since")
    if place.is_variable:
        move = "move the variable in, and deploy the edit that `adopt --copy` prints"
        remove = Step("remove the variable", when="the service does not read it")
        return Step(move, page="how-to/from-hand-rotation.md#variables"), remove, look_again
    if not place.service:
        return (Step("let its stack file name this secret instead, or move that stack in"),)
    return Step("let the service read the value from the secret's file instead"), look_again


def hand_made_uses(name: str, source: Source | None, context: Context) -> tuple[HandMadeUse, ...]:
    """Return each hand-made Docker secret that may hold a secret's value, with its services."""
    if source is None or not context.hand_made:
        return ()
    swarm = context.swarm
    uses = []
    for each in context.hand_made_secrets_of(source):
        if source.leased and each.secret != name:
            continue  # each secret of a role has credentials of its own
        if isinstance(each, PlaceInUse):
            uses.append(
                HandMadeUse(
                    secret=each.secret,
                    docker_name=each.place.text,
                    services=(each.service,) if each.is_in_spec else (),
                    has_alias_name=False,
                )
            )
            continue
        docker_secret = each.docker_secret
        users = swarm.services_by_secret.get(docker_secret.id, ())
        under_alias = swarm.hand_made_secrets_with_alias_name(each.entry) if each.entry else ()
        uses.append(
            HandMadeUse(
                secret=each.secret,
                docker_name=docker_secret.name,
                services=tuple(sorted(service.name for service in users)),
                has_alias_name=docker_secret in under_alias,
            )
        )
    return tuple(uses)


def _is_handled_by_rollout(
    hand_made: HandMadeSecret, service: Service, instance: str, swarm: SwarmView
) -> bool:
    """Return whether the rollout to a service takes care of a hand-made Docker secret in it.

    The rollout either replaces that Docker secret, or has a hold that says why it cannot.
    """
    entry, secret_id = hand_made.entry, hand_made.docker_secret.id
    if entry is None:
        return False
    alias = swarm.alias_by_id.get(secret_id)
    if alias and alias.instance == instance and (alias.file, alias.name) in entry.aliases:
        return True  # `adopt` has handed it over
    mapping = next((m for m in entry.services if m.service == service.name), None)
    if mapping is None:
        return False
    files = service_files_of(
        service,
        entry.name,
        mapping.files,
        {version.id for version in swarm.versions_of(instance, entry.name)},
        swarm,
        named=entry.content.by_file,
        former_names=entry.former_names,
    )
    return files.hold is not None or any(ref.secret_id == secret_id for ref in files.references)


def _was_rotated_since(since: float, versions: Sequence[SecretVersion]) -> bool:
    """Return whether a secret got a new value after a time, in seconds since the epoch.

    ``versions`` are the secret's versions, newest first. If the bridge knows no former value to
    compare with, any later write to the Vault path counts as a new value.
    """
    usable = [version for version in versions if not version.is_quarantined_for_all]
    if not usable:
        return False
    current, *older = usable
    if current.identity.source.leased:
        return current.identity.version > 1 and current.created > since

    same_ids = version_ids_with_same_value(current, older)
    same = [v for v in usable if v.id in same_ids or v.identity == current.identity]
    first = min(same, key=by_order)
    # The label still knows of a former value whose version was pruned.
    has_replaced = bool(current.since and current.since.rotated)
    has_replaced |= any(version not in same and not version.adopted for version in older)
    if has_replaced:
        return first.created > since
    # Vault may have had a rotation before the bridge mirrored anything. Nobody has compared those
    # versions, so any later write counts.
    is_later_write = first.identity.version > 1 and not first.adopted
    return is_later_write and parse_seconds(first.identity.created) > since


def _advice_for_hand_made_secret(
    hand_made: HandMadeSecret, service: Service, versions: Sequence[SecretVersion]
) -> Steps:
    entry, docker_secret = hand_made.entry, hand_made.docker_secret
    remove = Shell(("docker", "service", "update", "--secret-rm", docker_secret.name, SERVICE))
    take_away = Step("take it out of the service", remove, when="the service does not read it")
    if service.stack:
        take_away = Step("take it out of the stack's file", when="the service does not read it")

    related = condition_that_it_is_related(docker_secret)
    if entry is None:
        restore = Step(f"restore the entry {hand_made.secret}", when=related)
        when = f"you rotate {docker_secret.name} yourself, or it is unrelated"
        return (
            restore,
            take_away,
            Step("let the bridge forget the secret", Command("forget"), when=when),
        )
    unrelated = _step_if_unrelated(entry, docker_secret)
    match = match_hand_made_name(entry, docker_secret.name)
    present = service.references_to(version.id for version in versions)
    if match and any(reference.file == match.file for reference in present):
        # A service has one version of a secret at a time, so `adopt` would refuse this one.
        return take_away, Step(f"give {docker_secret.name} an entry of its own"), unrelated
    if docker_secret.name in dict(entry.aliases).values():
        return (*_adoption_steps(entry, docker_secret), unrelated)

    steps: Steps = ()
    if entry.aliases and service.stack:
        page = "how-to/from-hand-rotation.md#4-name-the-aliases-in-the-stack-files"
        steps = (
            replace(
                USE_ALIAS_IN_STACK_FILE,
                text=f"{USE_ALIAS_IN_STACK_FILE.text}, and deploy it",
                when=related,
                page=page,
            ),
        )
    if not why_not_adoptable(entry):
        first, *further = _adoption_steps(entry, docker_secret)
        return (*steps, replace(first, then=False), *further, unrelated)
    text = f"list {service.name} below `secrets.{entry.name}.services`"
    if match and not match.is_replaceable:
        text += f", and {docker_secret.name} in `adopt_names`"
    return (*steps, Step(text, when=related), unrelated)


def _step_if_unrelated(entry: DesiredSecret, docker_secret: DockerSecret) -> Step:
    """Return the step that keeps an entry from matching the name of somebody else's secret."""
    rename = renaming_step(docker_secret)
    if _is_named_like_any_of(entry.names.values(), docker_secret):
        return rename
    if _is_named_like_any_of(dict(entry.aliases).values(), docker_secret):
        return Step("give `alias` another name", when=rename.when)
    return Step("change `adopt_names` so that it does not match", when=rename.when)


def _is_named_like_any_of(names: Iterable[str], docker_secret: DockerSecret) -> bool:
    return any(is_named_like_hand_made_version(name, docker_secret.name) for name in names)


def _adoption_steps(entry: DesiredSecret, docker_secret: DockerSecret) -> Steps:
    *edits, adopt = adoption_steps(docker_secret)
    if entry.leased:
        # The step's own command is only offered for values that somebody writes to Vault.
        adopt = replace(adopt, action=Shell(("vault-bridge", "adopt", entry.name)))
    return (*edits, adopt)
