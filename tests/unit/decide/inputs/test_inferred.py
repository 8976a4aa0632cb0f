"""Vault's state as inferred from the swarm, for commands that do not query Vault."""

from dataclasses import replace

import pytest

from bridge.decide.cycle import decide
from bridge.decide.inputs.inferred import infer_vault_view
from bridge.model.cycle.actions import MintGeneration
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import KvDocument, Life, StaticDocument, Unreadable
from bridge.model.versions.labels import ROLE as ROLE_LABEL
from bridge.model.versions.labels import identity_labels
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity
from bridge.report.status.messages import message_and_step_lines
from bridge.sources.static.source import StaticRoles
from tests.support.builders import (
    NOW,
    PATH,
    ROLE,
    actions_of,
    desired_of,
    generation_secret,
    leased,
    leased_world,
    secret_of,
    service_of,
    wanted,
    world_of,
)

PAIR = StaticRoles("", "database", ("a", "b"))


def password(number: int, role: str, age: float) -> DockerSecret:
    """Return the Docker secret of a password that was made some seconds ago."""
    labels = identity_labels(
        "default", "db", Identity(PAIR, ROLE_PATH_CREATED, number, timestamp(NOW - age))
    )
    return DockerSecret(
        f"id-db_v{number}", f"db_v{number}", NOW - age, {**labels, ROLE_LABEL: role}
    )


def test_static_roles_were_last_rotated_when_their_newest_password_was_made() -> None:
    desired = desired_of(secrets=[replace(wanted("db", "api"), source=PAIR)])
    kept = [
        password(1, "a", 300),
        password(2, "b", 200),
        password(3, "a", 100),
        secret_of(4, labels={ROLE_LABEL: "a"}),  # of the path that it was taken from before
    ]
    document = infer_vault_view(desired, world_of({}, kept).swarm, NOW).paths[PAIR]
    assert isinstance(document, StaticDocument)
    rotated = {name: role.rotated for name, role in document.roles.items()}
    assert rotated == {"a": timestamp(NOW - 100), "b": timestamp(NOW - 200)}


def test_a_role_that_only_the_leader_can_read_holds_nothing() -> None:
    desired = desired_of(secrets=[leased("api")])
    swarm = leased_world([generation_secret(1)], [service_of("api", "db_v1")]).swarm
    plan = decide(desired, World(infer_vault_view(desired, swarm, NOW, {}), swarm), Memory(), NOW)
    assert [condition.reason for condition in plan.conditions] == [Reason.UP_TO_DATE]
    assert not plan.holds
    assert actions_of(plan, MintGeneration) == []


def test_lease_counts_as_valid_and_no_other_is_issued() -> None:
    desired = desired_of(secrets=[leased("api")])
    swarm = leased_world([generation_secret(1)], [service_of("api", "db_v1")]).swarm
    vault = infer_vault_view(desired, swarm, NOW)
    role = vault.paths[ROLE]
    assert isinstance(role, Unreadable)
    assert role.reason == Reason.VAULT_UNREACHABLE
    view = vault.generations["id-db_v1"]
    assert isinstance(view.lease, Life)
    assert view.lease.expires_at > NOW
    plan = decide(desired, World(vault, swarm), Memory(), NOW)
    assert actions_of(plan, MintGeneration) == []
    text = "\n".join(message_and_step_lines(*plan.conditions))
    assert "status --vault" in text
    assert "unseal" not in text  # nothing is known to be wrong with Vault


@pytest.mark.parametrize("names", [("db", "other"), ("other", "db")])
def test_shared_path_is_inferred_from_the_secret_with_the_newest_version(
    names: tuple[str, ...],
) -> None:
    """A version exists even if only one of the secrets has mirrored it."""
    desired = desired_of(secrets=[wanted(name, "api") for name in names])
    mirrored = [secret_of(1), secret_of(2), secret_of(1, name="other")]
    for kept, current in ((mirrored, 2), (mirrored[:1], 1)):
        document = infer_vault_view(desired, world_of({}, kept).swarm, NOW).paths[PATH]
        assert isinstance(document, KvDocument)
        assert document.current == current
