"""A version without any field, as Terraform writes it, reaches no service."""

import pytest

from tests.support.lab import Lab

pytestmark = pytest.mark.delivery


def test_version_without_any_field_is_refused_as_empty(lab: Lab) -> None:
    lab.vault.write(lab.mount, "db", password=lab.canary())
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}}, kv={"path": "db"}, format="json")
    lab.sync()
    lab.vault.write(lab.mount, "db")
    (secret,) = lab.json("sync", code=3)["secrets"]
    assert secret["reason"] == "ContentEmpty"
    assert lab.versions("db") == {1}
