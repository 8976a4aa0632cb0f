"""Gives a lab's bridge exactly the policies that it prints."""

from tests.support.lab import Json, Lab


def grant(lab: Lab, **settings: Json) -> None:
    """Write the policies for the secrets that the lab has now, and a token with them.

    Args:
        settings: Further sections below ``vault``.
    """
    name, vault = lab.name("policy"), lab.vault
    lab.settings(
        vault={
            "address": lab.vault_address,
            "auth": {"method": "token", "token_file": str(lab.token_file)},
            "max_rps": 1000,
            "policy": name,
            "custody": {"token_role": name},
            **settings,
        }
    )
    for policy, hcl in lab.json("policy")["policies"].items():
        vault.policy(policy, hcl)
    vault.put(
        f"auth/token/roles/{name}",
        allowed_policies=[f"{name}-custody"],
        orphan=True,
        token_type="service",
        token_no_default_policy=True,
    )
    lab.token_file.write_text(vault.make_token(name, no_default_policy=True, period="1h"))


def labels_of(lab: Lab, secret: str) -> dict[int, dict[str, str]]:
    """Return the labels of each version of a secret, without their prefix."""
    start = lab.name(f"{secret}_v")
    return {
        int(spec["Name"].removeprefix(start)): {
            key.removeprefix("vault-bridge."): value for key, value in spec["Labels"].items()
        }
        for spec in (raw["Spec"] for raw in lab.swarm.call("GET", "/secrets"))
        if spec["Name"].startswith(start)
    }
