"""The command line: reads arguments, calls the loop, prints, and exits with a documented code.

Each command imports its dependencies when it is called. So `--help` needs no SDK, and a script that
runs `status` each minute pays only for that command.
"""

import atexit
import errno
import gc
import io
import signal
import sys
from pathlib import Path
from typing import NoReturn

import click

from bridge import SUPPORTED, __version__
from bridge.cli import (
    adopt,
    check,
    completion,
    config,
    database,
    deploy,
    evidence,
    guard,
    health,
    inventory,
    notify,
    plan,
    policy,
    render,
    requests,
    run,
    status,
    sync,
    wait,
)
from bridge.cli.help import CommandsByTask
from bridge.cli.init import command as init
from bridge.cli.output import say
from bridge.cli.shared import COMMON_OPTIONS
from bridge.errors import BridgeError, ConfigError, Exit
from bridge.model.reporting.events import Event
from bridge.runtime import logs


def _version_message() -> str:
    """Return the output of ``--version``. Scripts parse its first line, so that holds no more."""
    lines = ["vault-bridge, version %(version)s"]
    revision = Path(__file__).parents[1] / "revision.txt"  # written by hatch_build.py
    if revision.exists():
        lines.append(f"Revision           {revision.read_text().strip()}")
    return "\n".join([*lines, SUPPORTED])


@click.group(
    cls=CommandsByTask,
    context_settings={"help_option_names": ["-h", "--help"]},
    params=[*COMMON_OPTIONS],
)
@click.version_option(__version__, message=_version_message())
def cli() -> None:
    """Rotate Docker Swarm secrets from HashiCorp Vault or OpenBao.

    The options below may also follow the command's name.
    """


for _command in (
    init.init,
    deploy.deploy,
    run.run,
    guard.guard,
    sync.sync,
    plan.plan,
    status.status,
    inventory.list_command,
    wait.wait,
    requests.rollback,
    requests.pause,
    requests.resume,
    requests.retry,
    requests.rotate,
    requests.resync,
    requests.approve,
    adopt.adopt,
    requests.forget,
    check.check,
    health.health,
    policy.policy,
    notify.notify,
    render.render,
    config.config,
    database.database,
    evidence.evidence,
    completion.completion,
):
    cli.add_command(_command)


GC_THRESHOLDS = (20_000, 2, 2)


def main() -> NoReturn:
    """Run the command line, and turn every error into a message and an exit code."""
    # As PID 1 of a container, a process without a handler ignores SIGTERM.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # Imports allocate much and free little. With the defaults, garbage collection during imports
    # and at exit takes a fifth of a short command's time.
    gc.set_threshold(*GC_THRESHOLDS)
    atexit.register(gc.freeze)
    try:
        cli(standalone_mode=False)
    except BridgeError as error:
        # Each line of a ConfigError begins with a file and a line, where editors look for them.
        say(str(error) if isinstance(error, ConfigError) else f"Error: {error}", err=True)
        sys.exit(error.exit_code)
    except click.ClickException as error:
        error.show(buffer := io.StringIO())
        say(buffer.getvalue().removesuffix("\n"), err=True)
        sys.exit(Exit.USAGE)
    except click.Abort:
        sys.exit(Exit.UNEXPECTED)
    except Exception as error:  # noqa: BLE001 - a driver's error, whose text may hold anything
        if getattr(error, "errno", None) == errno.ENOSPC:
            say("Error: the disk to write to is full", err=True)
        else:
            logs.logger().error(Event.UNEXPECTED_ERROR, error=logs.describe_traceback(error))
        sys.exit(Exit.UNEXPECTED)
    finally:
        logs.discard_unwritable_output()
    sys.exit(Exit.DONE)
