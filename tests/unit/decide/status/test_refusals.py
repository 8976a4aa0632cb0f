"""The leader's failures, as seen by processes that have not met them."""

from dataclasses import replace

import pytest

from bridge.decide.cycle import decide
from bridge.decide.inputs.inferred import infer_vault_view
from bridge.decide.next_cycle.remember import next_memory
from bridge.model.cycle.actions import RollService
from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.leadership import LeaderLeaseHolder, read_vault_errors, write_vault_errors
from bridge.model.cycle.memory import Memory, Outcome, Result
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from bridge.model.stored.refusals import ContentVerdict, RefusedWrite
from bridge.model.vault.view import ALL_SECRETS, VaultErrors
from bridge.model.versions.documents import KvDocument, Unreadable
from bridge.model.versions.labels import GOOD
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    PATH_CREATED,
    actions_of,
    desired_of,
    document,
    identity,
    plan_of,
    secret_of,
    service_of,
    wanted,
    world_of,
)

ONE = desired_of("api")
AWAY = Unreadable(Reason.VAULT_UNREACHABLE, "no answer", everywhere=True, retry_after=3.0)


def _rolling() -> World:
    return world_of(document(2), [secret_of(1), secret_of(2)], [service_of("api", "db_v1")])


def _with_refusals(world: World, plan: Plan) -> World:
    return replace(world, swarm=replace(world.swarm, refusals=plan.refusals))


def _only_condition(plan: Plan) -> Condition:
    (condition,) = plan.conditions
    return condition


def test_an_update_that_the_engine_refuses_is_known_after_its_first_time() -> None:
    world = _rolling()
    (roll,) = actions_of(plan_of(ONE, world), RollService)
    refused = Outcome(roll, Result.FAILED, "conflicting target", reason=Reason.SWARM_REFUSED)
    memory = next_memory(ONE, Memory(), world, [refused], NOW)
    plan = decide(ONE, world, memory, NOW + 0.5)
    assert set(plan.refusals) == {"db"}
    assert not plan.chains
    others = plan_of(ONE, _with_refusals(world, plan))
    condition = _only_condition(others)
    assert (condition.state, condition.reason) == (State.HELD, Reason.SWARM_REFUSED)
    assert condition.message.startswith("conflicting target (since ")
    (service,) = condition.services
    assert (service.state, service.message) == (State.HELD, "conflicting target")
    assert [(hold.secret, hold.reason) for hold in others.holds] == [("db", Reason.SWARM_REFUSED)]


def test_refusal_stays_during_a_retry_and_keeps_its_time() -> None:
    world = _rolling()
    (roll,) = actions_of(plan_of(ONE, world), RollService)
    refused = Outcome(roll, Result.FAILED, "no", reason=Reason.SWARM_REFUSED)
    memory = next_memory(ONE, Memory(), world, [refused], NOW)
    first = decide(ONE, world, memory, NOW + 0.5)
    with_refusals = _with_refusals(world, first)
    again = decide(ONE, with_refusals, memory, NOW + 100)  # its time has come
    assert actions_of(again, RollService)
    assert again.refusals == first.refusals
    assert (
        plan_of(ONE, with_refusals).refusals == first.refusals
    )  # a leader that knows of no failure yet
    memory = next_memory(ONE, memory, with_refusals, [Outcome(roll, Result.DONE)], NOW + 100)
    rolled = world_of(document(2), [secret_of(1), secret_of(2)], [service_of("api", "db_v2")])
    with_refusals = replace(rolled, swarm=replace(rolled.swarm, refusals=first.refusals))
    assert decide(ONE, with_refusals, memory, NOW + 101).refusals == {}


