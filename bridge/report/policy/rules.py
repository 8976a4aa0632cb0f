"""Derives the minimal Vault policy for a configuration, as HCL and as commands."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from bridge import encode
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import CUSTODY, PIPELINE, VaultSettings
from bridge.model.vault.policy_rule import CAPABILITIES, Rule, keep_folders_listable
from bridge.model.versions.source import Source
from bridge.report.policy.hcl import VaultWrite, policy_text, split_into_policies
from bridge.report.vault_status.rules import (
    request_reader_rules,
    requester_rules,
    status_reader_rules,
    status_writer_rules,
)
from bridge.sources.kinds import kind_of
from bridge.sources.units import group_into_read_units

_TOKEN_ROLE = {
    "orphan": "true",
    "renewable": "true",
    "token_type": "service",
    "token_no_default_policy": "true",
}

LOOKUP_SELF = Rule("auth/token/lookup-self", ("read",), "check whether the token is valid")
REVOKE_SELF = Rule("auth/token/revoke-self", ("update",), "revoke a command's token when it exits")
RENEW_SELF = Rule("auth/token/renew-self", ("update",), "keep the bridge's token alive")


def custody_policy_name(vault: VaultSettings) -> str:
    """Return the name of the policy of custody tokens."""
    return f"{vault.policy}-{CUSTODY}"


def pipeline_policy_name(vault: VaultSettings) -> str:
    """Return the name of the policy for a CI pipeline that writes leased credentials to KV."""
    return f"{vault.policy}-{PIPELINE}"


def own_token_rules(vault: VaultSettings, role: str = "") -> tuple[Rule, ...]:
    """Return the policy rules that let the bridge inspect, renew and revoke its own token.

    Vault's ``default`` policy grants these rights too, but the bridge's role may lack that policy.

    With AppRole, a last rule allows the lookup of the bridge's secret id. The ``default`` policy
    does not grant that.

    Args:
        role: Name of the AppRole that the bridge has logged in as, if it is known.
    """
    rules: tuple[Rule, ...] = (LOOKUP_SELF, RENEW_SELF, CAPABILITIES)
    if vault.auth.logs_in:
        rules += (REVOKE_SELF,)
    if vault.auth.secret_id:
        path = f"auth/{vault.auth.mount}/role/{role or vault.policy}/secret-id/lookup"
        why = "let `vault-bridge status` show when the bridge's secret id expires"
        rules += (Rule(path, ("update",), why),)
    return rules


def source_rules(source: Source) -> tuple[Rule, ...]:
    """Return the policy rules that the bridge needs for a source.

    The first rule alone is enough to read the source's versions.
    """
    rules = kind_of(source).rules(source)
    if "*" in str(source):
        return rules
    # No configured name has a `*`, so the source type added it as a glob, as for a tree.
    return tuple(replace(rule, glob=True) if rule.path.endswith("*") else rule for rule in rules)


_CREATE = "auth/token/create/"


def lease_rules(vault: VaultSettings) -> tuple[Rule, ...]:
    """Return the policy rules for managing leases and their custody tokens."""
    create: tuple[Rule, ...] = ()
    if vault.custody:
        path = f"{_CREATE}{vault.custody.token_role}"
        create = (Rule(path, ("update",), "create a custody token for each credential"),)
    return (
        *create,
        Rule("auth/token/lookup-accessor", ("update",), "see whether a custody token is valid"),
        Rule("auth/token/renew-accessor", ("update",), "renew a custody token"),
        Rule("auth/token/revoke-accessor", ("update",), "revoke a custody token"),
        Rule("sys/leases/lookup", ("update",), "see whether a credential is valid"),
        Rule("sys/leases/renew", ("update",), "renew or shorten a lease"),
        Rule("sys/leases/revoke", ("update",), "revoke a credential at once"),
    )


def signing_rules(vault: VaultSettings) -> tuple[Rule, ...]:
    """Return the policy rules for signing the audit evidence; none without a transit key."""
    key = vault.transit
    if key is None:
        return ()
    return (
        Rule(f"{key.mount}/sign/{key.key}", ("update",), "sign the evidence"),
        Rule(f"{key.mount}/verify/{key.key}", ("update",), "let `vault-bridge evidence` verify it"),
    )


def trigger_rules(vault: VaultSettings) -> tuple[Rule, ...]:
    """Return the policy rule for reading the KV path in ``poll.trigger``; none if that is unset."""
    if vault.trigger is None:
        return ()
    path = f"{vault.trigger.mount}/data/{vault.trigger.path}"
    return (Rule(path, ("read",), "read the poll trigger"),)


_TOKEN_TUNING = Rule(
    "sys/mounts/auth/token/tune", ("read",), "let `vault-bridge check` read how long tokens last"
)


def token_role_rule(vault: VaultSettings) -> Rule | None:
    """Return the policy rule that lets ``vault-bridge check`` read the custody token role.

    That is the token role in Vault from which custody tokens are created. The result is None if
    custody tokens are not used.
    """
    if vault.custody is None:
        return None
    return Rule(
        custody_token_role_write(vault).path,
        ("read",),
        "let `vault-bridge check` read the token role",
    )


def custody_token_role_write(vault: VaultSettings) -> VaultWrite:
    """Return the write that creates the custody token role."""
    assert vault.custody  # noqa: S101 - there is a token role only where it is configured
    path = f"auth/token/roles/{vault.custody.token_role}"
    return VaultWrite.of(path, allowed_policies=custody_policy_name(vault), **_TOKEN_ROLE)


def token_role_command(vault: VaultSettings) -> str:
    """Return the command that creates the custody token role."""
    return custody_token_role_write(vault).command


def needed_lease_rules(desired: Desired, vault: VaultSettings) -> tuple[Rule, ...]:
    """Return the policy rules for managing a configuration's leases; empty if it has none.

    The right to create custody tokens is included only if the bridge issues credentials itself. It
    is left out if all leased credentials come from a CI pipeline that writes them to KV.
    """
    if credential_issuing_rules(desired):
        return lease_rules(vault)
    if not any(secret.content.lease for secret in desired.secrets):
        return ()
    return existing_lease_rules(vault)


def existing_lease_rules(vault: VaultSettings) -> tuple[Rule, ...]:
    """Return the rules for renewing and revoking leases that exist already."""
    return tuple(rule for rule in lease_rules(vault) if not rule.path.startswith(_CREATE))


def credential_issuing_rules(desired: Desired) -> tuple[Rule, ...]:
    """Return the policy rules that a custody token needs to issue the configured credentials."""
    sources = dict.fromkeys(secret.source for secret in desired.secrets)
    return tuple(rule for source in sources for rule in kind_of(source).custody_rules(source))


def all_bridge_rules(
    desired: Desired, vault: VaultSettings, kept: Sequence[Rule] = ()
) -> tuple[Rule, ...]:
    """Return all policy rules that the bridge's token needs, without duplicates.

    Args:
        kept: Further rules, which existing credentials from an earlier configuration still need.
    """
    secrets = {secret.source for secret in desired.secrets}
    secrets.update(tree.folder for tree in desired.trees)
    rules: list[Rule] = []
    for source in desired.sources:
        only_versions = not (source in secrets or source.leased)  # a path of ``rotate_on``
        rules += source_rules(source)[: 1 if only_versions else None]
    for source in desired.sources:
        outline = kind_of(source).outline_rule(source) if source in secrets else None
        rules += (outline,) if outline else ()
    folders = {
        unit.folder: kind_of(unit.sources[0]) for unit in group_into_read_units(desired.sources)
    }
    for folder, kind in folders.items():
        rules += kind.folder_rules(folder) if folder else ()
    rules += trigger_rules(vault)
    rules += request_reader_rules(desired.instance, vault)
    leases = needed_lease_rules(desired, vault)
    rules += (*leases, *kept)
    rules += () if vault.custody else credential_issuing_rules(desired)
    role = token_role_rule(vault) if leases else None
    rules += (role, _TOKEN_TUNING) if role else ()
    rules += (*status_writer_rules(desired, vault), *signing_rules(vault), *own_token_rules(vault))
    return keep_folders_listable(dict.fromkeys(rules))


def bridge_token_policies(
    desired: Desired, vault: VaultSettings, kept: Sequence[Rule] = ()
) -> dict[str, str]:
    """Return the HCL of the policies for the bridge's token, by policy name.

    There is one policy, unless it is too large for Vault and must be split. Raises
    ``InexpressiblePolicy``.
    """
    rules = all_bridge_rules(desired, vault, kept)
    parts = split_into_policies(rules)
    if len(parts) > 1:
        # A token from before the split has only the first part. It must still keep leases alive.
        vital = {*own_token_rules(vault), *lease_rules(vault), *signing_rules(vault), *kept}
        vital.update(
            credential_issuing_rules(desired),
            *(source_rules(s) for s in desired.sources if s.leased),
        )
        parts = split_into_policies(tuple(sorted(rules, key=lambda rule: rule not in vital)))
    return _policy_texts_by_name(
        vault.policy, parts, lambda name: _policy_header_lines(desired, vault, name)
    )


READER_TITLE = "reading the status: the policy"
"""The words by which the setup script recognises a reader's policy that the bridge has printed."""


