"""A role of MariaDB that no script has made, after a leak; the printed advice is followed."""

import json
import re
from contextlib import closing

import pytest

from tests.docs.leak_page import leak_block
from tests.docs.pages import instead
from tests.support.processes import eventually
from tests.support.shops.shop import DATABASE

pytestmark = [pytest.mark.backends, pytest.mark.parametrize("shop", ["mariadb"], indirect=True)]

_ROLE = "database/roles/shop"
_ACCOUNT = "'{{name}}'@'127.%'"


@pytest.fixture
def name(lab, shop):
    """Start a bridge whose role creates accounts for one host, and drops those for another."""
    lab.vault.put("sys/mounts/database", type="database")
    lab.vault.put(
        "database/config/shop",
        plugin_name="mysql-database-plugin",
        connection_url=f"{{{{username}}}}:{{{{password}}}}@tcp(127.0.0.1:{shop.port})/?tls=skip-verify",
        username="root",
        password=shop.password,
        allowed_roles="*",
    )
    lab.vault.put(
        _ROLE,
        db_name="shop",
        creation_statements=[
            f"CREATE USER {_ACCOUNT} IDENTIFIED BY '{{{{password}}}}'",
            f"GRANT SELECT, INSERT ON `{DATABASE}`.* TO {_ACCOUNT}",
        ],
        revocation_statements=["DROP USER IF EXISTS '{{name}}'@'%'"],
        default_ttl="1h",
    )
    lab.service("api", replicas=1)
    role = {"mount": "database", "role": "shop"}
    auth = {"method": "token", "token_file": str(lab.token_file)}
    custody = {"token_role": lab.name("custody")}
    lab.settings(vault={"address": lab.vault_address, "auth": auth, "custody": custody})
    lab.leased("db", {"api": {"target": "db"}}, role, lease={"grace": "1s"})
    lab.token_file.write_text(lab.vault.token)
    lab.vault.policy(lab.name("creds"), 'path "database/creds/shop" { capabilities = ["read"] }')
    lab.vault.put(
        f"auth/token/roles/{lab.name('custody')}", allowed_policies=[lab.name("creds")], orphan=True
    )
    lab.start().wait_for("good")
    return lab.name("db")


def _login(lab):
    fields = json.loads(lab.swarm.read(lab.name("api"), "db")[0])
    return fields["username"], fields["password"]


def _rotate(lab, name, code):
    result = lab.run("rotate", name, "--now", "--wait=ended", code=code)
    print(result.stdout, result.stderr)
    return result.stderr


def test_an_account_of_another_host_and_its_sessions(lab, shop, name):
    leaked = _login(lab)
    assert f"lock or drop the user {leaked[0]}" in _rotate(lab, name, 3)
    assert shop.accepts(leaked)

    drop = re.search("`(DROP USER .*?)`", lab.run("check", code=None).stdout)[1]
    lab.vault.put(_ROLE, revocation_statements=[drop])
    leaked = _login(lab)
    with closing(shop.connect(leaked)) as session:
        said = _rotate(lab, name, 3)
        assert not shop.accepts(leaked)
        shop.request(session)
        for (number,) in shop.execute(re.search("`(SELECT .*?)`", said)[1]):
            shop.execute(f"KILL {number}")
        with pytest.raises(shop.error):
            shop.request(session)

    lab.vault.put(_ROLE, revocation_statements=[drop, "KILL USER '{{name}}'"])
    leaked = _login(lab)
    _rotate(lab, name, 0)
    assert not shop.accepts(leaked)


def test_the_leak_page_ends_a_user_whose_name_has_no_time(lab, shop, name):
    leaked = _login(lab)
    assert not re.search(r"\d{10}$", leaked[0])
    assert leaked[0] in lab.cli("status", name)
    lab.vault.put(_ROLE, revocation_statements=[f"DROP USER {_ACCOUNT}"])
    shop.environ["DOCKER_HOST"] = lab.swarm.host
    lease = shop.sh(instead(leak_block("dynamic: label"), {"shop_dsn": name})).strip()
    shop.sh(f"lease={lease}\n{leak_block('dynamic: revoke')}")
    assert not shop.accepts(leaked)
    eventually(lambda: 2 in lab.versions("db"))
