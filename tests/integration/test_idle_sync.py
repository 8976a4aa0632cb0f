"""An idle ``sync`` waits for Vault's last answer, and then decides once."""

import threading
from collections.abc import Callable
from contextlib import closing
from unittest.mock import patch

from bridge.config import load
from bridge.loop.controller import Loop
from bridge.loop.watch import Observer
from bridge.model.cycle.plan import CycleReport
from bridge.model.reasons import State
from bridge.observe.swarm.cache import SwarmCache
from bridge.observe.vault.read import read_unit
from tests.support.lab import WAIT_TIMEOUT, Lab


def _cycles_of_sync(lab: Lab, meanwhile: Callable[[], object] = lambda: None) -> list[CycleReport]:
    """Run a ``sync`` whose reads of Vault begin only when it waits for them. Events are lost."""
    waits = threading.Event()
    wait_for_vault = Observer.wait_for_vault

    def wait(watch, _seconds):
        if not waits.is_set():
            meanwhile()
            waits.set()
        wait_for_vault(watch, WAIT_TIMEOUT)

    def read_late(*arguments, **options):
        waits.wait(WAIT_TIMEOUT)
        return read_unit(*arguments, **options)

    cycles: list[CycleReport] = []
    with (
        patch("bridge.observe.vault.watcher.FIRST_READ_TIMEOUT", 0.3),
        patch("bridge.observe.vault.watcher.read_unit", read_late),
        patch.object(Observer, "wait_for_vault", wait),
        patch.object(SwarmCache, "on_event"),
        closing(Loop(load(str(lab.write_config()), {}), ttl=300)) as loop,
    ):
        _, finished = loop.sync(10 * WAIT_TIMEOUT, cycles.append)
    assert finished
    return cycles


def test_idle_sync_decides_once_and_misses_no_change_during_its_wait(lab: Lab) -> None:
    lab.service("api", runs=False, replicas=0)
    lab.secret("db", {"api": {}})
    lab.rotate("db")
    lab.sync()

    [cycle] = _cycles_of_sync(lab)
    assert [condition.state for condition in cycle.plan.conditions] == [State.SYNCED]

    [cycle] = _cycles_of_sync(lab, lambda: lab.service("late", runs=False, replicas=0))
    assert lab.name("late") in cycle.world.swarm.service_names

    last = _cycles_of_sync(lab, lambda: lab.rotate("db"))[-1].world.swarm
    [secret_id] = last.service_by_name[lab.name("api")].secret_ids
    assert last.secret_by_id[secret_id].name == lab.name("db_v2")
