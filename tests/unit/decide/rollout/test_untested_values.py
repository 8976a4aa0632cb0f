"""A KV value that no precheck has tried, in whole cycles with the default bake."""

from dataclasses import replace

import pytest

from bridge.model.configuration.desired import Desired, FileFields, Rollout
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.support.builders import wanted
from tests.support.fakes.application import Application, WithoutLogin
from tests.support.fakes.store import secrets_of

NANO = 10**9
CHECK = {"Test": ["CMD", "probe"], "Interval": 2 * NANO, "Timeout": 5 * NANO, "Retries": 3}


class Shop(Bench):
    """Services on the value `former` of one secret. A value in ``refused`` cannot log in."""

    def __init__(self, **rules):
        super().__init__()
        self.refused = {"typo", "typo2", "typo3"}
        self.ids = {}
        self.updates = []
        self._rules = rules

    def add(self, name, *, logs_in_after=2, needs_login=True, replicas=1, check=None, **update):
        self.swarm.applications[name] = Application(
            logs_in=lambda values: not (needs_login and values & self.refused),
            start=logs_in_after,
            connections=10**6,
        )
        container = {"Image": "i", "Secrets": [], **({"Healthcheck": check} if check else {})}
        usual = {
            "Parallelism": 1,
            "Monitor": 5 * NANO,
            "Order": "stop-first",
            "FailureAction": "pause",
        }
        self.ids[name] = self.swarm.create(
            {
                "Name": name,
                "Labels": {},
                "TaskTemplate": {
                    "ContainerSpec": container,
                    "RestartPolicy": {"Condition": "any", "Delay": 5 * NANO},
                },
                "Mode": {"Replicated": {"Replicas": replicas}},
                "UpdateConfig": usual | update,
                "RollbackConfig": usual,
            }
        )

    def start(self):
        self.vault.write("db", "former")
        secret = wanted("db", *self.ids, path=KvPath("", "kv", "db"), file=FileFields("db"))
        quick = Rollout(bake=1.0, starts_with_one=False, max_in_flight=9)
        self.desired = Desired(instance="default", secrets=(secret,), rollout=quick)
        self.seconds_pass(60, rest=8)
        self.configure_rollout(bake=30.0, starts_with_one=True, **self._rules)
        self.swarm.seen_update = lambda _id, _before, after: self.updates.append(after["Name"])

    def values(self, name):
        tasks = (t for t in self.swarm.live_tasks() if t["ServiceID"] == self.ids[name])
        return {self.swarm.value(ref["SecretID"]) for t in tasks for ref in secrets_of(t["Spec"])}

    def run_until(self, is_reached):
        for _ in range(200):
            if is_reached():
                return
            self.seconds_pass(1)
        assert is_reached()


def test_a_typo_that_shows_within_the_bake_reaches_one_service():
    shop = Shop()
    for name in "abc":
        shop.add(name, logs_in_after=20)
    shop.start()
    shop.vault.write("db", "typo")
    shop.seconds_pass(60)
    assert shop.updates == ["a", "a"]

    shop.vault.write("db", "right")
    shop.run_until(lambda: all(shop.values(name) == {"right"} for name in "abc"))


def working_tasks(shop):
    return sum(map(shop.swarm.works, shop.swarm.live_tasks()))


@pytest.mark.parametrize("seconds", [(0, 4, 8), (0, 2, 14)])
def test_quick_typos_leave_a_working_task(seconds):
    shop = Shop()
    readme = {"Order": "start-first", "FailureAction": "rollback", "Delay": 10 * NANO}
    shop.add("api", logs_in_after=8, replicas=2, **readme)
    shop.start()
    shop.swarm.seed_races("1")
    writes = dict(zip(seconds, ("typo", "typo2", "typo3"), strict=True))
    for second in range(70):
        if second in writes:
            shop.vault.write("db", writes[second])
        shop.seconds_pass(1)
        assert working_tasks(shop), second

    shop.vault.write("db", "right")
    shop.run_until(lambda: shop.values("api") == {"right"})


