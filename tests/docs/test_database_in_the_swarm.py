"""The page on a database in the swarm, with a real PostgreSQL as a service and Vault outside."""

import json
import shlex
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.docs.pages import bash, blocks, for_a_test, instead, sections, steps, tools, yaml_blocks
from tests.support.processes import eventually
from tests.support.requirements import postgres_programs
from tests.support.swarm import IMAGE, PrivateSwarm

pytestmark = [pytest.mark.delivery, pytest.mark.acceptance]

PAGE = "docs/how-to/database-in-the-swarm.md"

# As the official image does, this reads the password only for an empty data directory.
_POSTGRES = """
mkdir -p $$PGDATA && chown nobody $$PGDATA && chmod go+x /var /var/lib /var/lib/postgresql
run="/usr/bin/setpriv --reuid=nobody --regid=65534 --clear-groups"
if [ ! -s $$PGDATA/PG_VERSION ]; then
  $$run initdb -U postgres --no-sync --no-locale --auth=md5 --pwfile=$$POSTGRES_PASSWORD_FILE
  echo "host all all all md5" >> $$PGDATA/pg_hba.conf
fi
exec $$run postgres -k /dev/shm -h '*' -F
"""
_CONFIG = """\
vault: {address: "http://127.0.0.1:8200", auth: {method: token, token_file: token}}
rollout: {bake: 1s}
secrets:
  db_password: {kv: {mount: secret, path: shop/db, field: password}, alias: true}
"""


def _stack():
    system = [path for path in ("/usr", "/lib", "/lib64", "/etc/passwd") if Path(path).exists()]
    quick = {"endpoint_mode": "dnsrr", "update_config": {"monitor": "1s"}}
    shared = {"image": IMAGE, "secrets": ["db_password"], "stop_signal": "SIGINT", "deploy": quick}
    database = {
        "command": ["sh", "-ec", _POSTGRES],
        "volumes": ["db:/var/lib/postgresql/data", *(f"{path}:{path}:ro" for path in system)],
        "environment": {
            "PATH": f"{postgres_programs()}:/bin",
            "PGDATA": "/var/lib/postgresql/data",
            "PGHOST": "/dev/shm",
            "POSTGRES_PASSWORD_FILE": "/run/secrets/db_password",
        },
    }
    application = {"command": ["sleep", "1d"], "stop_grace_period": "0s"}
    return {
        "services": {"db": shared | database, "api": shared | application},
        "volumes": {"db": {}},
        "secrets": {"db_password": {"external": True}},
    }


def _merged(stack, edit):
    if not (isinstance(stack, dict) and isinstance(edit, dict)):
        return edit
    return stack | {key: _merged(stack.get(key), value) for key, value in edit.items()}


@pytest.fixture
def sh(swarm, tmp_path):
    """Return a shell on the engine's node, on which a Vault runs too."""
    if not isinstance(swarm, PrivateSwarm):
        pytest.skip("a page's names are nobody else's only on a private engine")
    environ = {"PATH": tools(tmp_path), "HOME": str(tmp_path), "DOCKER_HOST": swarm.host}
    environ |= {"VAULT_ADDR": "http://127.0.0.1:8200", "VAULT_TOKEN": "root"}
    environ["BRIDGE_CONFIG"] = str(tmp_path / "bridge.yaml")
    server = [*swarm.in_own_network(), "vault", "server", "-dev", "-dev-root-token-id=root"]

    def run(script, code=0):
        script = f"set -e -o pipefail; exec 2>&1\n{for_a_test(script)}"
        command = shlex.join([*swarm.in_own_network(), "bash", "-c", script])
        return bash(command, tmp_path, environ, code)

    with subprocess.Popen(server, env=environ, stdout=subprocess.DEVNULL) as vault:
        try:
            yield run
        finally:
            vault.kill()
    swarm.remove("")
    for network in ("shop_", "data"):
        eventually(lambda network=network: swarm.remove_networks(network))


def test_the_database_gets_its_own_secret_and_vault_creates_its_users(sh, swarm, tmp_path):
    page = sections(PAGE)
    own_secret, _, reach = (page[title] for title in steps(PAGE))
    copy, deploy = blocks(own_secret)
    function = copy.splitlines()[0]

    def sql(password, statement="select 'in'"):
        login = f"env PGPASSWORD={password} psql -h {swarm.ADDRESS} -U postgres -d postgres"
        return sh(f"{login} -Atc {json.dumps(statement)} || true").strip()

    (tmp_path / "token").write_text("root")
    (tmp_path / "bridge.yaml").write_text(_CONFIG)
    (tmp_path / "shop.yml").write_text(yaml.safe_dump(_stack()))
    sh("until vault kv put secret/shop/db password=first; do sleep 0.5; done; vault-bridge sync")
    sh(f"{deploy}{function}\nuntil db pg_isready </dev/null; do sleep 1; done")
    sh("vault kv put secret/shop/db password=second")
    assert "RestartUnsafe" in sh("vault-bridge sync", 3)

    edited = _merged(_stack(), yaml.safe_load(*yaml_blocks(own_secret)))
    (tmp_path / "shop.yml").write_text(yaml.safe_dump(edited))
    sh(instead(copy, {" --opt encrypted": ""}) + deploy)  # not every kernel has IPsec
    eventually(lambda: sql("first") == "in")
    (task,) = swarm.tasks("shop_db")
    assert "RestartUnsafe" in sh("vault-bridge sync", 3)
    sh("vault-bridge approve db_password; vault-bridge sync")
    sh("vault kv put secret/shop/db password=third; vault-bridge sync")
    assert swarm.read("shop_api", "db_password") == ["third"]
    assert [each["ID"] for each in swarm.tasks("shop_db")] == [task["ID"]]

    sql("first", "create user app")
    sql("first", "create database shop owner app")
    sh(instead(*blocks(reach), {"manager-1": swarm.ADDRESS}))
    assert "by password at" in sh("sh setup.sh")

    (change,) = blocks(page["Change the administrator's password"])
    new = sh(f"{function}\n{change}echo $new").split()[-1]
    assert (sql(new), "authentication failed" in sql("first")) == ("in", True)
