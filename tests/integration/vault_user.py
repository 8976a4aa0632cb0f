"""Commands of a user who has only Vault."""

import json

from tests.docs.pages import bash, tools


def as_user(lab, script, code=0):
    """Run a script with Vault's address and token, and nothing of Docker or the configuration."""
    environ = {"PATH": tools(lab.folder), "HOME": str(lab.folder), "DOCKER_HOST": "unix:///none"}
    environ |= {"VAULT_ADDR": lab.vault.address, "VAULT_TOKEN": lab.vault.token}
    output = bash(script, lab.folder, environ, code)
    print(f"$ {script}\n{output}")
    return output


def with_status(lab):
    auth = {"method": "token", "token_file": str(lab.token_file)}
    vault = lab.vault_settings() or {"address": lab.vault_address, "auth": auth}
    lab.settings(vault=vault | {"status": {"mount": lab.mount}})


def wait(lab, path, *flags, code=0):
    command = f"vault-bridge wait {lab.mount}/{path} --status {lab.mount}/bridge-status"
    return as_user(lab, f"{command} --until unused --timeout 200s {' '.join(flags)}", code)


def row(lab):
    """Return the first row of `list`; empty if there is none yet."""
    login = {"VAULT_ADDR": lab.vault.address, "VAULT_TOKEN": lab.vault.token}
    result = lab.run("list", "--status", f"{lab.mount}/bridge-status", "--json", code=None, **login)
    return next(iter(json.loads(result.stdout or "{}").get("secrets", ())), {})


def with_status_rights(lab):
    with_status(lab)
    return lab.json("policy")["policies"]["swarm-bridge"].replace(
        "role/swarm-bridge/", "role/bridge/"
    )
