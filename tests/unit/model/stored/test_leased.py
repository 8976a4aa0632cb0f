"""The lease that a Docker secret names, and whether the bridge may touch it."""

from dataclasses import replace

import pytest

from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Content, Format, KvLease
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import Gone, Leased, lease_labels, split_content_and_lease
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Unknown
from bridge.model.versions.labels import identity_labels
from bridge.model.versions.source import Source
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from bridge.sources.static.source import StaticRoles
from tests.support.builders import NOW, ROLE, custody, generation_secret, identity, life, seen

LEASE = KvLease("lease_id", "accessor", ROLE)
WITH_LEASE = Content(format=Format.JSON, lease=LEASE)
OURS = f"{ROLE.lease_prefix}abc"
FIELDS = {"username": "v-shop", "password": "p", "lease_id": OURS, "accessor": "hmac"}


def leased_of(secret: DockerSecret) -> tuple[Source, Leased]:
    """Return the source and the credential in a Docker secret's labels."""
    version = SecretVersion.read(secret)
    assert version is not None
    assert version.leased is not None
    return version.identity.source, version.leased


def test_a_version_without_a_lease_is_all_content() -> None:
    assert split_content_and_lease(FIELDS, Content(format=Format.JSON)) == (FIELDS, {})


def test_lease_fields_become_labels_instead_of_content() -> None:
    content, labels = split_content_and_lease(FIELDS, WITH_LEASE)
    assert content == {"username": "v-shop", "password": "p"}
    assert labels == {
        **lease_labels(OURS, "hmac", "shop"),
        "vault-bridge.user": "v-shop",
    }


@pytest.mark.parametrize(
    "lease_id",
    [
        "database/creds/other/abc",
        "auth/token/create/abc",
        "abc",
        ROLE.lease_prefix,  # all leases of the role
        f"{ROLE.lease_prefix}../other/abc",
        f"{ROLE.lease_prefix}abc/def",
    ],
)
def test_path_writer_cannot_name_a_foreign_lease(lease_id: str) -> None:
    """The error omits the id (I6), which may be a value that was put into the wrong field."""
    with pytest.raises(ContentRefused) as caught:
        split_content_and_lease({**FIELDS, "lease_id": lease_id}, WITH_LEASE)
    assert caught.value.reason == Reason.FOREIGN_LEASE
    assert lease_id not in str(caught.value).replace(str(ROLE), "")


def test_lease_without_an_accessor_is_refused() -> None:
    with pytest.raises(ContentRefused, match="'accessor' is empty") as caught:
        split_content_and_lease({**FIELDS, "accessor": ""}, WITH_LEASE)
    assert caught.value.reason == Reason.FIELD_MISSING


def test_labels_that_name_a_lease_of_another_role_give_no_role() -> None:
    """Otherwise anyone who can write labels could get any lease revoked."""
    source, leased = leased_of(generation_secret(1))
    assert source.lease_role(leased) == ROLE
    assert source.lease_role(replace(leased, lease="database/creds/other/abc")) is None
    assert StaticRoles("", "database", ("a",)).lease_role(leased) is None


def test_the_role_of_a_kv_version_is_read_from_its_lease() -> None:
    path = KvPath("team", "secret", "apps/db")
    labels = identity_labels("default", "db", identity(1, path)) | lease_labels(
        OURS, "hmac", "shop"
    )
    source, leased = leased_of(DockerSecret("id", "db_v1", NOW, labels))
    assert source.lease_role(leased) == DatabaseRole("team", "database", "shop")
    assert source.lease_role(replace(leased, lease="database/creds/other/abc")) is None


def test_lease_past_its_expiry_is_looked_up_once_a_second() -> None:
    view = seen(life(left=5.0))
    assert not view.is_outdated(NOW + 4.9)
    assert view.is_outdated(NOW + 5.0)
    just_queried = replace(view, as_of=NOW + 4.5)
    assert not just_queried.is_outdated(NOW + 5.4)
    assert just_queried.is_outdated(NOW + 5.5)
    assert not seen(Gone()).is_outdated(NOW + 1e6)


def test_generation_is_plain_only_if_lease_and_token_are_alive() -> None:
    away = Unknown(Reason.VAULT_UNREACHABLE, "no answer")
    assert seen(life(), custody()).lease_and_token_alive
    assert not seen(Gone(), custody()).lease_and_token_alive
    assert not seen(life(), away).lease_and_token_alive
    assert away.is_vault_unavailable
    assert not Unknown(Reason.PERMISSION_DENIED, "403").is_vault_unavailable
