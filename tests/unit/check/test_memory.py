"""The limit of memory against which `check` judges a configuration."""

from importlib import import_module

import pytest

from bridge.check.memory import STACK_LIMIT
from bridge.config import load
from tests.unit.sidecar.initialised import init


def limit_in(folder):
    configuration = load(f"{folder}/bridge.yaml", {})
    return import_module("bridge.cli.check")._memory_limit_of(configuration)  # noqa: SLF001


@pytest.mark.parametrize(
    ("text", "limit"),
    [
        ("memory: 256M,", STACK_LIMIT),
        ("memory: 1.5GiB,", 1536),
        ("memory: 536870912,", 512),
        ("", None),
    ],
)
def test_the_launcher_takes_the_limit_from_the_stack_file(tmp_path, monkeypatch, text, limit):
    init(tmp_path, "--write-stack")
    stack = tmp_path / "bridge.yml"
    assert f"memory: {STACK_LIMIT}M," in stack.read_text()
    stack.write_text(stack.read_text().replace("memory: 256M,", text, 1))
    assert limit_in(tmp_path) == STACK_LIMIT  # without a launcher, the file is not known

    monkeypatch.setenv("BRIDGE_STACK_FILE", str(stack))
    for name in ("BRIDGE_STACK_CONFIG", "BRIDGE_STACK", "BRIDGE_IMAGE"):
        monkeypatch.setenv(name, "any")
    assert limit_in(tmp_path) == limit


def test_a_bridge_on_a_machine_has_no_limit(tmp_path):
    init(tmp_path, "--write-stack")
    config = tmp_path / "bridge.yaml"
    config.write_text(config.read_text().replace("/run/engine/engine.sock", "/run/docker.sock"))
    assert limit_in(tmp_path) is None
