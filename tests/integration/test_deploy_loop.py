"""Constant deploys of an unchanged stack that names aliases undo no rotation."""

import json
import shlex
import time
from datetime import datetime

import pytest

from tests.support.deploy_loop import Deployer
from tests.support.engines import engine_of
from tests.support.lab import ROOT, Lab
from tests.support.logins import LoginLoad
from tests.support.processes import eventually
from tests.support.proxy import Cut, Phase
from tests.support.swarm import IMAGE, PrivateSwarm

SERVICES = ("shop_a", "shop_b", "shop_c")
CALLS = ("previous spec replaced", "alias removed", "alias created")
"""The calls of a switch that leave it unfinished. The last one records the new alias."""

ROTATION = 600.0
"""Timeout of one rotation, in seconds."""


@pytest.fixture
def lab(request, tmp_path, run_directory, vault):
    newer = None
    if request.param != "installed":
        tree = engine_of(request.param, ROOT / ".engines")
        newer = PrivateSwarm(run_directory / f"deploys-{request.param}", tree)
    engine_lab = Lab(tmp_path, newer or request.getfixturevalue("swarm"), vault)
    print(f"engine {engine_lab.swarm.call('GET', '/version')['Version']}")
    yield engine_lab
    engine_lab.close()
    if newer:
        newer.close()


class Shop:
    """Three services with a KV value and a dynamic role, each of which logs in all the time."""

    def __init__(self, lab, leased_database, bake, monitor):
        self.lab = lab
        _, self.engine = lab.through_proxies()
        rollout = {"bake": f"{bake}s", "max_in_flight": 1, "services": {"*": {"restart": "safe"}}}
        lab.secret("key", {name: {"target": "key"} for name in SERVICES}, alias=True)
        self.leased = leased_database(services=SERVICES, rollout=rollout)
        lab.change("db", alias=True)
        self.values = {1: lab.rotate("key")}
        self.bridges = [lab.start()]
        eventually(lambda: {lab.name("db"), lab.name("key")} <= lab.swarm.secret_names())
        postgres, database = self.leased.postgres, self.leased.database
        self.load = LoginLoad(lab, postgres, database, "shop", secret="", pause=0.5, create=False)
        (lab.folder / "starts").mkdir()
        self.stack = Deployer(lab, "shop", self._stack(monitor))
        assert self.stack.deploy(), self.stack.failures
        self.killed = []

    def _stack(self, monitor):
        start = "grep -q poison /run/secrets/key && exit 3; cp /run/secrets/key /starts/$$TASK"
        mounts = [(m["Source"], m["Target"], m["ReadOnly"]) for m in self.load.mounts]
        mounts.append((str(self.lab.folder / "starts"), "/starts", False))
        update = {"order": "start-first", "failure_action": "rollback", "monitor": f"{monitor}s"}
        service = {
            "image": IMAGE,
            "command": ["sh", "-c", f"{start}; exec {shlex.join(self.load.command)}"],
            "environment": {"TASK": "{{.Task.ID}}"},
            "volumes": [f"{at}:{to}:{'ro' if fixed else 'rw'}" for at, to, fixed in mounts],
            "secrets": ["db", "key"],
            "stop_grace_period": "1s",
            "deploy": {"endpoint_mode": "dnsrr", "update_config": update},
        }
        secrets = {name: {"external": True, "name": self.lab.name(name)} for name in ("db", "key")}
        return {"services": dict.fromkeys("abc", service), "secrets": secrets}

    def lines(self, event, name):
        lines = (line for bridge in self.bridges for line in bridge.lines(event))
        return [line for line in lines if line.get("secret") == self.lab.name(name)]

    def kill_after(self, name, calls):
        """Kill the bridge after each of these calls of the next switch."""
        alias, left = self.lab.swarm.secret(self.lab.name(name))["ID"], set(calls)

        def kill(exchange, phase):
            if not (left and exchange.writes and phase == Phase.AFTER):
                return
            if "/configs/" not in exchange.path and (reached := left & self._calls(name, alias)):
                left.difference_update(reached)
                self.killed += reached
                self.bridges[-1].kill()
                raise Cut

        self.engine.hook = kill

    def _calls(self, name, alias):
        swarm = self.lab.swarm
        secrets = {item["Spec"]["Name"]: item for item in swarm.call("GET", "/secrets")}
        present = secrets.get(self.lab.name(name), {}).get("ID")
        labels = [swarm.service(self.lab.name(item))["Spec"]["Labels"] for item in SERVICES]
        evidence = (
            alias in json.dumps(labels),
            present is None,
            present not in (None, alias),
        )
        return {call for call, is_done in zip(CALLS, evidence, strict=True) if is_done}

    def until(self, check):
        """Wait, and restart a bridge that was killed."""

        def restart_and_check():
            if self.bridges[-1].process.poll() is not None:
                self.bridges.append(self.lab.start())
            return check()

        began = time.monotonic()
        eventually(restart_and_check, ROTATION)
        print(f"{time.monotonic() - began:.0f} s, {self.stack.count} deploys, kills: {self.killed}")

    def rotate_key(self):
        former = list(self.values)
        value = self.lab.rotate("key")
        number = self.lab.vault.get(f"{self.lab.mount}/metadata/key")["current_version"]
        self.values[number] = value
        self.until(
            lambda: any(line["version"] == former[-1] for line in self.lines("unused", "key"))
        )

    def rotate_role(self):
        former = self.leased.newest()
        self.leased.ask()

        def has_ended():
            self.leased.note_canaries()
            labels = self.leased.labels()
            valid = [number for number in labels if "ended" not in labels[number]]
            return len(valid) == 1 and valid[0] > former and "good" in labels[valid[0]]

        self.until(has_ended)

    def starts_after_unused(self):
        """Return the versions on which a task started after the bridge had declared them unused."""
        declared = {}
        for line in reversed(self.lines("unused", "key")):
            declared[line["version"]] = datetime.fromisoformat(line["timestamp"]).timestamp()
        numbers = {value: number for number, value in self.values.items()}
        starts = [(numbers[f.read_text()], f.stat().st_mtime) for f in self.starts()]
        return [number for number, at in starts if at > declared.get(number, at)]

    def starts(self):
        return list((self.lab.folder / "starts").iterdir())

    def after_deploys(self, count):
        goal = self.stack.count + count
        self.until(lambda: self.stack.count >= goal)