def test_a_typo_waits_for_the_tasks_of_a_rollback_that_swarm_has_already_completed():
    shop = Shop()
    readme = {"Order": "start-first", "FailureAction": "rollback", "Delay": 10 * NANO}
    shop.add("api", logs_in_after=4, replicas=2, **readme)
    shop.swarm.edit(shop.ids["api"], lambda spec: spec["RollbackConfig"].update(Monitor=NANO))
    shop.start()
    shop.vault.write("db", "typo")
    shop.run_until(lambda: shop.updates)
    shop.vault.write("db", "typo2")
    shop.run_until(lambda: shop.look().versions_of("default", "db")[1].failed_service_ids)
    was_up = False
    for _ in range(30):
        if len(shop.updates) == 1:
            was_up = working_tasks(shop) == 2
            shop.seconds_pass(1)
    assert (was_up, len(shop.updates)) == (True, 2)


@pytest.mark.parametrize(
    ("without_login", "seconds"), [(WithoutLogin.CRASHES, 10), (WithoutLogin.UNHEALTHY, 70)]
)
def test_a_correction_waits_only_briefly_for_a_rollback_to_a_revoked_value(without_login, seconds):
    """The old task lives on its connections, and the health check would take 20 minutes."""
    shop = Shop()
    shop.add("api", replicas=2, check=CHECK | {"Retries": 170})
    shop.start()
    shop.refused.add("former")
    shop.vault.write("db", "typo")
    shop.run_until(lambda: len(shop.updates) == 1)
    shop.run_until(lambda: shop.look().versions_of("default", "db")[0].quarantined)
    application = shop.swarm.applications["api"]
    shop.swarm.applications["api"] = replace(application, without_login=without_login)
    shop.run_until(lambda: len(shop.updates) == 2)
    shop.vault.write("db", "right")
    shop.seconds_pass(seconds)
    assert "right" in shop.values("api")
    shop.run_until(lambda: working_tasks(shop) == 2)


def web_and_worker(order, **rules):
    """Return a shop whose worker gets each value first, and stays up on any."""
    shop = Shop(**rules)
    shop.add("worker", needs_login=False)
    shop.add("web", check=CHECK, Order=order, FailureAction="rollback")
    shop.start()
    shop.vault.write("db", "typo")
    shop.run_until(lambda: shop.look().versions_of("default", "db")[0].failed_service_ids)
    assert shop.values("worker") == {"typo"}
    return shop


@pytest.mark.parametrize("order", ["start-first", "stop-first"])
def test_a_service_that_stays_up_on_a_typo_is_rolled_back_too(order):
    shop = web_and_worker(order)
    shop.run_until(lambda: shop.values("worker") == shop.values("web") == {"former"})


def test_with_on_failure_service_it_keeps_the_typo():
    shop = web_and_worker("start-first", rolls_back_all=False)
    shop.seconds_pass(20)
    assert shop.values("worker") == {"typo"}


def test_it_stays_while_the_other_fails_on_the_former_value_too():
    shop = Shop()
    shop.add("worker", needs_login=False)
    shop.add("web", FailureAction="rollback")
    shop.start()
    shop.refused.add("former")
    shop.vault.write("db", "typo")
    shop.seconds_pass(120)
    assert shop.updates.count("web") > 1
    assert shop.updates.count("worker") == 1


def test_it_returns_to_the_new_value_for_good_if_the_former_one_is_revoked():
    shop = Shop()
    shop.add("worker")
    shop.add("web", check=CHECK, Order="start-first", FailureAction="rollback")
    shop.start()
    shop.swarm.applications["web"] = Application(logs_in=lambda values: "right" not in values)
    shop.refused.add("former")
    shop.vault.write("db", "right")
    shop.run_until(lambda: shop.updates.count("worker") == 3)
    shop.seconds_pass(100)
    assert (shop.values("worker"), shop.updates.count("worker")) == ({"right"}, 3)
    assert shop.updates.count("web") == 1


def test_it_does_not_stay_on_an_earlier_typo_to_which_it_was_rolled_back():
    shop = Shop()
    shop.add("a_worker", needs_login=False, check=CHECK)
    shop.add("web", Order="start-first", FailureAction="rollback", logs_in_after=20)
    shop.start()
    shop.vault.write("db", "typo")
    shop.seconds_pass(45)
    shop.vault.write("db", "typo2")
    shop.run_until(lambda: shop.values("a_worker") == {"typo2"})
    shop.run_until(lambda: shop.values("a_worker") == shop.values("web") == {"former"})
