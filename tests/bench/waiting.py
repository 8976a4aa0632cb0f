"""Measures how soon ``wait`` exits, after the bake or at once, on real servers."""

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial
from itertools import chain
from pathlib import Path
from statistics import median

from bridge.model.configuration.desired import Rollout
from bridge.model.text.times import parse_seconds
from tests.bench.figures import ROOT, Figure, print_table
from tests.bench.subject import Subject, vault_as_init_writes
from tests.support.lab import BridgeProcess, Lab
from tests.support.processes import WAIT_TIMEOUT, RunDirectory
from tests.support.requirements import vault_binary
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

BAKE = Rollout().bake
ROTATIONS = 3
REPLICAS = 2
UPDATE = {"Monitor": 5_000_000_000}  # Docker's default
GOALS = ("running", "unused")
RUNS = 9


def wait(lab: Lab, path: str, until: str = "running") -> float:
    """Run ``wait`` as a process of its own; return when it exited with 0, by the wall clock."""
    flags = ["--until", until, "--assume-tested"] if until == "unused" else []
    subprocess.run(
        [sys.executable, "-m", "bridge", "wait", f"{lab.mount}/{path}", *flags],
        env=lab.environ(VAULT_ADDR=lab.vault.address, VAULT_TOKEN=lab.vault.token),
        check=True,
        capture_output=True,
        timeout=WAIT_TIMEOUT,
    )
    return time.time()


def _rotate(lab: Lab, name: str, bake: float) -> tuple[float, list[float]]:
    """Return when the bake ended, and when ``wait`` exited for each of ``GOALS``."""
    lab.rotate(name)
    with ThreadPoolExecutor() as pool:
        exits = list(pool.map(partial(wait, lab, name), GOALS))
    tasks = lab.swarm.tasks(lab.name(name))
    return max(parse_seconds(task["Status"]["Timestamp"]) for task in tasks) + bake, exits


def _print_steps(bridge: BridgeProcess, baked: float, exits: list[float]) -> None:
    steps = [(parse_seconds(line["timestamp"]), line["event"]) for line in bridge.lines()]
    steps += [(at, f"exit of --until {goal}") for at, goal in zip(exits, GOALS, strict=True)]
    recent = (f"{at - baked:+.2f} s {event}" for at, event in sorted(steps) if at > baked - 5)
    print(f"  {', '.join(recent)}", file=sys.stderr, flush=True)


def _delays(
    lab: Lab, subject: Subject, rotations: int, bake: float, *, trigger: bool
) -> Iterator[list[float]]:
    """Yield the seconds after the bake. Each rotation has a service that still names the alias."""
    names = [f"db{number}" for number in range(rotations)]
    for name in names:
        lab.rotate(name)
        lab.secret(name, {}, alias=True)
    lab.sync()
    for name in names:
        lab.service(
            name,
            replicas=REPLICAS,
            secrets=[(lab.name(name), "db")],
            update=UPDATE,
            Healthcheck={"Test": ["NONE"]},
        )
        lab.secret(name, {name: {"target": "db"}}, alias=True)
    poll = (
        {"trigger": {"mount": lab.mount, "path": "bridge-trigger"}}
        if trigger
        else {"at_rest": "1s"}
    )
    rollout = {"bake": f"{bake:g}s"}
    lab.settings(vault=vault_as_init_writes(lab), poll=poll, rollout=rollout, retain={})
    with subject.running(lab) as bridge:
        for name in names:
            bridge.wait_for("good", docker_secret=lab.name(f"{name}_v1"))
        for name in names:
            baked, exits = _rotate(lab, name, bake)
            _print_steps(bridge, baked, exits)
            yield [at - baked for at in exits]


@contextmanager
def _lab() -> Iterator[Lab]:
    with (
        closing(RunDirectory()) as directory,
        closing(PrivateSwarm(directory.path / "swarm")) as swarm,
        closing(VaultServer(directory.path / "vault")) as vault,
    ):
        vault.start()
        with closing(Lab(directory.path, swarm, vault)) as lab:
            yield lab


def _seconds(command: Sequence[str], environ: dict[str, str]) -> tuple[float, float]:
    """Return the duration and the processor time of a command."""
    began = time.monotonic()
    quiet = subprocess.DEVNULL
    with subprocess.Popen(command, env=environ, stdout=quiet, stderr=quiet) as process:
        _, status, used = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    assert process.returncode == 0, command
    return time.monotonic() - began, used.ru_utime + used.ru_stime


def finished(subject: Subject | None = None) -> Iterator[Figure]:
    """Measure ``wait`` for a rotation that is over, in turns with ``vault kv get``."""
    subject = subject or Subject()
    with _lab() as lab:
        lab.service("api", replicas=1)
        lab.secret("db", {"api": {}}, alias=True)
        lab.rotate("db")
        lab.settings(vault=vault_as_init_writes(lab))
        environ = lab.environ(VAULT_ADDR=lab.vault.address, VAULT_TOKEN=lab.vault.token)
        environ["PYTHONPATH"] = str(subject.tree.resolve())
        ours = [sys.executable, "-P", "-m", "bridge", "wait", f"{lab.mount}/db"]
        theirs = [str(vault_binary()), "kv", "get", f"{lab.mount}/db"]
        with subject.running(lab) as bridge:
            bridge.wait_for("good")
            runs = [(_seconds(ours, environ), _seconds(theirs, environ)) for _ in range(RUNS)]
    for index, unit in enumerate(("s", "CPU-s")):
        yield Figure(
            what="`wait` on a finished rotation",
            ours=median(run[0][index] for run in runs),
            unit=unit,
            limit=3.0,
            control="`vault kv get`",
            theirs=median(run[1][index] for run in runs),
        )


def all_figures() -> Iterator[Figure]:
    yield from after_the_bake()
    yield from finished()


def after_the_bake(
    rotations: int = ROTATIONS,
    bake: float = BAKE,
    subject: Subject | None = None,
    *,
    trigger: bool = False,
) -> Iterator[Figure]:
    """Measure from the moment at which the last task has run for ``bake`` seconds."""
    with _lab() as lab:
        delays = list(_delays(lab, subject or Subject(), rotations, bake, trigger=trigger))
    for goal, seconds in zip(GOALS, zip(*delays, strict=True), strict=True):
        yield Figure(
            what=f"end of the bake to exit of `wait --until {goal}`",
            ours=median(seconds),
            unit="s",
            limit=0.1,
            control="the default bake",
            theirs=BAKE,
        )


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("only", nargs="?", choices=("bake", "finished"))
    parser.add_argument("--rotations", type=int, default=ROTATIONS)
    parser.add_argument("--bake", type=float, default=BAKE, help="in seconds; at least 5")
    parser.add_argument("--trigger", action="store_true", help="set `poll.trigger`")
    parser.add_argument("--tree", type=Path, default=ROOT, help="another checkout to measure")
    given = parser.parse_args()
    subject = Subject(given.tree)
    measures = {
        "bake": after_the_bake(given.rotations, given.bake, subject, trigger=given.trigger),
        "finished": finished(subject),
    }
    print_table(measures[given.only] if given.only else chain(*measures.values()))


if __name__ == "__main__":
    main()
