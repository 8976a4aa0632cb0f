"""The command ``init``, which writes a first configuration and the Vault rights that it needs."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click

from bridge import encode
from bridge.cli.atomic_write import file_has_content, write_atomically
from bridge.cli.init import environment, networks
from bridge.cli.init import stack as init_stack
from bridge.cli.init.existing_login import (
    ExistingLogin,
    find_existing_login,
    login_secret_names_in_stack_file,
    operator_swarm_client,
)
from bridge.cli.init.questions import (
    MACHINE,
    METHODS,
    STACK,
    InitOptions,
    absolute_path_or_empty,
    collect_answers,
    on_terminal,
)
from bridge.cli.output import say
from bridge.cli.shared import Options, command, print_json
from bridge.errors import ConfigError, ConfigProblem

if TYPE_CHECKING:
    from bridge.cli.init.grant import CredentialStore, PendingVaultSetup
    from bridge.config import Configuration
    from bridge.setup.first_config import Answers, InitialSecret

_Function = TypeVar("_Function", bound=Callable[..., Any])


def _parse_secrets(
    _context: click.Context, _option: click.Parameter, value: tuple[str, ...]
) -> tuple[InitialSecret, ...]:
    from bridge.setup.first_config import InitialSecret

    try:
        return tuple(map(InitialSecret.read, value))
    except ValueError as error:
        raise click.BadParameter(str(error)) from None


def _option_with_empty_default(*names: str, **settings: Any) -> Callable[[_Function], _Function]:
    """Return an option that defaults to the empty string."""
    return click.option(*names, **{"default": "", **settings})


@command
@_option_with_empty_default(
    "--address", metavar="URL", help="Address of Vault; or $VAULT_ADDR or $BAO_ADDR."
)
@_option_with_empty_default(
    "--namespace", metavar="NAME", help="Vault namespace; or $VAULT_NAMESPACE or $BAO_NAMESPACE."
)
@_option_with_empty_default(
    "--ca",
    metavar="FILE",
    type=click.Path(),
    help="Private CA that signed Vault's certificate; or $VAULT_CACERT or $BAO_CACERT.",
)
@_option_with_empty_default(
    "--auth", type=click.Choice(METHODS), default=None, help="Auth method. Default: approle."
)
@_option_with_empty_default(
    "--auth-mount", metavar="PATH", help="Mount of the auth method. Default: its name."
)
@_option_with_empty_default(
    "--secret-id-ttl",
    metavar="DURATION",
    default="0s",
    help="Lifetime of the AppRole's secret ids, as in 32d. Default: 0s, no expiry.",
)
@_option_with_empty_default(
    "--role", metavar="NAME", help="Role for jwt or cert. Default: swarm-bridge[-INSTANCE]."
)
@_option_with_empty_default(
    "--run-as",
    type=click.Choice((STACK, MACHINE)),
    default=None,
    help="Run as a stack behind the guard (the default), or directly on the machine, as with"
    " systemd.",
)
@_option_with_empty_default(
    "--instance",
    metavar="NAME",
    help="Name that distinguishes bridges on one swarm. Default: default.",
)
@_option_with_empty_default(
    "--docker-host",
    metavar="URL",
    envvar="DOCKER_HOST",
    help="Docker engine that this command connects to. Default: $DOCKER_HOST, or Docker's context.",
)
@_option_with_empty_default(
    "--mount", metavar="PATH", help="KV v2 mount for the secrets and the status. Default: secret."
)
@click.option(
    "--secret",
    "secrets",
    multiple=True,
    metavar="NAME=PATH[:FIELD][@SERVICE,...]",
    callback=_parse_secrets,
    help="A secret from KV; without FIELD, all fields as JSON. May be repeated.",
)
@_option_with_empty_default(
    "--database-mount", metavar="PATH", help="Mount of the database engine. Default: database."
)
@click.option(
    "--database",
    "databases",
    multiple=True,
    metavar="NAME=ROLE[@SERVICE,...]",
    callback=_parse_secrets,
    help="A credential of a dynamic role of the database engine. May be repeated.",
)
@_option_with_empty_default(
    "--docker-prefix",
    metavar="PREFIX",
    help="Prefix of the names of the bridge's own Docker secrets. Default: vault_.",
)
@click.option(
    "--guard",
    is_flag=True,
    help="Like --write-stack, and put the guard in HAProxy's place in an existing stack file.",
)
@click.option(
    "--write-stack",
    is_flag=True,
    help="With --existing, add a missing launcher, and let --force overwrite the stack file.",
)
@_option_with_empty_default(
    "--stack-name", metavar="NAME", help="Stack name for the launcher. Default: bridge[-INSTANCE]."
)
@_option_with_empty_default(
    "--image",
    metavar="IMAGE",
    envvar="BRIDGE_IMAGE",
    help="Image for the launcher; or $BRIDGE_IMAGE. Default: the image that `init` runs in.",
)
@click.option(
    "--publish",
    metavar="[PORT]",
    type=click.IntRange(1, 65535),
    is_flag=False,
    flag_value=9180,
    help="Publish the status page and metrics on each manager, with a token. It needs HAProxy's"
    " image. Default port: 9180.",
)
@click.option(
    "--network",
    "networks",
    multiple=True,
    metavar="NAME",
    help="Existing overlay network on which the bridge reaches Vault or a database. --apply then"
    " uses $VAULT_ADDR or $BAO_ADDR, if set. May be repeated.",
)
@click.option("--force", is_flag=True, help="Overwrite existing files, policies and roles.")
@click.option(
    "--apply", is_flag=True, help="Write the policies and roles to Vault, after showing them."
)
@_option_with_empty_default(
    "--admin-token-file",
    metavar="FILE",
    type=click.Path(),
    help="File with an administrator's token, for --apply. Default: the token of `vault`.",
)
@_option_with_empty_default(
    "--admin-token-env",
    metavar="NAME",
    help="Environment variable with that token.",
)
@click.option(
    "--docker-secrets",
    "to_docker_secrets",
    is_flag=True,
    help="Store role id, secret id and CA as Docker secrets. Otherwise the ids go into files"
    " of mode 0600.",
)
@click.option(
    "--existing",
    is_flag=True,
    help="Read the existing configuration, and write only the missing files.",
)
@click.option("--yes", is_flag=True, help="Do not ask before using or writing to Vault.")
@click.pass_obj
def init(options: Options, /, **given: Any) -> None:
    """Write a first configuration and its stack, and print what Vault must grant for it.

    It takes its answers from the options, and on a terminal asks for the rest. It validates the
    configuration, and writes it with comments, beside the stack and its launcher. It prints the
    policies, and the commands that write them to Vault. It writes nothing to Vault or the swarm
    without `--apply`, which needs an administrator's token. It never prints the secret id.

    `--apply` finds the token as `vault` does, in $VAULT_TOKEN or ~/.vault-token, and sends it only
    to $VAULT_ADDR. For another address, name a token with `--admin-token-env` or
    `--admin-token-file`. With `--network`, it asks before it sends that token to $VAULT_ADDR.

    With `--existing` it takes the answers from the existing configuration, and does not change that
    file. It also leaves an existing stack file, unless `--write-stack --force` is given. It prints
    no commands for a login that exists.
    """
    from bridge.cli.init.mounts import mount_warnings

    init_options = environment.with_environment_answers(InitOptions(**given))
    answers, configuration, files = _answers_and_configuration(options, init_options)
    stack_file = init_stack.stack_file_of(Path(options.config))
    # `--existing --force` may be meant only for Vault's policies, and must not discard edits.
    if answers.stack and not (init_options.existing and os.path.lexists(stack_file)):
        init_options = replace(init_options, write_stack=True)
    init_options = networks.with_external_networks(init_options, answers, stack_file)
    networks.warn_of_loopback_vault_address(answers)
    login = ExistingLogin()
    if init_options.existing:
        _advise_on_keeping_policy_name(configuration)
        stack = init_stack.stack_name(Path(options.config), answers, init_options)
        login = find_existing_login(configuration, answers, init_options.docker_prefix, stack)
    # This may refuse a path, so it comes before any write.
    output = _init_result_json(options.config, answers, init_options, configuration, login)
    launcher = init_stack.launcher_for(Path(options.config), answers, init_options)
    modes: dict[Path, int] = {}
    if launcher:
        init_stack.replace_haproxy_with_guard_if_requested(launcher, init_options)
        stack_files, modes = init_stack.stack_files_to_write(
            launcher, answers, init_options, configuration
        )
        files |= stack_files
    steps: list[str] = []
    if init_options.apply:
        if answers.stack and not login.lacks_credential_part("secret_id"):
            init_options = replace(init_options, to_docker_secrets=True)  # the login is there
        with _open_vault_setup_with_admin_token(configuration, answers, init_options) as grant:
            warnings = mount_warnings(grant.admin, configuration, existing=init_options.existing)
            say("\n".join([*grant.preview_lines(), *warnings]), err=True)
            written = _write_files(files, init_options, modes)
            if _confirm_writes_if_any(grant, init_options):
                grant.carry_out(lambda line: say(line, err=True))
            steps = list(
                _login_summary_and_next_steps(grant, answers, init_options, configuration, login)
            )
    elif init_options.to_docker_secrets:
        raise click.UsageError("--docker-secrets needs --apply")
    else:
        written = _write_files(files, init_options, modes)
    if options.as_json:
        print_json({"written": written} | output)
        return
    next_steps = init_stack.next_steps(options.config, answers, launcher)
    if (
        init_options.apply
    ):  # on the stream of the progress lines: `docker run` keeps no order between two
        lines = [*(f"Written: {file}" for file in written), "", *steps, "", *next_steps]
        say("\n".join(lines), err=True)
    else:
        _print_output(options.config, answers, init_options, output, written, login)
        say("\n".join(["", *map(encode.comment, next_steps)]))


def _login_summary_and_next_steps(
    grant: PendingVaultSetup,
    answers: Answers,
    given: InitOptions,
    configuration: Configuration,
    login: ExistingLogin,
) -> Iterator[str]:
    """Yield a description of the login that `--apply` created, and the commands left to run."""
    from bridge.cli.init.grant import SECRET_ID
    from bridge.model.text.times import duration_text
    from bridge.report.policy.rules import login_command, namespace_commands
    from bridge.setup.stack import PREFIX, login_secret_names_by_purpose

    vault = configuration.settings.vault
    page = "docs/how-to/rotate-its-own-credential.md"
    files = {"ca": answers.ca}
    if not vault.auth.secret_id and login.is_in_vault:
        yield f"Login: the existing one, with {answers.method}."
    elif not vault.auth.secret_id:
        yield f"Login: {answers.method}, which you have to create:"
        commands = (*namespace_commands(vault), login_command(configuration.desired, vault))
        yield from (f"  {line}" for line in commands)
    else:
        files |= {part: str(Path(answers.folder, part)) for part in ("role_id", SECRET_ID)}
        if SECRET_ID not in grant.missing:
            yield "Login: the existing secret id. `vault-bridge status --vault` shows its expiry."
        elif ttl := vault.auth.secret_id.ttl:
            yield f"Login: an AppRole secret id that expires in {duration_text(ttl)} at most."
            yield f"Rotations stop then, unless you replace it: {page}"
        else:
            yield f"Login: an AppRole secret id that does not expire. To rotate it: {page}"
    names = (
        login_secret_names_by_purpose(answers, given.docker_prefix or PREFIX)
        if answers.stack
        else {}
    )
    for part, name in names.items():
        if login.lacks_credential_part(part) and not (given.to_docker_secrets and part in files):
            create_command = encode.shell(
                "docker", "secret", "create", name, files.get(part, "FILE")
            )
            yield f"Store its {part} in the swarm: {create_command}"


def _advise_on_keeping_policy_name(configuration: Configuration) -> None:
    from bridge.report.policy.script import default_policy_name_advice

    for line in default_policy_name_advice(
        configuration.desired.instance, configuration.settings.vault
    ):
        say(line, err=True)


# --- the answers ----------------------------------------------------------------------------------


def _answers_and_configuration(
    options: Options, given: InitOptions
) -> tuple[Answers, Configuration, dict[Path, str]]:
    """Return the answers, the configuration, and its file's text if that has to be written."""
    from bridge.setup.first_config import config_text
    from bridge.setup.stack import PREFIX, login_secret_names_by_purpose

    folder = Path(options.config).absolute().parent
    if given.existing:
        from bridge.cli.init.questions import answers_from_configuration, refuse_conflicting_options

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
    from bridge.config.docker_context import docker_settings_from_environment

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


