"""Checks that Vault is reachable and grants what the configuration needs."""

from collections.abc import Generator, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from bridge.check.contents import check_field_names, check_values
from bridge.check.folder_lists import check_polling
from bridge.check.summary import NO_VAULT
from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.errors import Exit, NotVault, VaultError, VaultRefused, VaultUnreachable
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import DEFAULT_NAME_IN_VAULT, Settings, VaultSettings
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level, missing_rules_suffix
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.source import Source
from bridge.observe.vault.read import read_vault_view
from bridge.report.policy.rules import (
    LOOKUP_SELF,
    needed_lease_rules,
    own_token_rules,
    source_rules,
    token_role_command,
    token_role_rule,
)
from bridge.report.status.origin import CREDENTIAL_WARNING_SECONDS
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.servers.vault.answers import REFUSED_TOKEN_HINT
from bridge.servers.vault.http import PROXY_REPLACES_TOKENS_HINT
from bridge.servers.vault.token_expiry import TokenLeftLong
from bridge.sources.checks import check_capabilities, rounded_up_duration
from bridge.sources.kind import config_keys_of
from bridge.sources.kinds import kind_of
from bridge.sources.kv.source import KvPath, KvPrefix
from bridge.sources.units import ReadUnits


def check_vault(
    vault: Vault, desired: Desired, settings: Settings, now: float, *, readers: Swarm | None = None
) -> Generator[Finding, None, VaultView | None]:
    """Report on the server, on the bridge's token, and on each path and role that is configured.

    Args:
        readers: If given, read and check each current value once; in trees, only the paths that
            this swarm's services need. If None, no value is read.

    Returns:
        The state of Vault; None if Vault gives no usable answer.
    """
    address, ca_file = settings.vault.address, settings.vault.ca_file
    if ca_file and address.startswith("https://") and not Path(ca_file).exists():
        message = f"there is no file {ca_file}: correct the path, or put the CA's certificate there"
        yield Finding(Level.ERROR, "vault.ca_file", message, Exit.UNREACHABLE, cause=NO_VAULT)
        return None
    try:
        if state := _why_vault_cannot_serve(vault):
            yield Finding(
                Level.ERROR, "vault", f"{address} {state}", Exit.UNREACHABLE, cause=NO_VAULT
            )
            return None
        vault.login()
        yield from _check_for_proxy_that_replaces_tokens(vault, desired)
    except VaultError as error:
        is_silent = isinstance(error, VaultUnreachable) and not error.status
        host = urlsplit(address).hostname if is_silent else None
        yield Finding(
            Level.ERROR, "vault", str(error), Exit.UNREACHABLE, cause=NO_VAULT, unreachable=host
        )
        return None
    units = ReadUnits(desired.sources)
    view = read_vault_view(vault, units, now)
    if error_of_all := _error_shared_by_all_paths(vault, view):
        yield replace(error_of_all, cause=NO_VAULT)
        return None
    yield Finding(Level.OK, "vault", f"{address} answers and accepts the bridge's login")
    yield from _until_vault_fails(_check_own_token(vault, settings.vault))
    yield from _check_bridge_login_expiry(vault, settings.vault, now)
    for source, document in view.paths.items():
        if isinstance(document, Unreadable):
            yield _finding_for_unreadable_source(source, document, desired)
        else:
            findings = kind_of(source).check(vault, source, document, desired, now)
            yield from _until_vault_fails(findings)
    with_contested = _with_contested_paths(vault, view, desired, now)
    if readers:
        yield from check_values(vault, with_contested, readers, desired, now)
    else:
        yield from check_field_names(vault, view, desired, now)
    yield from check_polling(vault, units, view, desired, settings)
    if needed_lease_rules(desired, settings.vault):
        yield from _until_vault_fails(_check_leases(vault, desired, settings.vault))
    return with_contested


def _until_vault_fails(findings: Iterator[Finding]) -> Iterator[Finding]:
    """Yield the findings of one check. An error of Vault ends it, and is its last finding."""
    try:
        yield from findings
    except VaultError as error:
        yield Finding(Level.ERROR, "vault", str(error), Exit.UNREACHABLE)


def _with_contested_paths(vault: Vault, view: VaultView, desired: Desired, now: float) -> VaultView:
    """Add the metadata of the trees' paths that may not get their name: deleted ones need none."""
    empty = SwarmView(as_of=now, secrets=(), services=(), tasks=())
    contested = resolve_trees_and_labels(desired, World(view, empty)).watched
    if not contested:
        return view
    return replace(
        view, paths={**read_vault_view(vault, ReadUnits(contested), now).paths, **view.paths}
    )


def _why_vault_cannot_serve(vault: Vault) -> str:
    try:
        health = vault.health()
    except NotVault:
        return ""  # a gateway may block this path alone
    if health.get("initialized") is False:
        return "is not initialized: correct `vault.address`, or initialize it"
    if health.get("replication_dr_mode") == "secondary":
        return "is a disaster recovery secondary: set `vault.address` to the primary"
    return "is sealed: unseal it" if health.get("sealed") else ""


