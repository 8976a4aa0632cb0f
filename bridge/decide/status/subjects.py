"""Finds the secret, service and version that an action concerns, for the log and the evidence."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass

from bridge.model.cycle.actions import (
    Action,
    Annotate,
    CreateSecret,
    MintGeneration,
    NoteState,
    RemoveSecret,
    RollService,
    SwitchAlias,
    TendGeneration,
    WakeUpdater,
)
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion, by_order
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.names import rotation_name
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity


@dataclass(frozen=True, kw_only=True, slots=True)
class ActionSubject:
    """The secret, service and version that an action concerns, as one log line names them.

    Attributes:
        secret: Name in the configuration; empty if the action concerns no secret.
        service: Name of the service; empty if the action concerns no service, or all services.
        version: The version that is created, rolled to, kept or removed; None if there is none.
        former: The version that the service had before this rollout; None if it had none.
        rotation: The name by which log, metrics and evidence identify the rotation, such as
            ``shop_db@7-k3qz``; empty if there is none. A rollback belongs to the rotation of the
            version that the service leaves.
        docker_secret: Name of the Docker secret of ``version``.
    """

    secret: str = ""
    service: str = ""
    version: int | None = None
    former: int | None = None
    rotation: str = ""
    docker_secret: str = ""

    @property
    def fields(self) -> dict[str, object]:
        """The attributes that are not empty, as the fields of a log line."""
        return {key: value for key, value in asdict(self).items() if value not in ("", None)}


def subjects_of(action: Action, instance: str, view: SwarmView | None) -> tuple[ActionSubject, ...]:
    """Return the secret, service and version that an action concerns, once for each secret.

    The result is never empty, so that every action gets a log line.

    Args:
        view: The swarm from which the action was planned; None if unknown.
    """
    versions = {} if view is None else view.version_by_id
    match action:
        case CreateSecret():
            return (_subject_of_new_version(action, instance, action.identity),)
        case MintGeneration():
            identity = Identity(action.source, ROLE_PATH_CREATED, action.version, ROLE_PATH_CREATED)
            return (_subject_of_new_version(action, instance, identity),)
        case Annotate(adopted_identity=Identity() as adopted):
            return (_subject_of_new_version(action, instance, adopted),)
        case TendGeneration() | RemoveSecret() | Annotate():
            return (_subject_of_action_on_version(action, view),)
        case RollService():
            return _subjects_of_service_update(action, versions)
        case WakeUpdater():
            rolled = view.versions_rolling_to(instance, action.service_id) if view else ()
            facts = tuple(version_subject(version, action.service_name) for version in rolled)
            return facts or (ActionSubject(service=action.service_name),)
        case SwitchAlias():
            return (version_subject(action.version, ""),)
        case NoteState():
            return (ActionSubject(secret=action.secret),)


def _subject_of_new_version(
    action: CreateSecret | MintGeneration | Annotate, instance: str, identity: Identity
) -> ActionSubject:
    return ActionSubject(
        secret=action.secret,
        version=identity.version,
        rotation=rotation_name(instance, action.secret, identity),
        docker_secret=action.docker_name,
    )


def _subject_of_action_on_version(
    action: TendGeneration | RemoveSecret | Annotate, view: SwarmView | None
) -> ActionSubject:
    service_id = action.service_id if isinstance(action, Annotate) else ""
    service = view.service_by_id.get(service_id) if view else None
    name = service.name if service else ""
    if view and (version := view.version_by_id.get(action.secret_id)):
        return version_subject(version, name)
    return ActionSubject(secret=action.secret, service=name, docker_secret=action.docker_name)


def version_subject(version: SecretVersion, service: str) -> ActionSubject:
    """Return the subject of a line about a version; ``service`` may be empty."""
    return ActionSubject(
        secret=version.secret,
        service=service,
        version=version.identity.version,
        rotation=version.rotation,
        docker_secret=version.docker_name,
    )


def _subjects_of_service_update(
    action: RollService, versions: Mapping[str, SecretVersion]
) -> tuple[ActionSubject, ...]:
    service = action.service_name
    if not action.swaps:
        return (ActionSubject(service=service),)  # it only sets a job's count
    subjects = []
    for swap in action.swaps:
        target = versions.get(swap.to_id)
        former = max(filter(None, map(versions.get, swap.replaces)), key=by_order, default=None)
        rotated = former if former and action.reason == Reason.GOING_BACK else target
        subjects.append(
            ActionSubject(
                secret=swap.secret,
                service=service,
                version=target.identity.version if target else None,
                former=former.identity.version if former else None,
                rotation=rotated.rotation if rotated else "",
                docker_secret=swap.to_name,
            )
        )
    return tuple(subjects)
