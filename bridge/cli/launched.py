"""Prepares a command that the launcher started: selects its configuration, installs its login."""

import os
import tempfile
from contextlib import suppress
from pathlib import Path

from bridge.cli.output import say
from bridge.errors import SwarmError
from bridge.model.reporting.findings import Finding
from bridge.sidecar.checks import check_stack, with_network_hint_if_unreachable
from bridge.sidecar.deployment import (
    CONFIG_PATH_IN_TASK,
    Deployment,
    describe_undeployed_edit,
    export_stack_environment,
    write_secret_files,
)
from bridge.sidecar.engine import OperatorEngine, container_spec, mounted_secrets, open_engine
from bridge.sidecar.launcher import Launcher
from bridge.sidecar.stand_in import join_deployed_networks, join_networks

_REQUESTS = frozenset(
    ("rollback", "pause", "resume", "retry", "rotate", "resync", "approve", "forget", "render")
)
_COMMANDS_ON_DEPLOYED_CONFIG = _REQUESTS | {"status", "evidence"}
"""Commands about the running bridge, which an unfinished edit must not affect."""

_COMMANDS_ON_EDITED_CONFIG = frozenset(("check", "plan", "policy", "sync", "adopt", "notify"))
"""Commands that read the operator's file, even if the stack was deployed with another."""

_WITHOUT_LOGIN = _REQUESTS | {"policy"}
_OPTIONS_WITHOUT_LOGIN = ("offline", "watch", "locate")

_WITHOUT_NOTE = frozenset(("init", "deploy", "completion", "schema", "convert"))
"""Commands that an edit which is not deployed does not concern."""

_ENGINE_TIMEOUT = 3
"""Seconds that a command which needs no swarm, such as `wait`, waits for the engine."""


def prepare_launched_command(config: str, command: str, arguments: dict[str, object]) -> str:
    """Return the configuration file that a command runs with.

    Args:
        arguments: The command's own options.
    """
    if arguments.get("copy"):
        return config  # it keeps the operator's variables, and must come before the deploy
    launcher = Launcher.of(os.environ)
    reads_edits = command in _COMMANDS_ON_EDITED_CONFIG
    is_about_stack = reads_edits or command in _COMMANDS_ON_DEPLOYED_CONFIG
    if not is_about_stack or arguments.get("own"):
        if command not in _WITHOUT_NOTE:
            with suppress(SwarmError), open_engine(timeout=_ENGINE_TIMEOUT) as engine:
                _warn_of_undeployed_edit(engine, launcher, launcher.config)
        return config
    login = command not in _WITHOUT_LOGIN and not any(map(arguments.get, _OPTIONS_WITHOUT_LOGIN))
    with open_engine() as engine:
        uses_deployed = not reads_edits and Path(config) == launcher.config
        if uses_deployed and (
            deployed := _prepare_with_deployed_config(engine, launcher, login=login)
        ):
            return deployed
        if login or reads_edits:
            _prepare_with_local_config(engine, launcher, config, command, login=login)
        else:
            _warn_of_undeployed_edit(engine, launcher, Path(config))
    return config


def _warn_of_undeployed_edit(engine: OperatorEngine, launcher: Launcher, config: Path) -> None:
    """Say if the running stack lacks an edit, which often explains a command's answer."""
    if edit := describe_undeployed_edit(engine, launcher, config):
        say(f"Note: {edit}.", err=True)


def _prepare_with_deployed_config(
    engine: OperatorEngine, launcher: Launcher, *, login: bool
) -> str:
    """Take on the deployed bridge's environment and login.

    Return the path of a copy of its configuration; empty if none is deployed.
    """
    service = engine.services(launcher.stack).get(launcher.service)
    content, container = engine.config(service, CONFIG_PATH_IN_TASK), container_spec(service)
    if service is None or content is None:
        return ""
    if login:
        with suppress(SwarmError):  # the login needs a task too, and warns below
            join_deployed_networks(engine, launcher, service)
    _warn_of_undeployed_edit(engine, launcher, launcher.config)
    export_stack_environment(
        dict(variable.partition("=")[::2] for variable in container.get("Env") or ())
    )
    if login:
        names = mounted_secrets(container)
        try:
            write_secret_files(engine.read_secrets(names, service, launcher.stack, launcher.image))
        except SwarmError as error:
            say(f"Warning: Vault cannot be asked: {error}", err=True)
    copy = Path(tempfile.gettempdir(), "deployed.yaml")  # private to this container
    copy.write_bytes(content)
    return str(copy)


def _prepare_with_local_config(
    engine: OperatorEngine, launcher: Launcher, config: str, command: str, *, login: bool
) -> None:
    deployment = Deployment(engine, launcher, config)
    if login:
        join_networks(engine, launcher, deployment.stack.networking)
    # A deploy before `adopt` would roll the services, so no step up to it may advise one.
    if command != "adopt":
        if staleness := deployment.stale_folder_warning():
            say(f"Note: {staleness}.", err=True)
        elif command != "policy":
            _warn_of_undeployed_edit(engine, launcher, Path(config))
    if login:
        write_secret_files(deployment.read_secrets())


def with_stack_findings(config: str, findings: list[Finding]) -> list[Finding]:
    """Return the findings, and the conflicts of configuration and stack."""
    with open_engine() as engine:
        deployment = Deployment(engine, Launcher.of(os.environ), config)
        findings = [with_network_hint_if_unreachable(finding, deployment) for finding in findings]
        return [*findings, *check_stack(deployment, config)]