# --- the files ------------------------------------------------------------------------------------


def _parse_configuration(text: str) -> Configuration:
    """Parse a configuration as `run` would. Raises ``ConfigError``, with the key of each error.

    The environment is ignored, since the text already contains its settings.
    """
    import tempfile

    from bridge.config import load

    with tempfile.NamedTemporaryFile("w", encoding="utf-8", suffix=".yaml") as file:
        file.write(text)
        file.flush()
        try:
            return load(file.name, {})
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


# --- writes to Vault ------------------------------------------------------------------------------


@contextmanager
def _open_vault_setup_with_admin_token(
    configuration: Configuration, answers: Answers, given: InitOptions
) -> Iterator[PendingVaultSetup]:
    """Yield the pending writes to Vault."""
    from bridge.cli.init.grant import open_vault_setup, read_admin_token

    vault = networks.vault_settings_for_operator(configuration.settings.vault, answers, given)
    if given.has_token_option:
        token = read_admin_token(given.admin_token_file, given.admin_token_env)
    else:
        token = environment.operator_token(vault.address)
    with (
        _open_credential_store(configuration, answers, given) as store,
        networks.suggest_network_option_on_error(vault, answers),
        open_vault_setup(
            configuration, token, store, answers.ca, force=given.force, connection=vault
        ) as grant,
    ):
        yield grant


