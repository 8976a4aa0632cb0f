"""A user who follows pages in a shell, with a fresh Vault and a bridge without the stack."""

from contextlib import ExitStack, closing

import pytest

from tests.docs.pages import bash, instead, tools
from tests.support.forks import ForkCommand
from tests.support.lab import FORKS, ROOT
from tests.support.processes import eventually
from tests.support.requirements import vault_binary
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

_CONFIG = """\
vault:
  address: {address}
  auth: {{method: approle, role_id_file: role_id, secret_id_file: secret_id, secret_id_ttl: 0s}}
  status: {{}}
poll: {{interval: 500ms}}
rollout:
  bake: 1s
secrets:
"""
LOGIN = """
vault-bridge policy --commands | sh
vault read -field=role_id auth/approle/role/swarm-bridge/role-id > role_id
vault write -f -field=secret_id auth/approle/role/swarm-bridge/secret-id > secret_id
"""


class Reader:
    """A user in a folder with a configuration that has one secret, ``session_key``."""

    def __init__(self, exit_stack, folder, swarm):
        self.exit_stack, self.folder, self.swarm = exit_stack, folder, swarm
        self.vault = exit_stack.enter_context(closing(VaultServer(folder / "vault")))
        self.vault.start()
        self.vault.mount_kv("secret")
        self.vault.write("secret", "shop/session", key="first", owner="shop")
        self.config = folder / "bridge.yaml"
        secret = "  session_key: {kv: {mount: secret, path: shop/session, field: key}}\n"
        self.config.write_text(_CONFIG.format(address=self.vault.address) + secret)
        self.environ = {
            "PATH": tools(folder),
            "HOME": str(folder),
            "PYTHONPATH": str(ROOT),
            "BRIDGE_CONFIG": str(self.config),
            "VAULT_ADDR": self.vault.address,
            "VAULT_TOKEN": self.vault.token,
            "DOCKER_HOST": swarm.host,
        }
        (folder / "tools/vault").unlink(missing_ok=True)
        (folder / "tools/vault").symlink_to(vault_binary())
        exit_stack.enter_context(closing(ForkCommand(FORKS, folder / "tools/vault-bridge")))

    def sh(self, script, code=0, **environ):
        """Run commands as for a bridge that runs in a shell, with its files in the folder."""
        script = script.replace("/etc/vault-bridge", str(self.folder))
        script = script.replace("vault-bridge deploy", "vault-bridge check")
        script = f"set -e -o pipefail; exec 2>&1\n{script}"
        return bash(script, self.folder, self.environ | environ, code)

    def security_token(self):
        """Return a token that may write values and wait for them, but not read them."""
        rights = 'path "secret/data/shop/*" { capabilities = ["create", "update", "patch"] }'
        self.vault.policy("security", rights)
        return self.vault.make_token("security", "swarm-bridge-reader")

    def edit(self, old, new):
        self.config.write_text(instead(self.config.read_text(), {old: new}))

    def start_bridge(self):
        with (self.folder / "bridge.log").open("wb") as log:
            process = FORKS.fork(["run"], self.environ, log, log)
        self.exit_stack.callback(process.wait, 30)
        self.exit_stack.callback(process.kill)
        eventually(lambda: '"leads"' in (self.folder / "bridge.log").read_text())


@pytest.fixture
def new_reader(tmp_path, swarm, vault):
    if not isinstance(swarm, PrivateSwarm):
        pytest.skip("a page's names are nobody else's only on a private engine")
    with ExitStack() as exit_stack:
        yield lambda: Reader(exit_stack, tmp_path, swarm)
    swarm.remove("")
    for stack in ("mail_", "web_", "shop_"):
        eventually(lambda stack=stack: swarm.remove_networks(stack))


@pytest.fixture
def reader(new_reader):
    reader = new_reader()
    reader.sh(LOGIN)
    return reader
