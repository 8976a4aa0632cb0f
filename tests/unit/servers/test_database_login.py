"""Classifies MySQL's login errors by whether the new credential is at fault.

Seen on MariaDB 10.11; the numbers of MySQL are those of its documentation.
"""

from typing import Any

import pymysql
import pytest

from bridge.errors import VaultRefused
from bridge.model.configuration.probe import Engine, Precheck
from bridge.servers.database_login import log_in

PRECHECK = Precheck(engine=Engine.MYSQL, host="db.invalid", port=3306)


def answer(monkeypatch: pytest.MonkeyPatch, error: Exception) -> str:
    """Return the result of ``log_in`` when the driver raises an error."""

    def connect(**_: Any) -> None:
        raise error

    monkeypatch.setattr(pymysql, "connect", connect)
    return log_in(PRECHECK, {"username": "v-api", "password": "c4n4ry"})


@pytest.mark.parametrize("number", [1044, 3118, 4151])
def test_a_credential_error_refuses_the_credential(
    monkeypatch: pytest.MonkeyPatch, number: int
) -> None:
    error = pymysql.err.OperationalError(number, "Access denied for 'v-api' with 'c4n4ry'")
    message = "mysql refuses the new credential: Access denied for '...' with '...'"
    assert answer(monkeypatch, error) == message


@pytest.mark.parametrize(
    "error",
    [
        pymysql.err.OperationalError(1045, "Access denied"),  # also to a user for other hosts
        pymysql.err.OperationalError(1698, "Access denied"),
        pymysql.err.OperationalError(1130, "Host is not allowed to connect"),
        pymysql.err.OperationalError(3159, "insecure transport is prohibited"),
        pymysql.err.OperationalError(3032, "The server is currently in offline mode"),
        pymysql.err.OperationalError(9001, "Max connect timeout reached"),  # ProxySQL
        pymysql.err.OperationalError(2003, "Can't connect"),
        pymysql.err.InternalError("Packet sequence number wrong"),
        RuntimeError("'cryptography' package is required"),
    ],
)
def test_other_errors_do_not_count_against_the_credential(
    monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    """Otherwise three generations would fail in a row, and no more would be issued."""
    with pytest.raises(VaultRefused, match="could not be tried at mysql"):
        answer(monkeypatch, error)


def test_an_error_without_a_number_keeps_its_message(monkeypatch):
    with pytest.raises(VaultRefused, match="Packet sequence"):
        answer(monkeypatch, pymysql.err.InternalError("Packet sequence number wrong"))


def test_a_role_that_makes_certificates_or_keys_cannot_be_tried() -> None:
    with pytest.raises(VaultRefused, match="take `precheck` out"):
        log_in(PRECHECK, {"username": "v-api", "rsa_private_key": "c4n4ry"})
