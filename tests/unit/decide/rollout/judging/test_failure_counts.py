"""A failure still counts after Swarm has dropped its task, and for services that had no task."""

from dataclasses import replace

import pytest

from bridge.model.configuration.desired import FileFields, Mapping
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from tests.model.judges.promises import ids
from tests.support.fakes import POISON
from tests.support.fakes.application import Application
from tests.support.fakes.store import count_of, with_count
from tests.unit.decide.rollout.exit_scenes import Exiting


class Shop(Exiting):
    def change_entry(self, **fields):
        (db,) = self.desired.secrets
        self.desired = replace(self.desired, secrets=(replace(db, **fields),))

    def reference(self, name):
        file = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}
        secret_id = self.look().secret_by_lower_name[name].id
        return {"File": file, "SecretID": secret_id, "SecretName": name}


# --- time on a version that has an alias ---------------------------------------------------------


class OnAlias(Shop):
    def an_update_is_sent(self, service_id, before, after):
        """Only record the update, since the models' judge of updates knows no aliases."""
        self.sent.append((self.clock(), self._values(ids(after))))

    def deploy_from_alias(self):
        secrets = [self.reference("db")]
        self.swarm.edit(
            self.api, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=secrets)
        )


def with_an_alias(history=5):
    shop = OnAlias()
    shop.change_entry(aliases=(("", "db"),))
    shop.cycles_come_to_rest()
    shop.deploy_from_alias()
    shop.seconds_pass(20)
    shop.configure_rollout(bake=29.0)  # no proof beyond the bake
    shop.swarm.keep_history(history)
    shop.events.clear()
    return shop


@pytest.mark.parametrize("history", [0, 5])
def test_failed_tries_do_not_add_up_to_a_bake(history):
    shop = with_an_alias(history)
    shop.swarm.applications["api"] = Application(logs_in={"corrected"}.__eq__, start=22)
    shop.swarm.kill(shop.running(shop.api)[0]["ID"])  # the leaked value is revoked first
    shop.seconds_pass(40)
    shop.vault.write("db", "wrong host")
    shop.until(lambda: [value for _, value in shop.sent].count("wrong host") == 4, 400)
    assert Event.GOOD not in shop.events

    shop.rotate("corrected")
    shop.until(lambda: shop.document().former == "unused", 90)
    assert [value.version for value in shop.document().current_outcome.freed] == [1]


def test_a_crash_between_deploys_erases_the_time_although_swarm_drops_its_task():
    shop = with_an_alias(history=3)
    shop.vault.write("db", "db2")
    shop.until(lambda: shop.up == ["db2"], 20)
    shop.seconds_pass(22)
    shop.swarm.kill(shop.running(shop.api)[0]["ID"])
    shop.tick()
    shop.deploy_from_alias()  # before the bridge has given a verdict
    shop.until(lambda: shop.up == ["db2"], 30)
    assert not any(task.failed for task in shop.look().tasks)
    assert shop.until(lambda: shop.version(2).good, 60) >= 26


# --- a service at 0 ------------------------------------------------------------------------------


class WithSpare(Shop):
    """``spare`` is scaled to 0, and gets each version before ``api``."""

    def __init__(self, spare=None, **rollout):
        super().__init__(**rollout)
        secrets = [self.reference("db_v1")]
        self.spare = self.swarm.deploy("spare", 0, "pause", secrets=secrets, **spare or {})
        if "ReplicatedJob" in self.swarm.service(self.spare)["Spec"]["Mode"]:
            self.swarm.edit(
                self.spare, lambda spec: spec["Mode"]["ReplicatedJob"].update(MaxConcurrent=1)
            )
        (db,) = self.desired.secrets
        self.change_entry(services=(Mapping("spare", (FileFields("db"),)), *db.services))
        self.cycles_come_to_rest()

    def is_limited(self, service_id, before):
        return count_of(before) > 0  # an update at 0 takes no place

    @property
    def spare_has(self):
        return self._values(ids(self.swarm.service(self.spare)["Spec"]))

    @property
    def spare_has_run(self):
        return self._values(id_ for service, id_ in self.swarm.started if service == self.spare)

    def scale_spare(self, count):
        self.swarm.edit(self.spare, lambda spec: spec.update(with_count(spec, count)))

    def api_fails_on(self, value):
        self.swarm.applications["api"] = Application(logs_in={value}.__ne__)
        self.vault.write("db", value)
        self.until(lambda: self.spare_has == value, 20)
        self.until(lambda: self.version(self.vault.current("db")).failed_service_ids, 60)
        self.seconds_pass(6)


@pytest.mark.parametrize(
    "spare",
    [{}, {"restart": {"Condition": "none"}}, {"restart": {"Condition": "on-failure"}, "job": True}],
    ids=["server", "restart-none", "replicated-job"],
)
def test_a_service_at_0_leaves_a_version_that_has_failed_elsewhere(spare):
    shop = WithSpare(spare)
    shop.vault.write("db", POISON)
    shop.until(lambda: shop.spec == POISON, 20)
    if shop.spare_has != POISON:  # a job waits for the servers, but a deploy does not
        secrets = [shop.reference("db_v2")]
        shop.swarm.edit(
            shop.spare, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=secrets)
        )
    shop.until(lambda: shop.up == ["db1"], 40)
    shop.seconds_pass(20)
    assert (shop.spare_has, shop.spare_has_run) == ("db1", "")
    assert count_of(shop.swarm.service(shop.spare)["Spec"]) == 0
    reasons = {service.name: service.reason for service in shop.status()[1].services}
    assert reasons == {"api": Reason.ROLL_FAILED, "spare": Reason.FAILED_ELSEWHERE}

    shop.scale_spare(1)
    shop.seconds_pass(10)
    assert shop.spare_has_run == "db1"


def test_a_service_that_has_baked_on_the_version_keeps_it_at_0():
    shop = WithSpare(waves=(("spare",),))
    shop.scale_spare(1)
    shop.seconds_pass(20)
    shop.api_fails_on("db2")
    shop.scale_spare(0)
    shop.seconds_pass(10)
    assert shop.spare_has == "db2"


@pytest.mark.parametrize("holds_drift", [False, True])
def test_retry_brings_the_version_to_the_service_at_0_again(holds_drift):
    shop = WithSpare(holds_drift=holds_drift)
    shop.api_fails_on("db2")
    assert shop.spare_has == "db1"
    shop.swarm.applications["api"] = Application(logs_in=bool)
    shop.operator.retry("db", "")
    shop.until(lambda: shop.version(2).good, 90)
    assert shop.spare_has == "db2"


def test_the_service_at_0_returns_to_the_good_version_and_not_to_an_unproven_one():
    shop = WithSpare()
    shop.vault.write("db", "db2")
    shop.until(lambda: shop.spare_has == "db2", 20)
    shop.api_fails_on("db3")
    assert shop.spare_has == "db1"


def test_the_service_at_0_does_not_wait_on_the_typo_for_a_correction_that_is_held():
    shop = WithSpare()
    shop.vault.write("db", POISON)
    shop.until(lambda: shop.spec == POISON, 20)
    shop.close_window(3600)
    shop.vault.write("db", "corrected")
    shop.until(lambda: shop.version(2).failed_service_ids, 40)
    shop.seconds_pass(10)
    assert shop.spare_has == "db1"
