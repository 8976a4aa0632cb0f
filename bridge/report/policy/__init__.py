"""The minimum permissions that the bridge needs in Vault and on the engine."""

from bridge.report.policy.rules import (
    LOOKUP_SELF,
    RENEW_SELF,
    all_bridge_rules,
    credential_issuing_rules,
    custody_hcl,
    lease_rules,
    login_command,
    needed_lease_rules,
    pipeline_hcl,
    policy_hcl,
    signing_rules,
    token_role_command,
    token_role_rule,
)

__all__ = [
    "LOOKUP_SELF",
    "RENEW_SELF",
    "all_bridge_rules",
    "credential_issuing_rules",
    "custody_hcl",
    "lease_rules",
    "login_command",
    "needed_lease_rules",
    "pipeline_hcl",
    "policy_hcl",
    "signing_rules",
    "token_role_command",
    "token_role_rule",
]
