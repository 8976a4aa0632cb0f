"""The launcher, and the parts of `init` and `deploy` that need no swarm."""

import os
import socket
import stat
import subprocess
from importlib import import_module
from unittest.mock import MagicMock, Mock

import pytest
import yaml
from click.testing import CliRunner

from bridge.cli import cli
from bridge.config import load
from bridge.errors import ConfigError
from bridge.model.swarm.service import GUARD_LABEL
from bridge.sidecar.checks import check_stack
from bridge.sidecar.deployment import (
    CONFIG_PATH_IN_TASK,
    GENERATED_MARKER,
    Deployment,
    config_content,
)
from bridge.sidecar.launcher import Launcher
from bridge.sidecar.progress import DeployFailed, roll_back_mismatched_service, why_not_converged
from bridge.sidecar.stack_file import read_stack
from tests.support.processes import eventually
from tests.unit.sidecar.initialised import init


@pytest.mark.parametrize(("words", "ttl"), [((), "0s"), (("--secret-id-ttl", "32d"), "768h")])
def test_a_later_policy_keeps_the_lifetime_of_the_login(tmp_path, words, ttl, monkeypatch):
    monkeypatch.setattr(import_module("bridge.cli.policy"), "_read_swarm", lambda _: None)
    assert init(tmp_path, *words).exit_code == 0
    result = CliRunner().invoke(cli, ["-c", f"{tmp_path}/bridge.yaml", "policy", "--commands"])
    assert f"secret_id_ttl={ttl}" in result.stdout


def test_page_token_is_private_and_created_once(tmp_path):
    result, token = init(tmp_path, "--publish", "8443"), tmp_path / "http_token"
    value = token.read_text()
    assert value not in result.output
    assert stat.S_IMODE(token.stat().st_mode) == 0o600
    assert "published: 8443" in (tmp_path / "bridge.yml").read_text()
    assert init(tmp_path, "--publish", "--force").exit_code == 0
    assert token.read_text() == value
    stack = read_stack(tmp_path / "bridge.yml", {"BRIDGE_IMAGE": "any"})
    assert stack.secrets[load(f"{tmp_path}/bridge.yaml", {}).settings.http.token_file].file == token


def test_no_page_is_published_without_a_token(tmp_path):
    init(tmp_path)
    result = init(tmp_path, "--existing", "--publish", "--force")
    assert result.exit_code == 2
    assert "token_file" in result.output
    assert "published" not in (tmp_path / "bridge.yml").read_text()


@pytest.mark.parametrize(
    "text",
    ["", "services: []", "services: {bridge: {image: a, secrets: [b]}}", "a: ${B:?}", "a: ["],
)
def test_a_broken_stack_file_is_named(tmp_path, text):
    (tmp_path / "bridge.yml").write_text(text)
    with pytest.raises(ConfigError, match=r"bridge\.yml"):
        read_stack(tmp_path / "bridge.yml", {})


def test_a_service_that_left_the_stack_file_is_named(tmp_path):
    """`docker stack deploy` leaves it running, with its published port."""
    init(tmp_path, "--write-stack")
    config = f"{tmp_path}/bridge.yaml"
    deployment = Mock(
        configuration=load(config, {}),
        stack=read_stack(tmp_path / "bridge.yml", {"BRIDGE_IMAGE": "any"}),
        services={"b_bridge": {}, "b_proxy": {}, "b_status": {}},
        launcher=Mock(stack="b"),
        engine=Mock(leader=lambda _: None, api=Mock(info=dict)),
        deployed_content=None,
        rotated_references=(),
    )
    assert [finding.where for finding in check_stack(deployment, config)] == ["b_status"]


def test_included_files_are_deployed(tmp_path):
    init(tmp_path)
    config, task = tmp_path / "bridge.yaml", tmp_path / "task/bridge.yaml"
    config.write_text(f"{config.read_text()}include: [more.yaml]\n")
    (tmp_path / "more.yaml").write_text("secrets: {db: {kv: {mount: kv, path: db, field: a}}}")
    task.parent.mkdir()
    task.write_bytes(config_content(str(config)))
    assert load(str(task), {}).desired == load(str(config), {}).desired


def test_only_generated_rules_of_the_status_page_are_updated(tmp_path, monkeypatch):
    init(tmp_path, "--publish")
    monkeypatch.setenv("BRIDGE_IMAGE", "any")
    monkeypatch.setattr("bridge.sidecar.deployment.export_stack_environment", lambda _: None)
    launcher = Launcher(tmp_path / "bridge.yaml", tmp_path / "bridge.yml", "b", "any")
    file = tmp_path / "status.cfg"
    generated = file.read_text()
    old = generated.replace("    nbthread 1\n", "")
    own = old.replace(GENERATED_MARKER, "")
    for present, wanted in ((old, generated), (own, own)):
        file.write_text(present)
        deployment = Deployment(MagicMock(), launcher, str(launcher.config))
        assert deployment.haproxy_rules == {"status": (file, present, wanted)}


