"""A secret has one next step, from its innermost cause, for each reader."""

import re
from dataclasses import replace

import pytest

from bridge.cli.wait.follow import closing_lines
from bridge.model.configuration.settings import RequestSettings
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.cycle.unchecked import WhyCredentialIsUnchecked
from bridge.model.reasons import Reason, State
from bridge.model.stored.leased import Gone
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Deletion, Unreadable
from bridge.model.versions.labels import DEAD, RETIRING, USER
from bridge.model.versions.outcome import Version
from bridge.report.status.messages import message_and_step_lines
from bridge.report.status.table import lease_lines, unchecked_credential_lines
from bridge.report.vault_status.documents import Index
from bridge.report.vault_status.verdict import WaitGoal, wait_verdicts
from tests.support.builders import (
    NOW,
    PATH,
    PATH_CREATED,
    ROLE,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    life,
    plan_of,
    secret_of,
    seen,
    service_of,
    world_of,
)
from tests.support.status_documents import build_status_documents
from tests.unit.decide.credentials.certificate_scenes import HOUR, ISSUER, REVOKES, certificate
from tests.unit.report.row_scenes import instance_of, paused
from tests.unit.report.wait_scenes import BAKED, DESIRED, FAILED, swarm, to_do

LEASED = desired_of(secrets=[leased("api", rotate_on=PATH)])
CERTIFICATE = desired_of(secrets=[leased("api", role=REVOKES)])
API = service_of("api", "db_v1")


class Shown:
    """What operators read in ``status``, and what readers find in Vault."""

    def __init__(self, desired, world):
        plan = plan_of(desired, world)
        (self.condition,) = plan.conditions
        self.lines = list(message_and_step_lines(self.condition, holds=plan.holds))
        (self.step,) = (line for line in self.lines if line.startswith("  To do"))
        self.commands = re.findall("`vault-bridge ([^`]*)`", self.step)
        documents = build_status_documents(
            desired, world, plan, requests=RequestSettings()
        ).documents
        self.status = documents["secrets/db"]
        self.in_vault = f"{self.status.summary} {self.status.message} {self.status.to_do}"


def with_issuer(hours_left, age):
    issuer = replace(ISSUER, expires=NOW + hours_left * HOUR, name="CN=first")
    return leased_world([certificate(1, age)], [API], lives={REVOKES: issuer})


@pytest.mark.parametrize(("hours_left", "age"), [(3, 27), (-1, 29)])
def test_an_issuer_that_runs_out_is_the_cause(hours_left, age):
    shown = Shown(CERTIFICATE, with_issuer(hours_left, age))
    assert shown.condition.root_reason == Reason.CERTIFICATE_INVALID
    assert "issuer" in shown.step
    assert shown.commands == []
    assert "`vault patch pki/roles/web issuer_ref=ISSUER`" in shown.status.to_do
    assert "resume" not in shown.in_vault
    assert shown.condition.has_lost_credential == (hours_left < 0)
    assert (timestamp(NOW + 3 * HOUR) in shown.status.to_do) == (hours_left > 0)


def test_a_certificate_expires_with_its_chain():
    (condition,) = plan_of(CERTIFICATE, with_issuer(3, 1)).conditions
    assert "expires in 3h" in lease_lines(condition, NOW)[0]


@pytest.mark.parametrize(("name", "command"), [("db", "resume db"), ("", "resume")])
def test_a_revoked_credential_behind_a_pause_is_not_said_to_expire(name, command):
    dead = generation_secret(1, labels={DEAD: "the database refuses it"})
    shown = Shown(LEASED, paused(leased_world([dead], [API]), name))
    assert shown.commands == [command]
    assert (shown.status.lost, shown.status.expires) == (True, None)
    assert "expire" not in shown.in_vault + shown.step


def test_a_lost_credential_whose_role_is_forbidden_asks_for_the_right():
    retired = generation_secret(1, labels={RETIRING: timestamp(NOW - 5)})
    lives = {ROLE: Unreadable(Reason.PERMISSION_DENIED, "no"), PATH: document(1)}
    shown = Shown(LEASED, leased_world([retired], [API], {"db_v1": seen(Gone())}, lives=lives))
    assert shown.condition.root_reason == Reason.PERMISSION_DENIED
    assert "grant" in shown.step
    assert "grant" in shown.status.to_do


