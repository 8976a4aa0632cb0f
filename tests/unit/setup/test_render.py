"""Names for stack files."""

from dataclasses import replace

import pytest

from bridge.model.stored.alias import alias_labels
from bridge.model.swarm.view import UnparsedObject
from bridge.model.versions.labels import DELETION, RETIRED, UNUSED
from bridge.setup.render import (
    AmbiguousKey,
    NothingMirrored,
    chosen_instances,
    current_names,
    desired_from_labels,
    merge_names,
    secret_names_by_key_from_configuration,
    secret_names_by_key_from_stack_files,
    secrets_with_unknown_stack_key,
    stack_keys_naming_aliases,
    version_variables,
)
from bridge.setup.stack_file import Stack
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    desired_of,
    reference,
    secret_of,
    service_of,
    unmanaged_secret,
    wanted,
    world_of,
)
from tests.unit.setup.stacks import stack_of


def test_name_that_no_variable_can_express_becomes_a_comment() -> None:
    """An adopted Docker secret has such a name; `db_v${DB_VERSION}` would name a missing one."""
    desired = desired_of(secrets=[wanted("db"), wanted("key")])
    secrets = [secret_of(1, docker_name="db-2024"), secret_of(7, name="key")]
    names = current_names(desired, world_of({}, secrets).swarm)
    assert version_variables(names).splitlines() == [
        "# DB_VERSION: only the override file can name db-2024",
        "KEY_VERSION=7",
    ]


@pytest.mark.parametrize(
    ("name", "secret"),
    [
        *((name, "db") for name in ("db", "db_v9", "db_v2_k3qz", "db_v${V:?}", "db-2024", "old.7")),
        *((name, "") for name in ("db_2", "wiki_db_v1")),
    ],
)
def test_the_docker_secret_decides_what_a_key_stands_for(name, secret):
    desired = desired_of(secrets=[replace(wanted("db"), adopt_names=("old.7",))])
    swarm = world_of({}, [secret_of(1, docker_name="db-2024")]).swarm
    assert secret_names_by_key_from_stack_files(stack_of(db=name), desired, swarm) == {"db": secret}


def test_two_docker_secrets_of_one_service_do_not_become_one():
    desired = desired_of(secrets=[wanted("db")])
    with pytest.raises(AmbiguousKey, match="old and new"):
        secret_names_by_key_from_stack_files(
            stack_of(old="db_v1", new="db_v2"), desired, world_of({}).swarm
        )


def test_the_keys_of_one_stack_do_not_reach_another():
    desired = desired_of(secrets=[replace(wanted("db"), stack_keys=(("blog", "token"),))])
    wiki = service_of("wiki_web", stack="wiki", references=(reference("db_v1", "pw"),))
    swarm = world_of({}, [secret_of(1)], [wiki]).swarm
    assert secret_names_by_key_from_configuration("blog", desired, swarm) == {
        "db": "db",
        "token": "db",
    }
    assert secret_names_by_key_from_configuration("wiki", desired, swarm) == {"db": "db"}
    assert [
        secrets_with_unknown_stack_key(stack, desired, swarm) for stack in ("blog", "wiki")
    ] == [[], ["db"]]
    for unknown in ("", "blgo"):
        with pytest.raises(AmbiguousKey, match="blog, wiki"):
            secret_names_by_key_from_configuration(unknown, desired, swarm)


LATELY = "2026-11-20T00:00:00Z"


def names_from_labels(swarm, instance="default"):
    return current_names(desired_from_labels(instance, swarm), swarm)


@pytest.mark.parametrize("labels", [{UNUSED: LATELY}, {RETIRED: LATELY}, {DELETION: "destroyed"}])
def test_labels_alone_name_no_withheld_version(labels):
    names = names_from_labels(world_of({}, [secret_of(1, labels=labels)]).swarm)
    assert (names.current, names.absent) == ({}, ("db",))


def test_no_older_version_is_named_while_one_is_unreadable():
    swarm = world_of({}, [secret_of(1)], unread=(UnparsedObject("secret", "id", "db_v2"),)).swarm
    assert names_from_labels(swarm).absent == ("db",)


def test_after_a_change_of_path_the_source_in_use_counts():
    secrets = [secret_of(9, age=1), secret_of(1, path=KvPath("", "secret", "new"))]
    swarm = world_of({}, secrets, [service_of("api", "db_v1")]).swarm
    assert names_from_labels(swarm).current["db"].docker_name == "db_v1"


def test_a_name_that_two_instances_have_is_not_guessed():
    swarm = world_of({}, [secret_of(1), secret_of(2, instance="other")]).swarm
    instances = chosen_instances("", swarm, "host")
    with pytest.raises(AmbiguousKey, match="default and other"):
        merge_names({instance: names_from_labels(swarm, instance) for instance in instances})


def test_a_swarm_without_a_bridge_is_no_success():
    with pytest.raises(NothingMirrored):
        chosen_instances("", world_of({}, [unmanaged_secret("db")]).swarm, "host")


ALIAS = replace(unmanaged_secret("db-pw"), labels=alias_labels("default", "db", "", "id-db_v1"))
CONFIGURED = replace(wanted("db"), aliases=(("", "db-pw"),))


@pytest.mark.parametrize(
    ("secret", "docker_secrets", "left_alone"),
    [
        (wanted("db"), [secret_of(1), ALIAS], ["a"]),
        (CONFIGURED, [secret_of(1)], ["a"]),
        (CONFIGURED, [secret_of(1), unmanaged_secret("db-pw")], []),
        (CONFIGURED, [secret_of(1, labels={DELETION: "destroyed"}), secret_of(2), ALIAS], []),
    ],
)
def test_a_key_that_names_a_usable_alias_is_left_alone(secret, docker_secrets, left_alone):
    desired, swarm = desired_of(secrets=[secret]), world_of({}, docker_secrets).swarm
    stack = stack_of(a="db-pw")
    keys = secret_names_by_key_from_stack_files(stack, desired, swarm)
    assert keys == {"a": "db"}
    assert stack_keys_naming_aliases(stack, keys, desired, swarm) == left_alone
    assert stack_keys_naming_aliases(stack_of(a="db_v1"), keys, desired, swarm) == []
    assert bool(stack_keys_naming_aliases(Stack(), {"db": "db"}, desired, swarm)) == bool(
        left_alone
    )
