"""Some ordinary days on a real engine, with the default timings of Swarm and of the bridge."""

import time

import pytest

from bridge.errors import Exit
from tests.support.as_a_user import tasks_in_state, use_defaults, wait
from tests.support.deploy_loop import Deployer
from tests.support.granted import labels_of
from tests.support.images import docker
from tests.support.processes import eventually
from tests.support.scrapes import Scrapes
from tests.support.swarm import IMAGE

pytestmark = [pytest.mark.acceptance, pytest.mark.timeout(1800)]

LOGIN = "[ ! -e /flags/away ] && ! grep -qFf /flags/refused /run/secrets/*"
STAYS = 'trap "exit 0" TERM; until [ -e /flags/end-$$HOSTNAME ]; do sleep 2 & wait; done; exit 3'
POOLED = f"{LOGIN} || exit 3; {STAYS}"
START_FIRST = {"update_config": {"order": "start-first", "failure_action": "rollback"}}


def service(script=POOLED, *, secrets=("key",), probe=None, deploy=None, **timings):
    entry = {"command": ["sh", "-c", script], "secrets": list(secrets)}
    if probe:
        entry["healthcheck"] = {"test": probe, **timings}
    return {"image": IMAGE, "deploy": {"endpoint_mode": "dnsrr", **(deploy or {})}, **entry}


class Shop:
    """A stack that names aliases, a bridge behind the guard, and files that play the database."""

    def __init__(self, lab, **services):
        self.lab = lab
        self.scrapes = Scrapes()
        self.flags = lab.folder / "flags"
        self.flags.mkdir()
        self.refuse("poison")
        use_defaults(lab)
        lab.settings(http={"listen": f"127.0.0.1:{self.scrapes.port}"})
        lab.behind_guard()
        names = {name for entry in services.values() for name in entry["secrets"]}
        self.first = {name: lab.rotate(name) for name in names}
        for name in names:
            lab.secret(name, {}, alias=True)
        self.bridge = lab.start()
        eventually(lambda: set(map(lab.name, names)) <= lab.swarm.secret_names())
        for entry in services.values():
            entry["volumes"] = [f"{self.flags}:/flags:ro"]
        secrets = {name: {"external": True, "name": lab.name(name)} for name in names}
        self.stack = Deployer(lab, "shop", {"services": services, "secrets": secrets})
        assert self.stack.deploy(), self.stack.failures
        eventually(lambda: len(self.bridge.lines("good")) == len(names), 600)

    def name(self, service="api"):
        return self.lab.name(f"shop_{service}")

    def refuse(self, value):
        with (self.flags / "refused").open("a") as file:
            print(value, file=file)

    def running(self, service="api"):
        return tasks_in_state(self.lab, f"shop_{service}", "running")

    def end_tasks(self, service="api"):
        for task in self.running(service):
            (self.flags / f"end-{task['Status']['ContainerStatus']['ContainerID'][:12]}").touch()

    def await_value(self, value, seconds, service="api", target="key"):
        """Wait until a task has had a value for five seconds."""

        def stays_up():
            before = self.running(service)
            time.sleep(5)
            if not before or self.running(service) != before:
                return False
            return self.lab.swarm.read(self.name(service), target) == [value]

        eventually(stays_up, seconds)

    def update(self, *options, service="api"):
        words = ("service", "update", "--detach", "--no-resolve-image", *options)
        docker(self.lab.swarm, *words, self.name(service))

    def rotate_in_an_outage(self):
        (self.flags / "away").touch()
        value = self.lab.rotate("key")
        self.bridge.wait_for("set_aside", version=2)
        return value

    def end_outage(self):
        """The database is back, and knows only the new password."""
        self.refuse(self.first["key"])
        (self.flags / "away").unlink()

    def pages(self):
        return "service_down_after_update{" in self.scrapes.get("/metrics")[1]


