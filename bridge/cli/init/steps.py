"""The steps of ``init``: collect the answers, write the files, and print or apply the rest."""

import os
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import click

from bridge import encode
from bridge.cli.init import environment
from bridge.cli.init import stack as init_stack
from bridge.cli.init.questions import (
    InitOptions,
    absolute_path_or_empty,
    answers_from_configuration,
    collect_answers,
    refuse_conflicting_options,
)
from bridge.cli.init.stack import (
    ExistingLogin,
    find_existing_login,
    login_secret_names_in_stack_file,
)
from bridge.cli.output import file_has_content, say, write_atomically
from bridge.cli.shared import Options, print_json
from bridge.config import Configuration
from bridge.config.docker_context import docker_settings_from_environment
from bridge.config.load import configuration_of
from bridge.config.yaml_file import parse_yaml_text
from bridge.errors import ConfigError, ConfigProblem
from bridge.report.policy import rules
from bridge.setup.first_config import (
    PREFIX,
    Answers,
    commands_to_create_login_secrets,
    config_text,
    login_secret_names_by_purpose,
    stack_text,
)
lazy from bridge.cli.init.apply import apply_to_vault


def initialize(options: Options, given: InitOptions) -> None:
    """Carry out ``init``."""
    given = environment.with_environment_answers(given)
    answers, configuration, files = _answers_and_configuration(options, given)
    stack_file = init_stack.stack_file_of(Path(options.config))
    # `--existing --force` may be meant only for Vault's policies, and must not discard edits.
    if answers.stack and not (given.existing and os.path.lexists(stack_file)):
        given = replace(given, write_stack=True)
    given = environment.with_external_networks(given, answers, stack_file)
    environment.warn_of_loopback_vault_address(answers)
    login = ExistingLogin()
    if given.existing:
        stack = init_stack.stack_name(Path(options.config), answers, given)
        login = find_existing_login(configuration, answers, given.docker_prefix, stack)
    # This may refuse a path, so it comes before any write.
    output = _init_result_json(options.config, answers, given, configuration, login)
    launcher = init_stack.launcher_for(Path(options.config), answers, given)
    modes: dict[Path, int] = {}
    if launcher:
        stack_files, modes = init_stack.stack_files_to_write(
            launcher, answers, given, configuration
        )
        files |= stack_files
    steps: list[str] = []
    if given.apply:
        written, steps = apply_to_vault(
            configuration, answers, given, login, partial(_write_files, files, given, modes)
        )
    elif given.to_docker_secrets:
        raise click.UsageError("--docker-secrets needs --apply")
    else:
        written = _write_files(files, given, modes)
    if options.as_json:
        print_json({"written": written} | output)
        return
    next_steps = init_stack.next_steps(options.config, answers, launcher)
    if given.apply:
        # On the stream of the progress lines: `docker run` keeps no order between two.
        lines = [*(f"Written: {file}" for file in written), "", *steps, "", *next_steps]
        say("\n".join(lines), err=True)
    else:
        _print_output(options.config, answers, given, output, written, login)
        say("\n".join(["", *map(encode.comment, next_steps)]))


def _answers_and_configuration(
    options: Options, given: InitOptions
) -> tuple[Answers, Configuration, dict[Path, str]]:
    """Return the answers, the configuration, and its file's text if that has to be written."""
    folder = Path(options.config).absolute().parent
    if given.existing:
        refuse_conflicting_options(options.config)
        configuration = options.load()
        answers = answers_from_configuration(
            configuration,
            run_as=given.run_as,
            ca=absolute_path_or_empty(given.ca),
            docker_host=given.docker_host,
        )
        if given.apply and answers.ca == "FILE":
            raise click.UsageError("--ca is needed: the configuration has `vault.ca_file`")
        answers = replace(answers, folder=str(folder)) if answers.stack else answers
        if answers.stack and not given.docker_prefix:
            # A stack that is written again, as for --publish, must not lose its login.
            names = login_secret_names_in_stack_file(init_stack.stack_file_of(Path(options.config)))
            answers = replace(answers, names_in_stack=names)
        return _with_connection_settings(answers, given), configuration, {}
    answers = _with_connection_settings(collect_answers(given, folder), given)
    if answers.stack:
        stack = init_stack.stack_name(Path(options.config), answers, given)
        own_secrets = tuple(
            login_secret_names_by_purpose(answers, given.docker_prefix or PREFIX).values()
        )
        answers = replace(answers, own_service=f"{stack}_bridge", own_secrets=own_secrets)
    text = config_text(answers)
    return answers, _parse_configuration(text), {Path(options.config): text}


