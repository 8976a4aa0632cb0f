"""The load on Vault at rest, after a change and after a 429, on a clock that the tests move."""

from itertools import pairwise

import pytest

from bridge.errors import VaultRefused, VaultUnreachable
from bridge.model.reasons import Reason
from bridge.model.vault.folder import ReadUnit
from bridge.model.vault.throttle import HALF_LIFE, Throttle
from bridge.observe.vault.schedule import PollLoad, VaultSchedule, poll_periods_for
from bridge.observe.vault.trigger import PendingTriggerWrites, WritesToTriggerPath, sources_named_by
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath, KvPrefix
from bridge.sources.static.source import StaticRoles
from tests.support.builders import ROLE, created, desired_of, leased
from tests.unit.observe.vault.polled_vault import Polled, polling_settings


@pytest.mark.parametrize(("count", "most", "period"), [(1, 61, 1), (10, 121, 5), (100, 201, 30)])
def test_requests_of_a_minute_at_rest(count, most, period):
    polled = Polled(count)
    assert all(len(polled.run(60)) <= most for _ in range(3))
    for path in polled.paths:
        times = [at for at, read in polled.reads if read == path]
        assert max(b - a for a, b in pairwise(times)) <= period + 2


def test_a_changed_path_is_read_each_second_until_a_minute_after_its_rollout():
    polled = Polled(100)
    changed, other = polled.paths[:2]
    polled.versions[changed] = 2
    polled.run(32)
    for _ in range(5):
        polled.watcher.prioritize([changed, other])
        reads = polled.run(30)
        assert (reads.count(changed) >= 29, reads.count(other)) == (True, 1)
    polled.run(35)
    assert polled.run(60).count(changed) == 2


def test_many_changes_share_two_requests_a_second():
    polled = Polled(40)
    polled.versions.update(dict.fromkeys(polled.paths[:10], 2))
    polled.run(22)
    assert 2 * 30 < len(polled.run(30)) <= 4 * 30


def test_an_explicit_interval_holds_after_a_change():
    polled = Polled(3, interval=10.0)
    polled.versions[polled.paths[0]] = 2
    polled.run(15)
    assert len(polled.run(30)) == 9


def test_a_new_policy_is_seen_whole_without_waiting_for_the_period():
    polled = Polled(100)
    polled.error = VaultRefused(Reason.PERMISSION_DENIED, "denied")
    polled.watcher.read_within(polled.paths[:2], 0.0)
    assert set(polled.run(1)) == set(polled.paths)


def test_a_short_outage_does_not_cost_a_long_period():
    polled = Polled(60)
    polled.error, polled.up = VaultUnreachable("sealed", everywhere=True), False
    polled.run(2)
    polled.error = None
    assert set(polled.run(6)) == set(polled.paths)


def test_a_failed_read_is_repeated_soon_and_once():
    polled = Polled(5, interval=300.0)
    polled.error = VaultUnreachable("500")
    polled.watcher.read_within(polled.paths[:1], 0.0)
    assert polled.run(100) == polled.paths[:1] * 2


def test_request_in_flight_does_not_answer_a_later_trigger():
    unit = ReadUnit((KvPath("", "kv", "db"),))
    schedule = VaultSchedule([unit], 300.0, 0.0)
    schedule.take_due_unit(10.0)
    schedule.read_by(unit, 10.1)
    schedule.record_answer(unit, 10.0)
    assert schedule.take_due_unit(10.2) is unit
    schedule.record_answer(unit, 10.2)
    assert schedule.next_due_at() > 100


@pytest.mark.parametrize(
    "load",
    [
        PollLoad(10, lookups=20),
        PollLoad(10, lookups=2),
        PollLoad(10, extra=10),
        PollLoad(10, urgent=10),
        PollLoad(10, urgent=1),
        PollLoad(11, lists=10),
    ],
)
def test_leases_roles_and_lists_count_towards_the_aim(load):
    parts = poll_periods_for(load, polling_settings()).parts
    assert sum(part.requests / part.period for part in parts) == pytest.approx(2.0)


