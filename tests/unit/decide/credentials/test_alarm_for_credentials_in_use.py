"""The alarm follows the credentials in use, whatever the configuration and Vault say."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from bridge.decide.credentials.lifetimes import former_roles_to_read
from bridge.decide.cycle import decide
from bridge.decide.inputs.inferred import infer_vault_view
from bridge.decide.next_cycle.remember import next_memory
from bridge.errors import Exit
from bridge.model.configuration.desired import FileFields, Mapping
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import CycleReport
from bridge.model.reasons import Reason
from bridge.model.stored.leased import Gone
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord, quarantine_label_name
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import RoleDocument, Unknown, Unreadable
from bridge.model.versions.labels import EXPIRED_OR_REVOKED, ROLL
from bridge.operate.snapshot_json import read_snapshot, write_snapshot
from bridge.report.metrics.states import state_metrics
from bridge.report.status.exits import exit_code
from bridge.report.status.table import first_expiry_sentence
from tests.support.builders import (
    NOW,
    ROLE,
    desired_of,
    generation_secret,
    leased,
    leased_world,
    reference,
    seen,
    service_of,
    task_of,
)
from tests.unit.decide.credentials.deadline_scenes import HOUR, on_a, role
from tests.unit.decide.credentials.static_scenes import PAIR, configured

CONFIGURED = desired_of(secrets=[leased("api")])
REMOVED = replace(CONFIGURED, secrets=())
SEAL = Reason.VAULT_UNREACHABLE, "Vault is sealed"
SEALED = seen(Unknown(*SEAL), Unknown(*SEAL))
TTLS = RoleDocument(600.0, 1000.0)


def in_use(view=None, answer=TTLS, names=("api",)):
    services = [service_of(name, "db_v1") for name in names]
    return leased_world([generation_secret(1)], services, {"db_v1": view or seen()}, lives=answer)


def after_removal(world, memory=None):
    vault = world.vault.with_former_roles(former_roles_to_read(REMOVED, world.swarm, ""))
    assert not vault.paths
    return decide(REMOVED, replace(world, vault=vault), memory or Memory(), NOW)


def alarms(plan):
    return [(h.service, h.cause) for h in plan.holds if h.reason == Reason.LEASE_ENDING]


def test_a_removed_entry_names_each_service_and_the_maximum_ttl():
    plan = after_removal(in_use(names="abcdefg"))
    assert alarms(plan) == [(name, Reason.UNMAPPED) for name in "abcdefg"]
    assert timestamp(NOW + 900) in plan.conditions[0].message
    assert exit_code(plan) == Exit.HELD


def test_a_removed_entry_in_use_has_lease_metrics():
    report = CycleReport(at=NOW, took=0.0, world=in_use(), plan=after_removal(in_use()))
    gauges = state_metrics(SimpleNamespace(desired=REMOVED), report, {})
    samples = {gauge.name: [sample.value for sample in gauge.samples] for gauge in gauges}
    assert samples["vault_bridge_lease_hard_end_timestamp_seconds"] == [NOW + 900]
    assert samples["vault_bridge_holds"] == samples["vault_bridge_unmapped_secrets"] == [1]


def test_only_an_unconfigured_role_in_use_is_read_in_addition():
    assert former_roles_to_read(REMOVED, in_use().swarm, "") == (ROLE,)
    assert not former_roles_to_read(CONFIGURED, in_use().swarm, "")
    assert not former_roles_to_read(REMOVED, in_use(names=()).swarm, "")
    assert not former_roles_to_read(REMOVED, in_use().swarm, "another")


@pytest.mark.parametrize(
    "world",
    [
        in_use(answer=Unreadable(Reason.PERMISSION_DENIED, "403")),
        in_use(SEALED, Unreadable(*SEAL)),
        in_use(seen(Gone())),
        replace(in_use(), vault=infer_vault_view(REMOVED, in_use().swarm, NOW)),
    ],
    ids=["role denied", "sealed", "missed once", "swarm alone"],
)
def test_a_removed_entry_alarms_without_a_date_where_none_is_known(world):
    plan = after_removal(world)
    assert alarms(plan) == [("api", Reason.UNMAPPED)]
    assert plan.conditions[0].deadline is None


@pytest.mark.parametrize(("a", "lost"), [(role(HOUR), False), (role(age=10), True)])
def test_a_removed_static_role_ends_with_vaults_rotation(a, lost):
    (condition,) = after_removal(on_a(a, role())).conditions
    assert (condition.reason, condition.has_lost_credential) == (Reason.LEASE_ENDING, lost)
    assert condition.deadline == (None if lost else NOW + HOUR)


@pytest.mark.parametrize("takes_over", [True, False])
def test_a_renamed_entry_replaces_only_the_file_that_it_targets(takes_over):
    world = in_use()
    target = world.swarm.services[0].references[0].target if takes_over else "other"
    renamed = replace(leased(), name="new", services=(Mapping("api", (FileFields(target),)),))
    plan = decide(desired_of(secrets=[renamed]), world, Memory(), NOW)
    assert bool(alarms(plan)) != takes_over


def test_a_dead_credential_is_not_exit_0_while_it_is_replaced():
    plan = decide(CONFIGURED, in_use(seen(Gone())), Memory(vanished={"id-db_v1": NOW - 5}), NOW)
    assert not alarms(plan)
    assert exit_code(plan) == Exit.HELD


@pytest.mark.parametrize(
    ("later", "alarm", "lost"), [(299, False, False), (301, True, False), (501, True, True)]
)
def test_a_local_command_knows_the_time_left_during_a_seal(later, alarm, lost):
    remembered = next_memory(CONFIGURED, Memory(), in_use(), (), NOW)
    memory = read_snapshot(write_snapshot(in_use().vault, remembered)).memory
    plan = decide(CONFIGURED, in_use(SEALED, Unreadable(*SEAL)), memory, NOW + later)
    assert alarms(plan) == [("api", Reason.VAULT_UNREACHABLE)] * alarm
    assert (plan.conditions[0].root_reason, plan.conditions[0].has_lost_credential) == (
        SEAL[0],
        lost,
    )


def test_a_command_elsewhere_learns_the_time_left_from_the_leader():
    memory = next_memory(CONFIGURED, Memory(), in_use(), (), NOW)
    world = in_use(SEALED, Unreadable(*SEAL, everywhere=True))
    vault = infer_vault_view(
        CONFIGURED, world.swarm, NOW, decide(CONFIGURED, world, memory, NOW).vault_errors
    )
    (condition,) = decide(CONFIGURED, replace(world, vault=vault), Memory(), NOW).conditions
    assert timestamp(NOW + 500) in condition.message


def test_a_bridge_that_started_during_the_seal_says_that_it_knows_no_time():
    plan = decide(CONFIGURED, in_use(SEALED, Unreadable(*SEAL)), Memory(), NOW)
    assert alarms(plan) == [("", Reason.VAULT_UNREACHABLE)]
    assert "cannot look up" in first_expiry_sentence(plan.conditions, NOW)


@pytest.mark.parametrize(("left", "alarm"), [(20 * HOUR, False), (HOUR, True)])
def test_a_static_pair_keeps_its_deadline_during_a_seal(left, alarm):
    world = on_a(role(left), role())
    memory = next_memory(configured(), Memory(), world, (), NOW)
    sealed = replace(world, vault=replace(world.vault, paths={PAIR: Unreadable(*SEAL)}))
    assert bool(alarms(decide(configured(), sealed, memory, NOW))) == alarm


@pytest.mark.parametrize("has_failed", [False, True])
def test_a_failed_update_takes_no_dead_credential_from_its_tasks(has_failed):
    """The credential after the failed one awaits an approval."""
    at = timestamp(NOW - 5)
    labels = {
        f"{ROLL}id-api": RollRecord(before=(reference("db_v1").write(),), index=9, at=at).write()
    }
    if has_failed:
        labels[quarantine_label_name("id-api")] = Quarantine(
            QuarantineCause.FAILURE, at, "exit 3"
        ).write()
    secrets = [
        generation_secret(1, labels={EXPIRED_OR_REVOKED: at}),
        generation_secret(2, labels=labels, good=False),
        generation_secret(3, good=False),
    ]
    api, web = service_of("api", "db_v2"), service_of("web", "db_v2")
    world = leased_world(secrets, [api, web], tasks=[task_of(api, "db_v1"), task_of(web, "db_v2")])
    plan = decide(replace(CONFIGURED, max_services=1), world, Memory(), NOW)
    assert [service for service, _ in alarms(plan)] == (["api"] if has_failed else [])
