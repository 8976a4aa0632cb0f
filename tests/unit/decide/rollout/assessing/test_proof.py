"""A version is proved by one task's life, and a verdict is settled by another's."""

from dataclasses import replace
from itertools import pairwise

import pytest

from bridge.model.stored.marks import QuarantineCause
from bridge.model.swarm.fingerprint import template_hashes_as_printed
from tests.days.day import Day
from tests.days.rows import CHECKS, Row
from tests.days.shown import Sidecar
from tests.support.commands import run_command


def day_of(name, until):
    row = Row.named(name)
    day = Day(row, Sidecar(row, checks_reuse=True, one_at_a_time=True))
    run(day, until)
    return day


def run(day, until):
    while day.at < until:
        day.pass_second()


def sent(day):
    return ["+".join(update.after) for update in day.record.updates]


def confirmed_at(day):
    return min((at for at, _, code in day.record.waits if not code), default=None)


def newest(day):
    return day.bridge.look().versions_of("default", "db")[0]


def database_is_away(day, seconds):
    day.bridge.vault.leases.database_away = True
    run(day, day.at + seconds)
    day.bridge.vault.leases.database_away = False


@pytest.mark.parametrize("event", ["calm", "new-leader", "scaling"])
def test_the_proof_counts_from_the_start_of_a_task(event):
    day = day_of(f"check-30-30-3,{event},after-100s", 240)
    assert 31 + 190 <= confirmed_at(day) <= 31 + 190 + 5


def test_a_crash_after_the_bake_restarts_the_proof_of_all_tasks():
    day = day_of("3-tasks,check-30-30-3,kill,after-100s", 196 + 185)
    assert not newest(day).good
    run(day, 196 + 195)
    assert newest(day).good
    assert sent(day) == ["db2"]


def test_a_second_crash_fails_the_version():
    day = day_of("check-30-30-3,kill,after-100s", 220)
    day.stack.kill()
    run(day, 230)
    assert sent(day) == ["db2", "db1"]


def test_a_crash_within_the_bake_fails_the_version():
    assert sent(day_of("check-30-30-3,kill,after-10s", 60)) == ["db2", "db1"]


def test_another_secret_waits_only_for_the_bake_and_is_rolled_back_first():
    day = day_of("check-30-10-10,second-key", 39)
    day.revoked.add("key2")
    run(day, 120)
    assert sent(day) == ["db2+key1", "db2+key2", "db2+key1"]


@pytest.mark.parametrize(("event", "value"), [("deploy", "db1"), ("deploys", "db2")])
def test_the_alias_is_switched_before_the_proof_only_for_repeated_deploys(event, value):
    day = day_of(f"check-30-10-10,{event},after-100s", 300)
    alias = day.bridge.look().secret_by_lower_name["db"]
    assert (day.bridge.swarm.value(alias.id), confirmed_at(day)) == (value, None)


def test_the_switch_for_a_slow_starter_stops_no_old_task():
    day = day_of("start-first,slow-start,deploys,during", 560)
    assert confirmed_at(day)
    assert all(second.works for second in day.record.seconds["api"])


@pytest.mark.parametrize("waves", [(), (("api",),)])
def test_a_value_on_which_deploys_let_no_task_start_goes_to_no_other_service(waves):
    day = day_of("slow-start,shared,deploys,during", -5)
    day.bridge.configure_rollout(waves=waves)
    run(day, 600)
    assert [update.service for update in day.record.updates] == ["api", "api"]
    assert day.record.seconds["api"][-1].works
    assert day.bridge.status()[0] == 3
    day.agenda.clear()
    run(day, 1400)
    assert "web" in {update.service for update in day.record.updates}


@pytest.mark.parametrize(("options", "code"), [("", 0), ("--timeout 10m", 3)])
def test_no_default_timeout_ends_before_a_healthy_rotation(options, code):
    bridge = day_of("3-tasks,slow-start,role", -5).bridge
    bridge.configure_rollout(bake=300.0)
    one_second = bridge.seconds_pass
    bridge.seconds_pass = lambda _: ([bridge.tick() for _ in range(8)], one_second(1))
    assert run_command(bridge, f"rotate db --now --wait=ended {options}")[0] == code


def test_a_final_verdict_survives_a_later_outage():
    day = day_of("wrong", 90)
    database_is_away(day, 100)
    run(day, 400)
    assert sent(day) == ["db2", "db1"]
    assert newest(day).quarantine_messages(QuarantineCause.FAILURE)


def test_one_crash_of_an_old_task_brings_no_wrong_value_back():
    day = day_of("start-first,check-10-5-3,wrong,kill,after-100s", 300)
    assert sent(day) == ["db2"]


def test_a_much_later_outage_costs_healthy_tasks_no_try():
    day = day_of("start-first,check-10-5-3,wrong", 60)
    day.bridge.clock.now += 86400
    database_is_away(day, 90)
    run(day, 200)
    tries = len(sent(day))
    run(day, 500)
    assert len(sent(day)) == tries > 1
    assert newest(day).quarantine_messages(QuarantineCause.FAILURE)
    assert day.record.seconds["api"][-1].works


