"""Which hand-made names of an entry `adopt` finds, and which of them the guard lets go."""

from dataclasses import replace

import pytest

from bridge.decide.versions.adoption import adoptable_docker_secrets
from bridge.guard.rules import GuardRules
from bridge.model.configuration.desired import FileFields
from bridge.model.swarm.allowed import AllowedReferenceChanges
from bridge.operate.copy_values import hand_made_secrets_in_use
from tests.support.builders import (
    desired_of,
    document,
    service_of,
    unmanaged_secret,
    wanted,
    world_of,
)

ENTRY = replace(wanted("db", "api"), aliases=(("", "pw"),), adopt_names=("old", "legacy-*"))


@pytest.mark.parametrize(
    ("name", "is_found", "may_adopt", "may_replace"),
    [
        ("db", True, True, True),
        ("db_v7", True, True, True),
        ("pw", True, True, True),
        ("old", True, True, True),
        ("legacy-7", True, True, False),
        ("pw_v7", True, False, True),
        ("old_v7", True, False, True),
        ("db_vpn", False, False, False),
        ("older", False, False, False),
    ],
)
def test_all_agree_on_the_names_and_the_guard_allows_some(name, is_found, may_adopt, may_replace):
    docker_secret, service = unmanaged_secret(name), service_of("api", name)
    swarm = world_of(document(1), [docker_secret], [service]).swarm
    expected = [docker_secret] if is_found else []
    assert list(swarm.hand_made_versions(ENTRY)) == expected
    assert hand_made_secrets_in_use(ENTRY, "", swarm) == expected
    assert adoptable_docker_secrets(ENTRY, "default", swarm, patterns=(), owners={}) == expected

    rules = GuardRules(desired_of(secrets=[ENTRY]), max_versions=0)
    assert rules.may_adopt("db", docker_secret) == may_adopt
    allowance = AllowedReferenceChanges(
        instance="default",
        secret=ENTRY,
        files=(FileFields(),),
        present=service.references,
        docker_secrets=swarm.secret_by_id,
    )
    assert bool(allowance.replaceable_references) == may_replace


def test_an_unused_leftover_that_the_guard_would_refuse_is_not_adopted():
    swarm = world_of(document(1), [unmanaged_secret("pw"), unmanaged_secret("pw_v1")]).swarm
    found = adoptable_docker_secrets(ENTRY, "default", swarm, patterns=(), owners={})
    assert [docker_secret.name for docker_secret in found] == ["pw"]