def _with_connection_settings(answers: Answers, given: InitOptions) -> Answers:
    """Add the published port, and the connection settings that `docker` and `vault` would use."""
    override = {"DOCKER_HOST": given.docker_host} if given.docker_host else {}
    keys, _ = docker_settings_from_environment({**os.environ, **override})
    host = keys.pop("host", answers.docker_host)
    vault = environment.server_name_and_proxy_settings()
    if given.networks and environment.environment_names_other_vault_address(answers.address):
        vault.pop("proxy", None)  # it leads to the operator's address
    if not answers.stack:
        vault |= environment.client_certificate_settings()
    elif environment.client_certificate_settings() and not given.existing:
        say(
            "Note: the bridge does not get your client certificate. Add one to the stack's secrets,"
            " and set `vault.cert_file` and `vault.key_file`.",
            err=True,
        )
    return replace(
        answers, vault_keys=vault, docker_host=host, docker_tls=keys, publish=given.publish or 0
    )


def _parse_configuration(text: str) -> Configuration:
    """Parse a configuration as `run` would. Raises ``ConfigError``, with the key of each error.

    The environment is ignored, since the text already contains its settings.
    """
    try:
        return configuration_of(parse_yaml_text("the answers", text), {})
    except ConfigError as error:
        problems = (ConfigProblem("the answers", 0, p.key, p.message) for p in error.problems)
        raise ConfigError(tuple(problems)) from None


def _write_files(files: dict[Path, str], given: InitOptions, modes: dict[Path, int]) -> list[str]:
    """Write the files whose content differs, and return their names.

    If one exists with other content and ``--force`` is not set, this raises ``click.UsageError``
    and writes nothing; with ``--existing`` it reports that file and skips it.
    """
    to_write = {
        file: text for file, text in files.items() if not file_has_content(file, text.encode())
    }
    existing = [
        str(file)
        for file in to_write
        if os.path.lexists(file) and not init_stack.is_running_launcher_without_stack(file)
    ]
    if existing and given.existing and not given.force:
        say(f"{', '.join(existing)}: already exists, and was left unchanged", err=True)
        to_write = {file: text for file, text in to_write.items() if str(file) not in existing}
    elif existing and not given.force:
        raise click.UsageError(
            f"{', '.join(existing)}: already exists with different content; nothing was written."
            " Name another file with -c, or overwrite it with --force"
        )
    for file, text in to_write.items():
        write_atomically(file, text.encode(), modes.get(file, 0o644))
    return [str(file) for file in to_write]


def _init_result_json(
    config: str,
    answers: Answers,
    given: InitOptions,
    configuration: Configuration,
    login: ExistingLogin,
) -> dict[str, Any]:
    """Return the policies, commands and stack as a document for ``--json``."""
    desired, vault = configuration.desired, configuration.settings.vault
    output: dict[str, Any] = {
        "policies": rules.policies(desired, vault),
        "commands": list(rules.setup_commands(desired, vault)),
    }
    if answers.stack:
        prefix = given.docker_prefix or PREFIX
        by_part = zip(
            login_secret_names_by_purpose(answers),
            commands_to_create_login_secrets(answers, prefix),
            strict=True,
        )
        output["docker_secrets"] = [
            line for part, line in by_part if login.lacks_credential_part(part)
        ]
        output["stack"] = stack_text(answers, prefix, Path(config).name, networks=given.networks)
    return output


def _print_output(
    config: str,
    answers: Answers,
    given: InitOptions,
    output: dict[str, Any],
    written: list[str],
    login: ExistingLogin,
) -> None:
    parts = [
        encode.comment(f"Written: {', '.join(written)}" if written else f"{config} is up to date.")
    ]
    if not (login.is_in_vault and given.writes_stack):
        parts += output["policies"].values()
    vault_commands = output["commands"]
    if login.is_in_vault:
        vault_commands = ()
        parts.append("# The login exists, so Vault's commands are left out; --json lists them.")
    config_option = f" -c {encode.shell(config)}"
    lines = [
        line.replace("vault-bridge policy", f"vault-bridge{config_option} policy")
        for line in (*vault_commands, *output.get("docker_secrets", ()))
    ]
    if lines:
        parts.append("\n".join(["# Run these commands to set this up:", *lines]))
    if answers.stack and not given.writes_stack:
        parts.append(output["stack"])
    say("\n\n".join(part.rstrip("\n") for part in parts))