@contextmanager
def _open_credential_store(
    configuration: Configuration, answers: Answers, given: InitOptions
) -> Iterator[CredentialStore]:
    """Yield the files or the Docker secrets that get the bridge's credential."""
    from bridge.cli.init.grant import FileCredentialStore, SwarmCredentialStore
    from bridge.cli.init.questions import credential_files
    from bridge.setup.stack import PREFIX, login_secret_names_by_purpose

    if not given.to_docker_secrets:
        names = {part: Path(answers.folder) / part for part in ("role_id", "secret_id")}
        if not answers.stack:
            names |= credential_files(configuration.settings.vault.auth)
        yield FileCredentialStore(names)
        return
    if not answers.stack:
        raise click.UsageError("--docker-secrets needs --run-as stack")
    with closing(operator_swarm_client(answers)) as swarm:
        warnings = list(_hand_made_name_clash_warnings(answers, swarm.secrets()))
        yield SwarmCredentialStore(
            swarm, login_secret_names_by_purpose(answers, given.docker_prefix or PREFIX)
        )
    for warning in warnings:  # after the policies, which would scroll them away
        say(warning, err=True)


def _hand_made_name_clash_warnings(
    answers: Answers, secrets: list[dict[str, Any]]
) -> Iterator[str]:
    """Yield a warning for each new entry whose name belongs to a hand-made Docker secret."""
    from bridge.model.versions.labels import INSTANCE
    from bridge.model.versions.names import is_named_like_hand_made_version

    specs = (secret["Spec"] for secret in secrets)
    hand_made = sorted(spec["Name"] for spec in specs if INSTANCE not in (spec.get("Labels") or {}))
    for entry in (*answers.secrets, *answers.databases):
        taken = [name for name in hand_made if is_named_like_hand_made_version(entry.name, name)]
        if taken and entry.name not in answers.own_secrets:
            yield (
                f"Warning: the name {entry.name} belongs to the hand-made {', '.join(taken)}. If"
                " this entry is only an example, delete it before you deploy. To take over"
                " hand-made secrets, follow docs/how-to/from-hand-rotation.md"
            )


def _confirm_writes_if_any(grant: PendingVaultSetup, given: InitOptions) -> bool:
    """Return whether to write, after asking on a terminal. Raises ``click.Abort`` on a no."""
    if grant.writes_something and on_terminal() and not given.yes:
        click.confirm("Write this?", abort=True, err=True)
    return grant.writes_something


# --- output ---------------------------------------------------------------------------------------


def _init_result_json(
    config: str,
    answers: Answers,
    given: InitOptions,
    configuration: Configuration,
    login: ExistingLogin,
) -> dict[str, Any]:
    """Return the policies, commands and stack as a document for ``--json``."""
    from bridge.report.policy import rules as written
    from bridge.setup.stack import (
        PREFIX,
        commands_to_create_login_secrets,
        login_secret_names_by_purpose,
        stack_text,
    )

    desired, vault = configuration.desired, configuration.settings.vault
    output: dict[str, Any] = {
        "policies": written.policies(desired, vault),
        "commands": list(written.setup_commands(desired, vault)),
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
