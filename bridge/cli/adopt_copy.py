"""`adopt --copy` and `--locate`: find the hand-made values in use, and copy them to Vault.

The copy connects with the operator's own rights.
"""

import os
import tarfile
import time
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path, PurePosixPath
from typing import IO, Any

import click

from bridge import encode
from bridge.cli.adopt_edit import edits_for_variables
from bridge.cli.output import say, write_atomically
from bridge.cli.shared import DEFAULT_CONFIG, Options, print_json
from bridge.cli.wait.environment import open_vault_with_user_token
from bridge.config import Configuration, load
from bridge.config.docker_context import docker_settings_from_environment
from bridge.config.kv_mounts import DEFAULT_MOUNT, kv_mount_for_new_paths
from bridge.config.yaml_file import read_with_includes, yaml_text_with_key_added
from bridge.errors import Exit, SwarmError
from bridge.keys.vault_variables import VaultVariables
from bridge.model.configuration.settings import DockerSettings, VaultSettings
from bridge.model.content.payload import MAX_BYTES, Concealed, fields_used
from bridge.model.swarm.engine_rights import GUARD_VERSION_KEY
from bridge.model.swarm.placement import Node
from bridge.model.swarm.view import group_by_key
from bridge.model.versions.source import Source
from bridge.observe.swarm.read import read_swarm_view
from bridge.operate.copy_values import (
    Copyable,
    CopyOutcome,
    CopyResult,
    SwarmToVaultCopier,
    TaskFile,
    ValueInUse,
    auto_deletion_warning,
    require_kv2,
    values_in_use,
    variables_in_use,
)
from bridge.runtime.processes import this_host, was_started_by_launcher
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sidecar.engine import SOCKET, open_engine
from bridge.sidecar.launcher import Launcher
from bridge.sidecar.stack_file import read_stack

_BEFORE_EDITS = """
Extend the policy, and run `adopt`, `deploy` and `sync`. Then this edit ends the move of the
variables, and restarts their services:
"""
_AFTER_EDITS = """
`docker service rollback` and the stack file's history still have these values, so rotate them."""


def copy_values(
    options: Options, names: Collection[str], archives: IO[bytes] | None, *, dry_run: bool
) -> Exit:
    """Copy the values in use of these entries, or of all, and return the exit code."""
    archived = read_archives(archives) if archives else {}
    if archives and not archived:
        say("Warning: --from got no tar archive with a file.", err=True)
    configuration = load(options.config, _environment_with_stack_vault_variables())
    in_files = read_values_in_use(configuration, names)

    outcomes: list[CopyOutcome] = []
    engine = docker_settings_for_operator(configuration.settings.docker)
    environ = _vault_variables_for_operator(configuration.settings.vault)
    with open_vault_with_user_token(environ) as vault, closing(Swarm(engine)) as swarm:
        specs = [service["Spec"] for service in swarm.services()]
        namespace = configuration.settings.vault.namespace
        in_variables = variables_in_use(configuration.desired, specs, namespace)
        paths = _values_by_vault_path([*in_files, *in_variables], names)
        _warn_of_paths_in_default_mount(paths, configuration.settings.vault)
        for source in {source.mount: source for source in paths}.values():
            require_kv2(vault, source)
        copier = SwarmToVaultCopier(
            vault=vault,
            swarm=swarm,
            read_here=partial(
                read_local_task_files, engine.host, swarm.info().get("DockerRootDir", "/")
            ),
            archived=archived,
            add_decode=partial(_add_base64_decode_to_entry, options.config, dry_run=dry_run),
            dry_run=dry_run,
        )
        for source, of_path in paths.items():
            results = copier.copy(source, of_path)
            outcomes += results
            if not options.as_json:
                for outcome in results:
                    say(_describe_copy_outcome(outcome, dry_run=dry_run))
            _warn_if_vault_will_delete_copy(vault, source, results)
        edits, has_all_edits = edits_for_variables(
            outcomes, specs, swarm, engine.host, configuration.desired
        )

    _print_result(options, names, outcomes, edits, dry_run=dry_run)
    is_done = has_all_edits and all(each.result is not CopyResult.LEFT for each in outcomes)
    return Exit.DONE if is_done else Exit.HELD


