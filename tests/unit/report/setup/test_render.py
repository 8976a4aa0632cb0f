"""Names for stack files."""

from __future__ import annotations

from dataclasses import replace

import pytest

from bridge.config.yaml_file import Source
from bridge.report.setup.render import (
    AmbiguousKey,
    assumed_keys,
    current_names,
    keys_in_configuration,
    keys_in_files,
    variables,
)
from bridge.report.setup.stack_file import Stack
from tests.support.builders import desired_of, reference, secret_of, service_of, wanted, world_of


def test_a_name_that_no_variable_can_make_is_told_in_a_comment() -> None:
    """As of a Docker secret that was adopted: `db_v${DB_VERSION}` would name one that is not."""
    desired = desired_of(secrets=[wanted("db"), wanted("key")])
    secrets = [secret_of(1, docker_name="db-2024"), secret_of(7, name="key")]
    names = current_names(desired, world_of({}, secrets).swarm)
    assert variables(names).splitlines() == [
        "# DB_VERSION: only the override file can name db-2024",
        "KEY_VERSION=7",
    ]


def stack_of(**names):
    secrets = {key: {"external": True, "name": name} for key, name in names.items()}
    stack = Stack()
    data = {"services": {"web": {"secrets": list(names)}}, "secrets": secrets}
    stack.add(data, Source(file="f").problem, {})
    return stack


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
    assert keys_in_files(stack_of(db=name), desired, swarm) == {"db": secret}


def test_two_docker_secrets_of_one_service_do_not_become_one():
    desired = desired_of(secrets=[wanted("db")])
    with pytest.raises(AmbiguousKey, match="old and new"):
        keys_in_files(stack_of(old="db_v1", new="db_v2"), desired, world_of({}).swarm)


def test_the_keys_of_one_stack_do_not_reach_another():
    desired = desired_of(secrets=[replace(wanted("db"), stack_keys=(("blog", "token"),))])
    wiki = service_of("wiki_web", stack="wiki", references=(reference("db_v1", "pw"),))
    swarm = world_of({}, [secret_of(1)], [wiki]).swarm
    assert keys_in_configuration("blog", desired, swarm) == {"db": "db", "token": "db"}
    assert keys_in_configuration("wiki", desired, swarm) == {"db": "db"}
    assert [assumed_keys(stack, desired, swarm) for stack in ("blog", "wiki")] == [[], ["db"]]
    for unknown in ("", "blgo"):
        with pytest.raises(AmbiguousKey, match="blog, wiki"):
            keys_in_configuration(unknown, desired, swarm)
