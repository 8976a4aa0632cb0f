"""On MongoDB: the rights of Vault's users, the server's log, and replica sets."""

import json
import re

import pytest

from tests.docs.pages import sections
from tests.support.processes import free_port
from tests.support.shops.shop import DATABASE, USER

pytestmark = [pytest.mark.backends, pytest.mark.parametrize("shop", ["mongodb"], indirect=True)]

_UNAUTHORIZED = 13
_COMMANDS = (
    (DATABASE, {"find": "prices"}),
    (DATABASE, {"insert": "orders", "documents": [{}]}),
    (DATABASE, {"delete": "orders", "deletes": [{"q": {}, "limit": 1}]}),
    (DATABASE, {"drop": "absent"}),
    (DATABASE, {"profile": 0}),
    ("catalog", {"find": "items"}),
    ("catalog", {"drop": "items"}),
)


def _allowed(shop, login):
    with shop.connect(login) as client:
        answers = [client[name].command(command, check=False) for name, command in _COMMANDS]
    return [answer.get("code") != _UNAUTHORIZED for answer in answers]


def _add_writer(shop):
    inserts = {"resource": {"db": DATABASE, "collection": "orders"}, "actions": ["insert"]}
    shop.execute("createRole", "inserts", privileges=[inserts], roles=[], database="admin")
    roles = [{"role": "inserts", "db": "admin"}, {"role": "read", "db": "catalog"}]
    limits = {"authenticationRestrictions": [{"clientSource": ["127.0.0.1"]}]}
    shop.execute("createUser", "writer", pwd=shop.password, roles=roles, **limits)


@pytest.mark.parametrize("user", ["reporter", "writer", USER])
def test_the_same_commands_succeed_and_fail(shop, issue, user):
    _add_writer(shop)
    shop.execute("setParameter", logLevel=2, database="admin")
    before = _allowed(shop, (user, shop.password))
    output = shop.script("setup", options=f"--user {user}")
    assert "WARNING" not in output
    assert ("createUser" if user == USER else "the same rights") in output
    assert "another --name" in shop.script("setup", code=3, options="--user root")
    login, revoke = issue()
    assert _allowed(shop, login) == before
    revoke()

    # A dump has neither users nor roles.
    shop.execute("dropUser", user)
    shop.execute("dropRole", f"{DATABASE}_owner")
    assert f"{user} does not exist" in shop.script("setup", options=f"--user {user}")
    assert _allowed(shop, shop.leave()) == before
    log = (shop.folder / "first/log").read_text()
    assert set(re.findall(r'"pwd":"(.*?)"', log)) == {"xxx"}
    assert login[1] not in log
    assert "Pw-" not in log


def test_an_administrator_passes_on_one_database(shop, issue):
    """The client logs in as the page's client for a swarm does."""
    page = sections("docs/how-to/database-in-the-swarm.md")["3. Let Vault reach it"]
    (shop.folder / "db_superuser").write_text(f"{shop.password}\n")
    login = re.search("(--eval .*)'", page)[1].replace("/run/secrets/", "")
    shop.client = shop.client.replace("--file login.js", login)
    shop.script("setup", options="--user root")
    assert _allowed(shop, issue()[0]) == _allowed(shop, shop.first_login)


def test_a_right_from_update_role_is_reported_and_outlasts_a_restore(shop, issue):
    shop.script("setup", options="--user reporter")
    shop.execute("updateRole", f"{DATABASE}_owner", roles=["readWrite"])
    output = shop.script("setup", options="--user reporter")
    assert re.search("WARNING.*more rights.*\n.*insert", output)
    shop.execute("dropRole", f"{DATABASE}_owner")
    shop.script("setup", options="--user reporter")
    shop.serve(issue()[0])


