"""``poll.at_rest`` slows unchanged KV paths and role definitions, and nothing else."""

from dataclasses import replace

import pytest

from bridge.check.folder_lists import check_poll_period
from bridge.model.configuration.settings import StatusSettings
from bridge.model.vault.folder import ReadUnit
from bridge.observe.vault.schedule import PollLoad, VaultSchedule, poll_periods_for
from bridge.sources.kv.source import KvPrefix
from bridge.sources.static.source import StaticRoles
from tests.support.builders import PATH, ROLE
from tests.unit.observe.vault.polled_vault import Polled, polling_settings

ROLES = [ROLE, StaticRoles("", "db", ("a",)), StaticRoles("", "db", ("b", "c"))]
UNITS = [ReadUnit((source,)) for source in (PATH, KvPrefix("", "kv", "apps"), *ROLES)]


@pytest.mark.parametrize(
    ("count", "interval", "at_rest", "period"),
    [(1, None, 30, 30), (10, None, 30, 30), (10, None, 300, 300), (10, None, 2, 5), (1, 5, 30, 5)],
)
def test_the_period_at_rest(count, interval, at_rest, period):
    polled = Polled(count, interval, at_rest)
    polled.run(5)
    assert len(polled.run(600)) == count * 600 / period
    assert polled.watcher.period == period


@pytest.mark.parametrize("count", [1, 10])
def test_a_changed_path_is_read_each_second_and_then_rests_again(count):
    polled = Polled(count, at_rest=30)
    changed = polled.paths[0]
    polled.versions[changed] = 2
    polled.run(31)
    assert polled.run(20).count(changed) >= 19
    polled.run(60)
    assert polled.run(60).count(changed) == 2


def test_a_restore_is_seen_on_all_paths_at_once():
    polled = Polled(3, at_rest=30)
    polled.versions = dict.fromkeys(polled.paths, 0)
    while not (reads := polled.run(1)):
        pass
    assert set(reads) == set(polled.paths)


def test_static_roles_and_leases_keep_their_pace():
    load = PollLoad.of(UNITS, lookups=2)
    usual = poll_periods_for(load, polling_settings())
    slowed = poll_periods_for(load, polling_settings(at_rest=30))
    changed = [part.subject for part in slowed.parts if part not in usual.parts]
    assert changed == ["KV paths", "roles"]
    schedule = VaultSchedule(UNITS, 5, 0, at_rest=30)
    assert [schedule.period_of(unit) for unit in UNITS] == [30, 30, 30, 5, 5]


def test_the_estimate_is_the_sum_of_its_named_parts():
    settings = polling_settings(at_rest=30)
    settings = replace(settings, vault=replace(settings.vault, status=StatusSettings()))
    (finding,) = check_poll_period(11, PollLoad(11, urgent=1), settings)
    assert "polls 11 paths in Vault at least every 30s. That makes 118,080" in finding.message
    assert (
        "28,800 for KV paths, 86,400 for single static roles, 2,880 for `vault.status`"
    ) in finding.message
