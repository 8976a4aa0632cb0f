"""The blocks of the page on leaked credentials."""

from tests.docs.pages import blocks, sections

PAGE = "docs/how-to/a-credential-leaked.md"
PROOF = "Prove that a KV value is refused"

COMMANDS = {
    "window": ("If the rollout is delayed", "--outside-windows"),
    "value: write": ("A value in KV", "vault kv patch"),
    "value: destroy": (PROOF, "vault kv destroy"),
    "value: retry": (PROOF, "vault-bridge retry"),
    "value: status": (PROOF, "vault-bridge status"),
    "value: report": (PROOF, "vault-bridge evidence"),
    "dynamic: rotate_on": ("A dynamic role", "vault kv put"),
    "dynamic: now": ("A dynamic role", "--now"),
    "dynamic: leases": ("A dynamic role", "vault list"),
    "dynamic: label": ("A dynamic role", "docker secret inspect"),
    "dynamic: revoke": ("A dynamic role", "${lease:?}"),
    "dynamic: first": ("A dynamic role", "--revoke-first"),
    "dynamic: all": ("A dynamic role", "-prefix"),
    "dynamic: proof": ("A dynamic role", 'vault lease lookup "$lease"'),
    "static: role": ("A static pair", "-field=username"),
    "static: rotate_on": ("A static pair", "vault kv put"),
    "static: rotate": ("A static pair", "rotate-role"),
    "pipeline: lease": ("A lease that a pipeline wrote", "vault kv get"),
    "pipeline: revoke": ("A lease that a pipeline wrote", "vault lease revoke"),
    "own: tokens": ("The bridge's own credential", "auth/token/accessors"),
}
"""Each command block's section, and a text that is unique to the block there."""


def leak_block(name: str) -> str:
    title, marker = COMMANDS[name]
    (matching,) = [block for block in blocks(sections(PAGE)[title]) if marker in block]
    return matching
