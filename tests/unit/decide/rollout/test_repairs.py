"""Each way to break a spec, crossed with each hold, with the whole bridge on servers in memory."""

from __future__ import annotations

from dataclasses import replace

import pytest

from bridge.decide.status.advice import next_steps
from bridge.model.advice.step import Command
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    LeaseRules,
    Mapping,
    Retain,
    Rollout,
)
from bridge.model.configuration.window import Window
from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason, State
from bridge.operate.requests import Operator
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from tests.model.bench import Bench
from tests.support.fakes import POISON, Crash
from tests.support.fakes.store import secrets_of

FILE = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}


def secret(name, *services, leased=False):
    return DesiredSecret(
        name=name,
        source=DatabaseRole("", "db", name) if leased else KvPath("", "kv", name),
        content=Content(format=Format.RAW, field="password"),
        services=tuple(Mapping(service, (FileFields(name),)) for service in services),
        lease=LeaseRules(1 / 3, None, None, 3.0, 40.0),
    )


class Shop(Bench):
    """``canary`` and ``api`` are on the good db_v2, and the value of db_v1 is revoked."""

    def __init__(self, *, leased=False, **settings):
        super().__init__()
        self.swarm.deploy("canary", 1, "rollback")
        self.api = self.swarm.deploy("api", 1, "pause", Order="stop-first")
        self.desired = Desired(
            instance="default",
            secrets=(replace(secret("db", "canary", "api", leased=leased), **settings),),
            rollout=Rollout(bake=1.0, timeout=20.0, waves=(("canary",),)),
            retain=Retain(5, 0.0),
        )
        self.vault.leases.set_role("db", 1e4, 1e5)
        self.vault.write("db", "p1")
        self.runs()
        first_values = {self.swarm.value(self.id_of(name)) for name in self.spec}
        self.rotate("p2")
        self.runs()
        self.swarm.rejected |= first_values

    def runs(self):
        self.seconds_pass(25, rest=5)

    def rotate(self, value):
        if self.desired.secrets[0].leased:
            self.operator.rotate("db", "", at_once=False, first=False)
        else:
            self.vault.write("db", value)
        self.seconds_pass(3)

    def configure(self, **settings):
        self.desired = replace(self.desired, rollout=replace(self.desired.rollout, **settings))

    def id_of(self, name):
        return self.look().secret_by_lower_name[name].id

    def deploy(self, *names):
        """Give ``api`` these Docker secrets as its file ``db``, and leave its other files."""

        def change(spec):
            references = secrets_of(spec["TaskTemplate"])
            references[:] = [ref for ref in references if ref["File"]["Name"] != "db"]
            references += [
                {"File": FILE, "SecretID": self.id_of(n), "SecretName": n} for n in names
            ]

        self.swarm.edit(self.api, change)

    def follow_the_step(self):
        command = next(s.action for s in next_steps(self.db) if isinstance(s.action, Command))
        flags = {command.flag.replace("-", "_"): True} if command.flag else {}
        getattr(self.operator, command.name)("" if command.for_all else "db", "", **flags)
        self.runs()

    @property
    def operator(self):
        return Operator(self.swarm, self.desired, clock=self.clock)

    @property
    def db(self):
        return self.plan.conditions[0]

    @property
    def spec(self):
        return {ref.secret_name for ref in self.look().service_by_id[self.api].references}

    @property
    def running(self):
        tasks = (t for t in self.swarm.tasks([self.api]) if t["Status"]["State"] == "running")
        return {ref["SecretName"] for task in tasks for ref in secrets_of(task["Spec"])}


def dropped_file(shop):
    shop.deploy()


def retired_version(shop):
    shop.deploy("db_v1")


def hand_made_secret(shop):
    shop.swarm.create_secret("db", Concealed(POISON.encode()), {})
    shop.deploy("db")


def removed_secret(shop):
    shop.swarm.remove_secret(shop.id_of("db_v1"))
    shop.swarm.roll_back(shop.api)


