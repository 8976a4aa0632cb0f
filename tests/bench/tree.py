"""Measures the first mirroring of a large tree and a rotation in it, in the stack with its limits.

Each path has ten fields, and each field becomes a Docker secret with an alias. The bridge has the
default ``max_rps``, writes the status to Vault, and learns of writes by a trigger.

1. A service has a field of the tree's last path before the stack starts. That field is rotated once
   while the other paths are mirrored, and once while their aliases are created.
2. When all exist, five more services take 50 fields of different paths, and those are rotated.
"""

import argparse
import json
import re
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from itertools import batched
from pathlib import Path

from bridge.model.text.times import parse_seconds
from tests.bench.figures import Figure, print_table
from tests.support.certificates import Authority
from tests.support.images import import_bridge
from tests.support.lab import Lab
from tests.support.processes import RunDirectory, eventually
from tests.support.relay import Relay
from tests.support.stack import BridgeStack
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

SIZES = (50, 500)
FIELDS = tuple(f"F{number}" for number in range(10))
ROTATED = 50
MEMORY_GOAL = 200.0

_IMAGE = "vault-swarm-bridge:local"
_TIMEOUT = 3600.0


@dataclass(frozen=True, kw_only=True, slots=True)
class Result:
    """The seconds that each step took with one size, and each process's peak memory in MiB."""

    mirroring: float
    urgent: float
    rotation: float
    memory: Mapping[str, float]


