"""The labels by which services request secrets, and the grants that permit them."""

import pytest

from bridge.model.configuration.desired import FileFields, Grant, may_request_secret_by_label
from bridge.model.swarm.file_fields import read_request_label, secret_request_labels


def test_only_unreserved_bridge_labels_request_secrets() -> None:
    labels = {
        "vault-bridge.db.password": "target=x",
        "vault-bridge.woken": "1",  # the bridge's own label, which wakes an updater
        "com.docker.stack.namespace": "shop",
    }
    assert secret_request_labels(labels) == {"db.password": "target=x"}


@pytest.mark.parametrize(
    ("value", "fields"),
    [
        ("", FileFields()),
        ("  ", FileFields()),
        ("target=app.key", FileFields("app.key")),
        (
            " target = /run/secrets/a/b , uid=1000,gid=33, mode=0o440 ",
            FileFields("a/b", "1000", "33", 0o440),
        ),
    ],
)
def test_a_value_has_the_fields_of_composes_long_syntax(value: str, fields: FileFields) -> None:
    assert read_request_label(value) == fields


@pytest.mark.parametrize(
    ("value", "wrong"),
    [
        ("true", "fields are needed"),
        ("target=a,", "fields are needed"),
        ("source=db", "fields are needed"),
        ("target=a,target=b", "`target` is given twice"),
        ("target=../etc/passwd", "without `..`"),
        ("target=", "a file name is needed"),
        ("uid=root", "`uid`: a number"),
        ("mode=400", "leading zero"),
        ("mode=0999", "leading zero"),
        ("mode=07777", "at most"),
    ],
)
def test_invalid_label_error_does_not_quote_the_value(value: str, wrong: str) -> None:
    error = read_request_label(value)
    assert isinstance(error, str)
    assert wrong in error
    assert "passwd" not in error
    assert "root" not in error


def test_grant_must_match_both_service_and_secret() -> None:
    grants = (Grant("shop_*"), Grant("billing_*", ("billing_*", "smtp")))
    assert may_request_secret_by_label(grants, "shop_api", "anything")
    assert may_request_secret_by_label(grants, "billing_web", "smtp")
    assert not may_request_secret_by_label(grants, "billing_web", "shop_db")
    assert not may_request_secret_by_label(grants, "Shop_api", "anything")
    assert not may_request_secret_by_label((), "shop_api", "anything")