def test_transient_error_is_not_published() -> None:
    world = _rolling()
    (roll,) = actions_of(plan_of(ONE, world), RollService)
    for outcome in (
        Outcome(roll, Result.MOVED, "changed"),
        Outcome(roll, Result.UNKNOWN, "no answer"),
        Outcome(roll, Result.FAILED, "away", reason=Reason.VAULT_UNREACHABLE),
    ):
        memory = next_memory(ONE, Memory(), world, [outcome], NOW)
        assert decide(ONE, world, memory, NOW + 0.5).refusals == {}


def test_the_services_of_one_secret_that_are_refused_are_all_named() -> None:
    two = desired_of("api", "web", rollout=replace(ONE.rollout, max_in_flight=2))
    services = [service_of("api", "db_v1"), service_of("web", "db_v1")]
    world = world_of(document(2), [secret_of(1), secret_of(2)], services)
    rolls = actions_of(plan_of(two, world), RollService)
    refused = [Outcome(r, Result.FAILED, "no", reason=Reason.SWARM_REFUSED) for r in rolls]
    plan = decide(two, world, next_memory(two, Memory(), world, refused, NOW), NOW + 0.5)
    assert plan.refusals["db"].services == ("api", "web")


def test_damaged_label_is_no_refusal() -> None:
    for text in ("", "[]", '{"reason": "NoSuchReason", "message": "", "at": ""}', '"x"'):
        assert RefusedWrite.read(text) is None


# --- Vault as the leader sees it -----------------------------------------------------------------


def _inferred(world: World, seen: VaultErrors | None = None) -> Plan:
    """Decide as a command does that does not ask Vault."""
    vault = infer_vault_view(ONE, world.swarm, NOW, seen)
    return decide(ONE, World(vault, world.swarm), Memory(), NOW)


@pytest.mark.parametrize(
    "seen",
    [
        Unreadable(Reason.PATH_MISSING, "there is no secret at apps/db"),
        Unreadable(Reason.PERMISSION_DENIED, "we may not read it"),
        AWAY,
        document(0),
        document(2, destroyed=True),
        document(2, deletion_time=NOW - 1),
        document(1),  # older than what is mirrored
    ],
)
def test_leaders_vault_errors_are_known_without_reading_vault(
    seen: KvDocument | Unreadable,
) -> None:
    settled = [service_of("api", "db_v2")]
    world = world_of(seen, [secret_of(1), secret_of(2)], settled)
    # A second read, for the errors that need confirmation.
    memory = next_memory(ONE, Memory(), world, (), NOW)
    later = replace(world, vault=replace(world.vault, as_of=NOW + 1))
    leader = decide(ONE, later, memory, NOW + 1)
    published = read_vault_errors(write_vault_errors(leader.vault_errors))
    condition = _only_condition(_inferred(world, published))
    expected = _only_condition(leader)
    assert (condition.state, condition.reason) == (expected.state, expected.reason)
    assert condition.vault_version == expected.vault_version
    assert condition.services == expected.services
    assert not _inferred(world, published).chains


def test_vault_outage_is_one_entry_that_stays_equal_between_reads() -> None:
    paths = {KvPath("", "secret", name): AWAY for name in ("a", "b")}
    secrets = [wanted(path.path, "api", path=path) for path in paths]
    desired = desired_of(secrets=secrets)
    world = world_of(paths)
    planned = [
        decide(desired, replace(world, vault=replace(world.vault, next_read=at)), Memory(), NOW)
        for at in (NOW + 5, NOW + 9)
    ]
    assert set(planned[0].vault_errors) == {ALL_SECRETS}
    assert write_vault_errors(planned[0].vault_errors) == write_vault_errors(
        planned[1].vault_errors
    )


def test_synced_secret_is_synced_without_reading_vault() -> None:
    world = world_of(document(2), [secret_of(1), secret_of(2)], [service_of("api", "db_v2")])
    assert plan_of(ONE, world).vault_errors == {}
    condition = _only_condition(_inferred(world, {}))
    assert (condition.vault_version, condition.running_version) == (2, 2)
    assert condition == _only_condition(plan_of(ONE, world))