def reader_policies(desired: Desired, vault: VaultSettings) -> dict[str, str]:
    """Return the HCL of the policies for reading the status in Vault, by policy name.

    A policy that is too large for Vault is split. The result is empty without ``vault.status``.
    """

    def header(name: str) -> list[str]:
        return [
            f"For `vault-bridge list`, `wait` and {READER_TITLE} {name}.",
            "Vault applies only the most specific path. A token that also has secret/* would lose",
            "its other capabilities on these paths, and does not need this policy.",
        ]

    rules = status_reader_rules(desired, vault)
    return (
        _policy_texts_by_name(f"{vault.policy}-reader", split_into_policies(rules), header)
        if rules
        else {}
    )


def requester_policies(desired: Desired, vault: VaultSettings) -> dict[str, str]:
    """Return the HCL of the policy for people who write requests to Vault, by policy name.

    The result is empty if ``vault.requests`` is not set.
    """
    name, rules = f"{vault.policy}-requester", requester_rules(desired.instance, vault)
    header = [
        f"For requests to the instance {desired.instance}: the policy {name}.",
        "It allows all four commands, for all of the instance's secrets.",
    ]
    return {name: policy_text(header, rules)} if rules else {}


def _policy_texts_by_name(
    first: str, parts: list[list[Rule]], header: Callable[[str], list[str]]
) -> dict[str, str]:
    names = [first, *(f"{first}.part-{n}" for n in range(2, len(parts) + 1))]
    return {name: policy_text(header(name), part) for name, part in zip(names, parts, strict=True)}


