"""Carries out `init --apply`. Only this part of `init` needs the clients of the servers."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from bridge import encode
from bridge.cli.init import environment
from bridge.cli.init.grant import (
    SECRET_ID,
    CredentialStore,
    FileCredentialStore,
    PendingVaultSetup,
    SwarmCredentialStore,
    mount_warnings,
    open_vault_setup,
    read_admin_token,
)
from bridge.cli.init.questions import (
    InitOptions,
    credential_files,
    on_terminal,
)
from bridge.cli.init.stack import (
    ExistingLogin,
    operator_swarm_client,
)
from bridge.cli.output import say
from bridge.config import Configuration
from bridge.model.text.times import duration_text
from bridge.model.versions.labels import INSTANCE
from bridge.model.versions.names import is_named_like_hand_made_version
from bridge.report.policy import rules
from bridge.setup.first_config import (
    PREFIX,
    Answers,
    login_secret_names_by_purpose,
)


def apply_to_vault(
    configuration: Configuration,
    answers: Answers,
    given: InitOptions,
    login: ExistingLogin,
    write_files: Callable[[], list[str]],
) -> tuple[list[str], list[str]]:
    """Show the writes to Vault, then write the files and make those writes.

    Returns:
        The names of the written files, and the lines about the login.
    """
    if answers.stack and not login.lacks_credential_part("secret_id"):
        given = replace(given, to_docker_secrets=True)  # the login is there
    vault = environment.vault_settings_for_operator(configuration.settings.vault, answers, given)
    if given.has_token_option:
        token = read_admin_token(given.admin_token_file, given.admin_token_env)
    else:
        token = environment.operator_token(vault.address)
    with (
        _open_credential_store(configuration, answers, given) as store,
        environment.suggest_options_on_error(vault, answers),
        open_vault_setup(
            configuration, token, store, answers.ca, force=given.force, connection=vault
        ) as grant,
    ):
        warnings = mount_warnings(grant.admin, configuration, existing=given.existing)
        say("\n".join([*grant.preview_lines(), *warnings]), err=True)
        written = write_files()
        if (grant.new or grant.other or grant.missing) and on_terminal() and not given.yes:
            click.confirm("Write this?", abort=True, err=True)
        grant.carry_out(lambda line: say(line, err=True))
        steps = list(_login_summary_and_next_steps(grant, answers, given, configuration, login))
    return written, steps


@contextmanager
def _open_credential_store(
    configuration: Configuration, answers: Answers, given: InitOptions
) -> Iterator[CredentialStore]:
    """Yield the files or the Docker secrets that get the bridge's credential."""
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


def _login_summary_and_next_steps(
    grant: PendingVaultSetup,
    answers: Answers,
    given: InitOptions,
    configuration: Configuration,
    login: ExistingLogin,
) -> Iterator[str]:
    """Yield a description of the login that `--apply` created, and the commands left to run."""
    vault = configuration.settings.vault
    page = "docs/how-to/rotate-its-own-credential.md"
    files = {"ca": answers.ca}
    if not vault.auth.secret_id and login.is_in_vault:
        yield f"Login: the existing one, with {answers.method}."
    elif not vault.auth.secret_id:
        yield f"Login: {answers.method}, which you have to create:"
        commands = (
            *rules.namespace_commands(vault),
            rules.login_command(configuration.desired, vault),
        )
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
