"""A rotation has one unique name, which every reader derives identically."""

from dataclasses import replace

import pytest

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.names import rotation_name
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity
from bridge.sources.database.source import DatabaseRole
from tests.support.builders import identity, secret_of
from tests.support.log_schema import log_schema


def test_name_has_secret_and_version_and_fits_the_published_schema() -> None:
    name = rotation_name("default", "shop_db", identity(7))
    assert name.startswith("shop_db@7-")
    assert len(name) == len("shop_db@7-") + 4
    assert log_schema()["properties"]["rotation"]["pattern"] == "^.+@[0-9]+-[a-z2-7]{4}$"


def test_secret_version_has_the_name_of_its_rotation() -> None:
    version = SecretVersion.read(secret_of(3))
    assert version
    assert version.rotation == rotation_name("default", "db", identity(3))


@pytest.mark.parametrize(
    ("instance", "other"),
    [
        ("other", identity(7)),
        ("default", identity(7, born="2026-11-20T00:00:00Z")),
        ("default", replace(identity(7), created="2026-11-21T00:00:00Z")),
        ("default", replace(identity(7), source=DatabaseRole("", "database", "db"))),
    ],
    ids=["another instance", "another life", "a restored Vault", "another source"],
)
def test_same_number_in_another_instance_or_source_has_another_name(
    instance: str, other: Identity
) -> None:
    assert rotation_name(instance, "db", other) != rotation_name("default", "db", identity(7))


def test_generation_has_its_name_before_it_is_issued() -> None:
    role = DatabaseRole("", "database", "db")
    before = Identity(role, ROLE_PATH_CREATED, 2, ROLE_PATH_CREATED)
    after = Identity(role, ROLE_PATH_CREATED, 2, "2026-11-21T00:00:00Z")
    assert rotation_name("default", "db", before) == rotation_name("default", "db", after)
