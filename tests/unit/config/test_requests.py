"""``vault.requests``: its defaults, and that its folder holds nothing else."""

import json

import pytest

from bridge.config import load
from bridge.errors import ConfigError


def loaded(folder, vault=None, **fields):
    auth = {"method": "token", "token_file": "t"}
    vault = {"address": "http://localhost", "auth": auth, "requests": {}, **(vault or {})}
    (folder / "bridge.yaml").write_text(json.dumps({"vault": vault, **fields}))
    return load(str(folder / "bridge.yaml"), {"HOME": str(folder)})


def test_each_instance_has_its_own_path(tmp_path):
    requests = loaded(tmp_path).settings.vault.requests
    assert requests.command("paris", "command=pause") == (
        "vault kv put secret/bridge-requests/paris command=pause"
    )


def test_a_secret_within_the_folder_is_refused(tmp_path):
    kv = {"mount": "secret", "path": "bridge-requests/default"}
    with pytest.raises(ConfigError, match="overlaps secret/bridge-requests/"):
        loaded(tmp_path, secrets={"db": {"kv": kv, "format": "json", "services": {}}})


@pytest.mark.parametrize("prefix", ["bridge-status", "bridge-status/asked", "ops"])
def test_the_bridge_cannot_write_its_own_requests(tmp_path, prefix):
    status = {"prefix": "ops/status"} if prefix == "ops" else {}
    with pytest.raises(ConfigError, match="overlaps"):
        loaded(tmp_path, {"status": status, "requests": {"prefix": prefix}})


def test_a_tree_above_the_folder_mirrors_no_request(tmp_path):
    trees = [{"kv": {"mount": "secret", "prefix": "/"}, "name": "t_{path}", "format": "json"}]
    (tree,) = loaded(tmp_path, trees=trees).desired.trees
    assert not tree.includes("bridge-requests/default")
    assert tree.includes("bridge-requests-2/default")
