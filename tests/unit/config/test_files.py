"""The configuration of a secret with several files."""

import pytest
import yaml

from bridge.config import load
from bridge.errors import ConfigError
from bridge.setup.render import (
    secret_names_by_key_from_configuration,
    secret_names_by_key_from_stack_files,
)
from tests.support.builders import world_of
from tests.unit.setup.stacks import stack_of

KV = {"mount": "secret", "path": "db"}
FILES = {"user": {"field": "user"}, "all": {"format": "json"}}


def loaded(tmp_path, db, **others):
    vault = {"address": "https://v", "auth": {"method": "token", "token_file": "t"}}
    document = {"vault": vault | {"custody": {}}, "secrets": {"db": db, **others}}
    (tmp_path / "c.yaml").write_text(yaml.safe_dump(document, sort_keys=False))
    return load(str(tmp_path / "c.yaml"), {})


@pytest.mark.parametrize(
    ("more", "key", "words"),
    [
        ({"format": "json"}, "format", "move this there"),
        ({"kv": KV | {"field": "f"}}, "kv.field", "move this there"),
        ({"adopt_names": ["x"]}, "adopt_names", "move this there"),
        ({"stack_keys": {"s": ["x"]}}, "stack_keys", "move this there"),
        (
            {"files": {name: {"field": "f", "adopt_names": ["x"]} for name in "ab"}},
            "files.b.adopt_names",
            "stands for `db_a`",
        ),
        (
            {"files": {"a": {"field": "f", "adopt_names": ["db_key"]}}},
            "files.a.adopt_names",
            "stands for `db_key`",
        ),
        ({"files": {"a": {}}}, "files.a", "exactly one of"),
        ({"files": {"a": {"field": "f", "template": "x"}}}, "files.a", "exactly one of"),
        ({"files": {"a": {"template": "{{ x"}}}, "files.a.template", "line 1"),
        ({"files": {"a": {"format": "json", "decode": "base64"}}}, "files.a.decode", "one `field`"),
        ({"files": {"a" * 50: {"field": "f"}}}, "files." + "a" * 50, "52 characters"),
        ({"files": {"a b": {"field": "f"}}}, "files.a b", "letters, digits"),
        ({"files": {"KEY": {"field": "f"}}}, "files.KEY", "the secret `db_key`"),
        ({"files": {f"f{n}": {"field": "f"} for n in range(101)}}, "files", "100 at most"),
        ({"services": {"api": [{}, {"file": "user"}]}}, "services.api[1].target", "given twice"),
    ],
)
def test_an_error_is_reported_at_its_key(tmp_path, more, key, words):
    with pytest.raises(ConfigError) as raised:
        loaded(tmp_path, {"kv": KV, "files": FILES} | more, db_key={"kv": KV, "format": "json"})
    (problem,) = raised.value.problems
    assert problem.key == f"secrets.db.{key}"
    assert words in problem.message


def test_different_files_may_have_different_modes(tmp_path):
    entries = [{"file": "user"}, {"file": "all", "mode": "0400"}]
    assert not loaded(tmp_path, {"kv": KV, "files": FILES, "services": {"api": entries}}).warnings


@pytest.mark.parametrize(
    "change",
    [
        {"files": FILES | {"user": {"field": "name"}}},
        {"trailing_newline": "add"},
        {"services": {"api": {"file": "all"}}},
    ],
)
def test_changed_files_change_the_digest(tmp_path, change):
    secret = {"kv": KV, "files": FILES, "services": {"api": {"file": "user"}}}
    digests = {loaded(tmp_path, variant).desired.digest for variant in (secret, secret | change)}
    assert len(digests) == 2


def test_a_file_counts_for_the_age_by_its_field_unless_rotates_is_given(tmp_path):
    files = {
        "login": {"field": "DB_USER"},
        "host": {"template": "{{ name }}"},
        "app_user": {"field": "user_password"},
        "port": {"field": "port", "rotates": True},
        "schema": {"field": "schema", "rotates": False},
    }
    (secret,) = loaded(tmp_path, {"kv": KV, "files": files}).desired.secrets
    assert secret.never_rotated_files == {"login", "host", "schema"}


def test_former_names_and_stack_keys_lead_render_to_each_file(tmp_path):
    files = {
        "cert": {"field": "c", "adopt_names": ["site.crt"]},
        "key": {"field": "k", "stack_keys": {"shop": ["tls_key"]}},
    }
    desired = loaded(tmp_path, {"kv": KV, "files": files}).desired
    stack = stack_of(tls_cert="site.crt", tls_key="unknown")
    stack.name = "shop"
    swarm = world_of({}).swarm
    assert secret_names_by_key_from_stack_files(stack, desired, swarm) == {
        "tls_cert": "db_cert",
        "tls_key": "db_key",
    }
    assert secret_names_by_key_from_configuration("shop", desired, swarm)["tls_key"] == "db_key"