def _error_shared_by_all_paths(vault: Vault, view: VaultView) -> Finding | None:
    """Return the one error that explains why no path can be read; None without such an error."""
    unreadable = [document for document in view.paths.values() if isinstance(document, Unreadable)]
    outages = [document.message for document in unreadable if document.is_vault_unavailable]
    if outages and len(outages) == len(view.paths):
        return Finding(Level.ERROR, "vault", outages[0], Exit.UNREACHABLE)
    if _is_token_refused(vault, view):
        message = "Vault denies the bridge's token every path, and even its own lookup"
        return Finding(Level.ERROR, "vault", f"{message}: {REFUSED_TOKEN_HINT}", Exit.HELD)
    return None


def _is_token_refused(vault: Vault, view: VaultView) -> bool:
    """Return whether the token is of no use at all, so that no rule is known to be missing."""
    for document in view.paths.values():
        if not (isinstance(document, Unreadable) and document.reason == Reason.PERMISSION_DENIED):
            return False
    with suppress(VaultError):  # reported by the check of the token
        if not vault.may_lookup_self():
            try:
                vault.capabilities([LOOKUP_SELF.path])
            except VaultRefused:
                return True
    return False


def _check_for_proxy_that_replaces_tokens(vault: Vault, desired: Desired) -> Iterator[Finding]:
    names = [s.name for s in desired.secrets if s.leased and s.source.has_lease]
    if names and vault.session.http.does_proxy_replace_tokens():
        message = (
            f"no credential can be issued for {', '.join(names)}: {PROXY_REPLACES_TOKENS_HINT}"
        )
        yield Finding(Level.ERROR, "vault", message, Exit.HELD)


def _finding_for_unreadable_source(
    source: Source, unreadable: Unreadable, desired: Desired
) -> Finding:
    where = config_keys_of(source, desired)  # empty if no secret is built from the source
    if not where and unreadable.reason == Reason.PATH_MISSING:
        message = f"{source} does not exist yet, which is fine: a write to it requests a rotation"
        return Finding(Level.NOTE, _other_config_keys_naming_source(source, desired), message)
    if isinstance(source, KvPrefix) and unreadable.reason == Reason.PATH_MISSING:
        # A tree is set up before its first secret. `check_values` reports each path that is needed.
        return Finding(Level.WARNING, where, unreadable.message)
    message = f"{unreadable.reason}: {unreadable.message}"
    if unreadable.reason == Reason.PERMISSION_DENIED:
        message += missing_rules_suffix(*source_rules(source)[: None if where else 1])
    cause = None
    if unreadable.reason == Reason.MOUNT_MISSING and isinstance(source, KvPath):
        cause = f"no KV engine at {source.mount} in {source.namespace!r}"
    where = where or _other_config_keys_naming_source(source, desired)
    return Finding(Level.ERROR, where, message, Exit.HELD, cause=cause)


def _other_config_keys_naming_source(source: Source, desired: Desired) -> str:
    """Return the keys that name a source as a ``rotate_on`` path or as a pipeline's role."""
    keys = {
        f"secrets.{secret.name}.{key}": candidate
        for secret in desired.secrets
        for key, candidate in (
            ("lease.rotate_on", secret.lease.rotate_on),
            ("kv.lease", secret.content.lease.role if secret.content.lease else None),
        )
    }
    return ", ".join(key for key, candidate in keys.items() if candidate == source)


def _check_own_token(vault: Vault, settings: VaultSettings) -> Iterator[Finding]:
    try:
        if not vault.may_lookup_self():
            message = (
                "the bridge's token may not look itself up, so missing capabilities will look"
                " like an expired token"
            )
            yield Finding(Level.WARNING, "vault", message + missing_rules_suffix(LOOKUP_SELF))
        rules = [rule for rule in own_token_rules(settings, vault.role) if rule != LOOKUP_SELF]
        granted = vault.capabilities([rule.path for rule in rules])
        policies = vault.own_token().get("policies") or ()
    except VaultRefused:
        return  # reported by the check of each path
    for rule in rules:
        if not rule.is_granted_by(granted[rule.path]):
            message = f"the bridge's token lacks what is needed to {rule.why}"
            yield Finding(Level.WARNING, "vault", message + missing_rules_suffix(rule))
    if DEFAULT_NAME_IN_VAULT in policies and settings.policy not in policies:
        message = (
            f"the bridge has logged in with the policy `{DEFAULT_NAME_IN_VAULT}`, "
            "and `vault-bridge policy` is for"
            f" `{settings.policy}`: if no other bridge has that login, set `vault.policy: "
            f"{DEFAULT_NAME_IN_VAULT}`;"
            " else give this one a login of its own"
        )
        yield Finding(Level.NOTE, "vault.policy", message)


