"""The measured start of a task, from which the alarm for a late start follows."""

import pytest

from bridge.errors import Exit
from tests.days.day import Day
from tests.days.rows import Row
from tests.days.shown import Sidecar
from tests.support.fakes.application import Application, WithoutLogin


def day_without_rotation(start=2):
    """Return a day on which ``api`` is probed every 30 s, and has no ``start_period``."""
    row = Row.named("check-30-10-10,unhealthy,no-alias,wrong")
    day = Day(row, Sidecar(row, checks_reuse=True))
    day.agenda.clear()
    for node in ("n2", "n3"):  # each node would pull an image again
        day.stack.swarm.node_down(node)
    logs_in = day.stack.swarm.applications["api"].logs_in
    day.stack.swarm.applications["api"] = Application(
        logs_in=logs_in, without_login=WithoutLogin.UNHEALTHY, start=start
    )
    return day


def pass_seconds(day, count):
    for _ in range(count):
        day.pass_second()


def status_after_typo(day, seconds):
    assert day.record.seconds["api"][-1].works
    day.bridge.write("db", "db2")
    pass_seconds(day, seconds)
    return day.bridge.status()[0]


@pytest.mark.parametrize("forces", [False, True])
def test_the_pull_of_an_earlier_release_does_not_delay_the_alarm(forces):
    day = day_without_rotation()
    day.stack.release_a_large_image()
    pass_seconds(day, 180)
    assert status_after_typo(day, 60) == 0
    if forces:
        day.stack.force()
    pass_seconds(day, 30)
    assert day.bridge.status()[0] == Exit.HELD
    assert day.bridge.is_alerted("api")


def test_a_slow_start_after_a_pull_keeps_its_time():
    day = day_without_rotation(start=110)
    day.stack.release_a_large_image()
    pass_seconds(day, 320)
    assert status_after_typo(day, 150) == 0
    assert not day.bridge.is_alerted("api")


@pytest.mark.parametrize(("crashes", "code"), [(1, 0), (2, Exit.HELD)])
def test_the_start_that_ended_a_crash_loop_is_no_measure(crashes, code):
    day = day_without_rotation()
    day.bridge.vault.leases.database_away = True
    for _ in range(crashes):
        day.stack.kill()
        pass_seconds(day, 10)
    pass_seconds(day, 100)
    day.bridge.vault.leases.database_away = False
    pass_seconds(day, 450)  # until the task counts as having stayed up
    assert status_after_typo(day, 90) == code


def test_the_pull_of_an_unrelated_service_leaves_nothing_in_the_memory():
    day = day_without_rotation()
    swarm = day.stack.swarm
    spec = swarm.service(day.stack.ids["api"])["Spec"] | {"Name": "other"}
    spec["TaskTemplate"]["ContainerSpec"] |= {"Image": "large", "Secrets": []}
    swarm.applications["other"] = Application(logs_in=lambda _: True)
    other = swarm.create(spec)
    pass_seconds(day, 170)
    swarm.remove_service(other)
    pass_seconds(day, 20)
    assert not day.bridge.memory.start_delays