def _print_result(
    options: Options,
    names: Collection[str],
    outcomes: Sequence[CopyOutcome],
    edits: Sequence[str],
    *,
    dry_run: bool,
) -> None:
    """Print the next step, or with ``--json`` the whole result."""
    next_step = _command_to_copy_from_other_nodes(outcomes, options.config, names, dry_run=dry_run)
    if options.as_json:
        documents = [_outcome_json(outcome) for outcome in outcomes]
        print_json(
            {"values": documents, "next_step": next_step, "edits": edits, "dry_run": dry_run}
        )
    elif next_step:
        say(f"\nTo copy the values that cannot be read from here, run:\n  {next_step}")
    elif not outcomes:
        say(
            "There is nothing to copy: no service has a hand-made Docker secret or a variable of"
            " these entries."
        )
    elif edits:
        say("\n".join((_BEFORE_EDITS, "\n\n".join(edits), _AFTER_EDITS)))


def _values_by_vault_path(
    values: list[Copyable], names: Collection[str]
) -> dict[Source, tuple[Copyable, ...]]:
    """Return the paths of the named entries with all their values: a path is written only once."""
    by_path = group_by_key((value.secret.source, value) for value in values)
    named = (value.secret.source for value in values if not names or value.secret.name in names)
    return {source: by_path[source] for source in named}


def _warn_of_paths_in_default_mount(paths: Collection[Source], vault: VaultSettings) -> None:
    """Entries that were converted without the configuration may name another team's mount."""
    mount = kv_mount_for_new_paths(vault)
    in_default = [str(source) for source in paths if source.mount == DEFAULT_MOUNT]
    if in_default and mount != DEFAULT_MOUNT:
        say(
            f"Warning: this installation's mount is {mount}/, but these paths are in"
            f" {DEFAULT_MOUNT}/: {', '.join(in_default)}. If that is a mistake, correct `mount` in"
            " their entries, and remove what was copied with `vault kv metadata delete`.",
            err=True,
        )


def _warn_if_vault_will_delete_copy(
    vault: Vault, source: Source, outcomes: Sequence[CopyOutcome]
) -> None:
    if all(outcome.result is CopyResult.LEFT for outcome in outcomes):
        return  # the path has none of these values
    if warning := auto_deletion_warning(vault, source, time.time()):
        say(f"Warning: {warning}.", err=True)


def docker_settings_for_operator(configured: DockerSettings) -> DockerSettings:
    """Return the configured engine, or in place of a guard the one that `docker` would use."""
    with closing(Swarm(configured)) as swarm:
        if GUARD_VERSION_KEY not in swarm.version():
            return configured
    keys, _ = docker_settings_from_environment(os.environ)
    return DockerSettings(keys.pop("host", SOCKET), plaintext=False, **keys)


def _vault_variables_for_operator(bridges: VaultSettings) -> dict[str, str]:
    """Return the operator's environment, with the namespace in which the bridge will read."""
    variables = VaultVariables.of_operator(os.environ, prefer_agent=True)
    address = variables.settings.get("address", bridges.address)
    if address.rstrip("/") != bridges.address.rstrip("/"):
        say(
            f"Note: ${variables.variable_for('address')} is not the bridge's address for Vault,"
            f" {bridges.address}. Both must lead to the same Vault.",
            err=True,
        )
    namespaces = ("VAULT_NAMESPACE", "BAO_NAMESPACE")
    environ = {name: text for name, text in os.environ.items() if name not in namespaces}
    return environ | {f"{variables.tool.upper()}_NAMESPACE": bridges.namespace}


