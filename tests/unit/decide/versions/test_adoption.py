"""Hand-made Docker secrets become versions, and no service is rolled by that."""

from dataclasses import replace
from typing import Any

from bridge.model.configuration.desired import Desired
from bridge.model.cycle.actions import Annotate, CreateSecret, NoteState, RemoveSecret, RollService
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.requests import AdoptionMatch, OperatorRequest, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.versions.labels import UNUSED
from tests.support.builders import (
    actions_of,
    created,
    desired_of,
    document,
    leased,
    leased_world,
    plan_of,
    service_of,
    unmanaged_secret,
    world_of,
)

LATE = "2026-12-01T00:00:00Z"
ADOPTS = (
    AdoptionMatch("id-db_v3", 1, created(1)),
    AdoptionMatch("id-db_v2"),
    AdoptionMatch("id-db_v1"),
)


def by_hand(*numbers: int) -> list[DockerSecret]:
    """Return hand-made Docker secrets, created a day apart."""
    return [
        replace(unmanaged_secret(f"db_v{number}"), created=1.7e9 + number * 86400)
        for number in numbers
    ]


def adopt_request(adopts: tuple[AdoptionMatch, ...] = ADOPTS) -> dict[str, Any]:
    """Return the state config's part of a world with a pending ``adopt``."""
    request = OperatorRequest(do=RequestCommand.ADOPT, at=LATE, adopts=adopts)
    assert OperatorRequest.read(request.write()) == request
    return {"operator_requests": {"db": request}}


def carried_out(world: World, plan: Plan, *, notes: int | None = None) -> World:
    """Return the world with a plan's labels, all or as many as were written before a crash."""
    labels = {note.secret_id: note.put for note in actions_of(plan, Annotate)[:notes]}
    secrets = (
        replace(secret, labels={**secret.labels, **labels.get(secret.id, {})})
        for secret in world.swarm.secrets
    )
    requests = {} if notes is None else world.swarm.operator_requests
    return replace(
        world, swarm=replace(world.swarm, secrets=tuple(secrets), operator_requests=requests)
    )


def changes(plan: Plan) -> list[Any]:
    """Return a plan's actions on services and Docker secrets."""
    kinds = (CreateSecret, RollService, RemoveSecret)
    return [action for chain in plan.chains for action in chain if isinstance(action, kinds)]


def scene(*services: Service) -> tuple[Desired, World]:
    """Return a configuration, and a world with three hand-made versions, one of which Vault has."""
    desired = desired_of(*(service.name for service in services))
    return desired, world_of(document(1), by_hand(1, 2, 3), services, **adopt_request())


def test_nothing_rolls_though_services_are_on_different_ones() -> None:
    desired, world = scene(service_of("new", "db_v3"), service_of("old", "db_v1"))
    plan = plan_of(desired, world)
    assert not changes(plan)
    assert isinstance(plan.chains[0][-1], NoteState)
    after = carried_out(world, plan)
    versions = after.swarm.versions_of("default", "db")
    assert [(v.docker_name, v.identity.version) for v in versions] == [
        ("db_v3", 1),
        ("db_v2", 0),
        ("db_v1", 0),
    ]
    assert not changes(plan_of(desired, after))
    assert [bool(v.quarantine_for("id-old")) for v in versions] == [True, True, False]
    assert not any(v.quarantine_for("id-new") for v in versions)


def test_a_crash_in_the_middle_loses_nothing() -> None:
    """The labels that were written stay, and the rest follow with the same marks."""
    desired, world = scene(service_of("new", "db_v3"), service_of("old", "db_v1"))
    plan = plan_of(desired, world)
    whole = carried_out(world, plan).swarm.secrets
    for notes in range(3):
        crashed = carried_out(world, plan, notes=notes)
        again = plan_of(desired, crashed)
        assert not changes(again)
        assert carried_out(crashed, again).swarm.secrets == whole


def test_hand_made_version_that_vault_lacks_is_never_removed() -> None:
    """Not by `retain`, and not by `forget`, which gives it back."""
    desired, world = scene(service_of("api", "db_v3"))
    after = carried_out(world, plan_of(desired, world))
    newer = replace(after, vault=world_of(document(5)).vault)
    assert not actions_of(plan_of(desired, newer), RemoveSecret)
    forget = {"db": OperatorRequest(do=RequestCommand.FORGET, at=LATE)}
    gone = replace(
        after, swarm=replace(after.swarm, operator_requests=forget, services=(), tasks=())
    )
    plan = plan_of(replace(desired, secrets=()), gone)
    assert [action.docker_name for action in actions_of(plan, RemoveSecret)] == ["db_v3"]
    given_back = {note.docker_name: note.drop for note in actions_of(plan, Annotate)}
    assert given_back == {
        name: gone.swarm.secret_by_id[f"id-{name}"].labels.keys() for name in ("db_v1", "db_v2")
    }


def test_impossible_adoption_is_refused_with_the_reason() -> None:
    both = world_of(
        document(1), by_hand(1, 2, 3), [service_of("api", "db_v3", "db_v1")], **adopt_request()
    )
    other = world_of(
        document(1, born=LATE), by_hand(3), **adopt_request((AdoptionMatch("id-db_v3", 1, LATE),))
    )
    never = leased_world([], [service_of("api", "db_v3")], **adopt_request())
    for desired, world, expected in (
        (desired_of("api"), both, "one version of a secret at a time"),
        (desired_of("api"), other, "repeat `adopt`"),
        (desired_of(secrets=[leased("api")]), never, "leased credential"),
    ):
        (note,) = [
            note
            for note in actions_of(plan_of(desired, world), NoteState)
            if note.reason == Reason.WISH_REFUSED
        ]
        assert expected in note.why


def test_adoption_waits_for_a_configuration_that_has_the_name() -> None:
    """The command is given before the running bridge reads the new entry."""
    _, world = scene()
    plan = plan_of(desired_of(secrets=[replace(desired_of().secrets[0], name="other")]), world)
    assert not [note for note in actions_of(plan, NoteState) if note.secret == "db"]


def test_adopted_secret_is_read_as_a_good_version() -> None:
    desired, world = scene(service_of("api", "db_v3"))
    (secret, *_) = carried_out(world, plan_of(desired, world)).swarm.secrets
    version = SecretVersion.read(secret)
    assert version
    assert (version.adopted, version.identity.is_hand_made, bool(version.good)) == (
        LATE,
        True,
        True,
    )
    assert version.managed_since > version.created


def test_copy_of_the_current_value_is_not_unused() -> None:
    """Two of them have the current value, and nobody refers to one; the third is really unused."""
    adopts = (
        AdoptionMatch("id-db_v3", 1, created(1)),
        AdoptionMatch("id-db_v2", same="id-db_v3"),
        AdoptionMatch("id-db_v1"),
    )
    desired = desired_of("api")
    world = world_of(
        document(1), by_hand(1, 2, 3), [service_of("api", "db_v3")], **adopt_request(adopts)
    )
    plan = plan_of(desired, carried_out(world, plan_of(desired, world)))
    noted = [n.docker_name for n in actions_of(plan, Annotate) if UNUSED in n.put]
    assert noted == ["db_v1"]
