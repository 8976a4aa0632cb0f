"""Vault as a company runs it: no root token, a mount for each team, and narrow policies."""

import json
import re

from tests.support.lab import ROOT
from tests.support.vault import Json, VaultApi

RIGHTS = "docs/reference/vault-rights.md"
MOUNT = "teams/shop/kv"

_ALL = ["create", "read", "update", "delete", "list"]
_USUAL_ADMINISTRATOR = {
    "sys/auth": ["read"],
    "sys/auth/*": ["create", "update", "delete", "sudo"],  # no `read`
    "auth/*": [*_ALL, "sudo"],
    "sys/policies/acl": ["list"],
    "sys/policies/acl/*": [*_ALL, "sudo"],
    "sys/mounts": ["read"],
    "sys/mounts/*": [*_ALL, "sudo"],
    "secret/*": _ALL,
    f"{MOUNT}/*": _ALL,
}

Rights = dict[str, list[str]]


def documented_rights(*titles: str) -> Rights:
    """Return the capabilities by path that sections of the page on rights list."""
    rights: Rights = {}
    for title in titles:
        text = (ROOT / RIGHTS).read_text().partition(f"# {title}\n")[2].partition("\n##")[0]
        rules = re.findall(r'^path "(.+?)" +\{ capabilities = (\[.+?\]) \}', text, re.MULTILINE)
        assert rules, title
        for path, capabilities in rules:
            rights.setdefault(path, []).extend(json.loads(capabilities))
    return rights


class Company:
    """Sets up a fresh server. AppRole is not enabled, and ``secret/`` is another team's.

    Args:
        rights: The administrator's; by default the policy that most companies have copied.

    Attributes:
        administrator: The administrator's token.
    """

    def __init__(self, vault: VaultApi, namespace: str = "", rights: Rights | None = None) -> None:
        self.vault = vault
        if namespace:
            vault.put(f"sys/namespaces/{namespace}")
            vault.namespace = namespace
        vault.mount_kv(MOUNT)
        vault.put(f"{MOUNT}/config", cas_required=True)
        vault.mount_kv("secret")
        # The other team has a bridge too, with the same default names.
        for path in ("shop/api_key", "bridge-status/default/bridge"):
            vault.write("secret", path, owner="another team")
        self._other_team = self._metadata_below("")
        self.administrator = self.token_with("administrator", rights or _USUAL_ADMINISTRATOR)

    def token_with(self, name: str, rights: Rights, *policies: str, ttl: str = "8h") -> str:
        """Write a policy, and return a token with it, these others and ``default``."""
        rules = {path: {"capabilities": capabilities} for path, capabilities in rights.items()}
        self.vault.policy(name, json.dumps({"path": rules}))
        return self.vault.make_token(name, *policies, ttl=ttl)

    def security_token(self, reader_policy: str) -> str:
        """Return a short token with only the rights that the manual gives the security team."""
        self.vault.policy("reader", reader_policy)
        rights = documented_rights("The security team")
        return self.token_with("security", rights, "reader", ttl="60s")

    def assert_other_team_is_untouched(self) -> None:
        assert self._metadata_below("") == self._other_team

    def _metadata_below(self, folder: str) -> dict[str, Json]:
        metadata = {}
        for name in self.vault.call("LIST", f"secret/metadata/{folder}")["data"]["keys"]:
            if name.endswith("/"):
                metadata |= self._metadata_below(folder + name)
            else:
                metadata[folder + name] = self.vault.get(f"secret/metadata/{folder}{name}")
        return metadata