def stuck(**lease):
    labels = {RETIRING: timestamp(NOW - 300), USER: "v-shop-1"}
    secrets = [generation_secret(1, labels=labels, age=1000), generation_secret(2)]
    views = {"db_v1": seen(life(1000.0, -200.0, **lease))}
    world = leased_world(secrets, [service_of("api", "db_v2")], views)
    return replace(
        world, vault=replace(world.vault, paths={**world.vault.paths, PATH: document(1)})
    )


@pytest.mark.parametrize("world", [stuck(), stuck(failed="out of retries"), paused(stuck())])
def test_a_failed_revocation_names_user_and_lease_and_is_not_forbidden(world):
    shown = Shown(LEASED, world)
    for step in (shown.step, shown.status.to_do):
        assert "v-shop-1" in step
        assert f"`vault lease revoke -sync {ROLE.lease_prefix}db-1`" in step
    assert "v-shop-1" in shown.status.summary
    assert f"{ROLE.lease_prefix}db-1" not in shown.condition.message  # that is logged and sent
    request = Version(1, document(1).versions[1].created)
    goal = WaitGoal(str(PATH), request, request, True, is_request=True)
    instance = instance_of(index=Index({str(PATH): ("db",)}, (), {}), secrets={"db": shown.status})
    text = "\n".join(closing_lines(goal, {("x", "db"): wait_verdicts(goal, instance)["db"]}))
    assert "is not confirmed" in text
    assert "Do not revoke" not in text


def test_rollback_is_advised_only_if_there_is_a_target():
    alone = world_of(document(1), [secret_of(1, labels=BAKED)], [API], [])
    assert Shown(DESIRED, alone).commands == []
    assert Shown(DESIRED, swarm(BAKED, BAKED, tasks=[])).commands == ["rollback db"]


def test_retry_is_not_advised_for_a_version_that_is_withdrawn():
    world = swarm(BAKED, FAILED, on=1)
    assert Shown(DESIRED, world).commands == ["retry db"]
    labels = FAILED | {"vault-bridge.deletion": Deletion.DESTROYED.value}
    kv = document(2)
    kv = replace(kv, versions={**kv.versions, 2: replace(kv.versions[2], destroyed=True)})
    shown = Shown(DESIRED, world_of(kv, swarm(BAKED, labels, on=1).swarm.secrets, [API]))
    assert shown.commands == []
    assert "command=retry" not in shown.status.to_do


def test_a_rollback_cannot_be_undone_while_all_are_paused():
    rolled_back = {
        quarantine_label_name(): Quarantine(QuarantineCause.OPERATOR, PATH_CREATED, "why").write()
    }
    world = swarm(BAKED, BAKED | rolled_back, on=1)
    assert Shown(DESIRED, world).commands == ["resume db"]
    assert Shown(DESIRED, paused(world, "")).commands == ["resume"]


def test_a_failure_behind_a_pause_has_one_step_that_includes_the_pause():
    assert Shown(DESIRED, paused(swarm(BAKED, FAILED, on=1))).commands == ["retry db", "resume db"]


def test_the_cause_of_a_failure_travels_as_a_field():
    assert Shown(DESIRED, swarm(BAKED, FAILED, on=1)).status.error == "exit 3"


def test_a_service_is_named_even_if_the_error_quotes_its_name():
    degraded = {"state": State.DEGRADED, "reason": Reason.SERVICE_UNHEALTHY}
    service = ServiceCondition(name="api", version=1, message="dial failed on api: x", **degraded)
    assert service.message_with_name.startswith("api: ")
    condition = Condition(
        name="db", message="", vault_version=1, running_version=1, services=(service,), **degraded
    )
    condition = replace(condition, cause=Reason.FIELD_MISSING)
    holds = [Hold(secret="db", reason=Reason.FIELD_MISSING, message="no field")]
    first, second, step = message_and_step_lines(condition, holds=holds)
    assert (first[:11], second[:4]) == ("db on api: ", "db: ")
    assert "field" in step


@pytest.mark.parametrize("state", [State.SYNCED, State.HELD])
def test_an_unchecked_credential_gets_a_step_only_if_there_is_no_other(state):
    (condition,) = plan_of(LEASED, leased_world([generation_secret(1)], [API])).conditions
    reason = Reason.UP_TO_DATE if state == State.SYNCED else Reason.PAUSED
    condition = replace(
        condition, state=state, reason=reason, unchecked=WhyCredentialIsUnchecked.NO_PASSWORD
    )
    message, *steps = unchecked_credential_lines([condition])
    assert "unchecked" in message
    assert bool(steps) == (state == State.SYNCED)
    assert ("reason=rotate" in to_do(condition, LEASED.secrets[0], None)) == bool(steps)
