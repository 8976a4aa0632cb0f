"""Tasks that merely stay up have not tested a version."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from bridge.decide.context import Context
from bridge.decide.services.trials import seconds_to_find_fault
from bridge.decide.status.answer import current_outcome
from bridge.decide.status.outcome.tested import ALL_FIELDS, untested_fields
from bridge.model.configuration.desired import Format, ServiceKind
from bridge.model.configuration.probe import Probe
from bridge.model.cycle.conditions import ServiceCondition
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason, State
from bridge.model.swarm.health_check import has_health_test
from bridge.model.versions.labels import PRECHECKED
from tests.model.harness.field_shop import FieldShop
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
from tests.support.pem import ISSUER, NEW, OLD, ROOT, make_pair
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


@pytest.mark.parametrize("labels", [{PRECHECKED: '["password"]'}, {}])
def test_a_lease_that_has_passed_its_precheck_needs_no_assumed_health_check(labels):
    world = leased_world([generation_secret(1, labels=labels)], [service_of("api", "db_v1")])
    service = SimpleNamespace(unhealthy_after=0.0, may_be_unhealthy_after=200.0)
    assert seconds_to_find_fault(service, world.swarm.versions) == (0.0 if labels else 200.0)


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


def test_a_probe_that_passes_tests_no_value():
    bench = Operated(entry("pw", "db"), db={"pw": "p1"})
    bench.configure(verify=(Probe(services="api"),))
    bench.restart()
    bench.rotate("db", pw="p2")
    assert not _is_tested(bench, "pw")


@pytest.mark.parametrize("path", ["", "tls"], ids=["two paths", "one path"])
def test_a_certificate_that_fits_its_key_is_tested(path):
    proxy = Proxy(path=path, **pair(OLD))
    proxy.renew(**pair(NEW))
    assert (_is_tested(proxy, "crt"), _is_tested(proxy, "key")) == (True, True)


NAME = "www.example.net"
OTHER_ISSUER = make_pair("other issuer", ROOT, ca=True)
STAGING = make_pair("issuer", make_pair("root", ca=True), ca=True)  # only the keys differ


def _issued_by(issuer):
    leaf = make_pair(NAME, issuer)
    return {"crt": leaf.cert + issuer.cert, "key": leaf.key}


@pytest.mark.parametrize("path", ["", "tls"], ids=["two paths", "one path"])
def test_a_certificate_from_another_root_is_untested_and_so_is_its_renewal(path):
    proxy = Proxy(path=path, **_issued_by(ISSUER))
    for issuer, expected in ((OTHER_ISSUER, True), (STAGING, False), (STAGING, False)):
        proxy.renew(**_issued_by(issuer))
        assert (_is_tested(proxy, "crt"), _is_tested(proxy, "key")) == (expected, expected)


def test_the_chain_may_be_another_field_of_files_all():
    def fields(issuer):
        return pair(make_pair(NAME, issuer), chain=issuer.cert)

    shop = FieldShop(first=fields(ISSUER), mounts={"api": ("crt", "key", "chain")})
    for issuer, code in ((OTHER_ISSUER, 0), (STAGING, 3)):
        shop.patch(**fields(issuer))
        assert shop.wait(fields=("crt", "key"), assumes_tested=False)["exit_code"] == code


def test_a_certificate_that_has_lost_its_chain_is_untested():
    proxy = Proxy(**_issued_by(ISSUER))
    proxy.renew(**pair(NEW))
    assert not _is_tested(proxy, "crt")


def test_a_certificate_is_untested_if_vault_has_lost_the_former_one():
    proxy = Proxy(path="tls", **pair(OLD))
    proxy.write(**pair(NEW))
    proxy.vault.destroy("tls", 1)
    proxy.restart()
    proxy.settle()
    assert not _is_tested(proxy, "crt")


@pytest.mark.parametrize("path", ["", "tls"], ids=["two paths", "one path"])
def test_a_certificate_that_has_lost_a_name_is_held_and_stays_untested(path):
    first = make_pair(NAME, ISSUER, also=("shop.example.net",))
    proxy = Proxy(path=path, **pair(first))
    proxy.renew(**pair(NEW))
    condition = proxy.condition("crt")
    assert (condition.state, condition.reason) == (State.HELD, Reason.CONTENT_DAMAGED)
    assert "shop.example.net" in condition.message
    assert (proxy.files(), proxy.alias("crt")) == (pair(first), first.cert)

    proxy.run("approve crt")
    proxy.settle()
    assert (proxy.files(), _is_tested(proxy, "crt")) == (pair(NEW), False)


def test_the_approval_of_a_lost_name_breaks_no_pair():
    proxy = Proxy(**pair(OLD))
    other = make_pair("shop.example.net", ISSUER)
    proxy.renew(crt=other.cert)
    proxy.run("approve crt")
    proxy.settle()
    assert proxy.files() == pair(OLD)
    proxy.pairs = []
    proxy.run("approve crt")
    proxy.settle()
    assert proxy.files()["crt"] == other.cert


def test_a_wildcard_stands_for_a_name():
    proxy = Proxy(**pair(OLD))
    proxy.renew(**pair(make_pair("*.example.net", ISSUER)))
    assert _is_tested(proxy, "crt")


def test_a_password_that_breaks_its_url_is_held_unless_such_a_one_works():
    template = "postgresql://shop:{{ pw }}@db/shop"
    bench = Operated(entry("url", "db", format=Format.TEMPLATE, template=template), db={"pw": "p1"})
    bench.rotate("db", pw="p/2")
    assert "urlencode" in bench.condition("url").message
    assert bench.alias("url") == bench.values[0] == "postgresql://shop:p1@db/shop"
    bench.run("approve url")
    bench.settle()
    bench.rotate("db", pw="p/3")
    assert bench.values == ["postgresql://shop:p/3@db/shop"]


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
