"""The minimum permissions that the bridge needs in Vault and on the engine."""

from bridge.report.policy.rules import (
    LOOKUP_SELF,
    RENEW_SELF,
    all_bridge_rules,
    credential_issuing_rules,
    custody_hcl,
    custody_policy_name,
    lease_rules,
    login_command,
    login_role_path,
    needed_lease_rules,
    own_token_rules,
    pipeline_hcl,
    pipeline_policy_name,
    policy_hcl,
    setup_commands,
    setup_writes,
    signing_rules,
    source_rules,
    token_role_command,
    token_role_rule,
)

__all__ = [
    "LOOKUP_SELF",
    "RENEW_SELF",
    "all_bridge_rules",
    "commands",
    "credential_issuing_rules",
    "creds_rules",
    "custody_hcl",
    "custody_name",
    "lease_rules",
    "login_command",
    "login_role",
    "needed_lease_rules",
    "own_rules",
    "pipeline_hcl",
    "pipeline_name",
    "policy_hcl",
    "rules_for",
    "rules_of",
    "signing_rules",
    "token_role_command",
    "token_role_rule",
    "writes",
]


# Former names, which are released.
login_role = login_role_path
creds_rules = credential_issuing_rules
commands = setup_commands
custody_name = custody_policy_name
own_rules = own_token_rules
pipeline_name = pipeline_policy_name
rules_for = source_rules
rules_of = all_bridge_rules
writes = setup_writes