@pytest.mark.parametrize(
    ("in_file", "running", "is_refused"),
    [
        (GUARD_LABEL, None, False),
        (GUARD_LABEL, GUARD_LABEL, False),
        (GUARD_LABEL, "other", True),
        ("other", None, True),
        (None, None, False),  # the guard runs outside the stack
    ],
)
def test_another_proxy_than_the_guard_is_seen(tmp_path, monkeypatch, in_file, running, is_refused):
    init(tmp_path)
    monkeypatch.setattr("bridge.sidecar.deployment.export_stack_environment", lambda _: None)
    launcher = Launcher(tmp_path / "bridge.yaml", tmp_path / "bridge.yml", "b", "any")
    proxy = {"proxy": {"deploy": {"labels": {in_file: "true"}}}} if in_file else {}
    launcher.stack_file.write_text(yaml.safe_dump({"services": {"bridge": {"image": "a"}} | proxy}))
    services = {"b_proxy": {"Spec": {"Labels": {running: "true"}}}} if running else {}
    deployment = Deployment(MagicMock(services=lambda _: services), launcher, str(launcher.config))
    assert deployment.has_other_proxy_than_guard == is_refused


def service(update=None):
    spec = {"Name": "b", "TaskTemplate": {"ContainerSpec": {"Image": "new"}}}
    status = {"State": update} if update else None
    return {"Spec": spec, "UpdateStatus": status, "ServiceStatus": {"DesiredTasks": 1}}


def task(image, error=""):
    status = {"State": "failed", "Err": error} if error else {"State": "running"}
    spec = {"ContainerSpec": {"Image": image}}
    return {"ID": error, "DesiredState": "running", "Status": status, "Spec": spec}


def test_a_deploy_is_done_only_when_swarm_can_no_longer_roll_it_back():
    assert why_not_converged(service(), [task("old")], ())  # the updater has not begun
    assert why_not_converged(service("updating"), [task("new")], ())
    assert why_not_converged(service("rollback_started"), [task("new")], ())
    assert not why_not_converged(service("completed"), [task("new")], ())
    with pytest.raises(DeployFailed, match=r"exit 2.*rolled it back"):
        why_not_converged(service("rollback_completed"), [task("new"), task("bad", "exit 2")], ())


def test_only_new_failures_end_the_wait():
    tasks = [task("new", f"exit {code}") for code in range(3)]
    assert why_not_converged(service(), tasks, ["exit 0"])
    with pytest.raises(DeployFailed, match="does not start"):
        why_not_converged(service(), tasks, ())


def test_a_bridge_that_was_stopped_as_unhealthy_is_named():
    """A bridge exits with 0 on SIGTERM, and Swarm then gives its task no error."""
    stopped = [task("new") | {"ID": name, "Status": {"State": "complete"}} for name in "abc"]
    assert "unhealthy" not in why_not_converged(service(), stopped, "abc")
    for update in (None, "rollback_completed"):
        with pytest.raises(DeployFailed, match="unhealthy"):
            why_not_converged(service(update), stopped, ())


DOCKER = r"""#!/bin/sh
case $1 in
  run) printf '%s\0' "$@"; cat >"$0.stdin" ;;
  kill) echo "$2" >>"$0.killed" ;;
esac
"""


@pytest.fixture
def launch(tmp_path):
    """Run a launcher in a folder with an awkward name; return the arguments of `docker run`."""
    folder = tmp_path / "it's $HOME *"
    folder.mkdir()
    launcher = Launcher(folder / "bridge.yaml", folder / "bridge.yml", "bridge", "image")
    launcher.file.write_text(launcher.text())
    docker = tmp_path / "docker"
    docker.write_text(DOCKER)
    docker.chmod(0o755)

    def run(*words, stdin=b"", **variables):
        environ = {"PATH": f"{tmp_path}:{os.defpath}", "DOCKER_HOST": f"unix://{docker}"}
        environ |= {"VAULT_TOKEN": "canary", **variables}
        command = ["sh", launcher.file, *words]
        printed = subprocess.check_output(command, cwd="/etc", env=environ, input=stdin)
        assert b"canary" not in printed
        arguments = printed.decode().split("\0")[:-1]
        assert f"{folder}:{folder}" in arguments
        assert "/etc:/etc" not in arguments
        return arguments

    return run


def test_the_launcher_passes_arguments_unchanged(launch):
    words = ["pause", "--reason", "a 'b' $c *\n-v /x:/y", "", "--reason=" + "long " * 2000]
    assert launch(*words)[-6:] == ["image", *words]


def test_the_launcher_shares_only_what_a_command_needs(launch, tmp_path):
    assert f"{tmp_path}:{tmp_path}" in launch("plan", f"--out={tmp_path}/plan.json")
    assert "VAULT_TOKEN" in launch("--log-level", "info", "wait", "secret/db")
    assert not {"VAULT_TOKEN", "-i"} & set(launch("status", "wait"))
    assert "-i" in launch("sync", "--plan", "-")


