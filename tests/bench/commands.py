"""Measures the processor time of what users call, with few secrets and with many.

Each service has ten secrets of its own, and one that all share. Eight of the ten have a path with
three fields, and take one field, all as JSON or all as files, in turn; each has a precheck. The
other two are a certificate and its key. Only the first service has a task. The first `sync` mirrors
all secrets and gives them to the services; the other calls follow it.
"""

import os
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from urllib.request import urlopen

from bridge.errors import Exit
from tests.bench.advised import api_precheck
from tests.bench.figures import Figure, print_table
from tests.bench.subject import Subject, cpu_seconds, sizes_and_subject, vault_as_init_writes
from tests.support.lab import BridgeProcess, Json, Lab
from tests.support.pem import ISSUER, make_pair
from tests.support.processes import RunDirectory, eventually, free_port
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

SIZES = (10, 100, 1000)
_FORMS = ({}, {"format": "json"}, {"files": "all"})
_TIMEOUT = 1800


def _set_up(lab: Lab, size: int, port: int, precheck: Json) -> None:
    lab.rotate("ca")
    services = [f"web{number}" for number in range(size // 10)]
    lab.secret("ca", {service: {} for service in services}, alias=True)
    for service in services:
        for number in range(8):
            name = f"{service}s{number}"
            lab.rotate(f"{name}/db", user=name, host="db")
            form = _FORMS[number % len(_FORMS)]
            lab.secret(name, {service: {}}, kv={"path": f"{name}/db"}, precheck=precheck, **form)
        pair = make_pair(service, ISSUER)
        lab.vault.write(lab.mount, f"{service}/tls", cert=pair.cert, key=pair.key)
        for half in ("cert", "key"):
            lab.secret(service + half, {service: {}}, kv={"path": f"{service}/tls", "field": half})
        lab.service(service, replicas=int(service == services[0]))
    lab.swarm.wait_running(lab.name(services[0]), 1)
    lab.settings(
        vault=vault_as_init_writes(lab) | {"max_rps": 1000},
        rollout={"bake": "1s", "max_in_flight": "100%", "start_with_one": False},
        poll={},
        http={"listen": f"127.0.0.1:{port}"},
        audit={"file": str(lab.folder / "audit.jsonl")},
    )
    lab.write_config()


def _command(lab: Lab, subject: Subject, title: str, *arguments: str) -> float:
    """Return the processor seconds of a command; ``title`` names its profile."""
    profile = []
    if subject.profiles:
        subject.profiles.mkdir(parents=True, exist_ok=True)
        profile = [
            "-m",
            "profiling.tracing",
            "-o",
            str(subject.profiles.resolve() / f"{title}.prof"),
        ]
    vault = {"VAULT_ADDR": lab.vault.address, "VAULT_TOKEN": lab.vault.token}
    with subprocess.Popen(
        [sys.executable, "-P", *profile, "-m", "bridge", "-c", str(lab.config), *arguments],
        env=lab.environ(PYTHONPATH=str(subject.tree.resolve()), **vault),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    ) as process:
        output = process.stdout.read()
        _, status, used = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    # A version that no task has run is held, which some commands report.
    assert process.returncode in (Exit.DONE, Exit.HELD), (arguments, output[-2000:])
    return used.ru_utime + used.ru_stime


def _request(bridge: BridgeProcess, url: str) -> float:
    """Return the processor seconds that the bridge needs for a request."""
    before = cpu_seconds(bridge.process.pid)
    with urlopen(url) as answer:
        answer.read()
    return cpu_seconds(bridge.process.pid) - before


def measure(size: int, subject: Subject) -> dict[str, float]:
    """Return the processor seconds of each call."""
    with (
        closing(RunDirectory()) as directory,
        closing(PrivateSwarm(directory.path / "swarm")) as swarm,
        closing(VaultServer(directory.path / "vault")) as vault,
        ExitStack() as stack,
    ):
        vault.start()
        lab, port = Lab(directory.path, swarm, vault), free_port()  # its servers go as a whole
        _set_up(lab, size, port, stack.enter_context(api_precheck(lab)))
        sync = "sync", f"--timeout={_TIMEOUT}s"
        seconds = {"sync, the first": _command(lab, subject, f"first-sync-{size}", *sync)}
        with subject.running(lab) as bridge:
            bridge.wait_for("leads", _TIMEOUT)
            eventually(lambda: _is_quiet(lab, bridge), _TIMEOUT)
            for route in ("/", "/metrics"):
                with subject.profile(bridge, f"{route.strip('/') or 'page'}-{size}"):
                    seconds[route] = _request(bridge, f"http://127.0.0.1:{port}{route}")
            for name in ("wait", "status", "plan", "check", "list", "evidence"):
                path = [f"{lab.mount}/web0s0/db"] if name == "wait" else []
                seconds[name] = _command(lab, subject, f"{name}-{size}", name, *path)
            assert bridge.stop() == 0
        return seconds | {"sync": _command(lab, subject, f"sync-{size}", *sync)}


def _is_quiet(lab: Lab, bridge: BridgeProcess) -> bool:
    """Return whether the log rests, and Vault has the whole status. The polls never rest."""
    lines = len(bridge.lines())
    time.sleep(3)
    heartbeat = lab.vault.get(f"{lab.mount}/data/bridge-status/{lab.name('bridge')}/bridge")["data"]
    is_whole = heartbeat["state"] == "Running" and heartbeat["pages"] and not heartbeat["outdated"]
    return bool(is_whole) and len(bridge.lines()) == lines


def all_figures(sizes: Sequence[int], subject: Subject) -> Iterator[Figure]:
    """Measure each size, with the one before it as the control."""
    former_size, former = 0, {}
    for size in sizes:
        seconds = measure(size, subject)
        for name, control in former.items():
            yield Figure(
                what=f"`{name}`, {size} secrets",
                ours=seconds[name],
                unit="CPU-s",
                limit=1.2 * size / former_size,
                control=f"with {former_size}",
                theirs=control,
            )
        former_size, former = size, seconds


if __name__ == "__main__":
    print_table(all_figures(*sizes_and_subject(__doc__, SIZES)))
