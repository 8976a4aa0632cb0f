"""The guard does not know the fields of `files: all`, so it limits their names and number."""

from contextlib import nullcontext
from dataclasses import replace

import pytest

from bridge.guard.refusals import GuardRefusal, GuardRule
from bridge.guard.rules import GuardRules
from bridge.model.configuration.desired import MAX_FILES, Content, FileFields, Format, Mapping, Tree
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import SECRET, DockerSecret
from bridge.model.swarm.service import Reference
from bridge.model.versions.labels import FILE, INSTANCE
from bridge.sources.kv.source import KvPath, KvPrefix
from tests.support.builders import desired_of

ALL = Content(format=Format.FILES, every_field=True)
JSON = Content(format=Format.JSON)
TREE = Tree(folder=KvPrefix("", "secret", "apps"), name="t_{path}", content=ALL, alias=True)


def file(name, field="KEY"):
    return DockerSecret("", name, 0, {INSTANCE: "default", SECRET: f"t_api_{field}".rstrip("_")})


def alias(name, field="KEY"):
    return DockerSecret("", name, 0, alias_labels("default", f"t_api_{field}", "", "id"))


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
        DockerSecret("", "t_api", 0, alias_labels("default", "t_api", "", "id")),
        file("t_api_a/b_v1", "a/b"),
        alias("t_api_KEY_", "KEY_"),
    ],
)
def test_a_name_must_be_that_of_its_field(new):
    assert refusal(new) == GuardRule.NAME


def test_an_alias_must_be_configured():
    assert refusal(alias("t_api_KEY"), tree=replace(TREE, alias=False)) == GuardRule.NAME


def test_the_quota_of_versions_is_for_each_field():
    new = file("t_api_KEY_v1")
    assert refusal(new, [new]) is None
    assert refusal(new, [new] * 2) == GuardRule.QUOTA
    assert refusal(alias("t_api_KEY"), [new] * 2) is None


def test_the_quota_of_names_has_room_for_all_fields_and_no_more():
    rules = GuardRules(replace(desired_of(), trees=(replace(TREE, max_secrets=1),)), 2)
    own = [file("", f"F{number}") for number in range(2 * MAX_FILES)]
    assert rules.check_tree_quota(own[1:]) == 1
    with pytest.raises(GuardRefusal):
        rules.check_tree_quota(own)


@pytest.mark.parametrize(
    ("content", "name", "is_allowed"),
    [(ALL, "t_api_KEY", True), (ALL, "t_api_OTHER", False), (JSON, "t_api_KEY", False)],
)
def test_a_file_may_become_only_the_secret_of_its_own_field(content, name, is_allowed):
    rules = GuardRules(replace(desired_of(), trees=(replace(TREE, content=content),)), 2)
    labels = {INSTANCE: "default", SECRET: "t_api", FILE: "KEY"}
    with nullcontext() if is_allowed else pytest.raises(GuardRefusal):
        rules.check_labels(
            DockerSecret("", "t_api_KEY_v1", 0, labels), {INSTANCE: "default", SECRET: name}
        )


def may_update(before, after, *others, files=(FileFields(),)):
    """Return whether `api` may go from one {target: Docker secret} to the other."""

    def references(mounts):
        fields = {"UID": "0", "GID": "0", "Mode": 0o444}
        return [
            {"SecretID": each.name, "SecretName": each.name, "File": {"Name": target} | fields}
            for target, each in mounts.items()
        ]

    entry = TREE.secret("t_api", KvPath("", "secret", "apps/api"))
    entry = replace(entry, services=(Mapping("api", files),))
    spec = {"Name": "api", "TaskTemplate": {"ContainerSpec": {"Secrets": references(before)}}}
    known = {each.name: each for each in (*before.values(), *after.values(), *others)}
    try:
        GuardRules(replace(desired_of(), secrets=(entry,)), 2).check_service_update(
            {"ID": "api", "Spec": spec}, list(map(Reference.read, references(after))), "", known
        )
    except GuardRefusal:
        return False
    return True


KEY = file("t_api_KEY_v1")


@pytest.mark.parametrize("field", ["KEY", "x/../../../etc/other", ""])
def test_a_label_allows_only_a_target_that_is_a_valid_name(field):
    labelled = file("t_api_KEY_v1", field)
    assert may_update({}, {labelled.labels[SECRET]: labelled}) is (field == "KEY")
    assert not may_update({}, {"t_api_OTHER": labelled})


@pytest.mark.parametrize(
    ("target", "other"),
    [
        ("/etc/key", DockerSecret("", "t_api_KEY", 0, {})),
        ("/etc/key", DockerSecret("", "t_api_KEY_v7", 0, {})),
        ("t_api_KEY", DockerSecret("", "db_v1", 0, {INSTANCE: "default", SECRET: "db"})),
    ],
)
def test_a_field_replaces_another_secret_only_if_the_mapping_names_it(target, other):
    for field in ("OTHER", "KEY"):
        files = (FileFields(), FileFields(file=field))
        assert may_update({target: other}, {target: KEY}, files=files) is (field == "KEY")
        assert may_update({target: other}, {"t_api_KEY": KEY}, files=files) is (field == "KEY")


def test_a_field_does_not_hide_another_secret_under_another_spelling():
    before = {"/run/secrets/t_api_KEY": DockerSecret("", "theirs", 0, {})}
    assert not may_update(before, before | {"t_api_KEY": KEY})
    assert may_update(before | {"t_api_KEY": KEY}, before | {"t_api_KEY": file("t_api_KEY_v2")})
