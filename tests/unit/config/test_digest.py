"""The digest of a configuration changes with all that decides a plan, and with nothing else."""

import subprocess
import sys

import pytest
import yaml

from bridge.config import load

VAULT = {"address": "https://vault", "auth": {"method": "token", "token_file": "t"}}
SECRET = {"kv": {"mount": "secret", "path": "db", "field": "password"}}


def write(folder, secret=(), vault=(), **sections):
    file = folder / "bridge.yaml"
    document = {"vault": VAULT | dict(vault), "secrets": {"db": SECRET | dict(secret)}, **sections}
    file.write_text(yaml.dump(document))
    return str(file)


def digest(folder, **changes):
    return load(write(folder, **changes), {}).desired.digest


@pytest.mark.parametrize(
    "changes",
    [
        {"secret": {"adopt_names": ["old_db"]}},
        {"secret": {"stack_keys": {"shop": ["pw"]}}},
        {"vault": {"address": "https://other"}},
        {"secret": {"kv": {"mount": "secret", "path": "other", "field": "password"}}},
        {"rollout": {"bake": "1m"}},
    ],
    ids=str,
)
def test_what_decides_a_plan_changes_the_digest(tmp_path, changes):
    assert digest(tmp_path) != digest(tmp_path, **changes)


def test_the_pace_of_polls_does_not(tmp_path):
    assert digest(tmp_path) == digest(tmp_path, poll={"interval": "7s"})


def test_another_process_computes_the_same_digest(tmp_path):
    file = write(tmp_path, rollout={"windows": [{"allow": "Mon-Fri 02:00-04:00"}]})
    program = f"from bridge.config import load; print(load({file!r}, {{}}).desired.digest)"
    printed = subprocess.check_output([sys.executable, "-c", program], text=True)
    assert printed.strip() == load(file, {}).desired.digest
