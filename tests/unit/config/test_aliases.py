"""The key ``alias``."""

import json

import pytest

from bridge.config import load
from bridge.errors import ConfigError

KV = {"kv": {"mount": "secret", "path": "db"}, "format": "json"}
FILES = {"kv": KV["kv"], "files": {"crt": {"field": "crt"}, "key": {"field": "key"}}}


def loaded(folder, **document):
    vault = {"address": "http://localhost", "auth": {"method": "token", "token_file": "t"}}
    (folder / "bridge.yaml").write_text(json.dumps({"vault": vault, **document}))
    return load(str(folder / "bridge.yaml"), {"HOME": str(folder)}).desired


def with_key(alias):
    return {**FILES["files"], "key": {"field": "key", "alias": alias}}


@pytest.mark.parametrize(
    ("secret", "default", "aliases"),
    [
        (KV, False, ()),
        (KV, True, (("", "db"),)),
        (KV | {"alias": False}, True, ()),
        (KV | {"alias": "tls-key"}, False, (("", "tls-key"),)),
        (FILES | {"alias": True}, False, (("crt", "db_crt"), ("key", "db_key"))),
        (FILES | {"files": with_key("site.key")}, True, (("crt", "db_crt"), ("key", "site.key"))),
        (FILES | {"files": with_key(False)}, True, (("crt", "db_crt"),)),
    ],
)
def test_alias_names_follow_file_secret_and_defaults(tmp_path, secret, default, aliases):
    desired = loaded(tmp_path, secrets={"db": secret}, defaults={"alias": default})
    assert desired.secrets[0].aliases == aliases


def test_the_secrets_of_a_tree_have_their_own_names(tmp_path):
    tree = {"kv": {"mount": "secret", "prefix": "a"}, "name": "t_{path}", "format": "json"}
    (tree,) = loaded(tmp_path, trees=[tree], defaults={"alias": True}).trees
    assert tree.secret("t_db", tree.folder.below("db")).aliases == (("", "t_db"),)


@pytest.mark.parametrize(
    "secrets",
    [
        {"db": KV | {"alias": "db_v7"}},
        {"db": KV | {"alias": "a b"}},
        {"db": KV | {"alias": 1}},
        {"db": FILES | {"alias": "one"}},
        {"db": KV | {"alias": "Other"}, "other": KV},
        {"db": KV | {"alias": "x"}, "tls": FILES | {"files": with_key("x")}},
    ],
)
def test_a_name_that_cannot_stand_for_one_file_is_refused(tmp_path, secrets):
    with pytest.raises(ConfigError, match=r"\.alias"):
        loaded(tmp_path, secrets=secrets)
