"""Services that request a secret by label get it if granted, and hold up nothing else."""

from collections.abc import Mapping
from dataclasses import replace

from bridge.decide.inputs.inferred import infer_vault_view
from bridge.decide.preview.forecast import forecast_changes
from bridge.model.configuration.desired import AskedBy, Desired, FileFields, Grant
from bridge.model.cycle.actions import CreateSecret, RollService
from bridge.model.cycle.conditions import Condition, ServiceCondition
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from bridge.model.swarm.file_fields import secret_request_labels
from bridge.model.swarm.service import Service
from bridge.model.versions.labels import GOOD
from tests.support.builders import (
    NOW,
    PATH_CREATED,
    actions_of,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    wanted,
    world_of,
)

SHOP = (Grant("shop_*"),)


def asking(name: str, *docker_names: str, **asks: str) -> Service:
    return service_of(name, *docker_names, secret_requests=asks)


def _world(*services: Service, current: int = 1) -> World:
    return world_of(document(current), [secret_of(1, labels={GOOD: PATH_CREATED})], services)


def _desired(*services: str) -> Desired:
    return replace(desired_of(secrets=[wanted("db", *services)]), discovery=SHOP)


def _conditions(desired: Desired, world: World) -> Mapping[str, Condition]:
    return {condition.name: condition for condition in plan_of(desired, world).conditions}


def _services(desired: Desired, world: World, name: str = "db") -> Mapping[str, ServiceCondition]:
    return {service.name: service for service in _conditions(desired, world)[name].services}


def test_a_service_that_asks_gets_the_file_that_its_label_describes() -> None:
    world = _world(asking("shop_api", db="target=app.key,uid=1000,mode=0400"))
    (roll,) = actions_of(plan_of(_desired(), world), RollService)
    (swap,) = roll.swaps
    assert swap.adds == (FileFields("app.key", "1000", None, 0o400),)
    assert _services(_desired(), world)["shop_api"].asked_by == AskedBy.LABEL


def test_configuration_entry_wins_over_the_label() -> None:
    world = _world(asking("shop_api", db="target=other"))
    desired = replace(_desired(), secrets=(wanted("db", "shop_api", file=FileFields("app.key")),))
    (roll,) = actions_of(plan_of(desired, world), RollService)
    assert [file.target for file in roll.swaps[0].adds] == ["app.key"]
    assert _services(desired, world)["shop_api"].asked_by == AskedBy.FILE


def test_service_without_a_grant_is_held_alone() -> None:
    """Nothing happens to it, and the others are rolled as if it were not there (I8)."""
    world = _world(asking("evil", db=""), service_of("api", "db_v1"), current=2)
    desired = _desired("api")
    plan = plan_of(desired, world)
    assert [action.docker_name for action in actions_of(plan, CreateSecret)] == ["db_v2"]
    (hold,) = (hold for hold in plan.holds if hold.service == "evil")
    assert hold.reason == Reason.LABEL_NOT_ALLOWED
    forecast = forecast_changes(desired, world, plan, Memory(), NOW)
    assert [change.service for change in forecast.changes if change.service] == ["api"]
    conditions = _services(desired, world)
    assert (conditions["evil"].state, conditions["api"].state) == (State.HELD, State.SYNCED)


def test_a_label_for_a_secret_of_another_bridge_is_not_ours_to_judge() -> None:
    world = _world(asking("evil", billing=""))
    assert plan_of(_desired(), world).holds == ()


def test_invalid_label_is_reported_on_its_service() -> None:
    world = _world(asking("shop_api", db="mode=400", d_b="", db2="target=x"))
    plan = plan_of(_desired(), world)
    assert not plan.chains
    assert {hold.secret: hold.reason for hold in plan.holds} == dict.fromkeys(
        ("db", "d_b", "db2"), Reason.LABEL_MISTAKEN
    )
    conditions = _conditions(_desired(), world)
    assert "did you mean db?" in conditions["d_b"].message
    assert "leading zero" in conditions["db"].message
    assert conditions["db2"].services[0].asked_by == AskedBy.LABEL


def test_a_label_that_is_taken_away_removes_nothing() -> None:
    """The service still refers to a version, and is rolled for that reason."""
    world = _world(service_of("shop_api", "db_v1"), current=2)
    desired = _desired()
    plan = plan_of(desired, world)
    (roll,) = (
        c for c in forecast_changes(desired, world, plan, Memory(), NOW).changes if c.service
    )
    assert roll.moves[0].asked_by == AskedBy.REFERENCE


def test_label_for_an_unconfigured_secret_leaves_it_unmapped() -> None:
    world = _world(asking("shop_api", "db_v1", db=""))
    desired = replace(_desired(), secrets=(wanted("other"),))
    (condition,) = (c for c in plan_of(desired, world).conditions if c.name == "db")
    assert condition.reason == Reason.UNMAPPED


def test_a_label_without_a_name_is_not_about_all_secrets() -> None:
    """As from `vault-bridge.${NAME}` in a stack file, where nothing has set NAME."""
    labels = secret_request_labels({"vault-bridge.": "", "vault-bridge.db": "", "else": ""})
    world = _world(service_of("shop_api", "db_v1", secret_requests=labels))
    plan = plan_of(_desired(), world)
    (hold,) = plan.holds
    assert (hold.reason, hold.service) == (Reason.LABEL_MISTAKEN, "shop_api")
    assert "the label vault-bridge. of shop_api" in hold.message
    inferred = replace(
        world, vault=infer_vault_view(_desired(), world.swarm, NOW, plan.vault_errors)
    )
    assert _conditions(_desired(), inferred)["db"].state == State.SYNCED


def test_two_labels_for_one_target_hold_up_no_rotation() -> None:
    """The engine refuses an update with two files in one place, and all of it."""
    secrets = [secret_of(1), *(secret_of(2, name=name) for name in ("db", "key", "cert"))]
    service = asking("shop_api", "db_v1", key="target=x", cert="target=/run/secrets/x")
    desired = replace(_desired(), secrets=tuple(map(wanted, ("db", "key", "cert"))))
    world = world_of(document(2), secrets, [service])
    plan = plan_of(desired, world)
    (roll,) = actions_of(plan, RollService)
    assert [swap.secret for swap in roll.swaps] == ["db", "key"]
    (hold,) = (hold for hold in plan.holds if hold.service)
    assert (hold.secret, hold.reason) == ("cert", Reason.TARGET_TAKEN)
