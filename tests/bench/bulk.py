"""Measures how the cost of rotations depends on the size of the swarm, on real servers.

Each secret has an alias and a service that names it, and the status is written to Vault, as in the
configuration that `init` writes. Only the first service has a task. The bake is short, and ten
services roll at a time, since 1,000 would take most of an hour one by one. One bridge serves all
measurements of a size; details go to stderr.
"""

import argparse
import sys
import time
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing, contextmanager
from dataclasses import dataclass, field
from itertools import pairwise
from statistics import median

from bridge.model.text.times import parse_seconds
from bridge.observe.swarm.cache import FULL_READ_INTERVAL
from bridge.observe.vault.schedule import LONGEST_PERIOD
from tests.bench.figures import Figure, print_table
from tests.bench.subject import CountingSocket, Subject, Usage, vault_as_init_writes
from tests.support.lab import BridgeProcess, Json, Lab
from tests.support.processes import RunDirectory, eventually
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

MEASURES = ("memory", "after", "one", "rate", "all")

_MINUTE = 60.0
_FULL_READ = 3.0
"""Seconds within which a full read and the work that follows from it are over."""

_QUIET = 5.0
"""Seconds without a log line after which a bridge counts as finished."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Options:
    """The command line's options; see ``main``.

    Attributes:
        running: How many services have a task.
        shared: Whether all services take one further secret.
    """

    measures: Collection[str] = MEASURES
    sizes: tuple[int, int] = (100, 1000)
    subject: Subject = field(default_factory=Subject)
    bake: float = 2.0
    max_in_flight: int = 10
    rotations: int = 3
    one_folder: bool = False
    timeout: float = 3600.0
    rate_for: float = 60.0
    running: int = 1
    shared: bool = False


class _Scene:
    """A running bridge with ``size`` secrets and as many services."""

    def __init__(
        self, lab: Lab, bridge: BridgeProcess, engine: CountingSocket, size: int, options: Options
    ) -> None:
        self._lab, self._bridge, self._engine = lab, bridge, engine
        self._size, self._options = size, options
        self.usage = Usage(bridge.process.pid, engine)
        self._first_version = 1

    def say(self, text: str) -> None:
        print(f"  {self._size}: {text}", file=sys.stderr, flush=True)

    def settle(self) -> None:
        """Wait until the first versions are proved, and the status in Vault is whole."""
        began = time.time()
        self._wait_for("good", docker_secret=self._lab.name("s0_v1"))
        self._wait_for_status()
        self._wait_for_quiet(_QUIET)
        self.say(f"at rest {time.time() - began:.0f} s after the start")

    def minute(self, name: str) -> tuple[float, float]:
        """Return the CPU-seconds of a minute, and those of a second outside full reads.

        The periodic full read may be a little late. The period is then longer, and scaled down.
        """
        with self._profile(name):
            start = time.time()
            time.sleep(_MINUTE)
            eventually(lambda: self._engine.full_reads[-1] > start)
            time.sleep(max(0.0, self._engine.full_reads[-1] + _FULL_READ - time.time()))
            end = time.time()
        reads = [at for at in self._engine.full_reads if start - _FULL_READ < at < end]
        slices = pairwise(start + tenth / 10 for tenth in range(int(10 * (end - start))))
        calm = [
            self.usage.cpu(first, last) / (last - first)
            for first, last in slices
            if not any(at - 1 < first < at + _FULL_READ for at in reads)
        ]
        cpu = self.usage.cpu(start, end) * _MINUTE / (end - start)
        self.say(f"{name}: {cpu:.2f} CPU-s in a minute, {len(reads)} full reads")
        return cpu, sum(calm) / max(1, len(calm))

    def rotate_one(self) -> tuple[float, float]:
        """Rotate the secret whose service has a task; return the start and the end."""
        self._first_version += 1
        version, former = (self._lab.name(f"s0_v{self._first_version - back}") for back in (0, 1))
        start = time.time()
        self._lab.rotate(_path(0, self._options))
        self._wait_for("alias_switched", docker_secret=version)
        self._wait_for("unused", docker_secret=former)
        time.sleep(2)  # for the status in Vault
        return start, time.time()

    def cost_of_one(self, polling: float) -> float:
        """Return the median CPU-seconds of a rotation, beyond ``polling`` for each second.

        A rotation ends with a full read of its own, which puts off the periodic one.
        """
        costs: list[float] = []
        with self._profile("one"):
            for _ in range(2 * self._options.rotations):
                start, end = self.rotate_one()
                reads = [(a, b) for a, b in pairwise(self._engine.full_reads) if start < b < end]
                cpu = self.usage.cpu(start, end)
                has_periodic = any(
                    later - earlier > FULL_READ_INTERVAL - 1 for earlier, later in reads
                )
                self.say(
                    f"one: {cpu:.2f} CPU-s in {end - start:.0f} s, of which polling is"
                    f" {polling * (end - start):.2f}; {self.usage.megabytes(start, end):.2f} MB,"
                    f" {len(reads)} full reads{', one periodic: left out' * has_periodic}"
                )
                if not has_periodic:
                    costs.append(cpu - polling * (end - start))
                if len(costs) == self._options.rotations:
                    break
        return median(costs)

    def rotate_all(self, *, to_the_end: bool) -> dict[str, float]:
        """Return the rate of the first updates and, at the end, the costs for each service."""
        earlier = len(self._bridge.lines())
        switched = len(self._bridge.lines("alias_switched"))
        with self._profile("all"):
            start = time.time()
            _write_all(self._lab, self._size, self._options)
            self.say(f"all: written in {time.time() - start:.1f} s")
            rate = self._updates_a_minute(earlier, start)
            if not to_the_end:
                return {"rate": rate}
            while len(self._bridge.lines("alias_switched")) < switched + self._size:
                if time.time() > start + self._options.timeout:
                    raise TimeoutError("the rotations are not over")
                time.sleep(_QUIET)
                self._say_progress(earlier, start)
            self._wait_for_quiet(_QUIET)
            self._wait_for_status()
            end = time.time()
            self._say_progress(earlier, start)
        return {
            "rate": rate,
            "cpu": self.usage.cpu(start, end) / self._size,
            "bytes": self.usage.megabytes(start, end) / self._size,
            "first": self._update_times(earlier)[0] - start,
        }

    def _updates_a_minute(self, earlier: int, start: float) -> float:
        """Count from the first update, until the last one or for ``rate_for`` seconds."""
        eventually(lambda: bool(self._update_times(earlier)), self._options.timeout)
        first = self._update_times(earlier)[0]
        end = first + self._options.rate_for
        while time.time() < end and len(self._update_times(earlier)) < self._size:
            time.sleep(_QUIET)
            self._say_progress(earlier, start)
        times = [at for at in self._update_times(earlier) if at <= end]
        if len(times) >= self._size:
            end = times[-1]
        return len(times) * _MINUTE / (end - first)

    def _update_times(self, earlier: int) -> list[float]:
        lines = self._bridge.lines()[earlier:]
        return [
            parse_seconds(line["timestamp"]) for line in lines if line.get("event") == "rolling"
        ]

    def _say_progress(self, earlier: int, start: float) -> None:
        events = [line.get("event") for line in self._bridge.lines()[earlier:]]
        counts = (f"{events.count(e)} {e}" for e in ("mirrored", "rolling", "alias_switched"))
        now = time.time()
        self.say(
            f"all: {now - start:.0f} s, {', '.join(counts)}; {self.usage.cpu(start, now):.1f}"
            f" CPU-s, {self.usage.megabytes(start, now):.1f} MB,"
            f" {sum(at > start for at in self._engine.full_reads)} full reads,"
            f" outdated in Vault: {self._heartbeat().get('outdated')}"
        )

    def _profile(self, name: str) -> AbstractContextManager[None]:
        return self._options.subject.profile(self._bridge, f"{name}-{self._size}")

    def _wait_for(self, event: str, **fields: str) -> None:
        self._bridge.wait_for(event, self._options.timeout, **fields)

    def _heartbeat(self) -> Json:
        path = f"{self._lab.mount}/data/bridge-status/{self._lab.name('bridge')}/bridge"
        try:
            return dict(self._lab.vault.get(path)["data"])
        except OSError:  # it is not written yet
            return {}

    def _wait_for_status(self) -> None:
        def is_whole() -> bool:
            heartbeat = self._heartbeat()
            return bool(heartbeat.get("pages")) and not heartbeat["outdated"]

        eventually(is_whole, self._options.timeout)

    def _wait_for_quiet(self, seconds: float) -> None:
        count = -1
        while count < len(self._bridge.lines()):
            count = len(self._bridge.lines())
            time.sleep(seconds)


def _path(number: int, options: Options) -> str:
    return f"apps/app{number}" if options.one_folder else f"app{number}/db"


def _write_all(lab: Lab, size: int, options: Options) -> None:
    with ThreadPoolExecutor(8) as pool:  # Vault's storage commits concurrent writes together
        list(pool.map(lab.rotate, (_path(number, options) for number in range(size))))


def _create_services(lab: Lab, size: int, options: Options) -> None:
    """Create the first service, and copies of it; ``Lab.service`` lists all secrets."""
    shared = [(lab.name("ca"), "ca")] if options.shared else []
    lab.service("web0", replicas=1, secrets=[(lab.name("s0"), "db"), *shared])
    lab.swarm.wait_running(lab.name("web0"), 1)
    ids = {raw["Spec"]["Name"]: raw["ID"] for raw in lab.swarm.call("GET", "/secrets")}
    spec = lab.swarm.service(lab.name("web0"))["Spec"]
    reference = spec["TaskTemplate"]["ContainerSpec"]["Secrets"][0]
    for number in range(1, size):
        spec["Mode"] = {"Replicated": {"Replicas": int(number < options.running)}}
        alias = lab.name(f"s{number}")
        reference.update({"SecretID": ids[alias], "SecretName": alias})
        lab.swarm.call("POST", "/services/create", {**spec, "Name": lab.name(f"web{number}")})


def _configure(lab: Lab, size: int, options: Options, *, services: bool) -> None:
    for number in range(size):
        users = {f"web{number}": {"target": "db"}} if services else {}
        lab.secret(f"s{number}", users, kv={"path": _path(number, options)}, alias=True)
    if options.shared:
        users = {f"web{number}": {"target": "ca"} for number in range(size) if services}
        lab.secret("ca", users, alias=True)


@contextmanager
def _scene(size: int, options: Options) -> Iterator[_Scene]:
    with (
        closing(RunDirectory()) as directory,
        closing(PrivateSwarm(directory.path / "swarm")) as swarm,
        closing(VaultServer(directory.path / "vault")) as vault,
        closing(CountingSocket(swarm.host, directory.path / "counted.sock")) as engine,
    ):
        began = time.time()
        vault.start()
        lab = Lab(directory.path, swarm, vault)  # never closed: its servers go as a whole
        _write_all(lab, size, options)
        lab.rotate("ca")
        _configure(lab, size, options, services=False)
        lab.settings(poll={"at_rest": "1s"})
        lab.sync(options.timeout)
        _create_services(lab, size, options)
        _configure(lab, size, options, services=True)
        lab.docker_host = engine.address
        rollout = {
            "bake": f"{options.bake:g}s",
            "max_in_flight": options.max_in_flight,
            "start_with_one": False,
        }
        lab.settings(vault=vault_as_init_writes(lab), rollout=rollout, retain={})
        with options.subject.running(lab) as bridge:
            scene = _Scene(lab, bridge, engine, size, options)
            scene.say(f"set up in {time.time() - began:.0f} s")
            scene.settle()
            yield scene


def measure(size: int, options: Options, measures: Collection[str]) -> dict[str, float]:
    """Return the results of some of the ``MEASURES``, on servers of their own."""
    results: dict[str, float] = {}
    with _scene(size, options) as scene:
        if {"memory", "after", "one"} & {*measures}:
            results["idle"], polling = scene.minute("idle")
            results["memory"] = scene.usage.memory()
        if {"after", "one"} & {*measures}:
            scene.rotate_one()  # it waits for a slow poll, and takes the service off the alias
        if "one" in measures:
            results["one"] = scene.cost_of_one(polling)
        if "after" in measures:
            results["after"], _ = scene.minute("after")
        if {"rate", "all"} & {*measures}:
            results |= scene.rotate_all(to_the_end="all" in measures)
        scene.say(f"memory {scene.usage.memory():.0f} MiB, peak {scene.usage.memory('VmHWM'):.0f}")
    return results


_RATIOS = (
    ("one", "one rotation", "CPU-s"),
    ("cpu", "all at once, for each service", "CPU-s"),
    ("bytes", "all at once, read for each service", "MB"),
)


def all_figures(options: Options | None = None) -> Iterator[Figure]:
    """Measure the larger size, and the smaller one where it is the control."""
    options = options or Options()
    small, large = options.sizes
    compared = {"one", "rate", "all"} & {*options.measures}
    control = measure(small, options, compared) if compared else {}
    results = measure(large, options, options.measures)
    for key, what, unit in _RATIOS:
        if key in results:
            yield Figure(
                what=f"{what}, {large} secrets",
                ours=results[key],
                unit=unit,
                limit=2.0,
                control=f"with {small}",
                theirs=control[key],
            )
    if "rate" in results:
        yield Figure(
            what=f"all at once, services updated, {large} secrets",
            ours=results["rate"],
            unit="/min",
            limit=0.8,
            at_least=True,
            control=f"with {small}",
            theirs=control["rate"],
        )
    if "first" in results:
        # It includes the writes to Vault, which take longer the more there are.
        what = f"all at once, until the first update, {large} secrets"
        yield Figure(what=what, ours=results["first"], unit="s", limit=LONGEST_PERIOD)
    if "after" in options.measures:
        yield Figure(
            what=f"the minute after a rotation, {large} secrets",
            ours=results["after"],
            unit="CPU-s",
            limit=1.3,
            control="an idle minute",
            theirs=results["idle"],
        )
    if "memory" in options.measures:
        yield Figure(
            what=f"resident memory, {large} secrets", ours=results["memory"], unit="MiB", limit=111
        )


def main() -> None:
    """Measure, and print the table."""
    usual = Options()
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("measures", nargs="*", help=f"of {', '.join(MEASURES)}; default: each")
    parser.add_argument("--sizes", type=int, nargs=2, default=usual.sizes, metavar="N")
    parser.add_argument("--bake", type=float, default=usual.bake, help="in seconds")
    parser.add_argument("--max-in-flight", type=int, default=usual.max_in_flight)
    parser.add_argument("--rotations", type=int, default=usual.rotations, help="for `one`")
    parser.add_argument("--rate-for", type=float, default=usual.rate_for, help="in seconds")
    parser.add_argument("--one-folder", action="store_true", help="OpenBao lists it whole")
    parser.add_argument("--timeout", type=float, default=usual.timeout, help="of each step")
    Subject.add_options(parser)
    given = vars(parser.parse_args())
    if unknown := {*given["measures"]} - {*MEASURES}:
        parser.error(f"no such measure: {', '.join(unknown)}")
    given["measures"] = given["measures"] or MEASURES
    subject = Subject(given.pop("tree"), given.pop("profiles"))
    print_table(all_figures(Options(subject=subject, **given)))


if __name__ == "__main__":
    main()