def test_an_autoscaler_does_not_keep_a_leaked_user(lab, leased_database):
    leased = leased_database()
    lab.service("api", replicas=1, update={"Monitor": 5 * 10**9, "Order": "stop-first"})
    lab.sync()
    leaked = leased.credential()
    docker(lab.swarm, "service", "update", "--quiet", "--health-cmd=true", lab.name("api"))
    lab.settings(rollout={})
    bridge = lab.start()
    command = lab.start("rotate", lab.name("db"), "--now", "--wait=ended")
    for pause, count in ((90, 2), (180, 1)):
        time.sleep(pause)
        docker(lab.swarm, "service", "scale", "--detach", f"{lab.name('api')}={count}")
    assert command.wait(60) == 0
    assert not leased.can_login(leaked)
    assert not bridge.lines("rolling_back")


def test_a_leak_waits_behind_no_slow_rollout(lab, leased_database):
    lab.rotate("key")
    lab.secret("key", {"slow": {}})
    leased = leased_database(rollout={"max_in_flight": 1, "timeout": "1h"})
    lab.service("api", replicas=1)
    lab.service("slow", replicas=2)
    lab.sync()
    leaked = leased.credential()
    docker(lab.swarm, "service", "update", "--detach", "--update-delay=1h", lab.name("slow"))
    bridge = lab.start()
    lab.rotate("key")
    bridge.wait_for("rolling", service=lab.name("slow"))
    lab.cli("rotate", lab.name("db"), "--now", "--wait=ended", "--timeout=90s")
    assert not leased.can_login(leaked)
    assert lab.swarm.service(lab.name("slow"))["UpdateStatus"]["State"] == "updating"


def test_a_wrong_value_is_not_acquitted_while_its_rollback_starts(lab):
    """Swarm rolls the slots back in any order, so each service meets that case by chance."""
    deploy = {"replicas": 2, "restart_policy": {"condition": "on-failure"}}
    probe = f"mkdir /tmp/probed || {{ {LOGIN}; }}"
    names = ("api", "jobs", "mail", "web")
    services = {
        name: service(
            STAYS, secrets=[name], probe=probe, deploy=deploy, interval="5s", timeout="5s"
        )
        for name in names
    }
    shop = Shop(lab, **services)
    for name in names:
        lab.vault.write(lab.mount, name, password="poison")
    eventually(lambda: len(shop.bridge.lines("rolling_back")) >= len(names), 600)
    time.sleep(100)  # a further try would follow a minute after the rollback
    rolled = [line["service"] for line in shop.bridge.lines("rolling") if line["version"] == 2]
    assert sorted(rolled) == list(map(shop.name, names))
    for name in names:
        assert lab.swarm.read(shop.name(name), name) == [shop.first[name]] * 2


def test_a_second_key_waits_only_for_the_bake(lab):
    check = {"probe": LOGIN, "interval": "30s", "timeout": "10s", "retries": 10}
    shop = Shop(lab, api=service(STAYS, secrets=("key", "other"), **check))
    shop.await_value(lab.rotate("key"), 120)
    value = lab.rotate("other")
    shop.refuse(shop.first["other"])
    shop.await_value(value, 120, target="other")
    wait(lab, "--until", "unused", "--assume-tested")
    assert not shop.bridge.lines("set_aside")


def test_short_lives_between_deploys_do_not_add_up(lab):
    shop = Shop(lab, api=service(STAYS, probe=f"mkdir /tmp/probed || {{ {LOGIN}; }} || sleep 99"))
    lab.vault.write(lab.mount, "key", password="poison")
    with shop.stack.every(120):
        shop.bridge.wait_for("set_aside", 800, version=2)
        wait(lab, "--until", "unused", "--assume-tested", code=Exit.ROLL_FAILED)
        shop.await_value(shop.first["key"], 120)
    assert not shop.bridge.lines("unused")


