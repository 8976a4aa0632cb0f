"""The guard does not know the fields of `files: all`, so it limits their names and number."""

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
        file("t_api_a/b_v1", "a/b"),
        alias("t_api_KEY_", "KEY_"),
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


@pytest.mark.parametrize("labelled", [alias("t_api_KEY"), file("t_api_OTHER_v1")])
@pytest.mark.parametrize(
    ("field", "target", "is_allowed"),
    [
        ("OTHER", "t_api_OTHER", True),
        ("x/../../../etc/other", "t_api_x/../../../etc/other", False),
        ("", "t_api", False),
    ],
)
def test_a_label_allows_only_a_target_that_is_a_valid_name(labelled, field, target, is_allowed):
    labelled = replace(labelled, labels={**labelled.labels, FILE: field})
    assert may_update({}, {target: KEY}, labelled) is is_allowed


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