def _add_base64_decode_to_entry(config: str, value: ValueInUse, *, dry_run: bool) -> str | None:
    """Give a value's entry ``decode: base64``; return its file, or None if that is not possible."""
    source, key = read_with_includes(config).origin(("secrets", value.secret.name))
    if value.file:
        key += ("files", value.file)
    file = Path(source.file).resolve()
    try:
        text = yaml_text_with_key_added(file.read_bytes().decode(), key, "decode", "base64")
        if text is None or not os.access(file, os.W_OK):
            return None
        if not dry_run:
            former = file.stat()
            write_atomically(file, text.encode(), former.st_mode & 0o777)
            with suppress(PermissionError):  # only root gives a file away
                os.chown(file, former.st_uid, former.st_gid)
    except OSError, UnicodeError, click.UsageError:
        return None
    return source.file


def _command_to_copy_from_other_nodes(
    outcomes: Sequence[CopyOutcome], config: str, names: Collection[str], *, dry_run: bool
) -> str | None:
    """Return the command that repeats this one with the files of other nodes, if it needs any."""
    unread = (outcome.value for outcome in outcomes if outcome.needs_archive)
    values = [value for value in unread if isinstance(value, ValueInUse)]
    if not values:
        return None
    arguments = [Launcher.of(os.environ).file.name if was_started_by_launcher() else "vault-bridge"]
    if config != os.environ.get("BRIDGE_CONFIG", DEFAULT_CONFIG):
        arguments += ["-c", config]
    arguments += ["adopt", *names, "--copy", "--from", "-"]
    if dry_run:
        arguments.append("--dry-run")
    return (
        f"{shell_command_to_archive_secret_files(values, this_host())} | {encode.shell(*arguments)}"
    )


def _describe_copy_outcome(outcome: CopyOutcome, *, dry_run: bool) -> str:
    value = outcome.value
    if outcome.result is CopyResult.PRESENT:
        text = f"already in {value.secret.source}"
    elif outcome.result is CopyResult.COPIED:
        verb = "would be copied" if dry_run else "copied"
        text = f"{verb} to {value.secret.source}, field {_field_of(value)}"
    else:
        text = f"not copied: {outcome.message}{'' if outcome.edited else '.'}"
    if outcome.edited:
        verb = "would get" if dry_run else "gets"
        edit = f"its entry in {outcome.edited} {verb} `decode: base64`"
        text = f"{text}. It is binary, so {edit}."
    return f"{value.origin}: {text}"


def _field_of(value: Copyable) -> str | None:
    if isinstance(value, ValueInUse):
        return value.content.field
    return ", ".join(sorted(fields_used(value.content) or ()))


def _outcome_json(outcome: CopyOutcome) -> dict[str, Any]:
    value = outcome.value
    origin: dict[str, str | None]
    if isinstance(value, ValueInUse):
        origin = {"docker_secret": value.docker.name}
    else:
        variable = value.variable
        origin = {"docker_secret": None, "service": variable.service, "variable": variable.name}
    return {
        "name": value.name,
        **origin,
        "mount": value.secret.source.mount,
        "path": value.secret.source.vault_path,
        "field": _field_of(value),
        "result": outcome.result.value,
        "message": outcome.message,
        "edited": outcome.edited,
    }


def read_values_in_use(configuration: Configuration, required: Collection[str]) -> list[ValueInUse]:
    """Return the values of all entries. Raises ``click.UsageError`` without a required entry."""
    desired = configuration.desired
    if unknown := set(required) - {secret.name for secret in desired.secrets}:
        raise click.UsageError(f"there is no entry {', '.join(sorted(unknown))} below `secrets`")
    with closing(Swarm(configuration.settings.docker)) as swarm:
        view = read_swarm_view(swarm, desired.instance, time.time())
        node_names = {node.id: node.name for node in map(Node.read, swarm.nodes())}
    namespace = configuration.settings.vault.namespace
    return list(values_in_use(desired, view, node_names, this_host(), namespace))


