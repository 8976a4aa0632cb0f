"""While some paths fail, the others are polled within ``max_rps`` and leases are renewed."""

import threading
import time
from collections.abc import Callable

from tests.support.lab import Lab
from tests.support.leases import LeasedDatabase
from tests.support.processes import eventually
from tests.support.proxy import Answer, Cut, Exchange, Phase

RPS = 20.0
FAULTY = ("slow", "cut", "busy", "broken")
AHEAD = 10
"""Requests that the proxy may see beyond ``max_rps``, since some are delayed in transit."""


class _Faults:
    """Fails the metadata reads of some paths, each in its own way, until ``lifted`` is set."""

    def __init__(self) -> None:
        self.lifted = threading.Event()
        self.affected: set[str] = set()
        self.times: list[float] = []

    def __call__(self, exchange: Exchange, phase: Phase) -> None:
        if phase == Phase.BEFORE:
            self.times.append(time.monotonic())
        name = next((name for name in FAULTY if f"/metadata/{name}/" in exchange.path), "")
        if not name or self.lifted.is_set():
            return
        self.affected.add(name)
        match name, phase:
            case "slow", Phase.BEFORE:
                self.lifted.wait(2.0)
            case "cut", Phase.BEFORE:
                raise Cut
            case "busy", Phase.BEFORE:
                raise Answer(429, b'{"errors": []}', headers={"Retry-After": "1"})
            case "broken", Phase.AFTER:
                raise Answer(500, b'{"errors": ["internal error"]}')
            case _:
                pass


def test_others_are_noticed_and_leases_are_kept_while_some_paths_fail(
    lab: Lab, leased_database: Callable[..., LeasedDatabase]
) -> None:
    vault, _ = lab.through_proxies()
    for name in ("well", *FAULTY):
        lab.secret(name, {}, kv={"path": f"{name}/db"})  # separate folders, so no listing
        lab.rotate(f"{name}/db")
    leased = leased_database(services=(), default_ttl="12s", poll={"interval": "1s"})
    lab.settings(vault=lab.vault_settings() | {"max_rps": RPS})
    vault.hook = faults = _Faults()

    def renewals() -> int:
        return sum(
            exchange.path.endswith("/sys/leases/renew") for exchange in tuple(vault.exchanges)
        )

    bridge = lab.start()
    bridge.wait_for("mirrored", docker_secret=lab.name("well_v1"))
    eventually(lambda: leased.newest() == 1)
    for number in (2, 3):
        lab.rotate("well/db")
        bridge.wait_for("mirrored", docker_secret=lab.name(f"well_v{number}"))
    before = renewals()
    eventually(lambda: renewals() >= before + 2)
    assert faults.affected == set(FAULTY)
    assert not any(lab.versions(name) for name in ("cut", "busy", "broken"))

    faults.lifted.set()
    for name in FAULTY:
        bridge.wait_for("mirrored", docker_secret=lab.name(f"{name}_v1"))
    assert bridge.stop() == 0
    assert leased.newest() == 1  # no lease was lost, so no credential was replaced
    first, *others = faults.times
    assert len(others) <= RPS * (others[-1] - first) + AHEAD
