"""Receivers get one message for each change and cause, and none twice."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import pytest

from bridge.decide.cycle import decide
from bridge.model.configuration.notification import Message, Receiver, Topic
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.conditions import Hold, LeaseCondition, ServiceCondition
from bridge.model.cycle.memory import Memory, Outcome, Result
from bridge.model.reasons import Reason, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Unknown
from bridge.model.versions.labels import GOOD
from tests.support.builders import (
    NOW,
    ROLE,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    life,
    second_generation_action,
    secret_of,
    seen,
    service_of,
    world_of,
)
from tests.unit.report.notifications.routing_scenes import (
    EVERYTHING,
    FINE,
    Watched,
    condition,
    failed,
    held,
)


def titles(messages: Iterable[Message]) -> list[str]:
    return [message.title.removesuffix(" [vault-bridge default]") for message in messages]


FIFTY = [f"s{number:02}" for number in range(50)]


def test_fifty_secrets_that_a_sealed_vault_holds_are_one_message() -> None:
    """The recovery is one message too, although the secrets recover at different times."""
    watched = Watched()
    for count in (1, 20, 50):
        assert watched.after(count, held(Reason.VAULT_UNREACHABLE, *FIFTY[:count])) == []
    (message,) = watched.after(61, held(Reason.VAULT_UNREACHABLE, *FIFTY[:49]))
    assert message.event == Topic.HELD
    assert titles([message]) == ["Held: 49 secrets (VaultUnreachable)"]
    assert message.body.splitlines()[:2] == [
        "why VaultUnreachable",
        "s00, s01, s02, s03, s04, s05, s06, s07, s08, s09, and 39 more",
    ]
    for later in (62, 500, 5000):
        assert watched.after(later, held(Reason.VAULT_UNREACHABLE, *FIFTY)) == []
    for at, count in ((5001, 30), (5400, 1)):
        assert watched.after(at, held(Reason.VAULT_UNREACHABLE, *FIFTY[:count])) == []
    (message,) = watched.after(5401, FINE)
    assert titles([message]) == ["Recovered: 50 secrets (VaultUnreachable)"]
    assert watched.after(5402, FINE) == []


NOT_KNOWN: dict[str, Any] = {
    "custody_expires_at": None,
    "max_expiry": None,
    "next": "it is looked up",
}


def test_outage_message_names_the_lease_that_expires_first() -> None:
    watched = Watched()
    leases = [
        condition(name, leases=(LeaseCondition(version=2, lease_expires_at=expires, **NOT_KNOWN),))
        for name, expires in (("late", 7200.0), ("soon", 3600.0))
    ]
    plan = replace(held(Reason.VAULT_UNREACHABLE, "late", "soon"), conditions=tuple(leases))
    watched.after(0, plan)
    watched.after(1, plan)
    (message,) = watched.after(61, plan)
    assert "No lease is renewed meanwhile: the first, of soon, expire" in message.body


def test_brief_hold_sends_neither_message_nor_recovery() -> None:
    watched = Watched()
    assert watched.after(1, held(Reason.VAULT_UNREACHABLE, "db")) == []
    assert watched.after(50, FINE) == []
    assert watched.after(51, held(Reason.VAULT_UNREACHABLE, "db")) == []
    assert watched.after(110, held(Reason.VAULT_UNREACHABLE, "db")) == []
    assert titles(watched.after(111, held(Reason.VAULT_UNREACHABLE, "db"))) == [
        "Held: db (VaultUnreachable)"
    ]


def test_many_missing_paths_are_one_cause() -> None:
    watched = Watched()
    many = Hold(secret="", reason=Reason.MANY_MISSING, message="2 of 3 are gone")
    plan = held(Reason.PATH_MISSING, "a", "b")
    plan = replace(plan, holds=(many, *plan.holds))
    assert watched.after(1, plan) == []
    (message,) = watched.after(61, plan)
    assert titles([message]) == ["Held: all secrets (ManyMissing)"]
    assert message.body.splitlines()[:2] == ["all secrets: 2 of 3 are gone", "a: why PathMissing"]
    assert watched.after(62, replace(plan, holds=plan.holds[:2])) == []
    assert titles(watched.after(63, FINE)) == ["Recovered: all secrets (ManyMissing)"]


def test_hold_that_lifts_by_itself_sends_no_message() -> None:
    watched = Watched()
    waits = Hold(secret="db", reason=Reason.SETTLING, message="", waits=True)
    for at in (1, 1000):
        assert watched.after(at, replace(FINE, holds=(waits,))) == []


def test_failed_roll_notifies_at_once_and_not_again_during_rollback() -> None:
    watched = Watched()
    (message,) = watched.after(1, failed("db"))
    assert titles([message]) == ["Roll failed: db (RollFailed)"]
    assert message.body.startswith("db on api: db_v2 failed\n")
    assert "\nTo do: read the service's log: `docker service logs api`" in message.body
    rolling_back = replace(FINE, conditions=(condition(state=State.ROLLING),))
    service = ServiceCondition(
        name="api", version=2, state=State.ROLLING, reason=Reason.GOING_BACK, message=""
    )
    service_rolls_back = replace(FINE, conditions=(condition("db", service, state=State.HELD),))
    for at, plan in (
        (2, rolling_back),
        (3, failed("db")),
        (1000, failed("db")),
        (1001, rolling_back),
        (1001, service_rolls_back),
    ):
        assert watched.after(at, plan) == []
    assert titles(watched.after(1002, replace(FINE, conditions=(condition(),)))) == [
        "Recovered: db (RollFailed)"
    ]


def test_a_newer_version_that_fails_too_is_another_change() -> None:
    watched = Watched()
    assert len(watched.after(1, failed("db"))) == 1
    assert titles(watched.after(400, failed("db", versions=(1, 2, 3)))) == [
        "Roll failed: db (RollFailed)"
    ]


def test_holds_caused_by_a_failure_send_no_further_message() -> None:
    watched = Watched()
    elsewhere = Hold(
        secret="db", reason=Reason.FAILED_ELSEWHERE, message="not begun", service="worker"
    )
    quarantined = Hold(secret="db", reason=Reason.ROLL_FAILED, message="failed", service="api")
    plan = replace(failed("db"), holds=(elsewhere, quarantined))
    assert len(watched.after(1, plan)) == 1
    assert watched.after(1000, plan) == []


def test_overdue_message_does_not_replace_that_of_a_held_rollout() -> None:
    """The service that failed is gone, so only the hold tells why the rotation stands still."""
    watched = Watched()
    old = condition(overdue=True, reason=Reason.OVERDUE, message="v1 in use dates from 2026")
    elsewhere = Hold(
        secret="db", reason=Reason.FAILED_ELSEWHERE, message="not begun", service="worker"
    )
    plan = replace(FINE, conditions=(old,), holds=(elsewhere,))
    assert titles(watched.after(1, plan)) == ["Overdue for rotation: db (Overdue)"]
    assert titles(watched.after(1000, plan)) == ["Held: db (FailedElsewhere)"]


def test_later_failures_share_one_message_after_the_interval() -> None:
    watched = Watched()
    assert titles(watched.after(1, failed("a"))) == ["Roll failed: a (RollFailed)"]
    assert watched.after(2, failed("a", "b")) == []
    assert watched.after(100, failed("a", "b", "c")) == []
    (message,) = watched.after(301, failed("a", "b", "c"))
    assert titles([message]) == ["Roll failed: 2 secrets (RollFailed)"]
    assert "a on api" not in message.body
    assert "`vault-bridge retry NAME`" in message.body
    # Of three, two recover together; the third keeps failing.
    assert watched.after(302, failed("c")) == []
    assert titles(watched.after(602, failed("c"))) == ["Recovered: 2 secrets (RollFailed)"]
    assert titles(watched.after(603, FINE)) == ["Recovered: c (RollFailed)"]


def test_changed_cause_notifies_and_is_no_recovery() -> None:
    """A path that may not be read is no better off while Vault is sealed."""
    watched = Watched()
    denied, sealed = held(Reason.PERMISSION_DENIED, "db"), held(Reason.VAULT_UNREACHABLE, "db")
    assert watched.after(1, denied) == []
    assert titles(watched.after(61, denied)) == ["Held: db (PermissionDenied)"]
    assert watched.after(62, sealed) == []
    assert titles(watched.after(122, sealed)) == ["Held: db (VaultUnreachable)"]
    for at in (123, 1000):
        assert watched.after(at, denied) == []
    (message,) = watched.after(1001, FINE)
    assert titles([message]) == ["Recovered: db (PermissionDenied, VaultUnreachable)"]


def test_problem_from_before_a_restart_notifies_only_if_it_lasts() -> None:
    watched = Watched(begun=False)
    assert watched.after(0, failed("db")) == []
    assert watched.after(59, failed("db")) == []
    (message,) = watched.after(60, failed("db"))
    assert titles([message]) == ["Roll failed: db (RollFailed)"]


def test_new_leader_sends_recovery_for_an_inherited_failure() -> None:
    """Otherwise a pager's incident stays open. An inherited hold may never have been reported."""
    watched = Watched(begun=False)
    plan = replace(failed("db"), holds=held(Reason.PAUSED, "other").holds)
    assert watched.after(0, plan) == []
    rolling = replace(FINE, conditions=(condition(state=State.ROLLING),))
    assert watched.after(20, rolling) == []
    assert titles(watched.after(30, FINE)) == ["Recovered: db (RollFailed)"]
    assert watched.after(31, FINE) == []
    assert titles(watched.after(32, failed("db"))) == ["Roll failed: db (RollFailed)"]
    pager = Watched(replace(EVERYTHING, events=(Topic.HELD, Topic.RECOVERED)), begun=False)
    assert pager.after(0, plan) == []
    assert pager.after(30, FINE) == []


