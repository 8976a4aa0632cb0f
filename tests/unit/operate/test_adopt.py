"""Matching hand-made Docker secrets with versions in Vault."""

from typing import TYPE_CHECKING, cast

from bridge.model.content.payload import Concealed
from bridge.observe.swarm.read import read_swarm_view
from bridge.operate.adopt import HandMadeComparison, compare_with_vault
from tests.support.builders import wanted
from tests.support.fakes import Clock, FakeSwarm, FakeVault

if TYPE_CHECKING:
    from bridge.servers.swarm import Swarm
    from bridge.servers.vault import Vault


def _compared(versions: list[str], **by_hand: str) -> dict[str, HandMadeComparison]:
    """Compare hand-made Docker secrets with the given versions; return the results by name."""
    clock = Clock()
    vault, swarm = FakeVault(clock), FakeSwarm(clock)
    for value in versions:
        vault.write("apps/db", value)
    for name, value in by_hand.items():
        swarm.create_secret(name, Concealed(value.encode()), {})
    servers = cast("Vault", vault), cast("Swarm", swarm)
    view = read_swarm_view(servers[1], "default", clock())
    by_name = compare_with_vault(wanted("db"), "default", servers, view, clock())
    return {compared.docker.name: compared for compared in by_name}


def test_a_copy_of_an_adopted_version_is_known_as_one() -> None:
    """Its value is in use, though nothing refers to it and Vault has no second such version."""
    by_name = _compared(["old", "new"], db="new", db_v2="new", db_v1="old", db_v0="lost")
    versions = {
        name: compared.equal and compared.equal.version for name, compared in by_name.items()
    }
    (first,) = (name for name, version in versions.items() if version == 2)
    (copy,) = {"db", "db_v2"} - {first}
    assert versions == {first: 2, copy: None, "db_v1": 1, "db_v0": None}
    same = {name: compared.adopted.same for name, compared in by_name.items()}
    assert same == {first: "", copy: by_name[first].docker.id, "db_v1": "", "db_v0": ""}