def policies(desired: Desired, vault: VaultSettings, kept: Sequence[Rule] = ()) -> dict[str, str]:
    """Return the HCL of the policies for the bridge's token and for custody tokens, by name."""
    custody = custody_hcl(desired, vault)
    return bridge_token_policies(desired, vault, kept) | (
        {custody_policy_name(vault): custody} if custody else {}
    )


def _policy_header_lines(desired: Desired, vault: VaultSettings, name: str) -> list[str]:
    namespaces = sorted({source.namespace for source in desired.sources if source.namespace})
    return [
        f"The policy {name}: the minimum that vault-bridge needs for this configuration.",
        *(f"Write it in the namespace {namespace}." for namespace in namespaces),
        "`vault-bridge policy --commands` prints the commands that write it to Vault.",
        *(["`vault-bridge policy --reader` is for reading the status."] if vault.status else []),
        *(["`vault-bridge policy --requester` is for writing requests."] if vault.requests else []),
    ]


def custody_hcl(desired: Desired, vault: VaultSettings) -> str:
    """Return the HCL of the policy for custody tokens; empty if no such tokens are used.

    The policy is also for the custody tokens of a CI pipeline that writes leased credentials to KV.
    """
    pipelines = (s.content.lease.role for s in desired.secrets if s.content.lease)
    pipeline_rules = (rule for role in pipelines for rule in kind_of(role).custody_rules(role))
    rules = dict.fromkeys((*credential_issuing_rules(desired), *pipeline_rules))
    if not rules or not vault.custody:
        return ""
    head = (
        f"The policy {custody_policy_name(vault)}, for custody tokens. Attach it to no other token."
    )
    return policy_text([head], rules)


def pipeline_hcl(desired: Desired, vault: VaultSettings) -> str:
    """Return the HCL of the policy for a CI pipeline that writes leased credentials to KV.

    The pipeline can neither read the KV path nor create a credential with its own token: it must
    create a custody token for each credential.

    The result is empty if no secret gets its credential from a pipeline, or if custody tokens are
    not used.
    """
    leased = [secret for secret in desired.secrets if secret.content.lease]
    if not leased or vault.custody is None:
        return ""
    sources = dict.fromkeys(secret.source for secret in leased)
    rules = (
        Rule(f"{_CREATE}{vault.custody.token_role}", ("update",), "create a custody token"),
        *(rule for source in sources for rule in kind_of(source).writer_rules(source)),
    )
    name = pipeline_policy_name(vault)
    commands = (
        f"vault-bridge policy --pipeline | vault policy write {name} -",
        *_custody_token_setup_commands(vault),
    )
    metas = (f"-metadata=bridge={desired.instance} -metadata=secret={s.name}" for s in leased)
    create = encode.shell("vault", "token", "create", f"-role={vault.custody.token_role}")
    head = [
        f"The policy {name}, for a pipeline that writes leased credentials to KV.",
        *(f"  {command}" for command in commands),
        f"The pipeline creates custody tokens with `{create}` and",
        *metas,
    ]
    return policy_text(head, rules)


