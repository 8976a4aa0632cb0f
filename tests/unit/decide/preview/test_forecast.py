"""Forecasts: the rollouts that follow a creation, the remaining holds, and omitted actions."""

from dataclasses import replace
from typing import Any

import pytest

from bridge.decide.preview.forecast import forecast_changes
from bridge.errors import Exit
from bridge.model.configuration.desired import Desired, Rollout
from bridge.model.configuration.window import Window
from bridge.model.cycle.actions import RollService
from bridge.model.cycle.changes import ChangeKind, Forecast
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.requests import OperatorRequest, Pause, RequestCommand
from bridge.model.swarm.service import UpdateState
from bridge.model.versions.documents import RoleDocument, StaticDocument, StaticRole, Unreadable
from bridge.model.versions.labels import GOOD, SHAPE
from bridge.report.status.exits import exit_code
from bridge.sources.kv.source import KvPath
from bridge.sources.static.source import StaticRoles
from tests.support.builders import (
    NOW,
    PATH_CREATED,
    ROLE,
    ROLE_TTLS,
    actions_of,
    desired_of,
    document,
    generation_secret,
    lease_steps,
    leased,
    leased_world,
    life,
    plan_of,
    secret_of,
    seen,
    service_of,
    wanted,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.credentials.certificate_scenes import ISSUER, REVOKES
from tests.unit.decide.credentials.engine_scenes import QUEUE

PAIR = StaticRoles("", "database", ("a", "b"))


def _forecast(desired: Desired, world: World) -> Forecast:
    return forecast_changes(desired, world, plan_of(desired, world), Memory(), NOW)


def _lines(forecast: Forecast) -> list[str]:
    return [f"{c.kind} {c.name}: {c.summary}" for c in forecast.changes]


def _api() -> World:
    return world_of(
        document(2), [secret_of(1, labels={GOOD: PATH_CREATED})], [service_of("api", "db_v1")]
    )


def _duration(count: int, rollout: Rollout, **service: Any) -> float:
    names = [f"s{number}" for number in range(count)]
    services = [service_of(name, "db_v1", monitor=5.0, **service) for name in names]
    world = world_of(document(2), [secret_of(1, labels={GOOD: PATH_CREATED})], services)
    return _forecast(desired_of(*names, rollout=rollout), world).duration


@pytest.mark.parametrize(
    ("rollout", "seconds"),
    [
        (serial_rollout(bake=30.0), 100 * 7 + 25),
        (serial_rollout(bake=30.0, max_in_flight=10), 10 * 7 + 25),
        (serial_rollout(bake=30.0, part_in_flight=0.5), 2 * 7 + 25),
        (serial_rollout(bake=30.0, max_in_flight=500), 7 + 25),
        (serial_rollout(bake=30.0, max_in_flight=500, waves=(("s0",),)), 2 * (7 + 25)),
        (serial_rollout(bake=0.0), 100 * 7),
    ],
)
def test_the_duration_follows_the_places_the_waves_and_the_bake(
    rollout: Rollout, seconds: float
) -> None:
    assert _duration(100, rollout) == seconds


@pytest.mark.parametrize(
    ("service", "seconds"),
    [
        # Swarm waits after the last task too, and then watches it for a second longer than that.
        ({"desired_tasks": 3, "delay": 10.0}, 3 * (2 + 10) + 11),
        ({"desired_tasks": 3, "delay": 1.0}, 3 * (2 + 1) + 5),
        ({"desired_tasks": 3, "parallelism": 2}, 2 * 2 + 5),
        ({"desired_tasks": 3, "parallelism": 0}, 2 + 5),
        ({"desired_tasks": 2, "first_probe_delay": 30.0}, 2 * (2 + 30) + 5),
        ({"desired_tasks": 0}, 1),
        ({"update": UpdateState.COMPLETED, "update_started": 100.0, "update_completed": 190.0}, 90),
        ({"update": UpdateState.COMPLETED, "update_started": 100.0, "update_completed": 101.0}, 7),
    ],
)
def test_an_update_takes_as_long_as_the_latest_or_is_guessed(
    service: dict[str, Any], seconds: float
) -> None:
    assert _duration(1, serial_rollout(bake=0.0), **service) == seconds


def test_the_next_service_follows_the_last_task_and_not_the_wait_after_it() -> None:
    turn = 2 + 10 + 2
    assert _duration(3, serial_rollout(bake=30.0), desired_tasks=2, delay=10.0) == 3 * turn + 30


def test_the_bake_overlaps_the_wait_after_the_last_task() -> None:
    assert _duration(1, serial_rollout(bake=30.0), desired_tasks=2, delay=10.0) == 2 + 10 + 2 + 30


def test_a_service_without_tasks_has_no_wait_that_shortens_its_bake() -> None:
    assert _duration(1, serial_rollout(bake=30.0), desired_tasks=0, delay=10.0) == 1 + 30


@pytest.mark.parametrize(("tasks", "seconds"), [(1, 2 + 190), (0, 1 + 30)])
def test_a_task_must_outlast_the_health_check_that_its_image_may_have(tasks, seconds):
    service = {"desired_tasks": tasks, "may_be_unhealthy_after": 190.0}
    assert _duration(1, serial_rollout(bake=30.0), **service) == seconds


def test_the_rolls_that_follow_a_creation_are_changes() -> None:
    services = [service_of(name, "db_v1") for name in ("api", "worker")]
    world = world_of(document(2), [secret_of(1, labels={GOOD: PATH_CREATED})], services)
    forecast = _forecast(desired_of("api", "worker"), world)
    assert _lines(forecast) == [
        "create db_v2: version 2 of secret/apps/db",
        "roll api: db_v1 -> db_v2",
        "roll worker: db_v1 -> db_v2",
    ]
    assert [c.now for c in forecast.changes] == [True, False, False]
    assert [c.index for c in forecast.changes] == [0, 10, 10]
    assert forecast.counts == {
        "create": 1,
        "roll": 2,
        "remove": 0,
        "end": 0,
        "under_way": 0,
        "held": 0,
        "failed": 0,
        "unverified": 1,
    }


def test_a_first_plan_makes_the_state_config_and_adds_the_first_reference() -> None:
    world = world_of(document(1), (), [service_of("api")], has_state=False)
    forecast = _forecast(desired_of("api"), world)
    assert _lines(forecast) == ["create db_v1: version 1 of secret/apps/db", "roll api: add db_v1"]
    assert forecast.holds == ()


def test_services_that_wait_for_their_turn_are_changes_and_one_has_its_turn_now() -> None:
    secrets = [secret_of(1, labels={GOOD: PATH_CREATED}), secret_of(2)]
    world = world_of(document(2), secrets, [service_of(n, "db_v1") for n in ("a", "b", "c")])
    forecast = _forecast(desired_of("a", "b", "c"), world)
    assert [(c.name, c.now) for c in forecast.changes] == [("a", True), ("b", False), ("c", False)]
    assert forecast.under_way == ()


def test_future_hold_is_forecast() -> None:
    """With a pause or a closed window, the version is mirrored and no rollout is promised."""
    world = _api()
    paused = replace(world, swarm=replace(world.swarm, pauses={"": Pause(PATH_CREATED, "freeze")}))
    forecast = _forecast(desired_of("api"), paused)
    assert [c.kind for c in forecast.changes] == [ChangeKind.CREATE]
    assert [(h.service, h.reason) for h in forecast.holds] == [("api", Reason.PAUSED)]
    closed = serial_rollout(bake=2.0, windows=(Window.read("Mon 03:00-03:01", "UTC"),))
    forecast = _forecast(desired_of("api", rollout=closed), world)
    assert [c.kind for c in forecast.changes] == [ChangeKind.CREATE]
    assert forecast.counts["held"] + forecast.counts["under_way"] == 1


def test_settling_delays_a_roll_and_takes_none_away() -> None:
    rollout = serial_rollout(bake=2.0, settle=60.0)
    forecast = _forecast(desired_of("api", rollout=rollout), _api())
    assert _lines(forecast)[1:] == ["roll api: db_v1 -> db_v2"]


def test_marks_and_renewals_are_no_changes() -> None:
    due = {"db_v1": seen(life(500.0, 100.0))}
    world = leased_world([generation_secret(1)], [service_of("api", "db_v1")], due)
    desired = desired_of(secrets=[leased("api")])
    assert lease_steps(plan_of(desired, world)) == {"db_v1": ["RENEW_LEASE"]}
    assert _forecast(desired, world).changes == ()


def test_a_new_generation_of_a_lease_is_rolled_too() -> None:
    forecast = _forecast(
        desired_of(secrets=[leased("api")]), leased_world((), [service_of("api")], lives=ROLE_TTLS)
    )
    assert _lines(forecast) == [
        f"create db_v1: a new credential of {ROLE}",
        "roll api: add db_v1",
    ]
    assert forecast.counts["unverified"] == 0
    due = leased_world([generation_secret(1, age=5000.0)], [service_of("api", "db_v1")])
    forecast = _forecast(desired_of(secrets=[leased("api", rotate_every=60.0)]), due)
    assert _lines(forecast)[1:] == ["roll api: db_v1 -> db_v2"]


def test_a_password_of_a_static_role_is_rolled_too() -> None:
    secret = replace(leased("api"), source=PAIR)
    roles = StaticDocument({name: StaticRole("2026-11-01T00:00:00Z", 1e7) for name in PAIR.roles})
    world = world_of({PAIR: roles}, (), [service_of("api")])
    forecast = _forecast(desired_of(secrets=[secret]), world)
    assert _lines(forecast) == [
        "create db_v1: the password of static role a",
        "roll api: add db_v1",
    ]


def test_a_version_that_is_no_longer_needed_is_removed() -> None:
    secrets = [secret_of(n, labels={GOOD: PATH_CREATED}) for n in (1, 2, 3)]
    world = world_of(document(3), secrets, [service_of("api", "db_v3")])
    assert _lines(_forecast(desired_of("api"), world))[0].startswith("remove db_v1: ")


def test_failed_service_is_reported() -> None:
    """A failure is neither a change nor a hold, and nobody may take the plan for a clean one."""
    mark = Quarantine(
        QuarantineCause.FAILURE, PATH_CREATED, "task api.1 exited with code 1"
    ).write()
    secrets = [
        secret_of(1, labels={GOOD: PATH_CREATED}),
        secret_of(2, labels={quarantine_label_name("id-api"): mark}),
    ]
    world = world_of(document(2), secrets, [service_of("api", "db_v1")])
    forecast = _forecast(desired_of("api"), world)
    assert forecast.changes == ()
    assert [(secret, s.name, s.reason) for secret, s in forecast.failed] == [
        ("db", "api", Reason.ROLL_FAILED)
    ]
    assert forecast.counts["failed"] == 1


def test_unconfigured_secret_is_not_up_to_date() -> None:
    world = world_of(document(1), [secret_of(1, name="old", labels={GOOD: PATH_CREATED})], ())
    forecast = _forecast(desired_of("api"), world)
    assert [(n.secret, n.reason) for n in forecast.notices] == [("old", Reason.UNMAPPED)]


# --- rollouts that commands release ---------------------------------------------------------------

KEY = KvPath("", "secret", "apps/key")
TWO = desired_of(secrets=[wanted("db", "api"), wanted("key", "api", path=KEY)])
SUSPECT = {
    quarantine_label_name("id-api"): Quarantine(
        QuarantineCause.SUSPECT, PATH_CREATED, "it fails"
    ).write()
}


def _requests(do: RequestCommand, *names: str) -> dict[str, OperatorRequest]:
    return {name: OperatorRequest(do=do, at=PATH_CREATED) for name in names}


def _two(db: dict[str, str], key: dict[str, str], requests: dict[str, OperatorRequest]) -> World:
    """Return a world in which the service is on the first versions of two secrets."""
    good = {GOOD: PATH_CREATED}
    secrets = [secret_of(1, labels=good), secret_of(2, labels=db)]
    secrets += [secret_of(n, name="key", path=KEY, labels=x) for n, x in ((1, good), (2, key))]
    documents = {wanted("db").source: document(2), KEY: document(2)}
    return world_of(
        documents, secrets, [service_of("api", "db_v1", "key_v1")], operator_requests=requests
    )


def _named_pairs(forecast: Forecast) -> list[tuple[str, str]]:
    """Return each secret and service that the forecast names, as often as it does."""
    pairs = [(move.secret, c.service) for c in forecast.changes for move in c.moves]
    pairs += [(hold.secret, hold.service) for hold in forecast.holds]
    return pairs + [(name, s.name) for name, s in (*forecast.under_way, *forecast.failed)]


@pytest.mark.parametrize(
    ("do", "place", "by"),
    [
        (RequestCommand.RESUME, "", QuarantineCause.OPERATOR),
        (RequestCommand.RETRY, "id-api", QuarantineCause.FAILURE),
    ],
)
def test_version_released_by_a_command_is_rolled_out_and_not_held(
    do: RequestCommand, place: str, by: QuarantineCause
) -> None:
    quarantine = {quarantine_label_name(place): Quarantine(by, PATH_CREATED, "it was bad").write()}
    world = _two(quarantine, {GOOD: PATH_CREATED}, _requests(do, "db"))
    forecast = _forecast(TWO, world)
    assert _lines(forecast) == ["roll api: db_v1 -> db_v2, key_v1 -> key_v2"]
    assert _named_pairs(forecast) == [("db", "api"), ("key", "api")]
    assert exit_code(forecast) == Exit.DONE
    assert not actions_of(plan_of(TWO, world), RollService)  # so that one update has both


def test_retried_versions_share_an_update_and_precede_a_suspect() -> None:
    forecast = _forecast(TWO, _two(SUSPECT, SUSPECT, _requests(RequestCommand.RETRY, "db", "key")))
    assert _lines(forecast) == ["roll api: db_v1 -> db_v2, key_v1 -> key_v2"]
    assert _named_pairs(forecast) == [("db", "api"), ("key", "api")]
    world = _two(SUSPECT, SUSPECT, _requests(RequestCommand.RETRY, "db"))
    assert not actions_of(plan_of(TWO, world), RollService)
    forecast = _forecast(TWO, world)
    assert _lines(forecast) == ["roll api: db_v1 -> db_v2"]
    assert [(name, s.reason) for name, s in forecast.under_way] == [("key", Reason.TRIED_ALONE)]


@pytest.mark.parametrize(("at_once", "first"), [(False, False), (True, False), (True, True)])
def test_the_rolls_that_follow_rotate_are_changes_and_nothing_is_under_way(
    *, at_once: bool, first: bool
) -> None:
    requests = {
        "db": OperatorRequest(
            do=RequestCommand.ROTATE, at=PATH_CREATED, to=1, at_once=at_once, first=first
        )
    }
    world = leased_world(
        [generation_secret(1)], [service_of("api", "db_v1")], operator_requests=requests
    )
    forecast = _forecast(desired_of(secrets=[leased("api")]), world)
    assert _lines(forecast) == [
        f"create db_v2: a new credential of {ROLE}",
        "roll api: db_v1 -> db_v2",
    ]
    assert _named_pairs(forecast) == [("db", "api")]
    assert forecast.waiting == ()


def test_the_rolls_that_follow_resync_are_changes() -> None:
    secret = wanted("db", "api")
    current = secret_of(2, labels={GOOD: PATH_CREATED, SHAPE: "another"})
    requests = {
        "db": OperatorRequest(do=RequestCommand.RESYNC, at=PATH_CREATED, shape=secret.content.shape)
    }
    world = world_of(
        document(2), [current], [service_of("api", "db_v2")], operator_requests=requests
    )
    forecast = _forecast(desired_of(secrets=[secret]), world)
    assert [c.kind for c in forecast.changes] == [ChangeKind.CREATE, ChangeKind.ROLL]
    assert _named_pairs(forecast) == [("db", "api")]


def test_a_command_that_is_refused_is_held() -> None:
    world = _two({}, {}, {"db": OperatorRequest(do=RequestCommand.ROLLBACK, at=PATH_CREATED, to=7)})
    forecast = _forecast(TWO, world)
    assert [(h.secret, h.reason) for h in forecast.holds] == [("db", Reason.WISH_REFUSED)]


def test_missing_path_is_listed_as_held_and_not_as_waiting() -> None:
    """The plan has confirmed the loss, while the forecast's own decision has not."""
    world = _api()
    gone = Unreadable(Reason.PATH_MISSING, "there is nothing at secret/db")
    vault = replace(world.vault, paths=dict.fromkeys(world.vault.paths, gone))
    world = replace(world, vault=vault)
    first = plan_of(desired_of("api"), world)
    hold = Hold(secret="db", reason=Reason.PATH_MISSING, message=gone.message)
    with_hold = replace(first, holds=(hold,))
    forecast = forecast_changes(desired_of("api"), world, with_hold, Memory(), NOW)
    assert [hold.reason for hold in forecast.holds] == [Reason.PATH_MISSING]
    assert forecast.waiting == ()


@pytest.mark.parametrize(
    ("source", "seen"),
    [(REVOKES, ISSUER), (replace(QUEUE, ready_after=0.1), RoleDocument(0.0, 0.0))],
)
def test_the_roll_to_a_certificate_or_a_delayed_credential_is_foreseen(
    source: Any, seen: object
) -> None:
    world = world_of({source: seen}, (), [service_of("api")])
    forecast = _forecast(desired_of(secrets=[leased("api", role=source)]), world)
    assert [change.kind for change in forecast.changes] == [ChangeKind.CREATE, ChangeKind.ROLL]
