"""The secret that is suspected first when a service with several secrets fails."""

from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import RollRecord
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import EXPIRED_OR_REVOKED, RETIRING, UNUSED
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    ROLE,
    ROLE_TTLS,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    secret_of,
    service_of,
    task_of,
    wanted,
    world_of,
)

NAMES = ("db", "mail", "token")
PATHS = {name: KvPath("", "kv", name) for name in NAMES}


def conditions(ago: dict[str, float], *, good: bool = True) -> dict[str, Condition]:
    """Return the condition of each secret while ``api`` lacks a task.

    Args:
        ago: Seconds since the service got version 2 of each secret that was ever rolled.
        good: Whether version 2 of ``mail`` is good.
    """
    secrets = []
    for name in NAMES:
        labels = {"vault-bridge.good": timestamp(NOW)} if good or name != "mail" else {}
        if name in ago:
            at = timestamp(NOW - ago[name])
            record = RollRecord(before=(), index=5, at=at, done=at)
            labels["vault-bridge.roll.id-api"] = record.write()
        secrets.append(secret_of(1, name=name, path=PATHS[name], labels={UNUSED: "t"}))
        secrets.append(secret_of(2, name=name, path=PATHS[name], labels=labels))
    held = [f"{name}_v2" for name in NAMES]
    service = service_of("api", *held, desired_tasks=2)
    vault = {path: document(2) for path in PATHS.values()}
    desired = desired_of(secrets=[wanted(name, "api", path=PATHS[name]) for name in NAMES])
    plan = plan_of(desired, world_of(vault, secrets, [service], [task_of(service, *held)]))
    return {condition.name: condition for condition in plan.conditions}


def test_only_the_secret_that_changed_last_is_degraded() -> None:
    """If all were Degraded, an operator would not know where to begin."""
    by_secret = conditions({"db": 9000, "mail": 300, "token": 5000})
    assert {name: c.state for name, c in by_secret.items()} == {
        "db": State.SYNCED,
        "mail": State.DEGRADED,
        "token": State.SYNCED,
    }
    assert by_secret["mail"].message.endswith("; mail changed last of its 3 secrets")
    (other,) = by_secret["db"].services
    assert (other.state, other.reason) == (State.SYNCED, Reason.SERVICE_UNHEALTHY)
    assert other.message == "it is unhealthy; mail changed last of its 3 secrets"


def test_no_value_may_be_retired_while_a_service_fails_on_the_next_one() -> None:
    """The secret that changed last need not be the cause."""
    by_secret = conditions({"db": 9000, "mail": 300})
    assert [condition.unused for condition in by_secret.values()] == [(), (), ()]


def test_secrets_that_changed_in_one_update_are_suspected_together() -> None:
    by_secret = conditions({"db": 300, "mail": 300, "token": 5000})
    assert [c.state for c in by_secret.values()] == [State.DEGRADED, State.DEGRADED, State.SYNCED]
    assert by_secret["db"].message.endswith("; db, mail changed last of its 3 secrets")


def test_a_version_that_is_not_good_yet_is_suspected_too() -> None:
    by_secret = conditions({"db": 300, "mail": 5000}, good=False)
    assert [c.state for c in by_secret.values()] == [State.DEGRADED, State.DEGRADED, State.SYNCED]


def test_all_secrets_are_suspected_if_none_changed_later_than_the_others() -> None:
    for ago in ({}, dict.fromkeys(NAMES, 300.0)):
        by_secret = conditions(ago)
        assert {condition.state for condition in by_secret.values()} == {State.DEGRADED}
        assert "changed last" not in by_secret["db"].message


def test_a_credential_that_has_ended_is_suspected_although_another_secret_changed_last() -> None:
    at = timestamp(NOW - 300)
    rolled = {"vault-bridge.roll.id-api": RollRecord(before=(), index=5, at=at, done=at).write()}
    secrets = [
        generation_secret(1, labels={RETIRING: at, EXPIRED_OR_REVOKED: at}),
        secret_of(2, name="mail", path=PATHS["mail"], labels=rolled),
    ]
    service = service_of("api", "db_v1", "mail_v2", desired_tasks=2)
    lives = {ROLE: ROLE_TTLS, PATHS["mail"]: document(2)}
    world = leased_world(
        secrets, [service], lives=lives, tasks=[task_of(service, "db_v1", "mail_v2")]
    )
    desired = desired_of(secrets=[leased("api"), wanted("mail", "api", path=PATHS["mail"])])
    (of_api,) = plan_of(desired, world).conditions[0].services
    assert of_api.state == State.DEGRADED
