"""The stack's files that `init` writes, the parts of the login that exist, and the next steps."""

import os
import re
import secrets
import shutil
import sys
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import dataclass
from pathlib import Path

import click

from bridge import __version__, encode
from bridge.cli.init.questions import InitOptions, credential_files
from bridge.cli.output import file_has_content, say
from bridge.cli.shared import DEFAULT_CONFIG
from bridge.config import Configuration
from bridge.errors import ConfigError, SwarmError
from bridge.keys.values import docker_host
from bridge.model.configuration.settings import DockerSettings
from bridge.runtime.processes import this_container, was_started_by_launcher
from bridge.setup.first_config import (
    HTTP_CONFIG_LINE,
    PREFIX,
    Answers,
    login_secret_names_by_purpose,
    stack_text,
)
from bridge.sidecar import publishing
from bridge.sidecar.launcher import MODE, PYTHON, Launcher
lazy from bridge.servers.swarm import Swarm
lazy from bridge.sidecar.engine import open_engine
lazy from bridge.sidecar.stack_file import read_stack


def launcher_for(config: Path, answers: Answers, given: InitOptions) -> Launcher | None:
    """Return the launcher to write; None if no stack is written."""
    if not given.writes_stack:
        return None
    if not answers.stack:
        raise click.UsageError("--write-stack and --publish need --run-as stack")
    if not re.fullmatch(r"([a-zA-Z0-9][\w-]{0,55})?", given.stack_name, re.ASCII):
        raise click.UsageError("--stack-name: at most 56 letters, digits, - and _")
    name = stack_name(config, answers, given)
    return Launcher(config, stack_file_of(config), name, given.image or _bridge_image_name(answers))


def stack_file_of(config: Path) -> Path:
    """Return the stack file that belongs to a configuration."""
    return config.with_suffix(".stack.yml" if config.suffix == ".yml" else ".yml")


def stack_name(config: Path, answers: Answers, given: InitOptions) -> str:
    """Return the name of the bridge's own stack."""
    if given.stack_name:
        return given.stack_name
    present = _running_launcher()
    if (
        present
        and present.config == config.absolute()
        and not is_running_launcher_without_stack(present.file)
    ):
        return present.stack
    name = "bridge" if answers.instance == "default" else f"bridge-{answers.instance}"
    return re.sub(r"[^\w-]", "-", name)


def _running_launcher() -> Launcher | None:
    return Launcher.of(os.environ) if was_started_by_launcher() else None


def is_running_launcher_without_stack(file: Path) -> bool:
    """Return whether a file is the running launcher of install.sh, which has no stack yet."""
    present = _running_launcher()
    if present is None or present.file != file.absolute() or present.stack != "bridge":
        return False
    return not (present.stack_file.exists() or present.digest_file.exists())


def _is_launcher_installed(launcher: Launcher) -> bool:
    """Return whether a launcher has started this command, or is in the PATH."""
    present = _running_launcher()
    if present and present.file == launcher.file.absolute():
        return True
    program_path = shutil.which(launcher.file.name)
    return program_path is not None and Path(program_path).resolve() == launcher.file.resolve()


def _bridge_image_name(answers: Answers) -> str:
    if sys.executable == PYTHON and (container := this_container()):
        with suppress(SwarmError), open_engine(answers.docker_host) as engine:
            return str(engine.api.inspect_container(container)["Config"]["Image"])
    return f"vault-swarm-bridge:{__version__}"


def stack_files_to_write(
    launcher: Launcher, answers: Answers, given: InitOptions, configuration: Configuration
) -> tuple[dict[Path, str], dict[Path, int]]:
    """Return the contents of the files, and the modes of those that need a special one."""
    folder, file = launcher.config.parent, launcher.stack_file
    prefix = given.docker_prefix or PREFIX
    port = answers.publish or None
    text = stack_text(answers, prefix, launcher.config.name, port=port, networks=given.networks)
    contents = {file: text, launcher.file: launcher.text()}
    token = folder / publishing.TOKEN
    if answers.publish:
        http = configuration.settings.http
        if not http or http.local or http.token_file != answers.file(publishing.TOKEN):
            raise click.UsageError(
                f"--publish: first put this line into {launcher.config}: {HTTP_CONFIG_LINE}"
            )
        if file.exists() and not (given.force or file_has_content(file, contents[file].encode())):
            raise click.UsageError(f"--publish rewrites {file}: save your edits, and add --force")
        contents[folder / publishing.RULES] = publishing.status_haproxy_config(
            http.port, tls=bool(http.cert_file)
        )
        if not token.exists():
            contents[token] = secrets.token_urlsafe(32)
    return contents, {launcher.file: MODE, token: 0o600}


def next_steps(config: str, answers: Answers, launcher: Launcher | None) -> Iterator[str]:
    """Yield the closing lines of `init`."""
    present = _running_launcher()
    if present and present.config == Path(config).absolute() and present.stack_file.exists():
        launcher = launcher or present  # its files need not be written again
    program = encode.shell("vault-bridge", *(("-c", config) if config != DEFAULT_CONFIG else ()))
    if answers.publish:
        yield f"The status page will be at port {answers.publish} of each manager."
        token = Path(answers.folder, publishing.TOKEN)
        yield f"Log in with any name, and the content of {token} as password."
    entries = (*answers.secrets, *answers.databases)
    if aliases := ", ".join(entry.name for entry in entries if answers.has_alias(entry)):
        adopt = f"{launcher.file.name if launcher else program} adopt"
        yield f"Stack files can always refer to these aliases, with `external: true`: {aliases}"
        yield f"If a hand-made Docker secret has such a name, `{adopt}` hands it over."
    yield "Next:"
    if launcher:
        if not _is_launcher_installed(launcher):
            yield f"  {encode.shell('ln', '-s', str(launcher.file.absolute()), '/usr/local/bin/')}"
        yield f"  {encode.shell(launcher.file.name, 'deploy')}"
    elif answers.stack:
        yield f"  {program} init --existing --write-stack"
    else:
        yield from (f"  {program} check", f"  {program} run")


@dataclass(frozen=True, slots=True)
class ExistingLogin:
    """The steps for the bridge's login that are done.

    Creating a login twice leaves a second secret id in Vault, which nobody has and may never
    expire.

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
    with suppress(ConfigError):  # `init` is also the way to replace a broken file
        secrets = read_stack(stack_file, {**os.environ, "BRIDGE_IMAGE": "any"}).secrets.values()
        own = (secret for secret in secrets if secret.name and secret.key.startswith(PREFIX))
        return {secret.key.removeprefix(PREFIX): secret.name for secret in own}
    return {}


def operator_swarm_client(answers: Answers) -> Swarm:
    """Return a client for the operator's engine. Raises ``click.UsageError``."""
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
    except SwarmError, click.UsageError:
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
