"""Finds the policy rules that existing credentials need after a change of the configuration.

Say that `db` is removed from the configuration while a service still uses its database credential.
The bridge must still be allowed to renew and revoke that lease.

These rules are derived from labels in the swarm, which the bridge itself can write. So that it
cannot widen its own rights, no rule here reads a value, issues a credential or rotates a password.
"""

import re
from collections.abc import Iterator

from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import VaultSettings
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.policy_rule import Rule
from bridge.report.policy.rules import all_bridge_rules, existing_lease_rules
from bridge.sources.kinds import kind_of

_ROLE_PATHS = re.compile(r".+/(roles?|static-roles|issuer)/[^/]+|sys/mounts/.+/tune")
"""The API paths that show the lifetimes of a role or an issuer."""


def still_needed_rules(
    desired: Desired, vault: VaultSettings, swarm: SwarmView
) -> dict[str, tuple[Rule, ...]]:
    """Return the extra policy rules for credentials that an earlier configuration has left behind.

    The bridge must still be allowed to renew and revoke those credentials. Only the rules that the
    policy for the present configuration lacks are returned, by the name of the Docker secret that
    holds the credential.
    """
    granted = {rule.path for rule in all_bridge_rules(desired, vault)}
    configured = {secret.name: secret.source for secret in desired.secrets}
    by_name = {}
    for version in swarm.versions:
        source = version.identity.source
        if version.instance != desired.instance or source.namespace != vault.namespace:
            continue
        if source.leased and configured.get(version.secret) == source:
            continue  # the configuration decides its rules, for example through `revoke`
        needed = _rules_of_credential(version, vault)
        if lacking := tuple(r for r in needed if r.path not in granted and not r.problem):
            by_name[version.docker_name] = lacking
    return by_name


def _rules_of_credential(version: SecretVersion, vault: VaultSettings) -> Iterator[Rule]:
    """Yield the rules to read a valid credential's role, and to renew and revoke it."""
    if version.leased is None or version.leased.gone_at:
        return
    source = version.lease_role or version.identity.source
    for rule in kind_of(source).rules(source):
        reads_role = rule.capabilities == ("read",) and _ROLE_PATHS.fullmatch(rule.path)
        if reads_role or rule.path == f"{source.mount}/revoke":
            yield rule
    if version.lease_role:
        yield from existing_lease_rules(vault)