def test_a_wrong_value_between_deploys_alarms_although_no_task_fails(lab):
    shop = Shop(
        lab, api=service(STAYS, probe=LOGIN, interval="5s", timeout="5s", start_period="1h")
    )

    def stored_states():
        labels = (item for each in labels_of(lab, "key").values() for item in each.items())
        return {text.split()[1] for label, text in labels if label.startswith("no_task.")}

    lab.vault.write(lab.mount, "key", password="poison")
    eventually(lambda: stored_states() == {"starting"}, 60)
    shop.refuse(shop.first["key"])  # a deploy brings that value back
    with shop.stack.every(20):
        eventually(shop.pages, 120)
        eventually(lambda: "down" in stored_states())
        shop.bridge.stop()
        shop.bridge = lab.start()
        for _ in range(4):
            time.sleep(15)
            eventually(shop.pages, 30)
            lab.cli("status", code=Exit.HELD)
    for state in ("running", "failed", "complete"):
        assert not tasks_in_state(lab, "shop_api", state)
    shop.await_value(lab.rotate("key"), 300)
    eventually(lambda: not (shop.pages() or stored_states()), 120)


def test_a_slow_starter_gets_its_time_between_deploys(lab):
    check = {"probe": "test -e /tmp/up", "interval": "10s", "timeout": "5s", "start_period": "180s"}
    shop = Shop(lab, api=service(f"(sleep 140; : >/tmp/up) & {STAYS}", **check))
    value = lab.rotate("key")
    with shop.stack.every(120):
        time.sleep(270)
        assert not shop.running()
        lab.cli("status", code=Exit.HELD)
        shop.await_value(value, 420)
        wait(lab, "--until", "unused", "--assume-tested")


def test_an_old_task_that_outlives_an_outage_settles_no_verdict(lab):
    shop = Shop(lab, api=service(probe="true", interval="5s", timeout="2s", deploy=START_FIRST))
    value = shop.rotate_in_an_outage()
    shop.end_outage()
    time.sleep(660)
    shop.end_tasks()
    shop.await_value(value, 150)


def test_the_alert_outlasts_old_tasks(lab):
    shop = Shop(lab, api=service(probe="true", interval="5s", timeout="2s", deploy=START_FIRST))
    value = shop.rotate_in_an_outage()
    time.sleep(90)
    shop.end_tasks()
    eventually(shop.pages, 90)
    for _ in range(15):
        time.sleep(10)
        eventually(shop.pages, 5)
    shop.end_outage()
    shop.await_value(value, 120)
    eventually(lambda: not shop.pages(), 120)


def test_neither_a_restart_nor_nine_minutes_end_the_tries(lab):
    shop = Shop(lab, api=service())
    value = shop.rotate_in_an_outage()
    time.sleep(70)
    shop.update("--force")
    time.sleep(470)
    shop.end_outage()
    shop.await_value(value, 90)


def test_healthy_services_wait_while_one_is_down_on_both_versions(lab):
    shop = Shop(lab, api=service(), jobs=service(), web=service())
    healthy = shop.running("jobs") + shop.running("web")
    value = shop.rotate_in_an_outage()
    time.sleep(150)
    assert shop.running("jobs") + shop.running("web") == healthy
    shop.end_outage()
    for name in ("api", "jobs", "web"):
        shop.await_value(value, 200, name)


def test_a_broken_neighbour_holds_neither_the_alias_nor_a_place(lab):
    broken = service(f"[ -e /flags/broken ] && exit 3; {STAYS}")
    shop = Shop(lab, api=service(), broken=broken)
    (shop.flags / "broken").touch()
    shop.end_tasks("broken")
    time.sleep(30)
    value = lab.rotate("key")
    shop.await_value(value, 120)
    time.sleep(45)
    shop.refuse(shop.first["key"])
    for _ in range(2):
        eventually(shop.stack.deploy)
        time.sleep(5)
        shop.await_value(value, 60)


def test_status_names_the_way_back_from_a_release_that_took_the_only_task(lab):
    shop = Shop(lab, api=service(f'[ "$$BUG" ] && exit 3; {STAYS}'))
    shop.update("--env-add", "BUG=1")
    time.sleep(30)
    value = lab.rotate("key")
    shop.bridge.wait_for("set_aside", version=2)
    eventually(lambda: "deploy the former release" in lab.cli("status", code=None), 30)
    eventually(shop.stack.deploy)
    shop.await_value(value, 200)