def test_refused_content_is_known_without_reading_vault() -> None:
    shape = ONE.secrets[0].content.shape
    verdict = ContentVerdict(identity(2), shape, Reason.FIELD_MISSING, "there is no field password")
    world = world_of(document(2), [secret_of(1)], [service_of("api", "db_v1")])
    world = replace(world, swarm=replace(world.swarm, verdicts={"db": verdict}))
    for seen in ({}, plan_of(ONE, world).vault_errors):
        condition = _only_condition(_inferred(world, seen))
        assert (condition.reason, condition.vault_version) == (Reason.FIELD_MISSING, 2)


@pytest.mark.parametrize("names", [("db", "other"), ("other", "db")])
def test_content_that_one_secret_lacks_holds_up_no_other_of_its_path(
    names: tuple[str, ...],
) -> None:
    desired = desired_of(secrets=[wanted(name, "api") for name in names])
    verdict = ContentVerdict(
        identity(2), ONE.secrets[0].content.shape, Reason.FIELD_MISSING, "none"
    )
    mirrored = [
        secret_of(1),
        secret_of(1, name="other"),
        secret_of(2, name="other", labels={GOOD: PATH_CREATED}),
    ]
    services = [service_of("api", "db_v1", "other_v2")]
    world = world_of(document(2), mirrored, services, verdicts={"db": verdict})
    seen = plan_of(desired, world).vault_errors
    assert set(seen) == {"db"}
    vault = infer_vault_view(desired, world.swarm, NOW, read_vault_errors(write_vault_errors(seen)))
    shown = plan_of(desired, World(vault, world.swarm)).conditions
    assert {c.name: (c.reason, c.vault_version) for c in shown} == {
        "db": (Reason.FIELD_MISSING, 2),
        "other": (Reason.UP_TO_DATE, 2),
    }


def test_refused_first_version_is_known_without_reading_vault() -> None:
    world = world_of(document(1), [], [service_of("api")])
    refusal = RefusedWrite(Reason.SWARM_REFUSED, "no", "2026-11-25T00:00:00Z")
    world = replace(world, swarm=replace(world.swarm, refusals={"db": refusal}))
    assert _only_condition(_inferred(world, {})).reason == Reason.SWARM_REFUSED
    world = replace(world, swarm=replace(world.swarm, refusals={}))
    assert _only_condition(_inferred(world, {})).reason == Reason.NO_VERSION


def test_very_many_errors_become_one_entry() -> None:
    missing = Unreadable(Reason.PATH_MISSING, "there is none")
    paths = {KvPath("", "secret", f"p{n}"): missing for n in range(201)}
    desired = desired_of(secrets=[wanted(path.path, path=path) for path in paths])
    seen = plan_of(desired, world_of(paths)).vault_errors
    assert set(seen) == {ALL_SECRETS}


def test_damaged_heartbeats_are_read_as_far_as_they_make_sense() -> None:
    assert read_vault_errors("") == {}
    assert read_vault_errors("[1]") == {}
    assert read_vault_errors('{"db": ["NoSuchReason", "", false]}') == {}
    later = '{"db": ["NoSuchReason", "", false, 1], "key": ["PathMissing", "", false, 1]}'
    assert set(read_vault_errors(later)) == {"key"}
    assert LeaderLeaseHolder.read({}) is None


def test_repeated_transient_error_is_published() -> None:
    """A database is down: an operator waits for a credential, and only the log would say why."""
    world = _rolling()
    (roll,) = actions_of(plan_of(ONE, world), RollService)
    away = Outcome(roll, Result.UNKNOWN, "connection refused")
    memory, refused_names = Memory(), []
    for tries in range(5):
        memory = next_memory(ONE, memory, world, [away], NOW + tries)
        refused_names.append(set(decide(ONE, world, memory, NOW + tries).refusals))
    assert refused_names == [set(), set(), set(), {"db"}, {"db"}]
