"""Deploys that name a retired version, and releases that Swarm rolls back on one."""

import re
from dataclasses import replace

import pytest
import yaml

from bridge.decide.preview.forecast import forecast_changes
from bridge.errors import Exit
from bridge.model.advice.step import Step
from bridge.model.configuration.desired import FileFields
from bridge.model.configuration.notification import Receiver, Topic
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import CycleReport
from bridge.model.reasons import Reason, State
from bridge.model.reporting.events import Event
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import RollRecord
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.swarm.by_version import with_version_ids
from bridge.model.swarm.service import UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import (
    ALLOWED,
    DELETION,
    DEPLOY,
    EXPIRED_OR_REVOKED,
    GOOD,
    ROLL,
    UNUSED,
)
from bridge.report.next_step import next_step
from bridge.report.notifications.problems import cycle_facts
from bridge.report.notifications.routing import INITIAL_RECEIVER_STATE, messages_of
from bridge.report.status.exits import exit_code
from bridge.report.vault_status.advice import VaultUserAdviser
from bridge.report.vault_status.documents import SECRETS
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    secret_of,
    service_of,
    shown,
    task_of,
    unmanaged_secret,
    wanted,
    world_of,
)
from tests.support.status_documents import build_status_documents

ROTATED = NOW - 5000
LABEL = f"{DEPLOY}id-api"
RETIRED_V1 = secret_of(1, labels={GOOD: timestamp(ROTATED - 99), UNUSED: timestamp(ROTATED + 60)})
STALE, LOST = Event.STALE_DEPLOY, Event.RELEASE_ROLLED_BACK


def rolled(at):
    record = RollRecord(before=(), index=1, at=timestamp(at), done=timestamp(at + 5))
    return {f"{ROLL}id-api": record.write()}


class Shop:
    """A service of a stack that was rotated to version 2, and the labels that cycles write."""

    def __init__(self, former=RETIRED_V1):
        self.former = former
        self.labels = {GOOD: timestamp(ROTATED + 50), **rolled(ROTATED)}
        self.desired = desired_of("api")
        self.now = NOW
        self.swarm = {}
        self.update("db_v2", UpdateState.COMPLETED, ROTATED)

    def update(self, name, state, started, *, by_hand=False, stack="shop"):
        by_swarm = state == UpdateState.ROLLBACK_COMPLETED and not by_hand
        previous = None if by_swarm else frozenset[str]()
        self.service = service_of(
            "api", name, stack=stack, update=state, update_started=started, previous=previous
        )
        self.service = replace(self.service, written=self.now)
        self.tasks = [task_of(self.service, name, created=started)]

    def add_failed_task(self, created):
        ended = {"state": "failed", "desired_state": "shutdown", "created": created}
        self.tasks.append(task_of(self.service, self.former.name, number=2, **ended))

    def deploy(self):
        self.update(self.former.name, UpdateState.UPDATING, self.now - 2)

    def roll_back(self):
        self.update("db_v2", UpdateState.ROLLBACK_COMPLETED, self.service.update_started)

    def repair(self):
        self.labels |= rolled(self.now)
        self.update("db_v2", UpdateState.COMPLETED, self.now + 1)
        self.now += 60

    def cycle(self):
        """Decide once, and return the events about deploys."""
        secrets = [*filter(None, [self.former]), secret_of(2, labels=self.labels)]
        vault = document(2)
        self.world = world_of(vault, secrets, [self.service], self.tasks, **self.swarm)
        self.plan = plan_of(self.desired, self.world, now=self.now)
        notes = [note for note in actions_of(self.plan, Annotate) if LABEL in note.put]
        for note in notes:
            self.labels |= note.put
        return [note.log_event for note in notes]

    @property
    def standing(self):
        (condition,) = self.plan.conditions
        return condition.state, condition.reason, exit_code(self.plan)


WELL = (State.SYNCED, Reason.UP_TO_DATE, Exit.DONE)
WARNED = (State.SYNCED, Reason.STALE_DEPLOY, Exit.DONE)
HELD = (State.HELD, Reason.RELEASE_ROLLED_BACK, Exit.HELD)


