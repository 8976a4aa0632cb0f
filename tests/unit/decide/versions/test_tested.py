"""Tasks that merely stay up have not tested a version."""

from dataclasses import replace

import pytest

from bridge.decide.context import Context
from bridge.decide.status.outcome.answer import current_outcome, outcomes_of
from bridge.decide.status.outcome.tested import ALL_FIELDS, untested_fields
from bridge.model.configuration.desired import Format, ServiceKind
from bridge.model.configuration.probe import Probe
from bridge.model.cycle.conditions import ServiceCondition
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason, State
from bridge.model.swarm.health_check import has_health_test
from tests.model.harness.operated import Operated, entry
from tests.model.harness.proxy import Proxy, pair
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    generation_secret,
    leased_world,
    secret_of,
    service_of,
    world_of,
)
from tests.support.pem import NEW, OLD
from tests.unit.report.row_scenes import held


@pytest.mark.parametrize(
    ("fields", "probed", "state", "tests_kv", "tests_issued"),
    [
        ({}, "other", "running", False, False),
        ({}, "api", "running", False, True),
        ({"has_health_test": True}, "", "running", False, True),
        ({"probe_interval": 5.0}, "", "running", False, False),
        ({"has_health_test": True, "desired_tasks": 0}, "", "shutdown", False, False),
        ({}, "", "complete", False, False),
        ({"configured_kind": ServiceKind.WORKER}, "", "running", False, False),
        ({"configured_kind": ServiceKind.WORKER}, "", "complete", False, True),
        ({"configured_kind": ServiceKind.JOB}, "", "complete", False, True),
    ],
)
def test_what_counts_as_a_test(fields, probed, state, tests_kv, tests_issued):
    services = [service_of("api", "db_v1")]
    for world, expected in (
        (world_of(document(1), [secret_of(1)], services), tests_kv),
        (leased_world([generation_secret(1)], services), tests_issued),
    ):
        swarm = world.swarm
        assert swarm.tasks
        swarm = replace(
            swarm,
            services=tuple(replace(service, **fields) for service in swarm.services),
            tasks=tuple(replace(task, state=state) for task in swarm.tasks),
        )
        desired = replace(desired_of("api"), verify=(Probe(services=probed),))
        context = Context(desired, replace(world, swarm=swarm), Memory(), NOW)
        api = ServiceCondition(name="api", version=1, state=State.SYNCED, reason=Reason.UP_TO_DATE)
        condition = replace(held(Reason.PAUSED), services=(api,))
        untested = untested_fields(swarm.versions[0], [ALL_FIELDS], condition, context)
        assert (not untested) is expected


@pytest.mark.parametrize(
    ("check", "counts"),
    [({"Test": ["CMD", "true"]}, True), ({"Test": ["NONE"]}, False), ({"Retries": 2}, False)],
)
def test_timings_alone_are_no_health_check(check, counts):
    assert has_health_test({"Healthcheck": check}) is counts


def _is_tested(bench, name):
    outcome = current_outcome(bench.condition(name))
    assert outcome.state == "done"
    return outcome.tested


def test_verify_tests_a_value_only_if_it_has_run():
    bench = Operated(entry("pw", "db"), db={"pw": "p1", "note": "a"})
    bench.configure_rollout(skips_unchanged=True)
    bench.rotate("db", pw="p2")
    bench.configure(verify=(Probe(services="api"),))
    bench.restart()
    bench.settle()
    assert not _is_tested(bench, "pw")

    bench.rotate("db", pw="p3")
    bench.restart()
    bench.settle()
    assert _is_tested(bench, "pw")
    bench.rotate("db", note="b")
    assert all(outcome.tested for outcome in outcomes_of(bench.condition("pw")))


@pytest.mark.parametrize("path", ["", "tls"], ids=["two paths", "one path"])
def test_a_certificate_that_fits_its_key_is_tested(path):
    proxy = Proxy(path=path, **pair(OLD))
    proxy.renew(**pair(NEW))
    assert (_is_tested(proxy, "crt"), _is_tested(proxy, "key")) == (True, True)


def test_a_certificate_without_its_key_is_untested():
    proxy = Proxy(crt=OLD.cert)
    proxy.renew(crt=NEW.cert)
    assert not _is_tested(proxy, "crt")


def test_a_pair_does_not_test_the_password_in_its_file():
    template = "password {{ pw }}\n{{ crt }}{{ key }}"
    secret = entry("vpn", "vpn", format=Format.TEMPLATE, template=template, field=None)
    bench = Operated(secret, vpn={"pw": "p1", **pair(OLD)})
    bench.vault.put("vpn", {"pw": "p2", **pair(OLD)})
    bench.seconds_pass(30, rest=6)
    assert not _is_tested(bench, "vpn")