def print_locations(configuration: Configuration, names: Collection[str], *, as_json: bool) -> None:
    """Print a row for each value that can be copied, and name the others on stderr."""
    rows = []
    for value in read_values_in_use(configuration, names):
        if names and value.secret.name not in names:
            continue
        source = value.secret.source
        if value.why_not_copied or not value.files:
            why = value.why_not_copied or "no running task has it"
            say(f"{value.docker.name}: write its value to {source} yourself: {why}", err=True)
            continue
        entry = {
            "name": value.name,
            "mount": source.mount,
            "path": source.vault_path,
            "field": value.content.field,
            "encoding": value.content.decode or "text",
        }
        rows.append(entry | asdict(value.files[0]) | {"id": value.docker.id})
    if as_json:
        print_json({"files": rows})
        return
    for row in rows:
        line = list(map(str, row.values()))
        if all(cell.isprintable() for cell in line):
            click.echo("\t".join(line))
        else:  # whoever names a target must not add rows
            say(f"{row['name']}: copy it yourself: a name has a control character", err=True)


def _environment_with_stack_vault_variables() -> dict[str, str]:
    """Return the environment with the stack's variables for Vault in place of the operator's."""
    if not was_started_by_launcher():
        return dict(os.environ)

    stack = read_stack(Launcher.of(os.environ).stack_file, os.environ)
    others = {k: v for k, v in os.environ.items() if not k.startswith(("VAULT_", "BAO_"))}
    return {**others, **stack.environment}


def _secret_path_below_docker_root_dir(container: str, secret_id: str) -> str:
    return f"containers/{container}/mounts/secrets/{secret_id}"


def read_local_task_files(
    host: str, data_folder: str, secret_id: str, files: Sequence[TaskFile]
) -> Iterator[Concealed]:
    """Yield each local task's file with a value. One may be cut off, or be an error message.

    An engine keeps each running container's secrets below its data folder. That copy needs root,
    but nothing from the container's image. `docker cp` does not see a secret's file.
    """
    for task in files:
        file = Path(data_folder, _secret_path_below_docker_root_dir(task.container, secret_id))
        with suppress(OSError):
            yield Concealed(file.read_bytes())
    if not host.startswith("unix://"):
        return  # that client has neither the TLS nor the ssh settings of the configuration
    for task in files:
        # The engine refuses if the container is on another node.
        with suppress(SwarmError), open_engine(host, timeout=30) as engine:
            # As the file's owner: without capabilities, root may not read it.
            yield Concealed(engine.output_of(task.container, ["cat", task.file], task.uid))


def shell_command_to_archive_secret_files(values: Iterable[ValueInUse], this_node: str) -> str:
    """Return a shell command that prints the engines' copies of values, as tar archives."""
    ids_by_node = group_by_key((value.files[0].node, value.docker.id) for value in values)
    commands = []
    for node, ids in sorted(ids_by_node.items()):
        # With a pattern, the command still works after the task has restarted.
        files = (_secret_path_below_docker_root_dir("*", encode.shell(each)) for each in ids)
        script = 'cd "$(docker info -f {{.DockerRootDir}})" && tar -cf - ' + " ".join(files)
        shell = "sudo sh" if node == this_node else encode.shell("ssh", f"root@{node}", "sh")
        commands.append(f"echo {encode.shell(script)} | {shell}")
    return f"{{ {'; '.join(commands)}; }}" if commands[1:] else commands[0]


def read_archives(stream: IO[bytes]) -> dict[str, Concealed]:
    """Return the files in a stream of tar archives by name, up to any damage."""
    files = {}
    with (
        suppress(tarfile.TarError),
        tarfile.open(fileobj=stream, mode="r|", ignore_zeros=True) as archive,
    ):
        for member in archive:
            if not member.isfile() or member.size > MAX_BYTES:
                continue
            if content := archive.extractfile(member):
                files[PurePosixPath(member.name).name] = Concealed(content.read())
    return files