@pytest.mark.timeout(3600)
@pytest.mark.parametrize(
    ("lab", "long"),
    [
        pytest.param("installed", False, marks=pytest.mark.delivery),
        pytest.param("installed", True, marks=pytest.mark.acceptance),
        pytest.param("sid", True, marks=pytest.mark.engines),
    ],
    indirect=["lab"],
)
def test_rotations_finish_although_deploys_interrupt_every_bake(lab, leased_database, long):
    period, monitor = (15, 5) if long else (4, 1)
    shop = Shop(lab, leased_database, bake=period + 1, monitor=monitor)
    shop.until(lambda: shop.lines("good", "key") and shop.lines("good", "db"))
    each_call = [[call] for call in CALLS]
    with shop.stack.every(period):
        for calls in [*each_call, CALLS] if long else [CALLS]:
            shop.kill_after("key", calls)
            shop.rotate_key()
        for calls in [*each_call, ()] if long else [()]:
            shop.kill_after("db", calls)
            shop.rotate_role()

        lab.vault.write(lab.mount, "key", password="poison")
        shop.until(lambda: shop.lines("set_aside", "key"))
        shop.after_deploys(3)
        at_rest = len(shop.starts())
        shop.after_deploys(3)
        assert len(shop.starts()) == at_rest

    print(f"{shop.load.totals()}, {at_rest} task starts, failed deploys: {shop.stack.failures}")
    assert shop.load.totals().ok > 0
    assert shop.load.refusals() == []
    assert shop.starts_after_unused() == []
    assert len(shop.lines("set_aside", "key")) == 1
    assert not shop.lines("set_aside", "db")
    assert len(shop.killed) == len(CALLS) * (3 if long else 1)
    newest = shop.values[max(shop.values)]
    assert [lab.swarm.read(lab.name(name), "key") for name in SERVICES] == [[newest]] * 3
    for _, error in shop.stack.failures:  # only in a switch
        assert "not found" in error or "out of sequence" in error
