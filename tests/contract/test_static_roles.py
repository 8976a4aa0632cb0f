"""The models' assumptions about static roles."""

import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.model.text.times import parse_nanoseconds
from bridge.servers.vault import Vault
from bridge.servers.vault.roles import Password, StaticRoleClient
from bridge.sources.static.source import StaticRoles
from tests.support.database import Database
from tests.support.fakes import Clock, FakeVault
from tests.support.fakes.statics import FakeStaticRoles

ROLES = ("a", "b")


@dataclass
class Pair:
    """Two static roles with a period of an hour."""

    client: StaticRoleClient | FakeStaticRoles
    source: StaticRoles
    logs_in: Callable[[Password], bool]


@pytest.fixture(params=["fake", "real"])
def pair(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Pair]:
    if request.param == "fake":
        fake = FakeVault(Clock()).statics
        for role in ROLES:
            fake.set_role(role, 3600.0)
        yield Pair(fake, StaticRoles("", "db", ROLES), lambda p: not fake.history[p.rotated].over)
        return
    server, postgres = request.getfixturevalue("vault"), request.getfixturevalue("postgres")
    database = Database(server, postgres, f"vbs{uuid.uuid4().hex[:6]}")
    for role in ROLES:
        database.static_role(role, "1h")
    (tmp_path / "token").write_text(server.token)
    vault = Vault(VaultSettings(address=server.address, auth=TokenFile(str(tmp_path / "token"))))
    yield Pair(
        vault.statics,
        StaticRoles("", database.mount, ROLES),
        lambda p: (
            not postgres.login_error(p.fields["username"], p.fields["password"], database.name)
        ),
    )
    vault.close()
    database.close()


def test_rotation_invalidates_only_its_own_roles_password(pair: Pair) -> None:
    old, other = (pair.client.password(pair.source, role) for role in ROLES)
    assert pair.logs_in(old)
    pair.client.rotate(pair.source, "a")
    new = pair.client.password(pair.source, "a")
    assert [pair.logs_in(password) for password in (old, new, other)] == [False, True, True]
    assert new.fields["username"] == old.fields["username"]
    assert parse_nanoseconds(new.rotated) > parse_nanoseconds(old.rotated)
    roles = pair.client.roles(pair.source).roles.values()
    assert [(r.rotated, r.period) for r in roles] == [(new.rotated, 3600), (other.rotated, 3600)]