def test_tries_that_end_without_a_verdict_do_not_blame_the_version(monkeypatch):
    monkeypatch.setattr("bridge.decide.rollout.judging.recovery.MAX_TRIES_ON_HEALTHY_SERVICE", 0)
    day = day_of("away-15s", 200)
    assert sent(day) == ["db2", "db1"]
    (why,) = newest(day).quarantine_messages(QuarantineCause.SERVICE).values()
    assert "only `retry` starts another" in why


def test_a_service_that_has_recovered_has_its_try_while_a_neighbour_stays_down():
    day = day_of("pool,shared,away-15s", -5)
    day.bridge.configure_rollout(max_in_flight=3)
    day.locked_out.add("web")
    run(day, 300)
    assert [task.values for task in day.record.seconds["api"][-1].tasks] == [("db2",)]


def updates_of_broken_neighbour(day, since):
    updates = (each for each in day.record.updates if each.service == "broken")
    return [each.after[0] for each in updates if each.at >= since]


def test_a_broken_neighbour_keeps_a_version_that_works_elsewhere_and_recovers_on_it():
    day = day_of("check-10-5-3,broken", 400)
    assert updates_of_broken_neighbour(day, 0)[-1] == "db2"
    assert updates_of_broken_neighbour(day, 160) == []
    assert day.bridge.status()[0] != 0
    day.locked_out.clear()
    run(day, 620)
    assert updates_of_broken_neighbour(day, 160) == []
    assert newest(day).good


def test_a_broken_neighbour_still_tries_its_former_version_every_ten_minutes():
    day = day_of("check-10-5-3,broken", 850)
    assert updates_of_broken_neighbour(day, 160) == ["db1", "db2"]


def test_an_operators_rollback_ends_the_tries():
    day = day_of("away-9m", 15)
    day.stack.scale()
    day.bridge.swarm.roll_back(day.stack.ids["api"])
    run(day, 150)
    assert sent(day) == ["db2", "db1"]


def test_the_pause_grows_only_after_the_short_ones(monkeypatch):
    monkeypatch.setattr("bridge.decide.rollout.judging.recovery.TRIES_BEFORE_BACKOFF", 2)
    day = day_of("away-9m", 300)
    times = [update.at for update in day.record.updates if update.after == ("db2",)]
    assert [(b - a) // 10 * 10 for a, b in pairwise(times)] == [30, 60, 60, 120]


def test_the_template_hash_of_an_earlier_release_is_still_known():
    day = day_of("force", -1)
    (service,) = day.bridge.look().services
    stored = template_hashes_as_printed(day.bridge.swarm.service(service.id)["Spec"]).forced
    assert service.matches_template_hash(stored)
    assert not replace(service, forced_template_hash="another").matches_template_hash(stored)


@pytest.mark.parametrize("seconds", [0, 86400])
def test_a_broken_release_sends_no_failed_value_to_a_neighbour(seconds):
    day = day_of("start-first,check-10-5-3,wrong,shared", 60)
    day.bridge.clock.now += seconds
    day.stack.release_a_bug()
    run(day, 200)
    assert sent(day) == ["db2"]


def test_a_health_stop_rolls_back_every_version_that_lacks_its_proof():
    day = day_of("check-30-30-3,one-probe,wrong,second-key", 290)
    assert sent(day) == ["db2+key1", "db2+key2", "db1+key1"]


def test_a_verdict_for_all_services_is_revised_only_once():
    day = day_of("role,away-2m,during", -5)
    day.bridge.configure_rollout(rolls_back_all=True)
    run(day, 8)
    writes = len(day.bridge.swarm.writes)
    run(day, 30)
    assert newest(day).quarantine_messages(QuarantineCause.SERVICE)
    assert len(day.bridge.swarm.writes) - writes <= 2


def test_a_leak_does_not_wait_for_a_proof_of_hours(monkeypatch):
    monkeypatch.setitem(CHECKS, "check-30-30-3", (30, 30, 100))
    assert sent(day_of("check-30-30-3,leak", 30)) == ["db2"]


@pytest.mark.parametrize(("seconds", "down"), [(200, ["web"]), (2100, ["web", "jobs"])])
def test_after_a_proof_an_outage_of_the_database_spares_most_services(monkeypatch, seconds, down):
    names = ("api", "web", "jobs", "mail", "search")
    for module in ("stack", "shown"):
        function = f"tests.days.{module}.secrets_by_service"
        monkeypatch.setattr(function, lambda _: {name: ["db"] for name in names})
    day = day_of("monitor-180s,pool,shared", 100)
    database_is_away(day, seconds)
    assert [name for name in names if not day.record.seconds[name][-1].works] == down
    run(day, day.at + 1000)
    assert confirmed_at(day)


def test_the_next_generation_waits_for_the_proof_of_a_suspect():
    service = "3-tasks,rollback,3-attempts,check-30-10-10,one-probe,pool-12m"
    day = day_of(f"{service},role,wrong,second-key,scaling", 2400)
    assert sent(day)[-3:] == ["db1+key2", "db3+key2", "db1+key2"]
    assert day.bridge.look().versions_of("default", "key")[0].good


def test_a_leak_ends_although_deploys_let_no_task_start():
    assert confirmed_at(day_of("3-tasks,slow-start,leak,shared,deploys", 1400))
