"""The advice of the setup script after a restore, followed as printed beside a running bridge."""

from __future__ import annotations

import json
import re
from contextlib import closing
from itertools import chain

import pytest

from tests.docs.pages import script_of, sections
from tests.docs.test_database_pages import Reader
from tests.support.processes import eventually

pytestmark = pytest.mark.acceptance

_PAGE = "docs/how-to/rotate-database-credentials.md"
_MAY_LOG_IN = "SELECT rolname FROM pg_roles WHERE rolcanlogin AND rolname ~ '^v-'"
_SECRETS = ("a", "b", "c", "d")
_ENTRY = """\
  %s:
    database: {mount: database, role: shop}
    format: json
    lease: {rotate_on: {mount: secret, path: rotate/shop}, grace: 1s}
"""


def test_secrets_that_share_a_role(quick, clean):
    def users():
        status = json.loads(reader.follow("vault-bridge status --vault --json || true"))
        return {each["name"]: [e["user"] for e in each["leases"]] for each in status["secrets"]}

    with closing(Reader(quick, clean, "a", "shop")) as reader:
        _, first, second, *_ = sections(_PAGE)
        reader.follow(script_of(_PAGE, first, second))
        config = quick.config.read_text().replace("# custody", "custody")
        quick.config.write_text(config + "".join(_ENTRY % name for name in _SECRETS))
        reader.follow("vault-bridge policy --commands | sh")
        reader.start_bridge()
        eventually(lambda: all(users()[name] for name in _SECRETS))
        before = users()
        reader.follow("pg_dumpall --roles-only > roles.sql")
        reader.follow("vault-bridge rotate a; vault-bridge rotate c")
        revoked = {*before["a"], *before["c"]}
        eventually(lambda: revoked.isdisjoint(chain(*clean.rows(_MAY_LOG_IN))))
        eventually(lambda: revoked.isdisjoint(chain(*users().values())))
        in_use = set(chain(*users().values()))

        output = reader.follow("psql --quiet --file roles.sql 2>/dev/null; sh setup.sh")
        assert not any(f'"{user}" NOLOGIN' in output for user in in_use)
        advice = r"WARNING: it is uncertain.*\n.*\n((?:  .*\n)+).*\n  (.*)\n"
        names, statement = re.search(advice, output).groups()
        listed = reader.follow(re.search("  (vault-bridge status .*)", output)[1])
        assert {name for name in names.split() if name not in listed} == revoked
        for name in revoked:
            reader.follow(f"psql <<'SQL'\n{statement.replace('USERNAME', name)}\nSQL")
        assert set(chain(*clean.rows(_MAY_LOG_IN))) == in_use
        assert "uncertain" not in reader.follow("sh setup.sh")
