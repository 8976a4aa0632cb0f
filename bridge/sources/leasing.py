"""What all kinds with leases share: their base class, and the limits on the lifetime of a lease."""

from collections.abc import Sequence
from typing import NamedTuple

from bridge.errors import VaultRefused
from bridge.keys.base import KeyErrors, Model
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.settings import VaultSettings
from bridge.model.cycle.actions import MintGeneration
from bridge.model.stored.leased import lease_labels
from bridge.model.vault.policy_rule import Rule
from bridge.model.versions.documents import RoleDocument
from bridge.model.versions.labels import TTL
from bridge.model.versions.source import Source
from bridge.sources.kind import InUse, Kind, NewCredential, PreparedCredential
lazy from bridge.servers.vault import Vault
lazy from bridge.servers.vault.leases import IssuedCredential


class LeasingKind[S: Source, M: Model](Kind[S, M, RoleDocument]):
    """A kind that sends ``Source.request`` with a custody token of its own for each generation."""

    def conflicts(self, secrets: Sequence[DesiredSecret], vault: VaultSettings) -> KeyErrors:
        """Yield an error for each secret if the login cannot create custody tokens."""
        secret_id = vault.auth.secret_id
        cannot_log_in_again = not vault.auth.logs_in or (secret_id and secret_id.wrapped)
        if cannot_log_in_again and not vault.custody:
            message = "with this login a leased credential needs `vault.custody.token_role`"
            yield from ((("secrets", secret.name, self.key), message) for secret in secrets)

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


# --- settings outside a role that limit the lifetime of its leases --------------------------------


class TtlLimit(NamedTuple):
    """A duration, and the setting that it comes from; ``seconds`` is 0 if that is unreadable."""

    seconds: float
    setting: str


def policy_rule_to_read_mount_ttls(source: Source) -> Rule:
    """Return the rule with which OpenBao shows the TTLs of a mount that is not tuned."""
    return Rule(
        f"sys/mounts/{_mount_of(source)}/tune", ("read",), "read the mount's maximum lease TTL"
    )


def max_ttl_of_role_mount(vault: Vault, source: Source) -> TtlLimit:
    """Return the limit of the mount that has a role."""
    return _max_ttl_of_mount(vault, _mount_of(source), f"roles/{source.role_name}")


def ttls_of_role_mount(vault: Vault, source: Source) -> RoleDocument:
    """Return the TTLs of the mount that has a role; 0 for those that are not known."""
    return vault.leases.roles.effective_ttls(_mount_of(source), f"roles/{source.role_name}")


def _mount_of(source: Source) -> str:
    if not source.has_lease:
        return source.mount
    # The path is MOUNT/creds/ROLE. The ``mount`` of a `leased` one is only its first segment.
    return f"{source.mount}/{source.vault_path}".rsplit("/", 2)[0]


def custody_token_ttl_limits(vault: Vault) -> list[TtlLimit]:
    """Return the limits of a custody token, with which its lease is revoked."""
    if not vault.leases.has_token_role:
        seconds = vault.own_token().get("explicit_max_ttl")
        setting = "`token_explicit_max_ttl` of the bridge's login"
        return [TtlLimit(seconds, setting)] if seconds else []
    try:
        token_role = vault.leases.token_role() or {}
    except VaultRefused:
        return []  # the check of the token role reports this
    limits = []
    if seconds := token_role.get("token_explicit_max_ttl"):
        limits.append(TtlLimit(seconds, "`token_explicit_max_ttl` of the custody's token role"))
    # The mount limits each renewal of a periodic token, but not its lifetime.
    if token_role and not token_role.get("token_period"):
        limits.append(_max_ttl_of_mount(vault, "auth/token", "create"))
    return limits


def custody_token_renewal_period(vault: Vault) -> TtlLimit | None:
    """Return what a renewal grants a periodic custody token; None if it needs no renewals."""
    if not vault.leases.has_token_role:
        login = vault.own_token()  # each custody token is a login like this one
        period = login.get("period") or 0  # it must be periodic: ``check_leases`` reports that
        if 0 < login.get("creation_ttl", 0) < period:
            return TtlLimit(login["creation_ttl"], "the maximum TTL of the bridge's login")
        return TtlLimit(period, "`token_period` of the role that the bridge logs in with")

    period = (vault.leases.token_role() or {}).get("token_period")
    if not period:
        return None
    mount = _max_ttl_of_mount(vault, "auth/token", "create")
    if mount.seconds < period:  # also if it is not known
        return mount
    return TtlLimit(period, "`token_period` of the custody's token role")


def _max_ttl_of_mount(vault: Vault, mount: str, below: str) -> TtlLimit:
    seconds = vault.leases.roles.effective_ttls(mount, below).max_ttl
    return TtlLimit(seconds, f"`max_lease_ttl` of the mount {mount}/ (or of the server)")
