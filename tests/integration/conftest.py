"""Fixtures that several integration tests share."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.support.database import Database
from tests.support.inbox import HangingInbox, WebInbox
from tests.support.lab import Lab
from tests.support.leases import LeasedDatabase
from tests.support.postgres import Postgres
from tests.support.swarm import PrivateSwarm


@pytest.fixture
def leased_database(
    lab: Lab, postgres: Postgres, database: Database
) -> Iterator[Callable[..., LeasedDatabase]]:
    """Return a factory of secrets with a database credential; see ``LeasedDatabase``."""
    if not isinstance(lab.swarm, PrivateSwarm):
        pytest.skip("the tasks see this machine's files, which needs a private engine")
    databases: list[LeasedDatabase] = []

    def new(**more: Any) -> LeasedDatabase:
        databases.append(LeasedDatabase(lab, postgres, database, **more))
        return databases[-1]

    yield new
    for leased in databases:
        leased.close()


@pytest.fixture
def inbox() -> Iterator[WebInbox]:
    receiver = WebInbox()
    yield receiver
    receiver.close()


@pytest.fixture
def hanging() -> Iterator[HangingInbox]:
    receiver = HangingInbox()
    yield receiver
    receiver.close()
