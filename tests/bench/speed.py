"""Measures how soon a write to Vault reaches a service's spec, and what an idle ``sync`` costs."""

import argparse
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from bridge.model.text.times import parse_nanoseconds
from tests.bench.figures import LAST_RELEASE, ROOT, Figure, checkout, least_cpu, print_table
from tests.bench.scale import HVAC_LOOP
from tests.bench.stubs import EngineStub, VaultStub, configuration
from tests.bench.subject import Subject, cpu_seconds, vault_as_init_writes
from tests.support.lab import BridgeProcess, Lab
from tests.support.processes import RunDirectory, eventually
from tests.support.proxy import Exchange, Phase, Proxy
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

ROTATIONS = 9
SIZES = (10, 1000)
POLLED = 20
AT_REST = 20.0
"""Seconds for which the cost of polls is measured."""

_PACED_HVAC_LOOP = """
import sys, time, hvac
address, token_file, mount, count, pause = sys.argv[1:]
client = hvac.Client(url=address, token=open(token_file).read().strip())
client.secrets.kv.v2.read_secret_metadata("db", mount_point=mount)
began = time.process_time()
for _ in range(int(count)):
    time.sleep(float(pause))
    client.secrets.kv.v2.read_secret_metadata("db", mount_point=mount)
print((time.process_time() - began) / int(count))
"""


@contextmanager
def _lab(paths: int) -> Iterator[tuple[Lab, Proxy]]:
    """Yield a lab with mirrored paths, of which a service uses `db`, and Vault's proxy."""
    with (
        closing(RunDirectory()) as directory,
        closing(PrivateSwarm(directory.path / "swarm")) as swarm,
        closing(VaultServer(directory.path / "vault")) as vault,
    ):
        vault.start()
        with closing(Lab(directory.path, swarm, vault)) as lab:
            proxy, _ = lab.through_proxies()
            lab.docker_host = swarm.host
            lab.service("api", replicas=1)
            lab.secret("db", {"api": {}})
            lab.rotate("db")
            for number in range(1, paths):
                lab.secret(f"s{number}", {}, kv={"path": f"s{number}/db"})
                lab.rotate(f"s{number}/db")
            lab.settings(poll={"at_rest": "1s"})
            lab.sync()
            auth = {"method": "token", "token_file": str(lab.token_file)}
            lab.settings(vault={"address": lab.vault_address, "auth": auth})
            yield lab, proxy


def _start(lab: Lab, proxy: Proxy, paths: int) -> BridgeProcess:
    """Start a bridge, and wait until it has read all paths."""
    before, bridge = len(proxy.exchanges), lab.start()
    eventually(
        lambda: len({e.path for e in proxy.exchanges[before:] if "/metadata/" in e.path}) >= paths
    )
    time.sleep(2)
    return bridge


def _rotations(
    lab: Lab, proxy: Proxy, bridge: BridgeProcess, *, trigger: bool = False
) -> Iterator[tuple[float, float]]:
    """Yield seconds until the spec is updated: from the write, and from the poll that saw it."""
    requests: list[tuple[float, str]] = []

    def note(exchange: Exchange, phase: Phase) -> None:
        if phase == Phase.AFTER:
            requests.append((time.time(), exchange.path))

    proxy.hook = note
    for version in range(2, ROTATIONS + 2):
        time.sleep(2)
        # The writes are spread evenly over the second between two polls.
        watched = "/trigger" if trigger else "/metadata/db"
        polled = max(at for at, path in requests if path.endswith(watched))
        time.sleep((polled + (version - 1.5) / ROTATIONS - time.time()) % 1)
        written = time.time()
        lab.rotate("db")
        if trigger:
            lab.vault.write(lab.mount, "trigger", paths=f"{lab.mount}/db")
        bridge.wait_for("good", docker_secret=lab.name(f"db_v{version}"))
        updated = (
            parse_nanoseconds(lab.swarm.service(lab.name("api"))["UpdateStatus"]["StartedAt"]) / 1e9
        )
        read = min(at for at, path in requests if path.endswith(f"/db?version={version}"))
        noticed = max(at for at, path in requests if path.endswith("/metadata/db") and at < read)
        yield updated - written, updated - noticed


