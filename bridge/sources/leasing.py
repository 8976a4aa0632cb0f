"""The base class of all kinds whose credentials have a lease."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from bridge.model.cycle.actions import MintGeneration
from bridge.model.stored.leased import lease_labels
from bridge.model.vault.policy_rule import Rule
from bridge.model.versions.labels import TTL
from bridge.model.versions.source import Source
from bridge.sources.kind import InUse, Kind, M, NewCredential, PreparedCredential, S
from bridge.sources.validation import ValidationErrors, as_mapping

if TYPE_CHECKING:
    from bridge.servers.vault import Vault
    from bridge.servers.vault.leases import IssuedCredential


class LeasingKind(Kind[S, M]):
    """A kind that sends ``Source.request`` with a custody token of its own for each generation."""

    def config_errors(
        self, name: str, secret: Mapping[str, Any], document: Mapping[str, Any]
    ) -> ValidationErrors:
        """Yield an error if the login cannot create custody tokens."""
        vault = as_mapping(document.get("vault"))
        auth = as_mapping(vault.get("auth"))
        cannot_log_in_again = auth.get("method") == "token" or auth.get("secret_id_wrapped") is True
        if cannot_log_in_again and "custody" not in vault:
            message = "with this login a leased credential needs `vault.custody.token_role`"
            yield ("secrets", name, self.key), message

    def prepare(
        self, vault: Vault, action: MintGeneration, meta: dict[str, str], in_use: InUse
    ) -> PreparedCredential | str:
        """Prepare issuing the next credential."""
        return PreparedCredential(
            lambda: self.accept(vault, action.source, vault.leases.issue(action.source, meta))
        )

    def accept(self, vault: Vault, source: Source, issued: IssuedCredential) -> NewCredential:
        """Wrap an issued lease as a credential. An override that refuses it must revoke it."""
        ttl = {TTL: str(issued.ttl)} if issued.ttl else {}
        return NewCredential(
            issued.fields,
            issued.issued,
            lease_labels(issued.lease, issued.accessor, source.role_name) | ttl,
            lambda: vault.leases.discard(issued.lease, issued.accessor),
        )

    def custody_rules(self, source: S) -> tuple[Rule, ...]:
        """Return the rules for a custody token: only to create a credential."""
        method, data = source.request
        capability = "read" if method == "GET" else "update"
        api_path = f"{source.mount}/{source.vault_path}"
        return (Rule(api_path, (capability,), "issue a credential", tuple(sorted(data))),)