def setup_commands(
    desired: Desired, vault: VaultSettings, kept: Sequence[Rule] = ()
) -> tuple[str, ...]:
    """Return the shell commands that write the bridge's policies, and create its role or token."""
    names = list(bridge_token_policies(desired, vault, kept))
    first = (
        f"vault-bridge policy{f' --part {n}' if names[1:] else ''} | vault policy write {name} -"
        for n, name in enumerate(names, 1)
    )
    custody = (
        _custody_token_setup_commands(vault)
        if vault.custody and credential_issuing_rules(desired)
        else ()
    )
    login = (*enable_approle_commands(vault), login_command(desired, vault, kept))
    return *namespace_commands(vault), *first, *custody, *login


def enable_approle_commands(vault: VaultSettings) -> tuple[str, ...]:
    """Return the shell command that enables AppRole if Vault lacks it; none for other logins."""
    if not vault.auth.secret_id:
        return ()
    mount = vault.auth.mount
    # Most administrators may list the auth methods, and only some may read a single one.
    listed = encode.shell("vault", "read", f"-field={mount}/", "sys/auth")
    readable = encode.shell("vault", "read", f"sys/auth/{mount}")
    enable = encode.shell("vault", "auth", "enable", f"-path={mount}", "approle")
    return (f"{{ {listed} || {readable}; }} >/dev/null 2>&1 || {enable}",)


def namespace_commands(vault: VaultSettings) -> tuple[str, ...]:
    """Return the commands that select the bridge's namespace; none if it has none."""
    if not vault.namespace:
        return ()
    # `bao`, also under the name `vault`, prefers a variable of its own that may be set.
    namespace = encode.shell(vault.namespace)
    return f"export VAULT_NAMESPACE={namespace}", f"export BAO_NAMESPACE={namespace}"


def _custody_token_setup_commands(vault: VaultSettings) -> tuple[str, str]:
    policy = f"vault-bridge policy --custody | vault policy write {custody_policy_name(vault)} -"
    return policy, token_role_command(vault)


def setup_writes(desired: Desired, vault: VaultSettings) -> tuple[VaultWrite, ...]:
    """Return the Vault writes that ``setup_commands`` performs, in order.

    With AppRole they include the auth mount and the bridge's role. The roles of other login methods
    are not included, since the configuration does not define who may use them.
    """
    by_name = policies(desired, vault)
    vault_writes = [
        VaultWrite.of(f"sys/policies/acl/{name}", policy=hcl) for name, hcl in by_name.items()
    ]
    if vault.custody and credential_issuing_rules(desired):
        vault_writes.append(custody_token_role_write(vault))
    if vault.auth.secret_id:
        vault_writes.append(VaultWrite.of(f"sys/auth/{vault.auth.mount}", type=vault.auth.key))
        vault_writes.append(login_role_write(desired, vault))
    return tuple(vault_writes)


_PERIOD_WITH_LEASES = "168h"
"""Period of a token that owns or renews leases: it must outlast a weekend without Vault."""


def login_role_path(vault: VaultSettings) -> str:
    """Return the API path of the role that the bridge logs in as; empty with a token file."""
    return vault.auth.role_path(vault.policy)


def _login_role_fields(
    desired: Desired, vault: VaultSettings, kept: Sequence[Rule] = ()
) -> dict[str, str]:
    """Return the fields of the Vault role that the bridge logs in as, for any auth method."""
    # Without a custody token role, the bridge's own logins own the leases and must not expire.
    is_periodic = bool(credential_issuing_rules(desired)) and vault.custody is None
    return {
        "token_policies": ",".join(bridge_token_policies(desired, vault, kept)),
        "token_no_default_policy": "true",
        "token_type": "service",
        **({"token_period": _PERIOD_WITH_LEASES} if is_periodic else {"token_ttl": "20m"}),
        **vault.auth.role_fields,
    }


def login_command(desired: Desired, vault: VaultSettings, kept: Sequence[Rule] = ()) -> str:
    """Return the ``vault`` command that creates the role that the bridge logs in as.

    If the bridge uses a token file, the command creates a token instead.
    """
    fields = _login_role_fields(desired, vault, kept)
    if not vault.auth.logs_in:
        policy_flags = " ".join(f"-policy={name}" for name in fields["token_policies"].split(","))
        period = _PERIOD_WITH_LEASES if credential_issuing_rules(desired) else "24h"
        return f"vault token create {policy_flags} -no-default-policy -orphan -period={period}"
    return login_role_write(desired, vault, kept).command


def login_role_write(
    desired: Desired, vault: VaultSettings, kept: Sequence[Rule] = ()
) -> VaultWrite:
    """Return the write that creates the role that the bridge logs in as."""
    return VaultWrite.of(login_role_path(vault), **_login_role_fields(desired, vault, kept))
