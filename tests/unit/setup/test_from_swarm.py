"""The entries that ``config convert`` writes for running services."""

import pytest

from bridge.errors import ConfigProblem
from bridge.model.stored.docker_secret import SECRET
from bridge.model.swarm.service import STACK_LABEL, Reference
from bridge.model.versions.labels import INSTANCE
from bridge.setup.convert import convert, running_stack
from bridge.setup.stack_file import Stack
from tests.support.builders import desired_of


def service(name, *secrets, image="app", **file):
    references = [
        Reference(secret_id=s, secret_name=s, file_name=f"file{n}", **file).write()
        for n, s in enumerate(secrets)
    ]
    return {
        "Name": name,
        "Labels": {STACK_LABEL: name.split("_")[0]} if "_" in name else None,
        "TaskTemplate": {"ContainerSpec": {"Image": image, "Secrets": references}},
    }


def converted(*services, stack=None, path="{stack}/{name}", **specs):
    containers = (each["TaskTemplate"]["ContainerSpec"] for each in services)
    names = {ref["SecretName"] for container in containers for ref in container["Secrets"]}
    secrets = [{"Name": name, **specs.get(name, {})} for name in {*names, *specs}]
    return convert(running_stack(services, secrets, desired_of(), stack), "kv", path, "password")


def paths(result):
    return {name: entry["kv"]["path"] for name, entry in result.secrets.items()}


@pytest.mark.parametrize("name", ["pw", "pw_v3", "pw.7"])
def test_the_entry_is_that_from_a_file(name):
    stack = Stack(name="shop")
    file = {"source": "pw", "target": "file0", "uid": "7", "mode": "0400"}
    secrets = {"pw": {"external": "true", "name": name}}
    compose = {"services": {"api": {"secrets": [file]}}, "secrets": secrets}
    stack.add(compose, lambda _, message: ConfigProblem("", 0, "", message), {})
    from_file = convert(stack, "kv", "{stack}/{name}", "password")
    assert converted(service("shop_api", name, uid="7", mode=0o400)).secrets == from_file.secrets


def test_versions_are_one_secret_unless_a_service_has_both():
    result = converted(service("a", "pw", "k_v1", "k_v2"), service("b", "pw_v10"))
    assert list(result.secrets) == ["pw", "k_v1", "k_v2"]
    assert list(result.secrets["pw"]["services"]) == ["a", "b"]


def test_no_two_entries_share_a_path():
    services = service("a_api", "a_pw", "smtp"), service("b_api", "b_pw", "smtp")
    assert paths(converted(*services)) == {"a_pw": "a/pw", "b_pw": "b/pw", "smtp": "swarm/smtp"}
    assert paths(converted(*services, stack="b")) == {"b_pw": "b/pw", "smtp": "b/smtp"}
    assert set(paths(converted(*services, path="{name}")).values()) == {"a_pw", "b_pw", "smtp"}


def test_what_bridges_and_plugins_have_is_left_out():
    result = converted(
        service("ops_bridge", "role_id", uid="65532"),
        service("own", "token", image="registry/vault-swarm-bridge:1"),
        service("api", "db_v1", "theirs_v1", "theirs_v2", "plugged"),
        service("mqtt_bridge", "mqtt"),
        theirs_v2={"Labels": {INSTANCE: "other", SECRET: "theirs"}},
        plugged={"Driver": {"Name": "plugin"}},
    )
    assert list(result.secrets) == ["mqtt"]
    assert {n.file for n in result.notes} == {"role_id", "token", "db_v1", "theirs_v1", "plugged"}


def test_a_stacks_file_is_warned_of():
    result = converted(
        service("pg", "pw", image="postgres:16@sha256:00"),
        service("web", "site_crt_v2", "site_key_v1"),
        pw={"Labels": {STACK_LABEL: "shop"}, "Templating": {"Name": "golang"}},
    )
    assert {note.file for note in result.notes} == {"pw"}  # a pair needs no warning
    assert result.secrets["pw"]["template_driver"] == "golang"


def test_the_edits_keep_the_key_of_each_version_in_use():
    result = converted(service("a", "pw"), service("b", "pw_v2"), service("c", "pw_v3"))
    assert result.edits == {"pw_v2": "pw", "pw_v3": "pw"}


def test_without_lists_adopt_finds_the_older_version_of_a_shortened_name():
    names = [f"{'x' * 55}_v{number}" for number in (3, 2)]
    services = [service("a", names[0]), service("b", names[1])]
    stack = running_stack(services, [{"Name": name} for name in names], desired_of(), None)
    (entry,) = convert(stack, "kv", "{name}", "password", services=False).secrets.values()
    assert entry["adopt_names"] == names


def test_a_password_that_only_its_database_has_gets_no_entry():
    database = service("shop_db", "root", "shared", image="mariadb")
    database["TaskTemplate"]["ContainerSpec"]["Env"] = [
        "MARIADB_ROOT_PASSWORD_FILE=/run/secrets/file0",
        "MARIADB_PASSWORD_FILE=/run/secrets/file1",
    ]
    assert list(converted(database, service("shop_web", "shared")).secrets) == ["shared"]
