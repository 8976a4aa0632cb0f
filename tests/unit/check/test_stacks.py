"""The advice for services of a stack."""

from dataclasses import replace

import pytest

from bridge.check.service_settings import check_for_stack_services_without_alias
from tests.support.builders import desired_of, secret_of, service_of, wanted, world_of


@pytest.mark.parametrize(
    ("stack", "aliases", "count"), [("shop", (), 1), ("", (), 0), ("shop", (("", "db"),), 0)]
)
def test_an_alias_is_advised_without_a_claim_about_the_file(stack, aliases, count):
    desired = desired_of(secrets=[replace(wanted("db", "api"), aliases=aliases)])
    swarm = world_of({}, [secret_of(2)], [service_of("api", "db_v2", stack=stack)]).swarm
    texts = [str(finding) for finding in check_for_stack_services_without_alias(desired, swarm)]
    assert len(texts) == count
    assert all("alias: true" in text and "db_v2" not in text for text in texts)
