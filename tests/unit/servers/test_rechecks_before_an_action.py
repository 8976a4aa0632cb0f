"""Preconditions that are checked again immediately before an action."""

from typing import cast

from bridge.apply.actions import Applier
from bridge.model.content.payload import Concealed
from bridge.model.cycle.actions import Action, Annotate, RemoveSecret
from bridge.model.cycle.memory import Result
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Quarantine, QuarantineCause
from bridge.model.versions.labels import identity_labels
from bridge.observe.swarm.read import read_swarm_view
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from tests.support.builders import PATH, identity
from tests.support.fakes import Clock, FakeSwarm, FakeVault

QUARANTINED = {"vault-bridge.aside": Quarantine(QuarantineCause.OPERATOR, "t", "why").write()}


def applied(swarm: FakeSwarm, clock: Clock, action: Action) -> Result:
    """Carry one action out."""
    client = cast("Swarm", swarm)
    applier = Applier(
        cast("Vault", FakeVault(clock)),
        client,
        instance="default",
        read_swarm=lambda: read_swarm_view(client, "default", clock()),
        fence=lambda: True,
    )
    (outcome,) = applier.apply(Plan(chains=((action,),), holds=(), conditions=()), lambda: False)
    return outcome.result


def mirrored(swarm: FakeSwarm, version: int, labels: dict[str, str]) -> str:
    """Create the Docker secret of a version and return its id."""
    own_labels = identity_labels("default", "db", identity(version))
    return swarm.create_secret(f"db_v{version}", Concealed(b"x"), {**own_labels, **labels})


def test_a_version_that_became_the_rollback_target_is_not_pruned() -> None:
    """All newer versions were quarantined after the decision."""
    clock = Clock()
    swarm = FakeSwarm(clock)
    first = mirrored(swarm, 1, {})
    mirrored(swarm, 2, QUARANTINED)
    prune = RemoveSecret(
        secret="db",
        secret_id=first,
        docker_name="db_v1",
        reason=Reason.OUTDATED,
        why="old",
        prunes=PATH,
    )
    assert applied(swarm, clock, prune) == Result.MOVED
    forget = RemoveSecret(
        secret="db", secret_id=first, docker_name="db_v1", reason=Reason.FORGOTTEN, why="let go"
    )
    assert applied(swarm, clock, forget) == Result.DONE


def test_labels_of_a_service_that_still_exists_are_not_dropped() -> None:
    """An earlier read missed the service: it was inconsistent, or from a partitioned manager."""
    clock = Clock()
    swarm = FakeSwarm(clock)
    api = swarm.deploy("api", 1, "pause")
    label = f"vault-bridge.aside.{api}"
    secret_id = mirrored(swarm, 1, {label: "{}"})
    why = "gone"
    forget = Annotate(
        secret="db",
        secret_id=secret_id,
        docker_name="db_v1",
        reason=Reason.SERVICE_GONE,
        why=why,
        put={},
        drop=frozenset({label}),
        gone=frozenset({api}),
    )
    assert applied(swarm, clock, forget) == Result.MOVED
    assert label in swarm.secret(secret_id)["Spec"]["Labels"]
    swarm.remove_service(api)
    assert applied(swarm, clock, forget) == Result.DONE
    assert label not in swarm.secret(secret_id)["Spec"]["Labels"]
