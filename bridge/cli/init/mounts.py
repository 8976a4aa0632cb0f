"""`init --apply`: warns of KV mounts that the bridge could not use."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from bridge import encode
from bridge.config.kv_mounts import kv_mounts

if TYPE_CHECKING:
    from bridge.config import Configuration
    from bridge.servers.vault.admin import VaultAdminClient

_ANOTHER_MOUNT = "To use another mount, repeat `init` with --mount PATH and --force"
_EDIT_MOUNT = "To use another mount, correct `mount` in the configuration"


def mount_warnings(
    admin: VaultAdminClient, configuration: Configuration, *, existing: bool
) -> Iterator[str]:
    """Yield a warning for each mount of the configuration that is not known to be KV v2.

    None of them refuses: Vault hides a mount from a token that has no rights in it.

    Args:
        existing: Whether the configuration is the user's own, which `init` does not write again.
    """
    remedy = _EDIT_MOUNT if existing else _ANOTHER_MOUNT
    for mount in sorted(kv_mounts(configuration.desired, configuration.settings.vault)):
        serving, engine = admin.mount_of(f"{mount}/data")
        if not engine:
            problem = (
                f"Vault has no mount {mount}/, or hides it because your token has no rights in it."
                " `vault secrets list` shows the mounts"
            )
        elif serving != mount:
            problem = f"{mount}/ is not a mount, but a folder in {serving}/"
        elif engine in ("kv1", "generic"):
            upgrade = encode.shell("vault", "kv", "enable-versioning", f"{mount}/")
            problem = (
                f"{mount}/ is a KV version 1 engine, and the bridge needs version 2. `{upgrade}`"
                " converts it, and changes the API paths for all its clients and policies"
            )
        elif engine != "kv2":
            problem = f"{mount}/ is a {engine} engine, and the bridge needs KV version 2"
        else:
            continue
        yield f"Warning: {problem}. {remedy}."
