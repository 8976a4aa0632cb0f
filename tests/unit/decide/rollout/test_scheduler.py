"""The order of updates after a service has failed."""

from bridge.model.cycle.actions import Annotate, RollService
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord
from bridge.model.swarm.service import UpdateState
from bridge.model.versions.labels import REVOKE_AT_ONCE
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    PATH,
    ROLE,
    ROLE_TTLS,
    actions_of,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    reference,
    secret_of,
    service_of,
    task_of,
    wanted,
    without_gap_marks,
    world_of,
)
from tests.support.rollout_rules import serial_rollout

KEY = KvPath("", "secret", "apps/key")
ALL_BACK = serial_rollout(bake=2.0, rolls_back_all=True)
EARLY = {"update_started": NOW - 1000, "monitor": 1.0}


def rolling(service: str, secret: str = "db") -> dict[str, str]:
    """Return the label of an open rollout from the first version of a secret."""
    before = (reference(f"{secret}_v1", secret).write(),)
    return {f"vault-bridge.roll.id-{service}": RollRecord(before=before, index=5, at="t").write()}


FAILED = {"vault-bridge.aside.id-api": Quarantine(QuarantineCause.FAILURE, "t", "it died").write()}


def two_secrets(labels: dict[str, str], *, web: str = "key_v1", paused: bool = True) -> Plan:
    """Return the plan for ``api``, whose task on ``db_v2`` died, and for ``web`` with ``key``."""
    state = UpdateState.PAUSED if paused else UpdateState.COMPLETED
    api = service_of("api", "db_v2", **EARLY, update=state)
    other = service_of("web", web, **EARLY)
    secrets = [secret_of(1), secret_of(2, labels={**rolling("api"), **labels})]
    begun = rolling("web", "key") if web == "key_v2" else {}
    secrets.append(secret_of(1, name="key", path=KEY))
    secrets.append(secret_of(2, name="key", path=KEY, labels=begun))
    died = task_of(api, "db_v2", state="failed", desired_state="shutdown", error="exit 1")
    fresh = task_of(other, web, state="running" if web == "key_v1" else "starting")
    desired = desired_of(
        secrets=[wanted("db", "api"), wanted("key", "web", path=KEY)],
        rollout=serial_rollout(bake=2.0),
    )
    paths = {PATH: document(2), KEY: document(2)}
    return plan_of(desired, world_of(paths, secrets, [api, other], [died, fresh]))


def rolls(plan: Plan) -> list[str]:
    """Return the names of the services that a plan rolls."""
    return [action.service_name for action in actions_of(plan, RollService)]


def test_no_other_rollout_begins_between_a_failure_and_its_rollback() -> None:
    plan = without_gap_marks(two_secrets({}))
    assert [note.reason for note in actions_of(plan, Annotate)] == [Reason.ROLL_FAILED]
    assert rolls(plan) == []
    assert rolls(two_secrets(FAILED)) == ["api"]


def test_rollback_of_a_service_that_lacks_tasks_waits_for_no_other_rollout() -> None:
    assert rolls(two_secrets(FAILED, web="key_v2")) == ["api"]


def beside_another_rollout(first: dict[str, str], *, api: str = "db_v1") -> Plan:
    """Return the plan for two services with a new credential, while ``web`` gets another secret."""
    secrets = [
        generation_secret(1, labels=first),
        generation_secret(2, good=False, age=5.0, labels=rolling("api") if api == "db_v2" else {}),
        secret_of(1, name="key", path=KEY),
        secret_of(2, name="key", path=KEY, labels=rolling("web", "key")),
    ]
    services, tasks = [], []
    for name, held in {"api": api, "jobs": "db_v1", "web": "key_v2"}.items():
        services.append(service_of(name, held, **EARLY))
        tasks.append(task_of(services[-1], held, state="running" if "v1" in held else "starting"))
    entries = [leased("api", "jobs"), wanted("key", "web", path=KEY)]
    world = leased_world(secrets, services, lives={ROLE: ROLE_TTLS, KEY: document(2)}, tasks=tasks)
    return plan_of(desired_of(secrets=entries, rollout=serial_rollout(bake=2.0)), world)


def test_only_a_leaked_credential_is_replaced_beside_an_ordinary_rollout() -> None:
    assert rolls(beside_another_rollout({})) == []
    assert rolls(beside_another_rollout({REVOKE_AT_ONCE: "now"})) == ["api"]


def test_services_leave_a_leaked_credential_in_turn() -> None:
    assert rolls(beside_another_rollout({REVOKE_AT_ONCE: "now"}, api="db_v2")) == []


def test_healthy_services_are_rolled_back_in_turn() -> None:
    """With ``on_failure: all`` they leave a version that failed elsewhere, which is not urgent."""
    everywhere = {"vault-bridge.aside": Quarantine(QuarantineCause.FAILURE, "t", "it died").write()}
    labels = {**rolling("api"), **rolling("web"), **everywhere}
    services = [service_of(name, "db_v2", **EARLY) for name in ("api", "web")]
    world = world_of(document(2), [secret_of(1), secret_of(2, labels=labels)], services)
    plan = plan_of(desired_of("api", "web", rollout=ALL_BACK), world)
    assert rolls(plan) == ["api"]
    waits = plan.conditions[0].services[1]
    assert (waits.state, waits.reason) == (State.ROLLING, Reason.WAITING_FOR_TURN)


def test_failed_service_that_waits_for_the_next_version_is_not_in_flight() -> None:
    """That version must pass the first wave, and the service has no rollback target.

    The failure is recorded once, not in every cycle.
    """
    everywhere = {"vault-bridge.aside": Quarantine(QuarantineCause.FAILURE, "t", "it died").write()}
    api = service_of("api", "db_v2", **EARLY, update=UpdateState.PAUSED)
    first = service_of("first", "db_v1", **EARLY)
    died = task_of(api, "db_v2", state="failed", desired_state="shutdown", error="exit 1")
    failed = secret_of(2, labels={**rolling("api"), **everywhere})
    secrets = [secret_of(1, labels=FAILED), failed, secret_of(3)]
    rollout = serial_rollout(bake=2.0, rolls_back_all=True, waves=(("first",), ("api",)))
    world = world_of(document(3), secrets, [first, api], [died, task_of(first, "db_v1")])
    plan = plan_of(desired_of("first", "api", rollout=rollout), world)
    assert rolls(plan) == ["first"]
    assert [note.docker_name for note in actions_of(without_gap_marks(plan), Annotate)] == ["db_v3"]
