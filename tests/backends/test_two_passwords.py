"""MariaDB keeps two passwords for one user, with the statements of the page on passwords."""

import re
from contextlib import closing

import pytest

from tests.docs.pages import sections
from tests.integration.vault_status import enable, wait
from tests.support.backends import HOST, MariaDb
from tests.support.clients import accepts

pytestmark = pytest.mark.backends


def test_mariadb_needs_no_second_user(lab, require, tmp_path_factory):
    require(MariaDb.program)
    table = sections("docs/how-to/rotate-a-database-password.md")["MariaDB and MySQL"]
    add, revoke = re.search(r"\| MariaDB \| `(.+)` \| `(.+)` \|", table).groups()
    with closing(MariaDb(tmp_path_factory.mktemp("db") / "data")) as server:

        def valid_passwords():
            return [each for each in ("old", "new") if accepts(server.connect, "app", each)]

        server.execute("GRANT SELECT ON shop.* TO app IDENTIFIED BY 'old'")
        lab.vault.write(lab.mount, "key", username="app", password="old")
        lab.secret(
            "key",
            {"api": {"target": "key"}},
            template="{{ username }} {{ password }}",
            precheck=f"mysql://{HOST}:{server.port}/shop",
        )
        lab.service("api", replicas=1)
        enable(lab, lab.mount)
        lab.start()
        wait(lab, "--instance", lab.name("bridge"))

        server.execute(add)
        lab.vault.write(lab.mount, "key", username="app", password="new")
        assert "version 1 may be revoked" in wait(lab, "--until", "unused")
        assert valid_passwords() == ["old", "new"]
        server.execute(revoke)
        assert valid_passwords() == ["new"]
        assert lab.swarm.read(lab.name("api"), "key") == ["app new"]