def test_the_proof_fails_on_a_gained_right(shop, vault):
    shop.script("setup", options="--user reporter")
    role = f"database/roles/{DATABASE}"
    creation = json.loads(vault.get(role)["creation_statements"][0])
    creation["roles"].append({"role": "dbAdmin", "db": DATABASE})
    vault.put(role, creation_statements=[json.dumps(creation)])
    assert "dropDatabase" in shop.script("setup", code=3, options="--user reporter")


def test_the_proof_fails_until_the_data_of_another_database_can_pass(shop, issue):
    reads = {"resource": {"db": "catalog", "collection": "items"}, "actions": ["find"]}
    shop.execute("createRole", "browses", privileges=[reads], roles=[], database="admin")
    shop.execute("grantRolesToUser", USER, roles=[{"role": "browses", "db": "admin"}])
    assert "on catalog.items: find" in shop.script("setup", "--dry-run")
    printed = shop.script("setup", code=3)
    assert "may use:\n  on catalog.items: find" in printed
    assert f"roles/{DATABASE}\n  remove that role again" in printed.partition("Done:")[2]
    assert DATABASE not in shop.sh("vault list database/roles || true")

    shop.execute("createRole", "browses", privileges=[reads], roles=[], database="catalog")
    shop.execute("grantRolesToUser", USER, roles=[{"role": "browses", "db": "catalog"}])
    assert "catalog.items" not in shop.script("setup")
    assert _allowed(shop, issue()[0]) == _allowed(shop, shop.first_login)


def test_the_proof_fails_until_the_role_has_a_later_right_to_write(shop, issue):
    shop.script("setup", options="--user reporter")
    shop.execute("grantRolesToUser", "reporter", roles=["readWrite"])
    assert "insert, remove, update" in shop.script("setup", "--dry-run", options="--user reporter")
    output = shop.script("setup", code=3, options="--user reporter")
    (shop.folder / "remedy.js").write_text(re.search(r"db\.get.*updateRole.*", output)[0])
    shop.sh(f"{shop.client} --file remedy.js")
    assert "the same rights" in shop.script("setup", options="--user reporter")
    shop.serve(issue()[0])


def test_the_wide_rights_of_release_0_5_0_are_only_reported(shop, issue):
    shop.set_up_by_release_0_5_0("--user reporter")
    login, _ = issue()
    output = shop.script("setup", options="--user reporter")
    shop.serve(login)
    (shop.folder / "remedy.js").write_text(re.search("remedy: (.*updateRole.*)", output)[1])
    shop.sh(f"{shop.client} --file remedy.js")
    assert _allowed(shop, login) == _allowed(shop, ("reporter", shop.password))
    assert "the same rights" in shop.script("setup", options="--user reporter")


def _dsn(output, login):
    template = re.search('template: "(.*)"', output)[1]
    return re.sub("{{.*}}", ":".join(login), template)


def test_one_member_under_another_address(shop, issue):
    shop.start_replica_set([f"localhost:{shop.port}"])
    for _ in ("first run", "second run"):
        output = shop.script("setup", options="--tls disable")
        assert "directConnection=true" in shop.sh(f"vault read database/config/{DATABASE}")
        dsn = _dsn(output, issue()[0])
        assert "directConnection=true" in dsn
        with shop.connect_by(dsn) as client:
            shop.request(client)


def test_a_rotation_across_a_change_of_the_primary(shop, issue):
    members = [f"127.0.0.1:{port}" for port in (shop.port, free_port(), free_port())]
    shop.start_replica_set(members)
    output = shop.script("setup", options=f"--tls disable --address {','.join(members)}")
    login, revoke = issue()
    with shop.connect_by(_dsn(output, login)) as former:
        shop.request(former)
        primary = former.primary
        shop.execute("replSetStepDown", 600, database="admin")
        with shop.connect_by(_dsn(output, issue()[0])) as client:
            shop.request(client)
            assert client.primary != primary
        shop.request(former)
        revoke()
        with pytest.raises(shop.error):
            shop.request(former)
    assert login[0] not in shop.accounts()
