"""Sessions with a real or a stub Vault, and the rights that they have."""

from pathlib import Path
from typing import Any

from bridge.model.configuration.auth import Auth
from bridge.model.configuration.auth.approle import AppRole
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import Custody, VaultSettings
from bridge.servers.vault import Vault
from bridge.sources.kv.source import KvPath
from tests.support.answers import Reply, Request, ScriptedServer

PATH = KvPath("", "secret", "shop/db")
TOKEN = "hvs.c4n4ry"


def session(
    server: ScriptedServer,
    folder: Path,
    auth: Auth | None = None,
    clock: Any = None,
    custody: Custody | None = None,
) -> Vault:
    """Return a session that has a token from a file, or another login."""
    (folder / "token").write_text(TOKEN)
    settings = VaultSettings(
        address=server.address,
        auth=auth or TokenFile(str(folder / "token")),
        max_rps=1e6,
        custody=custody,
    )
    return Vault(settings, clock) if clock else Vault(settings)


def always(reply: Reply) -> Any:
    """Give ``reply`` to every request except the token's self-lookup."""

    def replied(request: Request) -> Reply:
        if request.path.endswith("lookup-self"):
            return Reply(200, {"data": {"ttl": 0}})
        return reply

    return replied


def approle(folder: Path, *, wrapped: bool = False) -> AppRole:
    (folder / "role").write_text("role\n")
    (folder / "id").write_text("first\n")
    return AppRole(str(folder / "role"), str(folder / "id"), secret_id_wrapped=wrapped)


def granted(ttl: float = 3600, **more: object) -> Reply:
    auth = {"client_token": TOKEN, "lease_duration": ttl, "renewable": True, **more}
    return Reply(200, {"auth": auth})