def window(shop):
    hour = int(shop.clock() // 3600 + 6) % 24
    shop.configure(windows=(Window.read(f"{hour:02}:00-{hour:02}:30", "UTC"),))


def newer_awaits_window(shop):
    window(shop)
    shop.rotate("p3")


def newer_awaits_approval(shop):
    shop.desired = replace(shop.desired, max_services=1)
    shop.rotate("p3")


def newer_awaits_wave(shop):
    shop.configure(bake=3600.0)
    shop.rotate("p3")


def newer_settles(shop):
    shop.configure(settle=3600.0, settle_max=3600.0)
    shop.rotate("p3")


def newer_is_deleted(shop):
    newer_awaits_approval(shop)
    shop.vault.delete("db", 3)
    shop.desired = replace(shop.desired, max_services=None)


def newer_failed_elsewhere(shop):
    shop.rotate(POISON)
    shop.runs()


def pause(shop):
    shop.operator.pause("db", "")


def newer_is_paused(shop):
    pause(shop)
    shop.rotate("p3")


def state_lost(shop):
    shop.swarm.remove_configs()


def drift_hold(shop):
    shop.configure(holds_drift=True)


def drift_hold_and_approval(shop):
    drift_hold(shop)
    newer_awaits_approval(shop)


DAMAGES = dropped_file, retired_version, removed_secret
REPAIRED = None
TABLE = {
    window: (REPAIRED, REPAIRED, REPAIRED),
    newer_awaits_window: (REPAIRED, REPAIRED, REPAIRED),
    newer_awaits_approval: (REPAIRED, REPAIRED, REPAIRED),
    newer_awaits_wave: (REPAIRED, REPAIRED, REPAIRED),
    newer_settles: (REPAIRED, REPAIRED, REPAIRED),
    newer_is_deleted: (REPAIRED, REPAIRED, REPAIRED),
    newer_failed_elsewhere: (REPAIRED, REPAIRED, REPAIRED),
    pause: (Reason.PAUSED, Reason.PAUSED, REPAIRED),
    newer_is_paused: (Reason.PAUSED, Reason.PAUSED, REPAIRED),
    state_lost: (Reason.STATE_LOST, Reason.STATE_LOST, REPAIRED),
    drift_hold: (REPAIRED, Reason.DRIFTED, REPAIRED),
    drift_hold_and_approval: (REPAIRED, Reason.DRIFTED, REPAIRED),
}


def assert_degraded(shop, cause):
    """Check several seconds, since a task is up between two crashes."""
    for _ in range(4):
        shop.seconds_pass(1)
        reported = shop.db.state, shop.db.reason, shop.db.cause
        assert reported == (State.DEGRADED, Reason.SERVICE_UNHEALTHY, cause)


@pytest.mark.parametrize("damage", DAMAGES)
@pytest.mark.parametrize("hold", TABLE)
def test_a_broken_spec_is_repaired_or_its_step_lifts_the_hold(hold, damage):
    shop = Shop()
    hold(shop)
    damage(shop)
    broken = shop.spec
    cause = TABLE[hold][DAMAGES.index(damage)]
    if cause is REPAIRED:
        shop.runs()
        assert shop.spec == shop.running == {"db_v2"}
        assert shop.swarm.writes.count(f"update {shop.api}") == 3  # two rollouts, and one repair
        return
    shop.swarm.sick.add("api")  # tasks in memory do not miss a file
    shop.seconds_pass(12)
    assert_degraded(shop, cause)
    assert shop.spec == broken
    assert isinstance(next_steps(shop.db)[0].action, Command)
    shop.swarm.sick.clear()
    shop.follow_the_step()
    assert shop.spec == shop.running == {"db_v3" if hold is newer_is_paused else "db_v2"}


ALWAYS_REPAIRED = [hold for hold, causes in TABLE.items() if not any(causes)]


@pytest.mark.parametrize("damage", DAMAGES)
@pytest.mark.parametrize("hold", ALWAYS_REPAIRED)
def test_an_alias_does_not_prevent_a_repair_and_stays_on_the_good_version(hold, damage):
    shop = Shop(aliases=(("", "db"),))
    hold(shop)
    damage(shop)
    shop.runs()
    assert shop.spec == shop.running == {"db_v2"}
    assert shop.swarm.value(shop.id_of("db")) == "p2"


@pytest.mark.parametrize("kept", [(), ("db_copy_v1",)])
@pytest.mark.parametrize("hold", ALWAYS_REPAIRED)
def test_one_broken_file_of_several_is_repaired(hold, kept):
    raw = Content(format=Format.RAW, field="password")
    files = FileFields("main", file="main"), FileFields("db", file="copy")
    shop = Shop(
        content=Content(format=Format.FILES, files=(("main", raw), ("copy", raw))),
        services=(Mapping("canary", files), Mapping("api", files)),
    )
    hold(shop)
    shop.deploy(*kept)
    shop.swarm.sick.add("api")  # tasks in memory do not miss a file
    for _ in range(25):
        shop.seconds_pass(1)
        if "db_copy_v2" in shop.spec:
            shop.swarm.sick.clear()
    assert shop.spec == shop.running == {"db_main_v2", "db_copy_v2"}


@pytest.mark.parametrize("damage", DAMAGES)
@pytest.mark.parametrize("hold", [newer_awaits_approval, newer_awaits_wave])
def test_a_good_credential_repairs_and_the_held_one_is_not_forced(hold, damage):
    shop = Shop(leased=True)
    hold(shop)
    damage(shop)
    shop.runs()
    assert shop.spec == shop.running == {"db_v2"}


def test_a_credential_is_restored_while_vault_is_down():
    shop = Shop(leased=True)
    shop.vault.away = True
    shop.restart()
    dropped_file(shop)
    shop.runs()
    assert shop.running == {"db_v2"}


def test_a_service_that_is_not_listed_is_not_forgotten_with_its_removed_secret():
    shop = Shop()
    shop.desired = replace(shop.desired, secrets=(secret("db"),))
    newer_awaits_window(shop)
    removed_secret(shop)
    shop.runs()
    assert shop.running == {"db_v2"}


def test_a_replaced_hand_made_secret_counts_as_retired():
    shop = Shop()
    window(shop)
    hand_made_secret(shop)
    shop.runs()
    assert shop.running == {"db_v2"}


@pytest.mark.parametrize("crashes", [False, True])
def test_a_new_service_gets_the_good_version_only_if_it_fails_without(crashes):
    shop = Shop()
    newer_awaits_window(shop)
    shop.swarm.remove_service(shop.api)
    if crashes:
        shop.swarm.sick.add("api")
    shop.api = shop.swarm.deploy("api", 1, "pause")
    shop.seconds_pass(70)  # only a full read shows the tasks of a service at rest
    assert shop.spec == ({"db_v2"} if crashes else set())


@pytest.mark.parametrize("damage", [retired_version, removed_secret])
@pytest.mark.parametrize("withdraw", ["delete", "destroy"])
def test_no_repair_goes_to_a_withdrawn_value(withdraw, damage):
    shop = Shop()
    newer_awaits_approval(shop)
    getattr(shop.vault, withdraw)("db", 2)
    damage(shop)
    shop.seconds_pass(25)
    assert shop.spec == {"db_v1"}
    assert_degraded(shop, Reason.NEEDS_APPROVAL)
    assert "db_v1" in shop.db.message
    shop.follow_the_step()
    assert shop.running == {"db_v3"}


def test_no_repair_goes_to_a_retired_value():
    shop = Shop()
    shop.vault.delete("db", 2)
    dropped_file(shop)
    shop.runs()
    assert not shop.spec


def test_a_window_hides_no_crash_loop_on_an_intact_spec():
    shop = Shop()
    newer_awaits_window(shop)
    shop.swarm.rejected.add("p2")
    shop.seconds_pass(12)
    assert_degraded(shop, None)
    assert next_steps(shop.db)[0].action.only_shows
    shop.follow_the_step()
    assert shop.running == {"db_v3"}


def test_a_repair_outlasts_a_crash_after_its_record_and_the_held_version_follows():
    shop = Shop()
    newer_awaits_approval(shop)

    def die(write, _done):
        if write.startswith("update"):
            raise Crash

    dropped_file(shop)
    shop.swarm.trouble = die
    with pytest.raises(Crash):
        shop.runs()
    shop.no_trouble()
    shop.restart()
    shop.runs()
    assert (shop.running, shop.db.reason) == ({"db_v2"}, Reason.NEEDS_APPROVAL)
    assert shop.look().mirror_by_id[shop.id_of("db_v2")].has_baked(shop.api)
    shop.follow_the_step()
    assert (shop.running, shop.db.state) == ({"db_v3"}, State.SYNCED)


@pytest.mark.parametrize("has_value", [True, False])
def test_a_removed_secret_keeps_no_credential_away_or_is_named(has_value):
    shop = Shop()
    shop.vault.leases.set_role("mq", 1e4, 1e5)
    secrets = (*shop.desired.secrets, secret("mq", "api", leased=True))
    shop.desired = replace(shop.desired, secrets=secrets)
    shop.runs()
    newer_is_paused(shop)
    shop.deploy("db_v1")
    shop.deploy("db_v2")
    removed_secret(shop)
    if not has_value:
        shop.vault.destroy("db", 2)
    shop.vault.leases.revoked(shop.look().mirror_by_id[shop.id_of("mq_v1")].leased.lease)
    shop.restart()
    shop.seconds_pass(30)
    if has_value:
        assert shop.running == {"db_v2", "mq_v2"}
        return
    mq = shop.plan.conditions[1]
    assert (mq.state, mq.cause) == (State.DEGRADED, Reason.SWARM_REFUSED)
    assert "db_v1" in mq.message
    assert next_steps(mq)[0].action.words == ("vault-bridge", "status", "db")
    shop.follow_the_step()
    assert shop.running == {"db_v3", "mq_v2"}
