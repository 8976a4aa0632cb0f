"""Each test runs twice: over the servers in memory, and over the real ones."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.contract.sides import InMemory, RealSwarm, RealVault, SwarmSide, VaultInMemory, VaultSide


@pytest.fixture(params=["fake", "real"])
def side(request: pytest.FixtureRequest) -> Iterator[SwarmSide]:
    """A swarm; the real engine is started only for the real side."""
    real = request.param == "real"
    swarm = RealSwarm(request.getfixturevalue("running_swarm")) if real else InMemory()
    yield swarm
    swarm.close()


@pytest.fixture(params=["fake", "real"])
def kv(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[VaultSide]:
    """An unwritten path in Vault."""
    real = request.param == "real"
    vault = RealVault(request.getfixturevalue("vault"), tmp_path) if real else VaultInMemory()
    yield vault
    vault.close()