def test_inherited_failure_that_recurs_and_lasts_notifies() -> None:
    """The former leader may never have sent it."""
    watched = Watched(begun=False)
    assert watched.after(0, failed("db")) == []
    assert watched.after(10, replace(FINE, conditions=(condition(state=State.ROLLING),))) == []
    assert watched.after(20, failed("db")) == []
    assert titles(watched.after(80, failed("db"))) == ["Roll failed: db (RollFailed)"]
    assert watched.after(999, failed("db")) == []


def test_only_the_leader_notifies_and_a_takeover_resets_its_state() -> None:
    watched = Watched()
    assert watched.after(1, failed("db"), leader="other") == []
    assert watched.after(2, failed("db")) == []
    assert watched.after(61, failed("db")) == []
    assert len(watched.after(62, failed("db"))) == 1


def test_unreachable_swarm_notifies_and_resolves_no_other_problem() -> None:
    watched = Watched()
    assert len(watched.after(1, failed("db"))) == 1
    assert watched.after(2, None, trouble="no manager answers") == []
    (message,) = watched.after(62, None, trouble="no manager answers")
    assert titles([message]) == ["Held: all secrets (SwarmUnreachable)"]
    assert "no manager answers" in message.body
    assert titles(watched.after(70, failed("db"))) == ["Recovered: all secrets (SwarmUnreachable)"]
    standby = Watched(begun=False)
    for at in (0, 1000):
        assert standby.after(at, None, trouble="no manager answers") == []


