"""Start the servers, then show rotations or open a shell on them."""

import os
import signal
import subprocess
import sys

import click
from rich.console import Console

from demo.dual_validity import SECRET as CREDENTIAL
from demo.dual_validity import DualValidity
from demo.narrator import Narrator
from demo.scene import CannotRun, Scene
from demo.story import Story
from demo.typo import SECRET as PASSWORD
from demo.typo import Typo
from tests.support.isolation import forget_host_settings
from tests.support.processes import DidNotStart
from tests.support.requirements import missing


@click.command()
@click.option("--shell", is_flag=True, help="Open a shell on the servers in place of the story.")
def main(*, shell: bool) -> None:
    """Show rotations, deploys and a rollback; exit with 0 only if the containers confirm each."""
    console = Console(highlight=False)
    own_swarm = bool(os.environ.get("DOCKER_HOST"))
    forget_host_settings(keep_docker=own_swarm)
    problems = missing(engine=not own_swarm, postgres=not own_swarm and not shell)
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
        code = _shell(scene, console) if shell else _story(scene, console, own_swarm=own_swarm)
    except KeyboardInterrupt:
        console.print("Stopped.")
        code = 1
    except (CannotRun, DidNotStart) as error:
        console.print(f"\n{error}", markup=False, soft_wrap=True)
        code = 2
    except TimeoutError:
        message = f"\nThe next step did not come in time.\n{scene.stack_states()}"
        console.print(message, markup=False, soft_wrap=True)
        code = 2
    finally:
        scene.close()
    sys.exit(code)


def _story(scene: Scene, console: Console, *, own_swarm: bool) -> int:
    narrator = Narrator(scene, console)
    with_database: dict[str, Typo | DualValidity] = {}
    if not own_swarm:  # the tasks that log in mount this machine's Python and the database's socket
        database = scene.start_database()
        with_database = {
            PASSWORD: Typo(scene, narrator, database),
            CREDENTIAL: DualValidity(scene, narrator, database),
        }
    scene.write_config({name: part.entry() for name, part in with_database.items()})
    story = Story(scene=scene, narrator=narrator, shown_secret=scene.secret)
    story.begin()
    results = [
        story.deploy("A deploy: the stack's file names the alias, and no version", 1),
        story.rotate(2),
    ]
    for part in with_database.values():
        part.start_service()
    results.append(story.deploy("The same file again: the rotation stays", 2))
    results.append(story.fail(3))
    for name, part in with_database.items():
        story.shown_secret = name
        results.append(part.rotate())
    if own_swarm:
        console.print("\nTo see a precheck and a database credential, run it without DOCKER_HOST.")

    if not all(results):
        console.print("\n[red]Not everything was as it should be.[/]")
        narrator.run("vault-bridge", "status")
        return 1
    console.print(
        "\nEvery task read every good value, the deploy kept it, and the bad value was rolled back."
        "\nThe demo now removes what it created. Next: docs/tutorial/first-rotation.md",
        soft_wrap=True,
    )
    return 0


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
