"""The command ``guard``, which stands between a bridge and the engine."""

from pathlib import Path

import click

from bridge.cli.shared import Duration, Options, command
from bridge.runtime.processes import refuse_new_privileges, this_host
lazy from bridge.guard.names import write_names
lazy from bridge.guard.process import GuardStart, become_guard


def _socket_path(value: str) -> Path:
    if not value.startswith("unix:///"):
        raise ValueError("a Unix socket is needed, as in unix:///run/engine/engine.sock")
    return Path(value.removeprefix("unix://"))


@command
@click.option(
    "--listen",
    metavar="SOCKET",
    required=True,
    type=_socket_path,
    help="The socket to create, as unix://PATH. The bridge's `docker.host` names it.",
)
@click.option(
    "--engine",
    metavar="SOCKET",
    required=True,
    type=_socket_path,
    help="The engine's socket, as unix://PATH.",
)
@click.option(
    "--max-versions",
    metavar="N",
    type=click.IntRange(min=2),
    default=1000,
    show_default=True,
    help="Maximum number of versions of one secret in the swarm.",
)
@click.option(
    "--handover",
    cls=Duration,
    default="0s",
    help="After SIGTERM, how long to keep serving while waiting for another guard to take over.",
)
@click.pass_obj
def guard(
    options: Options, *, listen: Path, engine: Path, max_versions: int, handover: float
) -> None:
    """Let a bridge change only its own secrets, and services' references to them.

    The bridge connects to the guard instead of Docker's socket. The guard reads the same
    configuration, and needs no access to Vault. It hides the environment, arguments and mounts of
    services, and logs each write, and each refusal with its rule. The guard's group may use its
    socket. SIGHUP makes it read the configuration again.
    """
    if listen.resolve() == engine.resolve():
        raise click.UsageError("--listen would replace the engine's socket: name another path")
    desired = options.load(swarm_only=True).desired
    if not options.has_config_file:
        raise click.UsageError(f"there is no {options.config}: name the bridge's file with -c")
    refuse_new_privileges()
    become_guard(
        GuardStart(
            config=options.config,
            listen=str(listen),
            engine=str(engine),
            max_versions=max_versions,
            handover=handover,
            log_level=options.chosen_log_level,
            log_format=options.chosen_log_format,
            host=this_host(),
            names=write_names(desired),
        )
    )
