"""Start the servers, then show three rotations or open a shell on them."""

from __future__ import annotations

import os
import signal
import subprocess
import sys

import click
from rich.console import Console

from demo.scene import CannotRun, Scene
from demo.story import Story
from tests.support.isolation import forget_host_settings
from tests.support.processes import DidNotStart
from tests.support.requirements import missing

ROTATIONS = 3


@click.command()
@click.option("--shell", is_flag=True, help="Open a shell on the servers in place of the story.")
def main(*, shell: bool) -> None:
    """Show rotations, deploys and a rollback; exit with 0 only if the containers confirm each."""
    console = Console(highlight=False)
    own_swarm = bool(os.environ.get("DOCKER_HOST"))
    forget_host_settings(keep_docker=own_swarm)
    problems = missing(engine=not own_swarm)
    if problems:
        console.print("The demo's servers cannot run here yet:")
        for problem in problems:
            console.print(f"  - {problem}")
        sys.exit(2)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    scene = Scene(console)
    try:
        scene.set_up()
        if shell and not missing(engine=False, postgres=True):
            scene.start_database()
        code = _shell(scene, console) if shell else _story(scene, console)
    except KeyboardInterrupt:
        console.print("Stopped.")
        code = 1
    except (CannotRun, DidNotStart) as error:
        console.print(f"\n{error}", markup=False, soft_wrap=True)
        code = 2
    finally:
        scene.close()
    sys.exit(code)


def _story(scene: Scene, console: Console) -> int:
    scene.write_config()
    story = Story(scene=scene, console=console)
    story.deploy("A deploy: the stack's file names the alias, and no version", 1, restarts=True)
    for number in range(1, ROTATIONS + 1):
        story.rotate(number)
    story.deploy("The same file again: the rotations stay", ROTATIONS + 1, restarts=True)
    story.deploy("And once more: nothing restarts", ROTATIONS + 1, restarts=False)
    story.fail(ROTATIONS + 2)
    story.close()
    return 0 if story.complete else 1


def _shell(scene: Scene, console: Console) -> int:
    console.print(
        "`vault`, `docker`, `psql` and `vault-bridge` use these servers until you `exit`."
    )
    # Ctrl-C belongs to the shell's commands. With SIG_IGN they would ignore it too.
    signal.signal(signal.SIGINT, lambda *_: None)
    shell = os.environ.get("SHELL", "/bin/sh")
    subprocess.run([shell], cwd=scene.folder, env=scene.environ(), check=False)
    return 0


if __name__ == "__main__":
    main()
