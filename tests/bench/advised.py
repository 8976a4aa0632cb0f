"""Measures the rotation of one secret in ten services that have the README's settings.

The bridge runs with the ``rollout`` that `init` writes, and with the default poll. It rolls out a
good value with a precheck and without, each written at several phases of that poll. Then it gets an
untested typo, while a client asks all services. The control is ``docker service update``, typed for
one of the same services after the other.

Last, `wait --until unused` is timed for a tested value and one service with Swarm's defaults. Its
goal is 60 s.
"""

import argparse
import json
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from statistics import mean

import yaml

from bridge.errors import Exit
from bridge.model.text.times import parse_seconds
from bridge.setup.first_config import Answers, config_text
from tests.bench.figures import ROOT
from tests.bench.subject import Subject, vault_as_init_writes
from tests.bench.zero_downtime import SERVER, Figures, overlay_network, running_client
from tests.support.lab import Json, Lab
from tests.support.processes import RunDirectory, eventually
from tests.support.proxy import Proxy
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

_NANO = 1_000_000_000
_AFTERMATH = 40
"""Seconds after a failure in which a further service would have had its turn."""

_START = 5
"""Seconds within which a bridge has made the reads of its start."""

POLL = 30
"""Seconds between two reads of a path at rest."""

REPLICAS = 2
UPDATE = {"Order": "start-first", "Delay": 10 * _NANO, "Monitor": 5 * _NANO}
HEALTH = {
    # Later probes pause, since forty a second would take a whole processor. One long try needs as
    # much time to fail as three of 5 s, so the proof lasts as long as with those.
    "Test": ["CMD-SHELL", "test ! -e /told || exec sleep 10; : >/told"],
    "Interval": 2 * _NANO,
    "Timeout": 19 * _NANO,
    "Retries": 1,
}
TYPO = "typo"
COMMAND = ["sh", "-c", f"grep -q {TYPO} /run/secrets/db && exit 1\n{SERVER}"]
AS_INIT_WRITES = yaml.safe_load(config_text(Answers(address="https://vault")))["rollout"]