def latency() -> Iterator[Figure]:
    """Measure one path that is polled each second."""
    with _lab(1) as (lab, proxy):
        lab.settings(poll={"interval": "1s"})
        whole, own = zip(*_rotations(lab, proxy, _start(lab, proxy, 1)), strict=True)
    yield Figure(
        what="write to updated spec, interval 1s", ours=median(whole), unit="s", limit=0.66
    )
    yield Figure(what="noticed to updated spec", ours=median(own) * 1000, unit="ms", limit=100)


@contextmanager
def _polled(
    paths: int, subject: Subject, *, direct: bool = False
) -> Iterator[tuple[Lab, Proxy, BridgeProcess]]:
    """Yield a bridge at rest that polls each second, through the proxy unless ``direct``."""
    with _lab(paths) as (lab, proxy):
        if direct:
            lab.vault_address = lab.vault.address
        lab.settings(poll={"interval": "1s"}, vault=vault_as_init_writes(lab))
        with subject.running(lab) as bridge:
            time.sleep(10)  # until the status is written
            yield lab, proxy, bridge


def polling(subject: Subject | None = None) -> Iterator[Figure]:
    """Measure one rotation while many paths are polled each second, against a single path."""
    subject = subject or Subject()
    with (
        _polled(1, subject) as one,
        _polled(POLLED, subject) as many,
        subject.profile(many[2], "polling"),
    ):
        # In turns, so that the machine's load is the same for both.
        turns = list(zip(_rotations(*one), _rotations(*many), strict=True))
    yield Figure(
        what=f"noticed to updated spec, {POLLED} paths each second",
        ours=median(among_many[1] for _, among_many in turns) * 1000,
        unit="ms",
        limit=1.2,
        control="with one path",
        theirs=median(alone[1] for alone, _ in turns) * 1000,
    )


def poll_cost(subject: Subject | None = None) -> Iterator[Figure]:
    """Measure what each further path adds to the processor time of a bridge at rest.

    The proxy is left out, since it closes the connection after each request.
    """
    subject = subject or Subject()
    with (
        _polled(1, subject, direct=True) as (_, _, one),
        _polled(POLLED + 1, subject, direct=True) as (lab, _, many),
    ):

        def surplus() -> float:
            return cpu_seconds(many.process.pid) - cpu_seconds(one.process.pid)

        with subject.profile(many, "poll_cost"):
            began, before = time.monotonic(), surplus()
            paced = _hvac_seconds(lab, pause=1 / POLLED)
            ours = (surplus() - before) / (POLLED * (time.monotonic() - began))
        unpaced = _hvac_seconds(lab, pause=0)
    # A process that sleeps between requests finds the processor's caches cold, so both are shown.
    for control, theirs in (("at the same pace", paced), ("without pauses", unpaced)):
        yield Figure(
            what="one poll at rest",
            ours=ours * 1000,
            unit="CPU-ms",
            limit=1.2,
            control=f"hvac {control}",
            theirs=theirs * 1000,
        )


def _hvac_seconds(lab: Lab, *, pause: float) -> float:
    arguments = (lab.vault_address, lab.token_file, lab.mount, int(AT_REST * POLLED), pause)
    command = [sys.executable, "-c", _PACED_HVAC_LOOP, *map(str, arguments)]
    return float(subprocess.check_output(command, env=lab.environ()))


def crowded(sizes: Sequence[int] = SIZES, subject: Subject | None = None) -> Iterator[Figure]:
    """Measure one rotation among many services, against the same among few."""
    few, many = (_among_services(count, subject or Subject()) for count in sizes)
    for index, start in enumerate(("write", "noticed")):
        yield Figure(
            what=f"{start} to updated spec, {sizes[1]} services",
            ours=many[index],
            unit="s",
            limit=1.5,
            control=f"with {sizes[0]} services",
            theirs=few[index],
        )


def _among_services(count: int, subject: Subject) -> tuple[float, float]:
    """Return the medians of ``_rotations``. The other services have a secret, and no tasks."""
    with _lab(1) as (lab, proxy):
        lab.swarm.create_secret(lab.name("other"), b"x")
        for number in range(1, count):
            secrets = [(lab.name("other"), "other")]
            lab.service(f"idle{number}", runs=False, replicas=0, secrets=secrets)
        lab.change("db", alias=True)
        lab.settings(poll={"interval": "1s"}, vault=vault_as_init_writes(lab))
        with subject.running(lab) as bridge:
            bridge.wait_for("alias_switched")
            with subject.profile(bridge, f"crowded-{count}"):
                whole, own = zip(*_rotations(lab, proxy, bridge), strict=True)
    return median(whole), median(own)


