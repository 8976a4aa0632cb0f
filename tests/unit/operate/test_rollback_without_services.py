"""`wait` frees a value whose last service is gone, so a rollback to it has a warning."""

from dataclasses import replace

from tests.model.harness.operated import Operated, entry

WARNING = "make sure that its value is still valid"


def test_a_value_that_was_replaced_without_services_may_be_revoked():
    bench = Operated(entry("db"), db={"db": "p1"})
    bench.swarm.remove_service(bench.api)
    bench.configure(secrets=(replace(entry("db"), services=()),))
    bench.restart()
    bench.rotate("db", db="p2")
    assert WARNING in bench.run("rollback db")


def test_a_value_that_a_service_is_just_leaving_is_not():
    bench = Operated(entry("db"), db={"db": "p1"})
    bench.patch("db", db="p2")
    for _ in range(100):
        bench.seconds_pass(1)
        if bench.values == ["p2"]:
            break
    assert WARNING not in bench.run("rollback db")
