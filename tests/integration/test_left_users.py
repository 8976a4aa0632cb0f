"""No database user stays behind unreported, and no output promises a time that is not known."""

import json
import re
import time
from contextlib import closing

import pytest
from psycopg.sql import SQL, Identifier

from bridge.model.text.times import parse_seconds
from tests.support.database import Database
from tests.support.granted import grant
from tests.support.lab import Lab
from tests.support.postgres import Postgres
from tests.support.processes import eventually
from tests.support.vault import VaultServer


def _start(lab, database):
    """Run a bridge until a service has the first credential of the manual's role."""
    database.role("app", default_ttl="168h", max_ttl="720h")
    lab.service("api", replicas=1)
    lease = {"grace": "1s", "rotate_on": {"mount": lab.mount, "path": "rotate"}}
    lab.leased("db", {"api": {}}, {"mount": database.mount, "role": "app"}, lease=lease)
    grant(lab, status={"mount": lab.mount})
    lab.start().wait_for("good")


def _wait(lab, *options, code):
    login = {"VAULT_ADDR": lab.vault.address, "VAULT_TOKEN": lab.vault.token}
    return lab.cli("wait", f"{lab.mount}/rotate", *options, code=code, **login)


def _reason(lab):
    return lab.json("status", code=None)["secrets"][0]["reason"]


def test_a_user_on_the_former_server_is_reported_until_it_is_dropped(lab, database, run_directory):
    _start(lab, database)
    (former,) = database.users()
    (lease,) = database.leases("app")
    with closing(Postgres(run_directory / "moved")) as second:
        second.start()
        second.execute(SQL("create role {}").format(Identifier(database.owner)))
        admin = SQL("create role {} login superuser password 'moved'")
        second.execute(admin.format(Identifier(database.admin)))
        lab.vault.put(
            f"{database.mount}/config/second",
            plugin_name="postgresql-database-plugin",
            allowed_roles="*",
            connection_url=f"postgresql://{database.admin}:moved@{second.host}:{second.port}/postgres",
        )
        lab.vault.put(f"{database.mount}/roles/app", db_name="second")
        assert former in lab.cli("check")
        lab.vault.write(lab.mount, "rotate", why="moved")
        _wait(lab, "--until", "unused", code=3)
        eventually(lambda: lease not in database.leases("app"))
        assert database.users() == {former}
        _wait(lab, "--until", "unused", code=3)
        assert _reason(lab) == "RevocationFailed"
        said = lab.cli("status", lab.name("db"), code=None)
        assert former in said
        assert f"docker secret rm {lab.name('db_v1')}" in said

        database.drop(former)
        lab.swarm.call("DELETE", f"/secrets/{lab.name('db_v1')}")
        eventually(lambda: _reason(lab) == "UpToDate")
        _wait(lab, "--until", "unused", code=0)


def test_while_vault_cannot_log_in_the_lease_is_the_deadline(lab, database, postgres):
    _start(lab, database)
    postgres.execute(SQL("alter role {} password 'other'").format(Identifier(database.admin)))
    sessions = "select pg_terminate_backend(pid) from pg_stat_activity where usename = %s"
    postgres.rows(sessions, database.admin)
    lab.vault.write(lab.mount, "rotate", why="due")
    for _ in range(2):  # before and after the renewal that shows it
        said = _wait(lab, code=3)
        latest = max(map(parse_seconds, re.findall(r"\d{4}-[\d-]+T[\d:]+Z", said)))
        assert (latest - time.time()) / 3600 == pytest.approx(168, abs=1)
        eventually(lambda: "is not renewed" in json.dumps(lab.json("plan", code=None)))


@pytest.mark.parametrize("kind", ["database", "leased"])
def test_a_role_in_another_namespace_issues_nothing(lab, postgres, kind):
    if not lab.vault.has_namespaces():
        pytest.skip("this server has no namespaces")
    team = lab.name("team")
    lab.vault.put(f"sys/namespaces/{team}")
    with closing(Database(_Namespace(lab.vault, team), postgres, lab.prefix)) as database:
        database.role("app")
        mount = f"{team}/{database.mount}"
        sources = {
            "database": {"mount": mount, "role": "app"},
            "leased": {"path": f"{mount}/creds/app"},
        }
        lab.issued("db", {}, format="json", **{kind: sources[kind]})
        grant(lab)
        assert "`vault.namespace`" in lab.cli("check", code=3)
        assert "VaultRefused" in lab.cli("sync", code=3)
        assert not database.users()


class _Namespace:
    """The calls of ``Database``, in a namespace."""

    def __init__(self, vault, name):
        self._vault = vault
        self._name = name

    def put(self, path, **body):
        return self._vault.put(f"{self._name}/{path}", **body)

    def unmount(self, mount):
        self._vault.call("DELETE", f"{self._name}/sys/mounts/{mount}")


def test_a_mount_with_a_slash_is_no_namespace(lab, database):
    database.role("app")
    mount = f"{lab.name('team')}/database"
    lab.vault.put("sys/remount", **{"from": database.mount, "to": mount})
    eventually(lambda: f"{mount}/" in lab.vault.get("sys/mounts"))
    database.mount = mount
    lab.leased("db", {}, {"mount": mount, "role": "app"})
    grant(lab)
    lab.cli("sync")
    assert len(database.users()) == 1


def _outage(lab):
    findings = lab.json("check", code=None)["findings"]
    return next(finding["message"] for finding in findings if finding["where"] == "outage")


def test_the_servers_own_ttls_limit_an_outage(tmp_path, running_swarm, postgres):
    limits = 'max_lease_ttl = "24h"\ndefault_lease_ttl = "6h"\n'
    with closing(VaultServer(tmp_path / "vault", more=limits)) as vault:
        vault.start()
        with (
            closing(Lab(tmp_path, running_swarm, vault)) as lab,
            closing(Database(vault, postgres, lab.prefix)) as database,
        ):
            database.role("app", default_ttl="0", max_ttl="720h")
            lab.leased("db", {}, {"mount": database.mount, "role": "app"})
            grant(lab)
            assert "away for 4h " in _outage(lab)

            database.role("app", default_ttl="168h", max_ttl="720h")
            vault.put(f"sys/mounts/{database.mount}/tune", max_lease_ttl="720h")
            assert "away for 8h " in _outage(lab)
            assert "auth/token/" in _outage(lab)

            lab.sync()
            vault.put("sys/auth/token/tune", max_lease_ttl="720h")
            assert "away for 8h " in _outage(lab)  # the custody token in use keeps its day
            assert "rotate it" in _outage(lab)

            vault.put("sys/mounts/pki", type="pki", config={"max_lease_ttl": "8760h"})
            vault.put("pki/root/generate/internal", common_name="ca", key_type="ec", ttl="8760h")
            vault.put("pki/roles/web", key_type="ec", allow_any_name=True)
            pki = {"mount": "pki", "role": "web", "common_name": "web"}
            lab.issued("tls", {}, pki=pki, format="json")
            grant(lab)
            assert "away for 2h " in _outage(lab)

            # With the policy of an earlier release, only HashiCorp Vault shows the server's TTLs.
            name = lab.name("policy")
            vault.policy(name, lab.json("policy")["policies"][name].replace("/tune", "/other"))
            assert re.search(f"away for 2h |not known for .*{lab.name('tls')}", _outage(lab))