@pytest.mark.parametrize(
    "former", [RETIRED_V1, secret_of(1, labels={DELETION: "destroyed"}), unmanaged_secret("db")]
)
def test_each_deploy_is_recorded_once_and_warns_for_a_day(former):
    shop = Shop(former)
    for _ in range(2):
        shop.deploy()
        assert (shop.cycle(), shop.cycle()) == ([STALE], [])
        deployed = shop.service.update_started
        shop.repair()
        shop.add_failed_task(deployed + 1)
        assert (shop.cycle(), shop.standing) == ([], WARNED)
    shop.now += 86400
    assert (shop.cycle(), shop.standing) == ([], WELL)


def test_repeated_deploy_that_changes_nothing_is_not_recorded():
    shop = Shop()
    shop.deploy()
    shop.cycle()
    shop.now += 120
    shop.service = replace(shop.service, update=None, update_started=0.0, written=shop.now)
    assert shop.cycle() == []


def test_a_rollback_is_recognised_although_the_spec_was_seen_before_its_update_began():
    shop = Shop()
    shop.deploy()
    shop.service = replace(shop.service, update=None, update_started=0.0, written=NOW - 3)
    assert shop.cycle() == [STALE]
    shop.deploy()
    assert shop.cycle() == [Event.NOTED]
    shop.roll_back()
    assert shop.cycle() == [LOST]


def test_a_lost_release_outlasts_its_tasks_and_its_version_until_the_next_update():
    shop = Shop()
    shop.deploy()
    shop.cycle()
    shop.roll_back()
    shop.former = None
    assert (shop.cycle(), shop.standing) == ([LOST], HELD)
    shop.now += 9 * 86400
    assert (shop.cycle(), shop.standing) == ([], HELD)
    shop.update("db_v2", UpdateState.COMPLETED, shop.now - 60)
    assert (shop.cycle(), shop.standing) == ([], WELL)


@pytest.mark.parametrize(
    ("state", "event", "standing"),
    [(UpdateState.ROLLBACK_COMPLETED, LOST, HELD), (UpdateState.COMPLETED, STALE, WARNED)],
)
def test_tasks_reveal_a_deploy_that_the_bridge_missed(state, event, standing):
    shop = Shop()
    shop.update("db_v2", state, NOW - 100)
    shop.add_failed_task(NOW - 99)
    assert (shop.cycle(), shop.standing, shop.cycle()) == ([event], standing, [])
    assert (
        exit_code(forecast_changes(shop.desired, shop.world, shop.plan, Memory(), NOW))
        == standing[2]
    )


def test_a_release_stays_lost_while_the_same_file_is_tried_again():
    shop = Shop()
    for step in (Shop.deploy, Shop.roll_back, Shop.deploy):
        shop.now += 60
        step(shop)
        shop.cycle()
    assert exit_code(shop.plan) == Exit.HELD
    shop.update("db_v2", UpdateState.ROLLBACK_COMPLETED, shop.now + 120)  # the bridge missed one
    shop.add_failed_task(shop.now + 121)
    shop.now += 180
    assert (shop.cycle(), shop.standing) == ([LOST], HELD)


def test_a_release_that_failed_on_the_current_version_is_not_blamed_on_a_retired_one():
    shop = Shop()
    shop.update("db_v2", UpdateState.ROLLBACK_COMPLETED, NOW - 100)
    shop.add_failed_task(ROTATED - 1)
    assert (shop.cycle(), shop.standing) == ([], WELL)


@pytest.mark.parametrize(
    "former",
    [
        secret_of(1),
        secret_of(1, labels={DELETION: "destroyed", ALLOWED: "destroyed"}),
        secret_of(1, labels={DELETION: "destroyed", **rolled(NOW - 50)}),
    ],
)
def test_a_version_that_is_not_retired_or_that_the_bridge_gave_is_no_stale_deploy(former):
    shop = Shop(former)
    shop.deploy()
    assert shop.cycle() == []


@pytest.mark.parametrize(
    "former", [secret_of(1, labels={DELETION: "destroyed"}), unmanaged_secret("db")]
)
def test_nothing_is_replaced_until_a_newer_version_is_good(former):
    shop = Shop(former)
    del shop.labels[GOOD]
    shop.deploy()
    assert shop.cycle() == []


def test_operators_actions_are_no_stale_deploys():
    shop = Shop()
    shop.update("db_v1", UpdateState.ROLLBACK_COMPLETED, NOW - 2, by_hand=True)
    assert shop.cycle() == []
    shop.update("db_v1", UpdateState.UPDATING, NOW - 2, stack="")
    assert shop.cycle() == []
    shop.deploy()
    shop.swarm = {
        "operator_requests": {
            "db": OperatorRequest(do=RequestCommand.ROLLBACK, at=timestamp(NOW), to=1)
        }
    }
    assert shop.cycle() == []


