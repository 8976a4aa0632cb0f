"""The guard does not know the fields of `files: all`, so it limits their names and number."""

from __future__ import annotations

from dataclasses import replace

import pytest

from bridge.guard.refusals import GuardRefusal, GuardRule
from bridge.guard.rules import GuardRules
from bridge.model.configuration.desired import MAX_FILES, Content, Format, Tree
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import SECRET, DockerSecret
from bridge.model.versions.labels import FILE, INSTANCE
from bridge.sources.kv.source import KvPrefix
from tests.support.builders import desired_of

ALL = Content(format=Format.FILES, every_field=True)
TREE = Tree(folder=KvPrefix("", "secret", "apps"), name="t_{path}", content=ALL, alias=True)


def file(name, field="KEY"):
    return DockerSecret("", name, 0, {INSTANCE: "default", SECRET: "t_api", FILE: field})


def alias(name, field="KEY"):
    return DockerSecret("", name, 0, alias_labels("default", "t_api", field, "id"))


def refusal(new, siblings=(), tree=TREE):
    try:
        GuardRules(replace(desired_of(), trees=(tree,)), 2).check_secret_creation(new, siblings)
    except GuardRefusal as error:
        return error.rule
    return None


@pytest.mark.parametrize(
    "new",
    [
        file("t_api_OTHER_v1"),
        file("t_api_KEY"),
        file("t_api_v1", ""),
        alias("t_api_OTHER"),
        alias("t_api", ""),
    ],
)
def test_a_name_must_be_that_of_its_field(new):
    assert refusal(new) == GuardRule.NAME


def test_an_alias_must_be_configured():
    assert refusal(alias("t_api_KEY"), tree=replace(TREE, alias=False)) == GuardRule.NAME


@pytest.mark.parametrize("new", [file("t_api_KEY_v1"), alias("t_api_KEY")])
def test_the_quota_has_room_for_all_fields_and_no_more(new):
    assert refusal(new, [new] * (2 * MAX_FILES - 1)) is None
    assert refusal(new, [new] * 2 * MAX_FILES) == GuardRule.QUOTA


def test_old_versions_do_not_stop_an_alias():
    assert refusal(alias("t_api_KEY"), [file("t_api_KEY_v1")] * 2 * MAX_FILES) is None