class _Provider(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        is_right = self.headers["Key"] in self.server.lab.canaries
        self.send_response(HTTPStatus.OK if is_right else HTTPStatus.UNAUTHORIZED)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def api_precheck(lab: Lab) -> Iterator[Json]:
    """Yield the ``precheck`` of an API that accepts only the values of ``Lab.rotate``."""
    with HTTPServer(("127.0.0.1", 0), _Provider) as server:
        server.lab = lab
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield {
            "url": f"http://127.0.0.1:{server.server_port}/",
            "headers": {"Key": "{{ password }}"},
        }
        server.shutdown()


def _map(lab: Lab, names: Sequence[str], **more: Json) -> None:
    lab.secret("db", {name: {"target": "db"} for name in names}, alias=True, **more)


def _deploy(lab: Lab, names: Sequence[str], network: str) -> None:
    """Create the services on the first version; ``plan`` knows no earlier update of them."""
    lab.secret("db", {}, alias=True)
    lab.rotate("db")
    lab.sync()
    secrets = [(lab.name("db_v1"), "db")]
    for name in names:
        lab.service(
            name,
            replicas=REPLICAS,
            command=COMMAND,
            secrets=secrets,
            update=UPDATE,
            networks=[network],
            Healthcheck=HEALTH,
        )
        lab.swarm.wait_running(lab.name(name), REPLICAS)
    lab.service("client", replicas=1, networks=[network])
    _map(lab, names)
    lab.sync()


def _seconds_until_all_have_it(lab: Lab, names: Sequence[str], began: float) -> float:
    """Return the seconds from ``began`` until the last task of the services was running."""
    tasks = [task for name in names for task in lab.swarm.tasks(lab.name(name))]
    return max(parse_seconds(task["Status"]["Timestamp"]) for task in tasks) - began


def _wait(lab: Lab, expected: Exit, *options: str) -> None:
    wait = ["wait", f"{lab.mount}/db", "--timeout", "1h", *options]
    vault = {"VAULT_ADDR": lab.vault.address, "VAULT_TOKEN": lab.vault.token}
    result = subprocess.run(
        [sys.executable, "-P", "-m", "bridge", *wait],
        env=lab.environ(PYTHONPATH=str(ROOT), **vault),
        check=False,
        capture_output=True,
    )
    assert result.returncode == expected, result


def _wait_for_poll(lab: Lab, vault: Proxy) -> None:
    """Return when the bridge next reads the path; each process has a random slot for that."""
    time.sleep(_START)
    vault.exchanges.clear()
    while not any(e.path == f"/v1/{lab.mount}/metadata/db" for e in tuple(vault.exchanges)):
        time.sleep(0.1)


def by_bridge(lab: Lab, names: Sequence[str], vault: Proxy, phase: float) -> float:
    """Return the seconds from a write until all tasks have it, and print the other figures.

    Args:
        phase: Seconds from a poll to the write.
    """
    lab.settings(vault=vault_as_init_writes(lab), rollout=AS_INIT_WRITES, poll={}, retain={})
    bridge = lab.start()  # one that has just seen a change would poll faster
    bridge.wait_for("state")
    _wait_for_poll(lab, vault)
    time.sleep(phase)
    written = time.time()
    lab.rotate("db")
    # Without `--vault`, the command would have the bridge read the path at once.
    estimate = lab.json("plan", "--vault", code=None)["estimated_seconds"]
    _wait(lab, Exit.DONE)
    mirrored = parse_seconds(bridge.lines("mirrored")[0]["timestamp"])
    confirmed = time.time() - mirrored
    assert bridge.stop() == 0
    seconds = _seconds_until_all_have_it(lab, names, written)
    print(
        f"  {seconds:.0f} s, of which the poll took {mirrored - written:.0f} s;"
        f" `wait` exited {confirmed:.0f} s after the poll, and `plan` had estimated {estimate} s,"
        f" {estimate / confirmed - 1:+.0%}; load {os.getloadavg()[0]:.1f}",
        flush=True,
    )
    return seconds


def with_a_typo(lab: Lab, names: Sequence[str]) -> str:
    """Return a line on how far a value gets on which every task crashes."""
    lab.settings(rollout=AS_INIT_WRITES)
    before = {name: lab.swarm.service(lab.name(name))["Version"] for name in names}
    bridge = lab.start()
    with running_client(lab, lab.swarm, names) as client:
        lab.vault.write(lab.mount, "db", password=TYPO)
        _wait(lab, Exit.ROLL_FAILED)
        time.sleep(_AFTERMATH)
        figures = Figures(**json.loads(client.communicate(timeout=30)[0]))
    assert bridge.stop() == 0
    reached = sum(lab.swarm.service(lab.name(name))["Version"] != before[name] for name in names)
    return (
        f"it reached {reached} of {len(names)} services;"
        f" {figures.failed} of {figures.requests} requests failed {dict(figures.failures) or ''}"
    )


def by_hand(lab: Lab, names: Sequence[str]) -> float:
    """Return the seconds until all tasks have a new value."""
    old = lab.swarm.references(lab.name(names[0]))["db"]
    new = lab.name("by_hand")
    lab.swarm.create_secret(new, b"by hand")
    change = [f"--secret-rm={old}", f"--secret-add=source={new},target=db"]
    began = time.time()
    for name in map(lab.name, names):
        subprocess.run(
            ["docker", "service", "update", "--quiet", "--detach=false", *change, name],
            check=True,
            stdout=subprocess.DEVNULL,
            env={**os.environ, "DOCKER_HOST": lab.swarm.host},
        )
    eventually(lambda: not lab.swarm.short_of_tasks())
    return _seconds_until_all_have_it(lab, names, began)


def until_unused(lab: Lab, vault: Proxy, precheck: Json) -> float:
    """Return the seconds from a write until `wait --until unused` exits with 0."""
    _map(lab, ["api"], precheck=precheck)
    lab.rotate("db")
    lab.settings(vault=vault_as_init_writes(lab), rollout={"bake": "1s"})
    lab.service("api", replicas=1, update={"Order": "stop-first", "Monitor": 5 * _NANO})
    lab.swarm.wait_running(lab.name("api"), 1)
    with Subject(ROOT).running(lab) as bridge:
        eventually(lambda: lab.name("db") in lab.swarm.secret_names(lab.name("db")))
        _wait(lab, Exit.DONE, "--instance", lab.name("bridge"))
        assert bridge.stop() == 0
    lab.settings(rollout=AS_INIT_WRITES, poll={}, retain={})
    with Subject(ROOT).running(lab) as bridge:
        bridge.wait_for("state")
        _wait_for_poll(lab, vault)
        time.sleep(POLL / 2)
        written = time.time()
        lab.rotate("db")
        _wait(lab, Exit.DONE, "--until", "unused")
        return time.time() - written


@contextmanager
def _lab(folder: Path, swarm: PrivateSwarm, vault: VaultServer) -> Iterator[tuple[Lab, Proxy]]:
    folder.mkdir()
    with closing(Lab(folder, swarm, vault)) as lab, closing(Proxy(vault.address, folder)) as proxy:
        lab.vault_address = proxy.address
        yield lab, proxy


def _compare_with_by_hand(
    lab: Lab, vault: Proxy, precheck: Json, services: int, writes: int
) -> None:
    names = [f"api{number}" for number in range(services)]
    phases = [POLL * (number + 0.5) / writes for number in range(writes)]
    means = {}
    with overlay_network(lab) as network:
        _deploy(lab, names, network)
        for value, more in {"tested": {"precheck": precheck}, "untested": {}}.items():
            print(f"{value}, from the write until all tasks have the value:")
            _map(lab, names, **more)
            means[value] = mean(by_bridge(lab, names, vault, phase) for phase in phases)
        print(f"a typo: {with_a_typo(lab, names)}", flush=True)
        control = by_hand(lab, names)
    print(f"by hand: {control:.0f} s; load {os.getloadavg()[1]:.1f}")
    for value, seconds in means.items():
        print(f"the bridge's mean, {value}: {seconds:.0f} s, {seconds / control:.2f} x", flush=True)


def main() -> None:
    """Measure, and print a line for each way to rotate."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--services", type=int, default=10)
    parser.add_argument("--phases", type=int, default=3, help="writes, spread over the poll")
    options = parser.parse_args()
    with (
        closing(RunDirectory()) as directory,
        closing(PrivateSwarm(directory.path / "swarm")) as swarm,
        closing(VaultServer(directory.path / "vault")) as vault,
    ):
        vault.start()
        with (
            _lab(directory.path / "many", swarm, vault) as (lab, proxy),
            api_precheck(lab) as precheck,
        ):
            _compare_with_by_hand(lab, proxy, precheck, options.services, options.phases)
        with (
            _lab(directory.path / "one", swarm, vault) as (lab, proxy),
            api_precheck(lab) as precheck,
        ):
            seconds = until_unused(lab, proxy, precheck)
    load = os.getloadavg()[1]
    print(f"one service, until `wait --until unused` exits: {seconds:.0f} s; load {load:.1f}")


if __name__ == "__main__":
    main()