def test_a_deploy_of_an_ended_credential_is_reported():
    ended = generation_secret(1, age=9000, labels={EXPIRED_OR_REVOKED: timestamp(NOW - 30)})
    service = service_of("api", "db_v1", stack="shop", update=UpdateState.UPDATING)
    world = leased_world([ended, generation_secret(2)], [service])
    plan = plan_of(desired_of(secrets=[leased("api")]), world)
    assert STALE in [note.log_event for note in actions_of(plan, Annotate)]


def test_an_alias_ends_the_warning_but_hides_no_later_deploy():
    shop = Shop()
    for standing in (WELL, WARNED):
        shop.deploy()
        assert shop.cycle() == [STALE]
        shop.repair()
        shop.desired = desired_of(secrets=[replace(wanted("db", "api"), aliases=(("", "db"),))])
        shop.cycle()
        warns = any(notice.reason == Reason.STALE_DEPLOY for notice in shop.plan.notices)
        assert warns == (standing == WARNED)


def test_a_damaged_label_is_written_again():
    shop = Shop()
    shop.labels[LABEL] = "{"
    shop.deploy()
    assert shop.cycle() == [STALE]


def test_vault_has_the_remedy_and_still_says_that_the_former_value_is_unused():
    shop = Shop()
    shop.update("db_v2", UpdateState.ROLLBACK_COMPLETED, NOW - 100)
    shop.add_failed_task(NOW - 99)
    for _ in range(2):
        shop.cycle()
        status = build_status_documents(shop.desired, shop.world, shop.plan).documents[
            f"{SECRETS}db"
        ]
        assert (status.rollout, status.former) == ("idle", "unused")
        assert "alias: true" in status.to_do
        shop.update("db_v2", UpdateState.COMPLETED, NOW - 50)


@pytest.mark.parametrize(
    ("ending", "topics"),
    [(Shop.repair, [Topic.STALE_DEPLOY]), (Shop.roll_back, [Topic.STALE_DEPLOY, Topic.FAILED])],
)
def test_a_tool_that_deploys_every_two_minutes_causes_no_storm(ending, topics):
    shop, state, sent = Shop(), INITIAL_RECEIVER_STATE, []
    receiver = Receiver(url_file="url", min_interval=0.0)
    for step in (lambda _: None, *(Shop.deploy, ending) * 10):
        shop.now += 60
        step(shop)
        shop.cycle()
        report = CycleReport(at=shop.now, took=0.1, world=shop.world, plan=shop.plan)
        messages, state = messages_of(receiver, state, cycle_facts(report, "default"))
        sent += messages
    assert [message.event for message in sent] == topics
    assert all("alias: true" in message.body for message in sent)


ALIASED = desired_of(secrets=[replace(wanted("db", "api"), aliases=(("", "db"),))])


@pytest.mark.parametrize("has_alias", [False, True])
def test_an_alias_is_advised_only_if_the_secret_has_none(has_alias):
    shop = Shop()
    shop.desired = ALIASED if has_alias else shop.desired
    shop.deploy()
    assert shop.cycle() == [STALE]
    advice = next_step(shop.plan.conditions[0], cause=Reason.STALE_DEPLOY)
    assert "name the alias" in advice
    assert ("`alias: true`" in advice) is not has_alias


def test_a_deploy_that_names_the_alias_ends_the_warning_for_good():
    shop = Shop()
    shop.desired = ALIASED
    shop.deploy()
    assert shop.cycle() == [STALE]
    shop.repair()
    alias = DockerSecret("id-db", "db", ROTATED, alias_labels("default", "db", "", "id-db_v2"))
    shop.former = alias
    shop.update("db", UpdateState.COMPLETED, shop.now - 20)
    shop.cycle()
    world = replace(shop.world, swarm=with_version_ids(shop.world.swarm))
    shop.plan = plan_of(shop.desired, world, now=shop.now)
    assert shop.standing == WELL
    assert any(LABEL in note.drop for note in actions_of(shop.plan, Annotate))


