"""The recipe for a Redis service that shares one password with its clients refuses no request."""

from pathlib import Path

import pytest

from tests.docs.pages import blocks, sections
from tests.docs.reader import new_reader, reader
from tests.support.processes import eventually

__all__ = ["new_reader", "reader"]  # fixtures

pytestmark = pytest.mark.backends

FUNCTION, ONCE, ROTATE = blocks(
    sections("docs/how-to/other-backends.md")["One password for Redis and its clients"]
)
_SERVER = 'exec redis-server --requirepass "$(cat /run/secrets/pw)"'
_CLIENT = """\
export REDISCLI_AUTH=$(cat /run/secrets/pw)
while sleep 0.05; do redis-cli set seen 1 >> /data/answers 2>&1; done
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
        secrets=[("redis_password_v1", "pw")],
        networks=["host"],
        Args=["sh", "-c", script],
        Mounts=mounts,
    )
    reader.swarm.wait_running(name, replicas)


def test_three_rotations_refuse_no_request(require, reader):
    require("redis-server")
    reader.swarm.create_secret("redis_password_v1", b"first\n")
    reader.vault.write("secret", "shop/redis_password", password="first\n")
    start(reader, "shop_cache", _SERVER, 1)
    reader.sh(f"{FUNCTION}until redis redis-cli ping </dev/null; do sleep 0.2; done\n{ONCE}")
    start(reader, "shop_api", _CLIENT, 2)
    entry = "redis_password: {kv: {mount: secret, path: shop/redis_password, field: password}}"
    reader.edit("secrets:\n", f"secrets:\n  {entry}\n")
    reader.sh("vault-bridge policy --commands | sh; vault-bridge adopt")
    reader.start_bridge()

    def answers():
        return (reader.folder / "answers").read_text().splitlines()

    def log_in(password):
        return reader.swarm.run("shop_cache", "redis-cli", "auth", password.strip())[0]

    for _ in range(3):
        former = reader.swarm.read("shop_api", "pw")[0]
        reader.sh(FUNCTION + ROTATE)
        assert "WRONGPASS" in log_in(former)
    count = len(answers())
    eventually(lambda: len(answers()) > count + 20)
    assert set(answers()) == {"OK"}
    print(f"{count} requests")

    reader.sh("docker service update --quiet --force shop_cache")
    assert "WRONGPASS" in log_in(former)
    assert log_in(reader.swarm.read("shop_api", "pw")[0]) == "OK\n"
