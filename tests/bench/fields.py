"""Measures a change of all secrets of one service, as fields of one path and as separate paths.

Each secret has an alias, and the status is written to Vault, as in the configuration that `init`
writes. A trigger announces the change, so that the polls of many paths do not add to the control.
"""

import sys
from collections.abc import Iterator, Sequence
from contextlib import closing

from tests.bench.figures import Figure, print_table
from tests.bench.subject import Subject, cpu_seconds, sizes_and_subject, vault_as_init_writes
from tests.support.lab import BridgeProcess, Lab
from tests.support.processes import RunDirectory, eventually
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

SIZES = (40, 400)

_TIMEOUT = 3600.0


def _write(lab: Lab, paths: dict[str, str]) -> None:
    """Give each field a new value, with one write for each path."""
    for path in set(paths.values()):
        values = {field: lab.canary() for field in paths if paths[field] == path}
        lab.vault.write(lab.mount, path, **values)


def _wait_for_rest(lab: Lab, bridge: BridgeProcess, event: str, count: int) -> None:
    """Wait until each secret has logged an event, and the status in Vault is whole."""

    def is_status_whole() -> bool:
        path = f"{lab.mount}/data/bridge-status/{lab.name('bridge')}/bridge"
        heartbeat = lab.vault.get(path)["data"]
        return bool(heartbeat["pages"]) and not heartbeat["outdated"]

    eventually(lambda: len(bridge.lines(event)) >= count, _TIMEOUT)
    eventually(is_status_whole, _TIMEOUT)


def measure(size: int, subject: Subject, *, one_path: bool) -> float:
    """Return the CPU-seconds from the write until all former values are unused."""
    paths = {f"s{number}": "app" if one_path else f"app{number}/db" for number in range(size)}
    name = f"{'fields' if one_path else 'paths'}-{size}"
    with (
        closing(RunDirectory()) as directory,
        closing(PrivateSwarm(directory.path / "swarm")) as swarm,
        closing(VaultServer(directory.path / "vault")) as vault,
    ):
        vault.start()
        lab = Lab(directory.path, swarm, vault)  # never closed: its servers go as a whole
        _write(lab, paths)
        for field, path in paths.items():
            lab.secret(field, {}, kv={"path": path, "field": field}, alias=True)
        trigger = {"mount": lab.mount, "path": "trigger"}
        lab.settings(poll={"interval": "1h", "trigger": trigger}, retain={})
        lab.sync(_TIMEOUT)
        lab.service("web", replicas=1, secrets=[(lab.name(field), field) for field in paths])
        lab.swarm.wait_running(lab.name("web"), 1)
        lab.settings(vault=vault_as_init_writes(lab), rollout={"bake": "2s"})

        with subject.running(lab) as bridge:
            _wait_for_rest(lab, bridge, "good", size)
            with subject.profile(bridge, name):
                before = cpu_seconds(bridge.process.pid)
                _write(lab, paths)
                lab.vault.write(lab.mount, "trigger", reason="all paths")
                _wait_for_rest(lab, bridge, "unused", size)
                cpu = cpu_seconds(bridge.process.pid) - before
    print(f"  {name}: {cpu:.1f} CPU-s", file=sys.stderr, flush=True)
    return cpu


def all_figures(sizes: Sequence[int] = SIZES, subject: Subject | None = None) -> Iterator[Figure]:
    """Measure each size in both layouts."""
    subject = subject or Subject()
    for size in sizes:
        yield Figure(
            what=f"a change of {size} fields of one path",
            ours=measure(size, subject, one_path=True),
            unit="CPU-s",
            limit=1.5,
            control=f"with {size} paths",
            theirs=measure(size, subject, one_path=False),
        )


if __name__ == "__main__":
    print_table(all_figures(*sizes_and_subject(__doc__, SIZES)))