def _check_bridge_login_expiry(
    vault: Vault, settings: VaultSettings, now: float
) -> Iterator[Finding]:
    ends = vault.ends_stated_in_files()
    for end in ends:
        if end.at - now < CREDENTIAL_WARNING_SECONDS:
            level = Level.NOTE if end.is_left_to_program(now) else Level.WARNING
            yield Finding(level, "vault", f"{end.text(now)}: {end.remedy}")
    if not settings.auth.logs_in:
        yield from _check_token_file(vault, settings, now)
    if settings.auth.secret_id is None:
        return
    try:
        expires_at = vault.credential_expiry()
    except VaultError:
        return  # reported above
    if any(end.at == expires_at for end in ends):
        return  # the client certificate expires first
    if expires_at is not None and expires_at - now < CREDENTIAL_WARNING_SECONDS:
        message = (
            f"the bridge's secret id expires at {timestamp(expires_at)}:"
            " put a fresh one into its file"
        )
        yield Finding(Level.WARNING, "vault", message)


def _check_token_file(vault: Vault, settings: VaultSettings, now: float) -> Iterator[Finding]:
    try:
        expiry = vault.token_expiry()
        token = {}
        if expiry is None:  # a periodic token may have an end that no lookup shows
            token = vault.own_token()
    except TokenLeftLong as error:
        yield Finding(Level.WARNING, "vault", str(error))
        return
    except VaultError:
        return  # reported above
    if token.get("role") and token.get("expire_time"):
        message = (
            "the bridge's token expires if its token role has a `token_explicit_max_ttl`, which"
            f" shows only in its last period: see `vault read auth/token/roles/{token['role']}`"
        )
        yield Finding(Level.NOTE, "vault", message)
    if expiry is None or expiry.at - now >= CREDENTIAL_WARNING_SECONDS:
        return
    message = f"the bridge's token expires at {timestamp(expiry.at)}, and no renewal extends it:"
    remedy = f"put a fresh one, best a periodic one, into {settings.auth.files[0]}"
    if expiry.like_an_agents:
        yield Finding(Level.NOTE, "vault", f"{message} unless an agent replaces it, {remedy}")
    else:
        yield Finding(Level.WARNING, "vault", f"{message} {remedy}")


def _check_leases(vault: Vault, desired: Desired, settings: VaultSettings) -> Iterator[Finding]:
    """Report whether the bridge's token may manage leases, and custody tokens can outlive it."""
    try:
        token = vault.own_token()
    except VaultRefused:
        return
    if token.get("type") == "batch":
        message = (
            "the bridge's token is a batch token, which cannot create tokens and has no accessor:"
            " set `token_type=service` on the bridge's role"
        )
        yield Finding(Level.ERROR, "vault", message, Exit.HELD)
    elif settings.custody is None and token and not token.get("period"):
        message = (
            "without `vault.custody` each credential depends on its own login, which expires with"
            f" its lease of {rounded_up_duration(float(token.get('ttl') or 0))}: "
            "set `token_period` on the role,"
            " or better `vault.custody.token_role`"
        )
        yield Finding(Level.ERROR, "vault", message, Exit.HELD)
    yield from check_capabilities(vault, "vault", needed_lease_rules(desired, settings))
    if settings.custody:
        yield from _check_token_role(vault, settings)


def _check_token_role(vault: Vault, settings: VaultSettings) -> Iterator[Finding]:
    """Report whether the token role creates tokens that can own a lease."""
    where = "vault.custody.token_role"
    rule = token_role_rule(settings)
    try:
        role = vault.leases.token_role()
    except VaultRefused as error:
        yield Finding(
            Level.WARNING, where, str(error) + (missing_rules_suffix(rule) if rule else "")
        )
        return
    for fault in token_role_faults(role):
        message = f"{fault}: `{token_role_command(settings)}`"
        yield Finding(Level.ERROR, where, message, Exit.HELD)


def token_role_faults(role: Mapping[str, Any] | None) -> list[str]:
    """Return the reasons why tokens of a token role cannot safely own a lease.

    A lease is revoked with the token that created it. So that token must be an orphan, or it is
    revoked with its parent. It must be renewable, or it expires with its provisional TTL. And it
    must be a service token, since a batch token has no accessor.

    Args:
        role: The token role as Vault returns it; None if it does not exist.
    """
    if role is None:
        return ["there is no such token role"]
    faults = []
    if not role.get("orphan"):
        faults.append(
            "its tokens are not orphans, so each credential expires with the bridge's login"
        )
    if not role.get("renewable", True):
        faults.append("its tokens are not renewable, so each credential expires after minutes")
    if role.get("token_type") not in ("service", "default-service"):
        faults.append("its tokens need not be service tokens, and others have no accessor")
    if not role.get("allowed_policies"):
        faults.append("it allows no policy, so its tokens cannot issue credentials")
    return faults
