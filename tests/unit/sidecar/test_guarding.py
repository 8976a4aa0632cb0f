"""A stack file with HAProxy before the engine gets the guard.

``haproxy_stack.yml`` is what `init --publish 8443` of release 0.10.0 wrote.
"""

from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from bridge.cli import cli
from bridge.sidecar.stack_file import read_stack
from tests.unit.sidecar.initialised import init

WITH_HAPROXY = Path(__file__).with_name("haproxy_stack.yml").read_text()


def needs_conversion(file):
    return read_stack(file, {"BRIDGE_IMAGE": "any"}).needs_conversion


def test_only_the_proxy_changes_and_the_former_file_is_kept(tmp_path):
    assert init(tmp_path, "--publish", "8443").exit_code == 0
    file = tmp_path / "bridge.yml"
    guard = yaml.safe_load(file.read_text())["services"]["proxy"]
    edited = WITH_HAPROXY.replace("replicas: 2", "replicas: 3")
    edited = edited.replace("    entrypoint:", "# mine\n\n    entrypoint:", 1)
    file.write_text(edited)
    assert needs_conversion(file)

    for _ in range(2):
        assert init(tmp_path, "--existing", "--guard").exit_code == 0
        assert file.with_name("bridge.yml.old").read_text() == edited
    wanted = yaml.safe_load(edited)
    wanted["services"]["proxy"] = guard
    del wanted["configs"]["proxy"]
    assert yaml.safe_load(file.read_text()) == wanted
    assert not needs_conversion(file)


def test_a_file_of_another_layout_stays_until_the_advice_is_followed(tmp_path):
    init(tmp_path)
    file, text = tmp_path / "bridge.yml", yaml.safe_dump(yaml.safe_load(WITH_HAPROXY))
    file.write_text(text)
    result = init(tmp_path, "--existing", "--guard")
    assert (result.exit_code, file.read_text()) == (2, text)
    advice = result.stderr.partition("`vault-bridge init ")[2].partition("`")[0]
    assert init(tmp_path, *advice.split()).exit_code == 0
    assert not needs_conversion(file)


def test_a_stack_whose_guard_runs_elsewhere_is_left_alone(tmp_path):
    (tmp_path / "bridge.yml").write_text("services: {bridge: {image: any}}")
    assert not needs_conversion(tmp_path / "bridge.yml")


@pytest.mark.parametrize(("options", "code"), [((), 2), (("--json",), 0)])
def test_a_script_that_wants_rules_for_haproxy_fails(options, code):
    result = CliRunner().invoke(cli, ["policy", "--engine", *options])
    assert (result.exit_code, bool(result.stdout)) == (code, code == 0)
