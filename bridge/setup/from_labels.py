"""Derives the secrets of an instance from the labels of its Docker secrets, for ``render``."""

from __future__ import annotations

from collections.abc import Sequence

from bridge.errors import BridgeError, Exit
from bridge.model.configuration.desired import Content, Desired, DesiredSecret, Format
from bridge.model.stored.docker_secret import SECRET
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import INSTANCE

_ANY_CONTENT = Content(format=Format.RAW)


class NothingMirrored(BridgeError):
    """The swarm has no Docker secret of the intended instance, so it may be the wrong swarm."""

    exit_code = Exit.HELD


def chosen_instances(requested: str, swarm: SwarmView, host: str) -> list[str]:
    """Return the requested instance, or if that is empty all that have Docker secrets.

    Raises:
        NothingMirrored: There is none. An empty override would let the deploy go on unchanged.
    """
    label_sets = (secret.labels for secret in swarm.secrets)
    present = sorted(
        {labels[INSTANCE] for labels in label_sets if INSTANCE in labels and SECRET in labels}
    )
    if not present:
        raise NothingMirrored(
            f"the swarm at {host} has no readable Docker secret of a bridge",
            hint="point $DOCKER_HOST to the bridge's swarm, or start the bridge first",
        )
    if requested and requested not in present:
        raise NothingMirrored(
            f"the swarm at {host} has no Docker secret of the instance {requested}",
            hint=f"it has those of {', '.join(present)}",
        )
    return [requested] if requested else present


def desired_from_labels(instance: str, swarm: SwarmView) -> Desired:
    """Return an instance's secrets with only their sources and files, which suffice for names."""
    names = sorted({version.secret for version in swarm.versions if version.instance == instance})
    secrets = (
        _desired_secret_from_versions(swarm.versions_of(instance, name), swarm) for name in names
    )
    return Desired(instance=instance, secrets=tuple(secrets))


def _desired_secret_from_versions(
    versions: Sequence[SecretVersion], swarm: SwarmView
) -> DesiredSecret:
    # After a change of source, the labels do not show which one is configured. Services are moved
    # to the configured source, so the one in use counts.
    in_use = [version for version in versions if version.id in swarm.services_by_secret]
    source = max(in_use or versions, key=lambda version: version.managed_since).identity.source
    newest = next(version for version in versions if version.identity.source == source)
    content = _ANY_CONTENT
    if newest.file:
        files = tuple((file, _ANY_CONTENT) for file in newest.files)
        content = Content(format=Format.FILES, files=files)
    return DesiredSecret(name=newest.secret, source=source, content=content)