@pytest.mark.parametrize("command", ["init", "wait", "list"])
def test_the_launcher_passes_the_operators_access_to_vault(launch, tmp_path, command):
    (tmp_path / "my ca.pem").touch()
    ca, agent = str(tmp_path / "my ca.pem"), str(tmp_path / "agent.sock")
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(agent)
        run = launch(command, BAO_NAMESPACE="team", BAO_CACERT=ca, BAO_ADDR=f"unix://{agent}")
    assert {"BAO_NAMESPACE", "BAO_ADDR", f"{ca}:{ca}", f"{agent}:{agent}"} <= set(run)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_the_launcher_passes_the_variables_of_any_stack_file(launch, tmp_path, encoding):
    """Without its variable, the default would silently name another secret."""
    stack = "secrets: {pw: {external: true, name: '${PW_NAME:-pw_v3}'}}".encode(encoding)
    (tmp_path / "stack.yml").write_bytes(stack)
    assert "PW_NAME" in launch("config", "convert", tmp_path / "stack.yml")
    assert "PW_NAME" in launch("render", "-", stdin=stack)
    assert (tmp_path / "docker.stdin").read_bytes() == stack


@pytest.mark.parametrize(
    "words",
    [["status"], ["deploy"], [], ["pause", "render"], ["render", "--own"], ["render", "-c", "x"]],
)
def test_a_remote_engine_is_not_given_paths_of_this_machine(tmp_path, words):
    launcher = Launcher(tmp_path / "bridge.yaml", tmp_path / "bridge.yml", "bridge", "image")
    launcher.file.write_text(launcher.text())
    docker = tmp_path / "docker"
    docker.write_text('#!/bin/sh\ntouch "$0.called"\n')
    docker.chmod(0o755)
    environ = {"PATH": f"{tmp_path}:{os.defpath}", "DOCKER_HOST": "ssh://manager.invalid"}
    result = subprocess.run(["sh", launcher.file, *words], env=environ, check=False)
    assert result.returncode == 2
    assert not (tmp_path / "docker.called").exists()


def test_a_watch_does_not_outlive_the_launcher(launch, tmp_path):
    """Docker's client exits when its terminal or pipe is gone, and leaves the container running."""
    killed = tmp_path / "docker.killed"
    killed.touch()
    words = launch("status", "--watch")
    name = words[words.index("--name") + 1]
    eventually(lambda: killed.read_text().split() == [name])


def test_sync_goes_through_the_guard_or_does_not_run(launch, tmp_path, capfd):
    docker = tmp_path / "docker"
    direct = f"{docker}:/run/engine/engine.sock"
    assert direct in launch("sync")
    guard = 'case "$*" in *vault-bridge-guard*) echo bridge_engine ;; esac\n'
    docker.write_text(DOCKER + guard)
    for words, code in ((["sync"], 4), (["adopt", "db", "--pattern", "x*"], 2)):
        with pytest.raises(subprocess.CalledProcessError) as failure:
            launch(*words)
        assert failure.value.returncode == code
    with pytest.raises(subprocess.CalledProcessError):
        launch("adopt", "db", "--pattern", "x*", "--pattern=y.[0-9]")
    line = capfd.readouterr().err.splitlines()[-1]
    assert yaml.safe_load(line) == {"adopt_names": ["x*", "y.[0-9]"]}
    docker.write_text(DOCKER + guard + 'case "$*" in ps*bridge_proxy) echo container ;; esac\n')
    arguments = launch("sync")
    assert "bridge_engine:/run/engine:ro" in arguments
    assert direct not in arguments
    assert direct in launch("check")


def _stack_service(name, config, previous, state):
    def spec(config):
        configs = [{"ConfigID": config, "File": {"Name": CONFIG_PATH_IN_TASK}}]
        container = {"ContainerSpec": {"Configs": configs}}
        return {"Name": f"s_{name}", "TaskTemplate": container}

    return {
        "Spec": spec(config),
        "PreviousSpec": previous and spec(previous),
        "UpdateStatus": {"State": state},
    }


@pytest.mark.parametrize(
    ("bridge", "proxy", "rolled_back", "says"),
    [
        (("old", None, "rollback_completed"), ("new", "old", "completed"), ["s_proxy"], True),
        (("new", "old", "updating"), ("old", None, "rollback_completed"), ["s_bridge"], True),
        (("old", None, "rollback_completed"), ("old", None, "rollback_completed"), [], False),
        # The bridge has updated its own service since, so a rollback would not help.
        (("new", "new", "completed"), ("old", None, "rollback_completed"), [], True),
    ],
)
def test_guard_and_bridges_roll_back_together(tmp_path, bridge, proxy, rolled_back, says):
    engine, lines = Mock(), []
    engine.services.return_value = {
        "s_bridge": _stack_service("bridge", *bridge),
        "s_proxy": _stack_service("proxy", *proxy),
    }
    roll_back_mismatched_service(engine, Launcher(tmp_path, tmp_path, "s", "image"), lines.append)
    assert [call.args[0]["Spec"]["Name"] for call in engine.roll_back.mock_calls] == rolled_back
    assert bool(lines) == says