def test_overdue_secret_notifies_and_recovers_with_a_rotation() -> None:
    watched = Watched()
    old = condition(overdue=True, reason=Reason.OVERDUE, message="v1 in use dates from 2026")
    (message,) = watched.after(1, replace(FINE, conditions=(old,)))
    assert titles([message]) == ["Overdue for rotation: db (Overdue)"]
    assert "v1 in use dates from 2026" in message.body
    rolling = condition(overdue=False, state=State.ROLLING)
    assert watched.after(2, replace(FINE, conditions=(rolling,))) == []
    assert titles(watched.after(3, replace(FINE, conditions=(condition(),)))) == [
        "Recovered: db (Overdue)"
    ]


def _good(version: int, secret: str = "db") -> Outcome:
    secret_version = SecretVersion.read(secret_of(version, name=secret))
    assert secret_version
    action = Annotate.for_version(
        secret_version, reason=Reason.CONVERGED, why="", put={GOOD: "now"}
    )
    return Outcome(action, Result.DONE)


def test_rotation_notifies_but_the_first_version_does_not() -> None:
    watched = Watched()
    first, second = secret_of(1, labels={GOOD: "t"}), secret_of(2)
    other = secret_of(1, name="other", labels={GOOD: "t"}), secret_of(2, name="other")
    world = world_of(document(2), [first, second, *other])
    assert (
        watched.after(1, FINE, world=world_of(document(1), [secret_of(1)]), outcomes=[_good(1)])
        == []
    )
    (message,) = watched.after(2, FINE, world=world, outcomes=[_good(2)])
    assert titles([message]) == ["Rotated: db"]
    assert message.body.startswith("db: v1 was replaced by v2\n")
    for _ in range(2):
        assert watched.after(3, FINE, world=world, outcomes=[_good(2, "other"), _good(2)]) == []
    (message,) = watched.after(302, FINE)
    assert titles([message]) == ["Rotated: 2 secrets"]