class LargeTree:
    """A tree in Vault, and the services that use its fields.

    Attributes:
        each_minute: Called during long waits.
    """

    def __init__(self, lab: Lab, size: int) -> None:
        self._lab = lab
        self._paths = [f"app{number:05d}" for number in range(size)]
        self._values: dict[str, dict[str, str]] = {}
        self.each_minute: Callable[[], object] = lambda: None

    def configure(self, *, files_all: bool) -> None:
        """Set the tree; without ``files_all``, each field gets a tree of its own."""
        lab = self._lab
        tree = {"kv": {"mount": lab.mount, "prefix": "apps"}, "alias": True, "mirror": "always"}
        tree["max_secrets"] = len(self._paths)
        trees = [tree | {"name": lab.name("{path}"), "files": "all"}]
        if not files_all:
            trees = [tree | {"name": self._alias("{path}", f), "field": f} for f in FIELDS]
        trigger = {"mount": lab.mount, "path": "trigger"}
        lab.settings(trees=trees, poll={"trigger": trigger}, rollout={"bake": "2s"}, retain={})

    def prepare(self) -> None:
        """Give a service a field of the last path, and only then write the other paths."""
        lab, last = self._lab, self._paths[-1]
        self._write(last, FIELDS)
        lab.sync()
        lab.service("urgent", replicas=1, secrets=[(self._alias(last, FIELDS[0]), "value")])
        lab.sync()
        with ThreadPoolExecutor(8) as pool:  # Vault's storage commits concurrent writes together
            list(pool.map(lambda path: self._write(path, FIELDS), self._paths[:-1]))

    def follow_mirroring(self, began: float) -> tuple[float, float]:
        """Return the seconds until all aliases exist, and those of the slower urgent rotation."""
        early = self._paths[len(self._paths) // 10]
        urgent = []
        for name in (f"{self._alias(early, FIELDS[0])}_v1", self._alias(early, FIELDS[0])):
            self._wait_until(lambda name=name: self._secret(name), name)
            urgent.append(self._rotate_urgently())
        aliases = {self._alias(path, field) for path in self._paths[:-1] for field in FIELDS}
        self._wait_until(lambda: self._secret(max(aliases)), "the last alias")
        self._wait_until(lambda: aliases <= self._lab.swarm.secret_names(), "all aliases", 5.0)
        listed = self._lab.swarm.call("GET", "/secrets")
        created = [raw["CreatedAt"] for raw in listed if raw["Spec"]["Name"] in aliases]
        return max(map(parse_seconds, created)) - began, max(urgent)

    def _rotate_urgently(self) -> float:
        """Return the seconds from a write until the service's spec has the new version."""
        path, service = self._paths[-1], self._lab.name("urgent")
        version = f"{self._alias(path, FIELDS[0])}_v{self._write(path, FIELDS[:1])}"
        began = time.time()
        self._announce([path])
        self._wait_until(lambda: self._lab.swarm.references(service)["value"] == version, version)
        seconds = time.time() - began
        _say(f"an urgent rotation took {seconds:.1f} s")
        return seconds

    def rotate(self) -> float:
        """Return the seconds from the writes until the tasks and aliases have the new values."""
        lab = self._lab
        fields = [(path, field) for field in FIELDS for path in self._paths[:-1]][:ROTATED]
        for number, batch in enumerate(batched(fields, 10, strict=False)):
            files = [(self._alias(path, field), f"{path}.{field}") for path, field in batch]
            lab.service(f"web{number}", replicas=1, secrets=files)
            lab.swarm.wait_running(lab.name(f"web{number}"), 1)
        former = {self._alias(*each): self._secret(self._alias(*each)) for each in fields}

        began = time.time()
        paths = sorted({path for path, _ in fields})
        for path in paths:
            self._write(path, [field for of_path, field in fields if of_path == path])
        self._announce(paths)
        for alias, before in former.items():
            self._wait_until(
                lambda a=alias, b=before: self._secret(a) not in ("", b), f"a new {alias}"
            )
        seconds = time.time() - began

        for index, (path, field) in enumerate(fields):
            contents = lab.swarm.read(lab.name(f"web{index // 10}"), f"{path}.{field}")
            assert contents == [self._values[path][field]], f"no task has the new {path}.{field}"
        return seconds

    def _wait_until(self, is_done: Callable[[], object], subject: str, pause: float = 0.25) -> None:
        began = called = time.monotonic()
        while not is_done():
            now = time.monotonic()
            if now > began + _TIMEOUT:
                raise TimeoutError(f"{subject} did not come")
            if now > called + 60:
                called = now
                self.each_minute()
            time.sleep(pause)

    def _alias(self, path: str, field: str) -> str:
        return self._lab.name(f"{path}_{field}")

    def _secret(self, name: str) -> str:
        """Return the id of a Docker secret, or nothing, without a list of all."""
        listed = self._lab.swarm.call("GET", "/secrets", filters=f'{{"names":["{name}"]}}')
        return listed[0]["ID"] if listed else ""

    def _write(self, path: str, fields: Sequence[str]) -> int:
        values = self._values.setdefault(path, {})
        values.update((field, self._lab.canary()) for field in fields)
        return self._lab.vault.write(self._lab.mount, f"apps/{path}", **values)

    def _announce(self, paths: Sequence[str]) -> None:
        names = [f"{self._lab.mount}/apps/{path}" for path in paths]
        self._lab.vault.write(self._lab.mount, "trigger", paths=names)


def _say(text: str) -> None:
    print(time.strftime("%X"), text, file=sys.stderr, flush=True)


def _deploy(lab: Lab, swarm: PrivateSwarm, ca: str, *, status: bool) -> BridgeStack:
    stack = BridgeStack(lab, swarm, bridge=_IMAGE, ca=ca)
    vault = lab.vault_settings()
    del vault["max_rps"]
    if status:
        vault["status"] = {"mount": lab.mount, "prefix": "bridge-status"}
    lab.settings(vault=vault)
    lab.vault.policy(lab.name("policy"), lab.cli("policy"))
    stack.deploy(shorter=())
    return stack


def _peak_memory(stack: BridgeStack, swarm: PrivateSwarm) -> dict[str, float]:
    """Return the most MiB that each process had resident, with its mapped files.

    It fails if a task was replaced, as after it has exceeded its limit.
    """
    services = json.dumps({"service": [f"{stack.name}_proxy", stack.bridge]})
    tasks = swarm.call("GET", "/tasks", filters=services)
    assert len(tasks) == 3, [task["Status"] for task in tasks]
    peaks = []
    for container in (*stack.containers("proxy"), *stack.containers("bridge")):
        status = Path(f"/proc/{swarm.namespace}/root/proc/{container['State']['Pid']}/status")
        peaks.append(int(re.findall(r"VmHWM:\s*(\d+)", status.read_text())[0]) / 1024)
    guard, *bridges = peaks
    memory = {"guard": guard, "leader": max(bridges), "standby": min(bridges)}
    _say(", ".join(f"the {name} has had {peak:.0f} MiB" for name, peak in memory.items()))
    return memory


def measure(size: int, *, files_all: bool = True) -> Result:
    """Measure a tree of ``size`` paths, on servers of its own."""
    with ExitStack() as exits:
        folder = exits.enter_context(closing(RunDirectory())).path
        swarm = exits.enter_context(closing(PrivateSwarm(folder / "swarm")))
        authority = Authority(folder / "ca")
        tls = (*authority.issue("vault", PrivateSwarm.ADDRESS), authority.file)
        vault = exits.enter_context(closing(VaultServer(folder / "vault", tls)))
        vault.start()
        port = int(vault.address.rpartition(":")[2])
        exits.enter_context(closing(Relay(swarm.namespace, PrivateSwarm.ADDRESS, port)))
        import_bridge(swarm, _IMAGE)

        lab = Lab(folder, swarm, vault)  # never closed: its servers go as a whole
        tree = LargeTree(lab, size)
        tree.configure(files_all=files_all)
        login = {"method": "token", "token_file": str(lab.token_file)}
        lab.settings(vault={"address": vault.address, "ca_file": str(tls[2]), "auth": login})
        tree.prepare()
        stack = _deploy(lab, swarm, authority.file.read_text(), status=files_all)
        eventually(lambda: len(stack.containers()) == 2 and bool(stack.containers("proxy")))
        tree.each_minute = partial(_peak_memory, stack, swarm)
        starts = (c["State"]["StartedAt"] for c in stack.containers("bridge"))
        mirroring, urgent = tree.follow_mirroring(began=min(map(parse_seconds, starts)))
        _say(f"all of {size} paths exist after {mirroring:.0f} s")
        rotation = tree.rotate()

        memory = _peak_memory(stack, swarm)
        logs = stack.logs()
        assert "guard_refused" not in logs
        assert "unexpected_error" not in logs
    return Result(mirroring=mirroring, urgent=urgent, rotation=rotation, memory=memory)


def all_figures(sizes: Sequence[int] = SIZES, *, files_all: bool = True) -> Iterator[Figure]:
    """Measure a small tree as the control, and then a large one."""
    small, large = sizes
    control, result = (measure(size, files_all=files_all) for size in sizes)
    steps = (
        ("until all exist", result.mirroring, control.mirroring, 1.2 * large / small),
        ("an urgent rotation meanwhile", result.urgent, control.urgent, 3.0),
        (f"{ROTATED} fields rotated", result.rotation, control.rotation, 3.0),
    )
    for step, ours, theirs, limit in steps:
        what = f"{step}, {large} paths"
        yield Figure(
            what=what, ours=ours, unit="s", limit=limit, control=f"with {small}", theirs=theirs
        )
    for size, measured in ((small, control), (large, result)):
        for name, peak in measured.memory.items():
            what = f"the {name}'s peak memory, {size} paths"
            yield Figure(what=what, ours=peak, unit="MiB", limit=MEMORY_GOAL)


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sizes", type=int, nargs=2, default=SIZES, metavar="PATHS")
    parser.add_argument(
        "--tree-for-each-field", action="store_true", help="instead of `files: all`; no status"
    )
    given = parser.parse_args()
    print_table(all_figures(given.sizes, files_all=not given.tree_for_each_field))


if __name__ == "__main__":
    main()