def _requests_a_minute(proxy: Proxy) -> int:
    before = len(proxy.exchanges)
    time.sleep(60)
    return len(proxy.exchanges) - before


def load() -> Iterator[Figure]:
    """Count the requests of a bridge at rest with the default settings."""
    for paths, limit in ((10, 130), (100, 220)):
        with _lab(paths) as (lab, proxy):
            _start(lab, proxy, paths)
            count = _requests_a_minute(proxy)
        yield Figure(what=f"requests at rest, {paths} paths", ours=count, unit="/min", limit=limit)


def triggered() -> Iterator[Figure]:
    """Measure 1,000 paths with a long interval and a trigger."""
    with _lab(1000) as (lab, proxy):
        lab.settings(poll={"interval": "5m", "trigger": {"mount": lab.mount, "path": "trigger"}})
        bridge = _start(lab, proxy, 1000)
        rest = time.monotonic() + 150  # regular polls begin half an interval after the first read
        slowest = max(whole for whole, _ in _rotations(lab, proxy, bridge, trigger=True))
        time.sleep(max(0.0, rest - time.monotonic()))
        count = _requests_a_minute(proxy)
    yield Figure(
        what="trigger to updated spec, 1000 paths, slowest", ours=slowest, unit="s", limit=2
    )
    yield Figure(
        what="requests at rest, 1000 paths, 5m, trigger", ours=count, unit="/min", limit=300
    )


def sync(paths: int = 400, services: int = 60) -> Iterator[Figure]:
    """Measure a ``sync`` with nothing to do, the last release's and a bare loop, over stubs."""
    with (
        checkout(LAST_RELEASE) as earlier,
        TemporaryDirectory() as folder,
        closing(VaultStub(paths)) as vault,
        closing(EngineStub(Path(folder, "engine.sock"), paths, services)),
    ):
        for max_rps in (50, 10_000):
            file = configuration(
                Path(folder),
                paths,
                services,
                vault={"address": vault.address, "max_rps": max_rps},
                docker={"host": f"unix://{folder}/engine.sock"},
            )
            command = ("-m", "bridge", "-c", str(file), "sync")
            for tree in (ROOT, earlier):  # this also compiles their modules
                subprocess.run(
                    [sys.executable, *command], cwd=tree, check=True, capture_output=True
                )
            ours, released, loop = [], [], []
            for _ in range(3):  # in turns, so that the machine's load is the same for all
                ours.append(least_cpu(1, *command))
                released.append(least_cpu(1, *command, tree=earlier))
                loop.append(least_cpu(1, "-c", HVAC_LOOP, vault.address, str(paths), "1", "/db"))
            for control, theirs, limit in (
                ("a bare hvac loop", loop, 2),
                (LAST_RELEASE, released, 1),
            ):
                yield Figure(
                    what=f"idle `sync`, {paths}/{services}, max_rps {max_rps}",
                    ours=min(ours),
                    unit="CPU-s",
                    limit=limit,
                    control=control,
                    theirs=min(theirs),
                )


_MEASURES = {
    each.__name__: each for each in (latency, polling, poll_cost, crowded, sync, load, triggered)
}


def all_figures() -> Iterator[Figure]:
    for measure in _MEASURES.values():
        yield from measure()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("only", nargs="?", choices=_MEASURES)
    parser.add_argument("--sizes", type=int, nargs=2, default=SIZES, help="for `crowded`")
    Subject.add_options(parser)
    given = parser.parse_args()
    if given.only == "crowded":
        print_table(crowded(given.sizes, Subject(given.tree, given.profiles)))
    elif given.only in ("polling", "poll_cost"):
        print_table(_MEASURES[given.only](Subject(given.tree, given.profiles)))
    elif Subject(given.tree, given.profiles) != Subject():
        parser.error("--tree and --profiles are for `crowded`, `polling` and `poll_cost`")
    else:
        print_table(_MEASURES.get(given.only, all_figures)())
