"""A user who has only Vault follows each step that `wait` and `list` print."""

import json
import re
from contextlib import closing

import pytest

from tests.integration.pki_engine import FILES, new_issuer, pki_section, served_certificate
from tests.integration.pki_engine import pki as pki  # noqa: PLC0414 - a fixture
from tests.integration.vault_user import as_user, row, wait, with_status, with_status_rights
from tests.support.granted import grant
from tests.support.leases import ROTATE_ON_PATH, LeasedDatabase
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery


def vault_command(step):
    (command,) = re.findall("`(vault .*?)`", step)
    return command


def test_a_value_in_kv(lab):
    lab.rotate("db", user="shop")
    lab.secret("password", {"api": {"target": "password"}}, kv={"path": "db"})
    lab.secret("user", {"api": {"target": "user"}}, kv={"path": "db", "field": "user"})
    lab.service("api", replicas=1)
    lab.settings(retain={"versions": 3})
    with_status(lab)
    lab.start().wait_for("good")
    eventually(lambda: row(lab).get("state") == "Synced")
    assert "revoke nothing" in wait(lab, "db", code=3)

    as_user(lab, f"vault kv put -field=version {lab.mount}/db password=second")
    output = wait(lab, "db", "--version 2", code=3)
    assert "FieldMissing" in output
    assert "Timed out" not in output

    (lab.folder / "fields.json").write_text('{"user": "shop"}')
    as_user(lab, re.search("`(vault kv patch .*?)`", output)[1])
    flag = re.search("wait again with `(.*?)`", wait(lab, "db", "--version 3", code=3))[1]
    assert json.loads(wait(lab, "db", flag, "--json 2>/dev/null"))["may_revoke"] == ["v1"]

    as_user(lab, f"vault kv patch {lab.mount}/db pasword=third")
    output = wait(lab, "db", "--version 4", code=3)
    assert "pasword was added" in output
    assert "the field `password`" in output


def test_a_leaked_user_that_owns_a_table(lab, postgres, database):
    with closing(LeasedDatabase(lab, postgres, database)) as leased:
        lab.vault.policy(lab.name("swarm-bridge"), with_status_rights(lab))
        path = f"{database.mount}/roles/app"
        role = lab.vault.get(path) | {"revocation_statements": ['DROP ROLE IF EXISTS "{{name}}"']}
        lab.vault.put(path, **role | {"renew_statements": ["SELECT 1"]})  # no VALID UNTIL
        lab.service("api", replicas=1)
        lab.start()
        leased.settle_on(1)
        user, _ = leaked = leased.credential()
        postgres.execute(
            f'CREATE TABLE loot (); ALTER TABLE loot OWNER TO "{user}"', database=database.name
        )

        as_user(lab, f"vault kv put -field=version {lab.mount}/{ROTATE_ON_PATH} why=leaked")
        output = wait(lab, ROTATE_ON_PATH, "--version 2", code=3)
        assert leased.can_login(leaked)
        assert "Do not revoke" not in output
        (step,) = re.findall(r"^To do: (.*(?:\n  .*)*)", output, re.MULTILINE)
        assert user in step

        postgres.execute("ALTER TABLE loot OWNER TO CURRENT_USER", database=database.name)
        as_user(lab, vault_command(step))
        assert not leased.can_login(leaked)
        eventually(lambda: "ended" in leased.labels().get(1, {"ended": ""}))
        assert "v1. The new one is untested" in wait(lab, ROTATE_ON_PATH, "--version 2")


def test_a_revoked_issuer(lab, pki):
    lab.service("web")
    as_user(lab, f"vault patch -field=issuer_ref {pki}/roles/web issuer_ref=first")
    lab.issued("tls", {"web": {}}, pki=pki_section(pki), files=FILES)
    grant(lab, status={"mount": lab.mount})
    lab.start().wait_for("good")
    new_issuer(lab, pki, "second")

    as_user(lab, f"vault write -f -field=revocation_time {pki}/issuer/first/revoke")
    eventually(lambda: row(lab).get("to_do"))
    as_user(lab, f"vault-bridge list --status {lab.mount}/bridge-status", code=3)
    held = row(lab)
    assert not re.search("will expire|still valid", held["summary"])
    assert held["expires"] is None

    as_user(lab, vault_command(held["to_do"]).replace("ISSUER", "second"))
    eventually(lambda: (row(lab)["state"], row(lab)["running_version"]) == ("Synced", 2))
    as_user(lab, f"vault-bridge list --status {lab.mount}/bridge-status")
    assert served_certificate(lab).issuer.rfc4514_string() == "CN=second"
