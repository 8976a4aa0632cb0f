"""Measures the memory of leader, standby and guard over many rotations, and counts failed logins.

Each service has a dynamic PostgreSQL credential of its own, and one task that logs in without a
retry. A rotation counts once the service has the new credential and the former one is revoked.
The configuration is that of ``init``, with waiting times cut to a second.
"""

import argparse
import sys
import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import ExitStack, closing
from functools import partial

from tests.bench.figures import Figure, print_table
from tests.bench.installation import Installation, cpu_seconds, private_mib
from tests.support.database import Database
from tests.support.lab import Lab
from tests.support.logins import HEALTH, LoginLoad
from tests.support.postgres import Postgres
from tests.support.processes import RunDirectory, Server, eventually
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

ROTATIONS = 1000
_WARM_UP = 0.3
"""The share of the rotations after which the control is measured."""

_SECRETS = tuple(f"db{number}" for number in range(5))
_ROTATE_ON = "rotate"
_LOGIN_PAUSE = 1.0
_TIMEOUT = 1800.0
_HEALTH = HEALTH | {"Retries": 300}
"""A task may take long to start on a busy machine."""


def _configure(installation: Installation) -> None:
    rotate_on = {"mount": installation.lab.mount, "path": _ROTATE_ON}
    with installation.editing() as document:
        document["rollout"].update(bake="1s", max_in_flight=len(_SECRETS))
        # The tasks' only writable mount has a file for each of them.
        services = map(installation.lab.name, _SECRETS)
        document["rollout"]["services"] = {name: {"restart": "safe"} for name in services}
        document["retain"] = {"min_age": "1s"}
        document["defaults"] = {"lease": {"grace": "1s", "rotate_on": rotate_on}}
    installation.grant()


def _valid_generations(lab: Lab) -> dict[str, bool]:
    """Return whether each generation that is not revoked is good, by its Docker secret's name."""
    specs = (secret["Spec"] for secret in lab.swarm.call("GET", "/secrets"))
    return {
        spec["Name"]: "vault-bridge.good" in spec["Labels"]
        for spec in specs
        if "_v" in spec["Name"] and "vault-bridge.ended" not in spec["Labels"]
    }


def _is_settled(lab: Lab, former: Collection[str]) -> bool:
    """Return whether each secret has one valid generation, which is good and not a former one."""
    valid = _valid_generations(lab)
    secrets = sorted(name.rpartition("_v")[0] for name in valid)
    has_one_each = secrets == sorted(map(lab.name, _SECRETS))
    return has_one_each and all(valid.values()) and valid.keys().isdisjoint(former)


def _print_problems(processes: Mapping[str, Server]) -> None:
    """Print the warnings, errors and last lines of the logs, which vanish with the run."""
    for name, process in processes.items():
        lines = process.log.read_text().splitlines()
        problems = [line for line in lines if '"level": "info"' not in line]
        title = f"the {name} has logged {len(problems)} problems:"
        print(title, *problems[-50:], "its log ends with:", *lines[-5:], sep="\n", file=sys.stderr)


def _rotate(
    lab: Lab, processes: Mapping[str, Server], rotations: int
) -> dict[int, dict[str, float]]:
    """Rotate all secrets in rounds; return each process's memory, by the count of rotations."""
    memory = {}
    for round_number in range(1, rotations // len(_SECRETS) + 1):
        former = _valid_generations(lab)
        lab.vault.write(lab.mount, _ROTATE_ON, round=round_number)
        eventually(partial(_is_settled, lab, former), _TIMEOUT)
        count = round_number * len(_SECRETS)
        memory[count] = {name: private_mib(process) for name, process in processes.items()}
        usage = (
            f"{name} {memory[count][name]:.1f} MiB, {cpu_seconds(process):.0f} CPU-s"
            for name, process in processes.items()
        )
        print(time.strftime("%X"), f"{count} rotations:", "; ".join(usage), file=sys.stderr)
    return memory


def _measure(installation: Installation, database: Database, rotations: int) -> Iterator[Figure]:
    lab = installation.lab
    processes = {"guard": installation.start_guard(), "leader": installation.start("run")}
    eventually(lambda: set(map(lab.name, _SECRETS)) <= lab.swarm.secret_names(), _TIMEOUT)
    processes["standby"] = installation.start("run")
    start_load = partial(
        LoginLoad,
        lab,
        database.postgres,
        database,
        pause=_LOGIN_PAUSE,
        healthcheck=False,
        Healthcheck=_HEALTH,
    )
    loads = [start_load(name, secret=lab.name(name), replicas=1) for name in _SECRETS]
    eventually(partial(_is_settled, lab, ()), _TIMEOUT)

    try:
        memory = _rotate(lab, processes, rotations)
    finally:
        _print_problems(processes)
    last = max(memory)
    control = min(count for count in memory if count >= _WARM_UP * last)
    for name in processes:
        yield Figure(
            what=f"the {name}'s memory after {last} rotations",
            ours=memory[last][name],
            unit="MiB",
            limit=1.03,
            control=f"after {control}",
            theirs=memory[control][name],
        )
    logins = [login for load in loads for login in load.logins()]
    failed = [login for login in logins if login.kind != "ok"]
    for login in failed:
        print(login, file=sys.stderr)
    yield Figure(what=f"failed logins of {len(logins)}", ours=len(failed), unit="", limit=0)
    assert sum(len(load.users_seen()) for load in loads) >= last + len(_SECRETS)
    assert len(database.users()) == len(_SECRETS)


def all_figures(rotations: int = ROTATIONS) -> Iterator[Figure]:
    """Measure on private servers."""
    with ExitStack() as stack:
        folder = stack.enter_context(closing(RunDirectory())).path
        swarm = stack.enter_context(closing(PrivateSwarm(folder / "swarm")))
        vault = stack.enter_context(closing(VaultServer(folder / "vault")))
        vault.start()
        postgres = stack.enter_context(closing(Postgres(folder / "postgres")))
        postgres.start()
        (folder / "lab").mkdir()
        lab = stack.enter_context(closing(Lab(folder / "lab", swarm, vault)))
        database = Database(vault, postgres, lab.prefix)
        options = ["--database-mount", database.mount]
        for name in _SECRETS:
            database.role(name)
            options += ["--database", f"{lab.name(name)}={name}"]
        vault.write(lab.mount, _ROTATE_ON, round=0)
        installation = stack.enter_context(closing(Installation(lab, *options)))
        _configure(installation)
        yield from _measure(installation, database, rotations)


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rotations", type=int, default=ROTATIONS)
    print_table(all_figures(parser.parse_args().rotations))


if __name__ == "__main__":
    main()
