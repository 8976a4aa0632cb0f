"""Tasks that merely stay up have not tested a version."""

from dataclasses import replace

import pytest

from bridge.decide.versions.tested import have_services_tested
from bridge.model.configuration.desired import ServiceKind
from bridge.model.configuration.probe import Probe
from tests.support.builders import document, secret_of, service_of, world_of
from tests.unit.decide.inputs.test_fields import ENTRY, Shop, listing


@pytest.mark.parametrize(
    ("fields", "probed", "state", "is_tested"),
    [
        ({}, "other", "running", False),
        ({}, "api", "running", True),
        ({"probe_interval": 5.0}, "", "running", True),
        ({"probe_interval": 5.0, "desired_tasks": 0}, "", "shutdown", False),
        ({}, "", "complete", False),
        ({"configured_kind": ServiceKind.WORKER}, "", "running", False),
        ({"configured_kind": ServiceKind.WORKER}, "", "complete", True),
        ({"configured_kind": ServiceKind.JOB}, "", "complete", True),
    ],
)
def test_what_counts_as_a_test(fields, probed, state, is_tested):
    swarm = world_of(document(1), [secret_of(1)], [service_of("api", "db_v1")]).swarm
    assert swarm.tasks
    swarm = replace(
        swarm,
        services=tuple(replace(service, **fields) for service in swarm.services),
        tasks=tuple(replace(task, state=state) for task in swarm.tasks),
    )
    (version,) = swarm.versions
    assert have_services_tested(version, [Probe(services=probed)], swarm) is is_tested


@pytest.mark.parametrize("entry", [ENTRY, listing("DB", "KEY", "MAIL")], ids=["all", "listed"])
def test_each_replaced_field_needs_a_test_even_if_no_service_mounts_it(entry):
    shop = Shop(ENTRY)
    shop.patch(MAIL="mail-1")
    shop.desired = replace(shop.desired, secrets=(entry,))
    shop.configure_rollout(skips_unchanged=False)

    def is_tested_after(**fields):
        shop.patch(**fields)
        swarm = shop.look()
        swarm = replace(
            swarm, services=tuple(replace(s, probe_interval=5.0) for s in swarm.services)
        )
        return have_services_tested(swarm.versions_of("default", "shop_api")[0], [], swarm)

    assert is_tested_after(KEY="key-2")
    assert not is_tested_after(MAIL="mail-2")
    assert not is_tested_after(KEY="key-3", MAIL="mail-3")
