"""The bridge's policy, for tests that write it to Vault or search it."""

from bridge.report.policy.rules import bridge_token_policies


def policy_hcl(desired, vault):
    """Return the policy as one text, even if it has several parts."""
    return "".join(bridge_token_policies(desired, vault).values())
