"""Certificates: renewed before their expiry, and revoked only on request."""

from dataclasses import replace
from typing import Any

import pytest

from bridge.decide.cycle import decide
from bridge.decide.inputs.inferred import infer_vault_view
from bridge.decide.next_cycle.remember import next_memory
from bridge.decide.versions.command_messages import command_warnings
from bridge.model.configuration.window import Window
from bridge.model.cycle.actions import (
    Annotate,
    MintGeneration,
    RemoveSecret,
    RollService,
    TendGeneration,
)
from bridge.model.cycle.memory import Memory, Outcome, Result
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import Gone, certificate_labels
from bridge.model.stored.marks import Quarantine, QuarantineCause
from bridge.model.stored.requests import OperatorRequest, RequestCommand, RotationRequest
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import (
    IssuerDocument,
    KvDocument,
    KvVersion,
    Unknown,
    Unreadable,
)
from bridge.model.versions.labels import (
    CHAIN,
    CHAIN_EXPIRES,
    DEAD,
    EXPIRES,
    GOOD,
    LAYOUT,
    RETIRING,
    VANISHED,
    read_source,
    source_label,
)
from bridge.operate.snapshot_json import read_snapshot, write_snapshot
from bridge.sources.pki.source import PkiRole
from tests.support.builders import (
    NOW,
    PATH,
    actions_of,
    desired_of,
    lease_steps,
    leased,
    leased_world,
    life,
    plan_of,
    seen,
    service_of,
    task_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.credentials.certificate_scenes import (
    HOUR,
    ISSUER,
    KEEPS,
    REVOKES,
    certificate,
)


def _world(*secrets: DockerSecret, issuer: Any = ISSUER, **more: Any) -> World:
    lives = {KEEPS: issuer, REVOKES: issuer}
    return leased_world(secrets, [service_of("api", secrets[-1].name)], lives=lives, **more)


def _plan(world: World, source: Any = REVOKES, **rules: Any) -> Plan:
    return plan_of(desired_of(secrets=[leased("api", role=source, **rules)]), world)


def _issue_reasons(plan: Plan) -> list[Reason]:
    return [action.reason for action in actions_of(plan, MintGeneration)]


def _alarms(plan: Plan) -> list[str]:
    return [hold.message for hold in plan.holds if hold.reason == Reason.LEASE_ENDING]


def _retired(seconds: float) -> dict[str, str]:
    return {RETIRING: timestamp(NOW - seconds)}


def test_certificate_is_renewed_at_rotate_before_of_its_life() -> None:
    young = _plan(_world(certificate(1, 19)))
    assert not young.chains
    (shown,) = young.conditions[0].leases
    assert (shown.serial, shown.lease_expires_at, shown.next_at) == (
        "01",
        NOW + 11 * HOUR,
        NOW + HOUR,
    )
    assert _issue_reasons(_plan(_world(certificate(1, 21)))) == [Reason.ROTATION_DUE]
    assert _issue_reasons(_plan(_world(certificate(1, 19)), rotate_before=0.5)) == [
        Reason.ROTATION_DUE
    ]


def test_another_issuer_counts_only_if_it_was_read_after_the_certificate_was_made() -> None:
    world = _world(certificate(1, 1), issuer=replace(ISSUER, issuer="second"))
    assert _issue_reasons(_plan(world)) == [Reason.ROTATION_DUE]
    stale = replace(world.vault, query_times={REVOKES: NOW - 2 * HOUR})
    assert not _issue_reasons(_plan(replace(world, vault=stale)))


@pytest.mark.parametrize(
    ("labels", "chain", "signed_hours_ago", "is_due"),
    [
        ({CHAIN: "old"}, "new", 9, True),
        ({CHAIN: "old"}, "old", 0, False),
        ({CHAIN: "old"}, "", 0, False),  # an earlier release has read the issuer
        ({}, "new", 0, True),
        ({}, "new", 9, False),  # an upgrade alone renews nothing
    ],
)
def test_a_changed_chain_counts_if_it_was_read_after_the_certificate_was_made(
    labels: dict[str, str], chain: str, signed_hours_ago: int, is_due: bool
) -> None:
    issuer = replace(ISSUER, chain=chain, chain_signed=NOW - signed_hours_ago * HOUR)
    world = _world(certificate(1, 1, **labels), issuer=issuer)
    assert _issue_reasons(_plan(world)) == [Reason.ROTATION_DUE] * is_due
    stale = replace(world.vault, query_times={REVOKES: NOW - 2 * HOUR})
    assert not _issue_reasons(_plan(replace(world, vault=stale)))


def test_an_expiring_issuer_raises_the_alarm_instead_of_ever_faster_renewals() -> None:
    plan = _plan(_world(certificate(1, 27), issuer=replace(ISSUER, expires=NOW + 3 * HOUR)))
    assert not _issue_reasons(plan)
    (alarm,) = _alarms(plan)
    assert "its issuer expires" in alarm


def test_the_alarm_needs_no_answer_of_vault() -> None:
    down = Unknown(Reason.VAULT_UNREACHABLE, "down")
    away = Unreadable(Reason.VAULT_UNREACHABLE, "down", everywhere=True)
    plan = _plan(_world(certificate(1, 27), issuer=away, views={"db_v1": seen(down, down)}))
    (alarm,) = _alarms(plan)
    assert f"expires at {timestamp(NOW + 3 * HOUR)}" in alarm


def test_a_revoked_or_expired_certificate_is_replaced() -> None:
    revoked = _world(certificate(1, 1), views={"db_v1": seen(Gone(), Gone())})
    assert _issue_reasons(_plan(revoked)) == [Reason.LEASE_VANISHED]
    assert _issue_reasons(_plan(_world(certificate(1, 31)))) == [Reason.LEASE_VANISHED]


def test_nothing_is_concluded_from_a_damaged_expiry() -> None:
    plan = _plan(_world(certificate(1, 1, **{EXPIRES: "soon"})))
    assert not plan.chains
    assert plan.conditions[0].reason == Reason.NOT_UNDERSTOOD


def test_former_certificate_stays_while_a_task_has_it() -> None:
    secrets, api = (certificate(1, 2), certificate(2, 1)), service_of("api", "db_v2")
    tasks = [task_of(api, "db_v2"), task_of(api, "db_v1", number=2)]
    assert lease_steps(_plan(_world(*secrets, tasks=tasks))) == {}
    assert lease_steps(_plan(_world(*secrets))) == {"db_v1": ["RETIRE"]}


@pytest.mark.parametrize(
    ("then", "now", "since", "steps"),
    [
        (REVOKES, REVOKES, 10, []),
        (REVOKES, REVOKES, 31, ["REVOKE_CERTIFICATE"]),
        (KEEPS, REVOKES, 31, ["REVOKE_CERTIFICATE"]),
        (REVOKES, KEEPS, 31, []),
    ],
)
def test_revocation_after_grace_follows_the_current_configuration(
    then: PkiRole, now: PkiRole, since: float, steps: list[str]
) -> None:
    """Both were issued in the same second, and are two credentials all the same."""
    world = _world(certificate(1, 1, then, **_retired(since)), certificate(2, 1, now))
    assert lease_steps(_plan(world, now)).get("db_v1", []) == steps


@pytest.mark.parametrize(("hours", "noted"), [(29, []), (31, [Reason.CREDENTIAL_ENDED])])
def test_unrevoked_certificate_is_tracked_until_it_expires(
    hours: float, noted: list[Reason]
) -> None:
    former = [certificate(n, hours, KEEPS, **_retired(HOUR)) for n in range(1, 8)]
    plan = _plan(_world(*former, certificate(8, 1, KEEPS)), KEEPS)
    assert not actions_of(plan, RemoveSecret)
    assert [action.reason for chain in plan.chains for action in chain] == noted * 7
    assert len(plan.conditions[0].leases) == 8


def test_a_request_to_revoke_is_refused_without_revoke() -> None:
    request = OperatorRequest(do=RequestCommand.ROTATE, at="t", to=1, at_once=True, first=True)
    plan = _plan(_world(certificate(1, 1, KEEPS), operator_requests={"db": request}), KEEPS)
    reasons = {action.reason for chain in plan.chains for action in chain}
    assert Reason.WISH_REFUSED in reasons
    assert Reason.RETIRING not in reasons


def test_a_request_in_vault_is_answered_once_whatever_the_clocks_say() -> None:
    requested_at = timestamp(NOW - HOUR + 1)
    for labels, mints in (({}, 1), (RotationRequest(str(PATH), 1, requested_at, ()).label, 0)):
        world = _world(certificate(1, 1, **labels))
        paths = {
            **world.vault.paths,
            PATH: KvDocument(requested_at, 1, {1: KvVersion(requested_at)}),
        }
        world = replace(world, vault=replace(world.vault, paths=paths))
        assert len(_issue_reasons(_plan(world, rotate_on=PATH))) == mints


def test_commands_know_the_expiry_without_vault() -> None:
    world = _world(certificate(1, 1))
    sent = read_snapshot(write_snapshot(world.vault, Memory())).view
    assert sent.paths == world.vault.paths
    inferred = infer_vault_view(desired_of(secrets=[leased("api", role=REVOKES)]), world.swarm, NOW)
    plan = _plan(replace(world, vault=inferred))
    assert not actions_of(plan, RollService)
    assert plan.conditions[0].leases[0].max_expiry == NOW + 29 * HOUR


def test_older_bridges_cannot_misread_its_labels() -> None:
    source = replace(REVOKES, alt_names=("a", "b"), ip_sans=("::1",), ttl=60)
    assert read_source(source_label(source)) == source
    assert source.label.keys().isdisjoint(("path", "role", "roles", "prefix"))
    assert certificate(1, 1).labels[LAYOUT] == "2"


@pytest.mark.parametrize(
    "issuer",
    [
        replace(ISSUER, revoked="CN=old"),
        replace(ISSUER, expires=NOW - 1, name="CN=old"),
        replace(ISSUER, unfit="Vault has no key of the issuer CN=old"),
    ],
)
@pytest.mark.parametrize("hours", [1, 31])
def test_useless_issuer_is_reported_and_nothing_is_issued(
    issuer: IssuerDocument, hours: float
) -> None:
    request = OperatorRequest(do=RequestCommand.ROTATE, at="t", to=1)
    plan = _plan(_world(certificate(1, hours), issuer=issuer, operator_requests={"db": request}))
    assert not _issue_reasons(plan)
    assert plan.conditions[0].state == State.HELD
    assert "CN=old" in plan.vault_errors["db"].message


@pytest.mark.parametrize(
    "issuer", [replace(ISSUER, revoked="CN=old"), replace(ISSUER, expires=NOW - 1), ISSUER]
)
def test_no_further_service_gets_a_certificate_that_clients_refuse(issuer: IssuerDocument) -> None:
    world = leased_world([certificate(1, 1)], [service_of("api")], lives={REVOKES: issuer})
    assert bool(actions_of(_plan(world), RollService)) == (issuer == ISSUER)


@pytest.mark.parametrize("issuer", [ISSUER, replace(ISSUER, issuer="second")])
def test_the_chain_that_services_have_counts_after_vaults_was_extended(issuer: Any) -> None:
    plan = _plan(_world(certificate(1, 5, **{CHAIN_EXPIRES: timestamp(NOW + HOUR)}), issuer=issuer))
    assert _issue_reasons(plan) == [Reason.ROTATION_DUE]
    assert plan.conditions[0].leases[0].max_expiry == NOW + HOUR


def test_expired_certificates_do_not_count_as_revoked_by_somebody() -> None:
    before = {VANISHED: f"{timestamp(NOW - 20)},{timestamp(NOW - 10)}"}
    world = _world(certificate(3, 31, **before), views={"db_v3": seen(Gone(), Gone())})
    assert _issue_reasons(_plan(world)) == [Reason.LEASE_VANISHED]


def _after_failure(world: World, reason: Reason, kind: type, then: World) -> Plan:
    desired = desired_of(secrets=[leased("api", role=REVOKES)])
    (action,) = actions_of(_plan(world), kind)
    failure = Outcome(action, Result.FAILED, "no", reason=reason)
    return decide(desired, then, next_memory(desired, Memory(), world, [failure], NOW), NOW)


@pytest.mark.parametrize(("issuer", "mints"), [("first", 0), ("second", 1)])
def test_another_issuer_ends_the_pause_after_a_refusal(issuer: str, mints: int) -> None:
    due = certificate(1, 21)
    then = _world(due, issuer=replace(ISSUER, issuer=issuer))
    plan = _after_failure(_world(due), Reason.VAULT_REFUSED, MintGeneration, then)
    assert len(_issue_reasons(plan)) == mints


def test_a_refused_revocation_is_held_and_not_waited_for() -> None:
    world = _world(certificate(1, 1, **_retired(31)), certificate(2, 1))
    plan = _after_failure(world, Reason.PERMISSION_DENIED, TendGeneration, world)
    assert plan.conditions[0].reason == Reason.REVOCATION_FAILED
    assert not plan.rolling


def test_unrevocable_certificate_is_marked_and_left_to_expire() -> None:
    world = _world(certificate(1, 1, **_retired(31)), certificate(2, 1))
    (note,) = actions_of(
        _after_failure(world, Reason.REVOCATION_FAILED, TendGeneration, world), Annotate
    )
    plan = _plan(_world(certificate(1, 1, **_retired(31), **note.put), certificate(2, 1)))
    assert (plan.chains, plan.rolling, plan.conditions[0].state) == ((), False, State.SYNCED)
    assert plan.conditions[0].leases[0].next_at == NOW + 29 * HOUR


def test_new_keys_survive_the_label() -> None:
    more = {"exclude_cn_from_sans": True, "private_key_format": "pkcs8", "issuer_ref": "b"}
    source = replace(KEEPS, common_name="", uri_sans=("a:b",), **more)
    assert read_source(source_label(source)) == source


@pytest.mark.parametrize("issuer", ["first", "second"])
def test_a_rollback_to_a_certificate_of_a_former_issuer_is_warned_of(issuer):
    newer = certificate(2, 1, **certificate_labels("web", "02", NOW + HOUR, issuer))
    swarm = leased_world([certificate(1, 2), newer], []).swarm
    request = OperatorRequest(do=RequestCommand.ROLLBACK, at=timestamp(NOW), to=1)
    text = " ".join(command_warnings("db", request, swarm.versions_of("default", "db"), swarm))
    assert ("former issuer" in text) == (issuer == "second")


SECOND = replace(ISSUER, issuer="second")
_OF_REVOKED = replace(life(), revoked_issuer="CN=first")
OF_REVOKED_ISSUER = seen(_OF_REVOKED, _OF_REVOKED)


@pytest.mark.parametrize("revoked", [False, True])
def test_certificate_of_a_revoked_former_issuer_is_replaced_behind_a_closed_window(revoked):
    views = {"db_v1": OF_REVOKED_ISSUER} if revoked else {}
    world = _world(certificate(1, 1), issuer=SECOND, views=views)
    closed = serial_rollout(windows=(Window.read("22:00-04:00"),))
    plan = plan_of(desired_of(secrets=[leased("api", role=REVOKES)], rollout=closed), world)
    assert _issue_reasons(plan) == [Reason.LEASE_VANISHED] * revoked
    assert any(DEAD in note.put for note in actions_of(plan, Annotate)) == revoked
    sent = read_snapshot(write_snapshot(world.vault, Memory())).view
    assert sent.generations == world.vault.generations


def test_certificate_of_the_revoked_present_issuer_is_marked_as_lost():
    plan = _plan(_world(certificate(1, 1), issuer=replace(ISSUER, revoked="CN=first")))
    (note,) = actions_of(plan, Annotate)
    assert "CN=first" in note.put[DEAD]


@pytest.mark.parametrize(
    ("labels", "views", "rolled_back"),
    [
        ({}, {}, True),
        ({}, {"db_v1": OF_REVOKED_ISSUER}, False),
        ({DEAD: "its issuer CN=first is revoked"}, {}, False),
        ({CHAIN_EXPIRES: timestamp(NOW - 1)}, {}, False),
    ],
    ids=["valid", "revoked", "marked", "chain expired"],
)
def test_failed_successor_is_not_rolled_back_to_what_clients_refuse(labels, views, rolled_back):
    failure = {
        "vault-bridge.aside.id-api": Quarantine(
            QuarantineCause.FAILURE, timestamp(NOW), "x"
        ).write()
    }
    own = certificate_labels("web", "02", NOW + 29 * HOUR, "second")
    successor = certificate(2, 1, **own, **failure, **{GOOD: ""})
    plan = _plan(_world(certificate(1, 2, **labels), successor, issuer=SECOND, views=views))
    assert bool(actions_of(plan, RollService)) == rolled_back