def test_a_job_does_not_hide_the_remedy_for_a_stale_deploy_in_vault():
    shop = Shop()
    shop.deploy()
    shop.cycle()
    shop.repair()
    shop.cycle()
    reader = VaultUserAdviser(shop.plan.conditions[0], shop.desired.secrets[0].source)
    advice = reader.advice([(Step("run the job"),)]).to_do
    assert advice.index("run the job") < advice.index("name the alias")


def test_a_deploy_that_lacks_the_secret_is_reported_with_the_missing_lines():
    shop = Shop(unmanaged_secret("other"))
    fields = FileFields(target="pw", uid="70", mode=0o400)
    shop.desired = desired_of(secrets=[wanted("db", "api", file=fields)])
    shop.deploy()
    assert shop.cycle() == [STALE]
    assert "took db away from api" in shown(shop.plan)  # already while the file is put back
    lines = re.findall("`(secrets: .*?)`", shown(shop.plan))
    assert [yaml.safe_load(line)["secrets"] for line in lines] == [
        [{"source": "db", "target": "pw", "uid": "70", "mode": 0o400}],
        {"db": {"external": True}},
    ]
    shop.repair()
    assert (shop.cycle(), shop.standing) == ([], WARNED)
    assert "To do" in shown(shop.plan)


def test_a_service_that_never_had_the_secret_has_lost_nothing():
    shop = Shop(unmanaged_secret("other"))
    shop.labels = {}
    shop.deploy()
    assert shop.cycle() == []


def put_back(*, stack="shop", own_alias=False):
    """Return a shop whose file an update took away, after the bridge's repair."""
    shop = Shop(unmanaged_secret("other"))
    if own_alias:
        shop.desired = desired_of(secrets=[replace(wanted("db", "api"), aliases=(("", "db_v2"),))])
        shop.labels |= alias_labels("default", "db", "", "id-db_v2")
    shop.update("other", UpdateState.UPDATING, shop.now - 2, stack=stack)
    assert shop.cycle() == [STALE]
    shop.repair()
    shop.service = replace(shop.service, stack=stack)
    assert (shop.cycle(), shop.standing) == ([], WARNED)
    return shop


@pytest.mark.parametrize(
    ("write", "standing"),
    [
        ({}, WELL),
        ({"last_write_scaled": True}, WARNED),
        ({"last_write_forced": True}, WARNED),
        ({"woken": "1"}, WARNED),
    ],
)
def test_the_repair_with_an_adopted_alias_is_no_corrected_deploy(write, standing):
    shop = put_back(own_alias=True)
    shop.service = replace(shop.service, previous=shop.service.secret_ids, **write)
    assert (shop.cycle(), shop.standing) == ([], standing)


@pytest.mark.parametrize(("stack", "standing"), [("shop", WARNED), ("", WELL)])
def test_a_file_that_was_put_back_is_reported_until_a_deploy_names_it(stack, standing):
    shop = put_back(stack=stack)
    assert ("Or remove api" in next_step(shop.plan.conditions[0])) == bool(stack)
    assert bool(shop.plan.notices) == bool(stack)
    shop.now += 9 * 86400
    assert (shop.cycle(), shop.standing) == ([], standing)
    shop.service = replace(shop.service, previous=shop.service.secret_ids)
    assert (shop.cycle(), shop.standing) == ([], WELL)


def test_another_finding_does_not_hide_a_file_that_was_put_back():
    shop = put_back()
    shop.desired = desired_of("api", "removed")
    shop.cycle()
    assert shop.standing[1] == Reason.SERVICE_MISSING
    assert "remove api from the `services` of db" in shown(shop.plan)
    assert "deploy the service" in shown(shop.plan)


def test_the_steps_to_take_a_secret_away_end_one_by_one():
    shop = put_back()
    shop.desired = desired_of(secrets=[wanted("db")])
    shop.cycle()
    assert next_step(shop.plan.conditions[0]).startswith("deploy the stack again without")
    shop.update("other", UpdateState.COMPLETED, shop.now)
    assert (shop.cycle(), shop.standing) == ([], WELL)
    assert any(LABEL in note.drop for note in actions_of(shop.plan, Annotate))


def test_tasks_reveal_the_loss_of_a_version_that_was_never_rolled_out():
    shop = Shop(unmanaged_secret("other"))
    shop.labels = {GOOD: timestamp(ROTATED)}
    former_tasks = shop.tasks
    shop.deploy()
    shop.tasks = former_tasks
    assert shop.cycle() == [STALE]