def test_many_paths_delay_neither_a_lease_nor_a_single_static_role():
    pace = poll_periods_for(PollLoad(500, urgent=1, lookups=4), polling_settings())
    assert (pace.period, pace.lookups, pace.urgent) == (30, 10, 1)


def test_a_429_halves_the_rate_which_then_recovers():
    throttle = Throttle()
    for tenth in range(10):
        throttle.record_poll(tenth / 10)
    assert throttle.min_poll_gap(1.0) == 0
    assert throttle.record_rate_limit(["a", "b"], 1.0)
    assert throttle.min_poll_gap(1.0) == pytest.approx(0.2)
    assert throttle.min_poll_gap(1.0 + HALF_LIFE) == pytest.approx(0.1)
    assert not throttle.record_rate_limit(["b"], 3.0)
    assert throttle.record_rate_limit(["sys/leases/renew"], 3.0)


SOURCES = {
    "api": KvPath("", "team/kv", "shop/api"),
    "api2": KvPath("", "team/kv", "shop/api2"),
    "tree": KvPrefix("", "team/kv", "shop"),
    "role": DatabaseRole("", "db", "shop"),
    "pair": StaticRoles("", "db", ("a", "b")),
}


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("team/kv/shop/api", "api"),
        ("team/kv/data/shop/api", "api"),
        ("team/kv/shop/new", "tree"),
        ("team/kv/shop", "api api2 tree"),
        ("team/kv", "api api2 tree"),
        ("team/kv/sho", ""),
        ("team/kv2/shop/api", ""),
        ("db/creds/shop", "role"),
        ("db/static-creds/b", "pair"),
    ],
)
def test_trigger_name_selects_its_sources(name, meant):
    assert set(sources_named_by([name], SOURCES.values())) == {
        SOURCES[key] for key in meant.split()
    }


def test_a_path_that_the_trigger_names_overtakes_all_waiting_reads():
    polled = Polled(50, interval=300.0)
    polled.watcher.read_within(polled.paths[:-1], 0.0)
    polled.now += 1
    writes = WritesToTriggerPath("", frozenset([str(polled.paths[-1])]), everything=False)
    polled.watcher._schedule_triggered_reads(writes)  # noqa: SLF001
    assert polled.run(1)[0] == polled.paths[-1]


def test_a_trigger_is_answered_only_once_its_paths_were_read_after_it():
    polled = Polled(3, interval=300.0)
    polled.now += 1
    writes = WritesToTriggerPath(
        created(5), frozenset(map(str, polled.paths[:2])), everything=False
    )
    polled.watcher._schedule_triggered_reads(writes)  # noqa: SLF001
    assert polled.watcher.view().triggered == ""
    polled.run(1)
    assert polled.watcher.view().triggered == created(5)
    assert polled.watcher.take_sources_read_for_trigger() == set(polled.paths[:2])


def test_the_path_of_rotate_on_stands_for_its_role():
    asks, other = KvPath("", "kv", "rotate"), KvPath("", "kv", "other")
    questions = PendingTriggerWrites(desired_of(secrets=[leased(rotate_on=asks)]))
    assert questions.with_rotated_roles([asks]) == [asks, ROLE]
    assert questions.with_rotated_roles([other]) == [other]


def test_no_trigger_write_is_lost_while_many_are_open():
    questions, paths = (
        PendingTriggerWrites(desired_of()),
        [KvPath("", "kv", str(n)) for n in range(20)],
    )
    for number, path in enumerate(paths):
        questions.add(created(number), [path], number)
    questions.close_completed(lambda path, _: path != paths[12])
    assert questions.answered in map(created, range(12))
    questions.close_completed(lambda _path, _: True)
    assert questions.answered == created(19)