def test_a_lease_in_use_that_nobody_renews_is_in_danger() -> None:
    """The message comes long before the expiry, and has neither lease id nor accessor."""
    watched = Watched()
    secret, api = generation_secret(1), service_of("api", "db_v1")
    sealed = Unknown(Reason.VAULT_UNREACHABLE, "Vault is sealed")
    world = leased_world([secret], [api], {"db_v1": seen(sealed, sealed)})
    for left, count in ((300.0, 0), (199.0, 1), (100.0, 0)):
        memory = Memory(lives={secret.id: life(age=600.0 - left, left=left)})
        plan = decide(desired_of(secrets=[leased("api")]), world, memory, NOW)
        messages = watched.after(0, plan, world=world)
        assert len(messages) == count
        for message in messages:
            assert titles([message]) == ["Lease in danger: db (LeaseEnding)"]
            assert "accessor-" not in repr(message)
            assert ROLE.lease_prefix not in repr(message)


def test_an_inherited_expiry_does_not_wait_for_held_after() -> None:
    watched, plan = Watched(begun=False), held(Reason.LEASE_ENDING, "db")
    messages = watched.after(0, plan) + watched.after(1, plan)
    assert titles(messages) == ["Lease in danger: db (LeaseEnding)"]


def test_vanished_lease_notifies() -> None:
    watched = Watched()
    action = second_generation_action(Reason.LEASE_VANISHED, "the lease of db_v1 is gone")
    (message,) = watched.after(1, FINE, outcomes=[Outcome(action, Result.DONE)])
    assert titles([message]) == ["Lease in danger: db (LeaseVanished)"]
    replacing = replace(FINE, conditions=(condition(state=State.ROLLING),))
    assert watched.after(2, replacing) == []


@pytest.mark.parametrize(
    ("receiver", "count"),
    [
        (EVERYTHING, 2),
        (replace(EVERYTHING, events=(Topic.FAILED,)), 1),
        (replace(EVERYTHING, events=(Topic.RECOVERED,)), 0),
        (replace(EVERYTHING, secrets=("d*",)), 2),
        (replace(EVERYTHING, secrets=("x*", "y")), 0),
    ],
)
def test_receiver_gets_only_its_events_and_secrets(receiver: Receiver, count: int) -> None:
    watched = Watched(receiver)
    messages = [*watched.after(1, failed("db")), *watched.after(2, FINE)]
    assert len(messages) == count


def test_hold_on_all_secrets_reaches_every_receiver() -> None:
    watched = Watched(replace(EVERYTHING, secrets=("x*",)))
    plan = held(Reason.STATE_LOST, "")
    assert watched.after(1, replace(plan, conditions=())) == []
    assert titles(watched.after(61, replace(plan, conditions=()))) == [
        "Held: all secrets (StateLost)"
    ]


def test_a_clock_that_is_set_back_delays_no_message() -> None:
    day = 86400.0
    watched = Watched()
    assert titles(watched.after(10, failed("a"))) == ["Roll failed: a (RollFailed)"]
    both = replace(failed("a", "b"), holds=held(Reason.PAUSED, "c").holds)
    watched.after(11, both)
    assert watched.after(12 - day, both) == []
    assert len(watched.after(80 - day, both)) == 1  # the hold, a minute later
    assert titles(watched.after(312 - day, both)) == ["Roll failed: b (RollFailed)"]
