"""Finds the instances that have a status in Vault, for ``wait`` and ``list``.

Every function raises ``VaultError``.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress

from bridge.errors import LoginRefused, VaultError, VaultRefused, VaultUnreachable
from bridge.model.configuration.settings import StatusSettings
from bridge.model.reasons import Reason
from bridge.report.vault_status.documents import INDEX, Index, parse_status_document
from bridge.report.vault_status.verdict import may_mirror_path
from bridge.servers.vault import Vault
from bridge.servers.vault.documents import KvDocumentStore, kv2_mounts, mount_and_engine_type_of

READER_POLICY_HINT = (
    "ask for the policy that `vault-bridge policy --reader` prints for the swarm's operators"
)
NO_STATUS_HINT = (
    "check that the bridge has `vault.status`, and that --status and --instance name it"
)

PERMISSION_ERRORS = (VaultRefused, LoginRefused)
"""The errors for a 403. It looks like a refused login if the token may not look itself up."""

_HOLDS_NO_STATUS = (Reason.MOUNT_MISSING, Reason.NOT_KV_V2)


def split_mount_and_path(vault: Vault, path: str) -> tuple[str, str, str]:
    """Return a path's mount, the rest of the path, and the engine if Vault reveals it."""
    mount, engine = mount_and_engine_type_of(vault.session, path)
    if not path.startswith(f"{mount}/"):
        mount = path.partition("/")[0]
    return mount, path.removeprefix(f"{mount}/"), engine


def default_locations(
    vault: Vault, path: str, mounts: Sequence[str]
) -> tuple[list[tuple[str, str]], list[str]]:
    """Return where ``wait`` looks for a path's status without ``--status``.

    That is the default prefix in ``mounts``, and in any further mount in which the token can see a
    bridge that uses the path. A mount that does not exist is left out.

    Returns:
        The mount and prefix of each location that can be listed, and ``MOUNT/PREFIX`` of those in
        ``mounts`` that cannot. A swarm may report there. If none can be listed, the first counts as
        listable, so that reading it gives the error.
    """
    prefix = StatusSettings().prefix
    usable, unknown = [], []
    has_found_bridge = False
    for mount in mounts:
        try:
            names = KvDocumentStore(vault.session, mount).names(f"{prefix}/")
        except PERMISSION_ERRORS as error:
            if not (isinstance(error, VaultRefused) and error.reason in _HOLDS_NO_STATUS):
                unknown.append(mount)
            continue
        # Beside a team's own status, `secret/` may have other teams' bridges. Their outages must
        # not fail this team's `wait`.
        if not has_found_bridge or _has_status_of_path(vault, mount, prefix, path):
            usable.append(mount)
        has_found_bridge |= bool(names)
    further = (mount for mount in kv2_mounts(vault.session) if mount not in mounts)
    usable += (mount for mount in further if _has_status_of_path(vault, mount, prefix, path))
    if not usable:
        return [((unknown or mounts)[0], prefix)], []
    return [(mount, prefix) for mount in usable], [f"{mount}/{prefix}" for mount in unknown]


def _has_status_of_path(vault: Vault, mount: str, prefix: str, path: str) -> bool:
    store = KvDocumentStore(vault.session, mount)
    folders = []
    with suppress(*PERMISSION_ERRORS):
        folders = [name for name in store.names(f"{prefix}/") if name.endswith("/")]
    for folder in folders:
        try:
            stored = store.read(f"{prefix}/{folder}{INDEX}")
        except PERMISSION_ERRORS:
            return True  # that bridge may use the path
        index = parse_status_document(Index, stored.data)
        is_unclear = stored.version > 0 and index is None
        if is_unclear or (index and may_mirror_path(path, index)):
            return True
    return False


def instance_folders(
    vault: Vault, locations: Iterable[tuple[str, str]], only: Collection[str]
) -> Iterator[tuple[str, str, str]]:
    """Yield a unique label, the mount and the folder of each instance.

    Args:
        locations: Pairs of mount and prefix.
        only: The names of the wanted instances; empty for all.
    """
    used_names: set[str] = set()
    for mount, prefix in locations:
        try:
            listed = KvDocumentStore(vault.session, mount).names(f"{prefix}/")
        except VaultRefused as error:
            message = f"the status at {mount}/{prefix} cannot be listed ({error.message})"
            raise VaultError(message, hint=f"check --status, or {READER_POLICY_HINT}") from None
        for name in (entry.removesuffix("/") for entry in listed if entry.endswith("/")):
            if only and name not in only:
                continue
            label = f"{mount}/{prefix}/{name}" if name in used_names else name
            used_names.add(name)
            yield label, mount, f"{prefix}/{name}"


def vault_time(vault: Vault) -> float:
    """Return Vault's time, by which heartbeats are dated, in seconds since the epoch."""
    now = vault.health().get("server_time_utc")
    if not isinstance(now, int):
        raise VaultUnreachable("sys/health does not give Vault's time, which dates heartbeats")
    return now + 1  # Vault truncates to whole seconds
