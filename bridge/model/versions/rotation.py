"""The name of a rotation: one version of one secret, on its way from Vault to every service.

It is the field ``rotation`` of the log, the status page, the metrics' exemplars and the evidence.
"""

from __future__ import annotations

from bridge.model.versions.labels import source_label
from bridge.model.versions.names import suffix_of
from bridge.model.versions.source import ONE_LIFE, Identity


def rotation_of(instance: str, secret: str, identity: Identity) -> str:
    """Return the name of the rotation to a version, as in ``shop_db@7-k3qz``.

    It is the same for everybody who sees the swarm or Vault, at any time. ``shop_db@7`` finds it
    in a log; the suffix tells it from version 7 of another life of the path, of another source, or
    of the same name in another instance.

    A generation has its name before Vault has made its credential, so its suffix does not depend on
    when that was: generations of one source are never counted from 1 again.

    Args:
        instance: Name of the bridge's instance.
        secret: Name of the secret in the configuration.
    """
    parts = [instance, source_label(identity.source), identity.path_created]
    parts += [] if identity.path_created == ONE_LIFE else [identity.created]
    return f"{secret}@{identity.version}-{suffix_of(*parts)}"
