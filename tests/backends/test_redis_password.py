"""The recipe for a Redis service that shares one password with its clients refuses no request."""

import subprocess
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from tests.docs.pages import bash, blocks, sections
from tests.docs.reader import new_reader, reader
from tests.support.company import MOUNT, documented_rights
from tests.support.processes import eventually
from tests.support.relay import Relay

__all__ = ["new_reader", "reader"]  # fixtures

pytestmark = pytest.mark.backends

FUNCTIONS, ONCE, MAKE, ALLOW, WRITE, DROP = blocks(
    sections("docs/how-to/other-backends.md")["One password for Redis and its clients"]
)
_SERVER = 'exec redis-server --requirepass "$(cat /run/secrets/redis_password)"'
_CLIENT = """\
export REDISCLI_AUTH=$(cat /run/secrets/redis_password)
while sleep 0.2; do redis-cli set seen 1 >> /data/answers 2>&1; done
"""
_ENTRY = """\
  redis_password:
    kv: {mount: secret, path: shop/redis_password, field: password}
    precheck: redis://127.0.0.1:6379
"""


def start(reader, name, script, replicas):
    """Run this machine's Redis programs, on the loopback of the private engine's network."""
    folders = [folder for folder in ("/usr", "/lib", "/lib64") if Path(folder).exists()]
    mounts = [{"Type": "bind", "Source": f, "Target": f, "ReadOnly": True} for f in folders]
    mounts.append({"Type": "bind", "Source": str(reader.folder), "Target": "/data"})
    reader.swarm.create_service(
        name,
        replicas=replicas,
        command=["env"],
        secrets=[("redis_password_v1", "redis_password")],
        networks=["host"],
        Args=["sh", "-c", script],
        Mounts=mounts,
    )
    reader.swarm.wait_running(name, replicas)


def start_bridge_beside_redis(reader):
    port = urlsplit(reader.vault.address).port
    reader.exit_stack.enter_context(closing(Relay(reader.swarm.namespace, "127.0.0.1", port)))
    (reader.folder / "tools/vault-bridge").unlink()  # it forks in this process's network
    command, log = [*reader.swarm.in_own_network(), "vault-bridge", "run"], reader.folder / "log"
    with log.open("wb") as output:
        bridge = subprocess.Popen(command, env=reader.environ, stdout=output, stderr=output)
    reader.exit_stack.callback(bridge.wait, 30)
    reader.exit_stack.callback(bridge.kill)
    eventually(lambda: '"leads"' in log.read_text())


def token_of_the_security_team(vault):
    rules = (
        f'path "{path.replace(MOUNT, "secret")}" {{ capabilities = {rights} }}'.replace("'", '"')
        for path, rights in documented_rights("The security team").items()
    )
    vault.policy("security", "\n".join(rules))
    policies = {"policies": ["security", "swarm-bridge-reader"]}
    return vault.call("POST", "auth/token/create", policies)["auth"]["client_token"]


def test_each_role_does_its_part_even_after_a_write_that_redis_never_got(require, reader):
    require("redis-server")
    reader.swarm.create_secret("redis_password_v1", b"first\n")
    reader.vault.write("secret", "shop/redis_password", password="first\n")

    def operator(script, **variables):
        return reader.sh(FUNCTIONS + script, VAULT_TOKEN="none", **variables)

    def security(script, code=0, **variables):
        own = {"VAULT_TOKEN": token, "DOCKER_HOST": "unix:///nowhere", **variables}
        return bash(f"exec 2>&1\n{script}", reader.folder, reader.environ | own, code)

    def answers():
        return (reader.folder / "answers").read_text().splitlines()

    def log_in(password):
        return reader.swarm.run("shop_cache", "redis-cli", "auth", password.strip())[0]

    start(reader, "shop_cache", _SERVER, 1)
    eventually(lambda: log_in("first") == "OK\n")
    operator(ONCE)
    start(reader, "shop_api", _CLIENT, 2)
    reader.edit("secrets:\n", f"secrets:\n{_ENTRY}")
    reader.sh("vault-bridge policy --commands | sh; vault-bridge adopt")
    token = token_of_the_security_team(reader.vault)
    start_bridge_beside_redis(reader)

    former = "first"
    for is_forgotten in (False, True):
        if is_forgotten:
            assert "PrecheckFailed" in security(MAKE + WRITE, 3)
        digest, new = security(f"{MAKE}echo $new").split()
        operator(ALLOW, hash=digest)
        assert "may be revoked" in security(WRITE, new=new)
        operator(DROP, hash=digest)
        assert "WRONGPASS" in log_in(former)
        former = new
    count = len(answers())
    eventually(lambda: len(answers()) > count + 5)
    assert set(answers()) == {"OK"}
    print(f"{count} requests")

    reader.sh("docker service update --quiet --force shop_cache")
    assert "WRONGPASS" in log_in("first")
    assert log_in(reader.swarm.read("shop_api", "redis_password")[0]) == "OK\n"
    operator("acl SAVE")
