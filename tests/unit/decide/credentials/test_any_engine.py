"""Leases of engines that report no limits, renew nothing, or need a delay."""

from dataclasses import replace
from typing import Any

import pytest

from bridge.model.configuration.desired import Desired
from bridge.model.cycle.actions import MintGeneration, RollService
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Life, RoleDocument
from bridge.model.versions.labels import LAYOUT, RETIRING, TTL, read_source, source_label
from bridge.sources.leased.source import digest_of_request_parameters
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    generation_secret,
    lease_steps,
    leased,
    leased_world,
    life,
    plan_of,
    seen,
    service_of,
)
from tests.unit.decide.credentials.engine_scenes import QUEUE


def _secret(
    number: int, source: Any = QUEUE, retired: float | None = None, **more: Any
) -> DockerSecret:
    labels = {TTL: "600"} | ({} if retired is None else {RETIRING: timestamp(NOW - retired)})
    return generation_secret(number, role=source, labels=labels, **more)


def _plan(*secrets: DockerSecret, first: Life, on: str = "db_v1", source: Any = QUEUE) -> Plan:
    desired: Desired = desired_of(secrets=[leased("api", role=source)])
    lives = {source: RoleDocument(0.0, 0.0)}
    world = leased_world(secrets, [service_of("api", on)], {"db_v1": seen(first)}, lives=lives)
    return plan_of(desired, world)


def test_a_lease_without_a_known_limit_is_renewed() -> None:
    plan = _plan(_secret(1), first=life(9000, 300, granted=600.0, renewed=True))
    assert lease_steps(plan) == {"db_v1": ["RENEW_LEASE"]}
    assert not actions_of(plan, MintGeneration)


def test_a_renewal_that_gives_less_than_the_first_ttl_shows_the_limit() -> None:
    plan = _plan(_secret(1), first=life(9000, 400, granted=400.0, renewed=True))
    assert plan.conditions[0].leases[0].max_expiry == NOW + 400
    assert actions_of(plan, MintGeneration)


@pytest.mark.parametrize(("age", "replaced"), [(3000, False), (4100, True)])
def test_a_lease_that_cannot_be_renewed_is_replaced_in_time(age: float, replaced: bool) -> None:
    plan = _plan(_secret(1), first=life(age, 6000 - age, renewable=False))
    assert lease_steps(plan) == {}
    assert bool(actions_of(plan, MintGeneration)) == replaced


@pytest.mark.parametrize(
    ("retired", "left", "steps"),
    [(None, 500, ["RETIRE"]), (10, 500, []), (10, 15, []), (31, 500, ["REVOKE"])],
)
def test_unrenewable_lease_is_revoked_after_its_grace(
    retired: float | None, left: float, steps: list[str]
) -> None:
    secrets = _secret(1, retired=retired), _secret(2)
    plan = _plan(*secrets, first=life(left=left, renewable=False), on="db_v2")
    assert lease_steps(plan).get("db_v1", []) == steps


@pytest.mark.parametrize(("age", "rolled"), [(5, False), (21, True)])
def test_no_service_gets_a_credential_before_it_is_ready(age: float, rolled: bool) -> None:
    slow = replace(QUEUE, ready_after=20.0)
    secrets = _secret(1, slow), _secret(2, slow, good=False, age=age)
    plan = _plan(*secrets, first=life(), source=slow)
    assert bool(actions_of(plan, RollService)) == rolled
    assert lease_steps(plan) == {}
    if not rolled:
        assert [(hold.reason, hold.waits) for hold in plan.holds] == [(Reason.SETTLING, True)]
        assert plan.wake_at == NOW + 15


def test_the_label_keeps_no_parameter_and_older_bridges_cannot_misread_it() -> None:
    data = {"role_arn": "visible", "ttl": 60}
    source = replace(
        QUEUE, method="POST", data=data, digest=digest_of_request_parameters(data), ready_after=2.0
    )
    assert read_source(source_label(source)) == source
    assert "visible" not in source_label(source)
    assert (
        digest_of_request_parameters(data)
        == digest_of_request_parameters(dict(reversed(data.items())))
        != digest_of_request_parameters({"ttl": 60})
    )
    assert source.label.keys().isdisjoint(("path", "role", "roles", "prefix"))
    assert (_secret(1).labels[LAYOUT], generation_secret(1).labels[LAYOUT]) == ("2", "1")


@pytest.mark.parametrize(
    ("endpoint", "paths"),
    [
        ("aws/sts/shop", ("team/aws/roles/shop", "team/aws/role/shop")),
        ("roleset/shop/key", ()),
        ("creds", ()),
    ],
)
def test_role_path_is_derived_only_from_a_conventional_endpoint(
    endpoint: str, paths: object
) -> None:
    assert replace(QUEUE, mount="team", endpoint=endpoint).role_paths == paths
