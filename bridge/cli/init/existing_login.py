"""`init --existing`: finds the parts of the bridge's login that are stored already.

Creating a login twice leaves a second secret id in Vault, which nobody has and may never expire.
"""

from __future__ import annotations

import os
from contextlib import closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import click

from bridge.cli.init.questions import credential_files
from bridge.cli.output import say
from bridge.config import Configuration
from bridge.errors import ConfigError, SwarmError
from bridge.keys.values import docker_host
from bridge.model.configuration.settings import DockerSettings
from bridge.setup.first_config import PREFIX, Answers, login_secret_names_by_purpose

if TYPE_CHECKING:
    from bridge.servers.swarm import Swarm


@dataclass(frozen=True, slots=True)
class ExistingLogin:
    """The steps for the bridge's login that are done.

    Attributes:
        parts: The purposes, such as ``secret_id``, whose Docker secret or file exists.
        is_deployed: Whether the swarm has the bridges' service, with a login of this method.
    """

    parts: frozenset[str] = frozenset()
    is_deployed: bool = False

    @property
    def is_in_vault(self) -> bool:
        """Whether its role was created. A certificate or a JWT alone may be older than that."""
        return self.is_deployed or "secret_id" in self.parts

    def lacks_credential_part(self, part: str) -> bool:
        """Return whether a part has yet to be stored."""
        if part == "secret_id" and self.is_deployed and "role_id" in self.parts:
            return False  # a bridge that rotates its own has it under another name
        return part not in self.parts


def login_secret_names_in_stack_file(stack_file: Path) -> dict[str, str]:
    """Return the Docker secrets that a stack file names for the login, by their purpose."""
    from bridge.sidecar.stack_file import read_stack

    with suppress(ConfigError):  # `init` is also the way to replace a broken file
        secrets = read_stack(stack_file, {**os.environ, "BRIDGE_IMAGE": "any"}).secrets.values()
        own = (secret for secret in secrets if secret.name and secret.key.startswith(PREFIX))
        return {secret.key.removeprefix(PREFIX): secret.name for secret in own}
    return {}


def operator_swarm_client(answers: Answers) -> Swarm:
    """Return a client for the operator's engine. Raises ``click.UsageError``."""
    from bridge.servers.swarm import Swarm

    try:
        host = docker_host(answers.docker_host)
    except ValueError as error:
        raise click.UsageError(f"--docker-host: {error}") from None
    return Swarm(DockerSettings(host, plaintext=False, **answers.docker_tls))


def find_existing_login(
    configuration: Configuration, answers: Answers, prefix: str, stack: str
) -> ExistingLogin:
    """Look for the login in the swarm, or for a bridge without the stack in its files."""
    if not answers.stack:
        files = credential_files(configuration.settings.vault.auth)
        return ExistingLogin(frozenset(part for part in files if os.path.lexists(files[part])))
    names = login_secret_names_by_purpose(answers, prefix or PREFIX)
    try:
        with closing(operator_swarm_client(answers)) as swarm:
            secrets = {secret["Spec"]["Name"] for secret in swarm.secrets()}
            services = {service["Spec"]["Name"] for service in swarm.services()}
    except (SwarmError, click.UsageError):
        say(
            f"Note: the swarm does not answer. If it has {', '.join(names.values())} already, skip"
            " the commands that create them.",
            err=True,
        )
        return ExistingLogin()
    parts = frozenset(part for part, name in names.items() if name in secrets)
    # Without any part of this method's credential, a running bridge logs in by another method.
    is_deployed = f"{stack}_bridge" in services and bool(parts - {"ca"})
    return ExistingLogin(parts, is_deployed)
