"""Measures the guard's reads from a real engine, in a large swarm and in a smaller one.

The requests are those of a bridge that mirrors a new tree with aliases, and then rolls a service.
The swarm has a service without tasks for each path.
"""

import argparse
from collections.abc import Iterator, Sequence
from contextlib import closing
from urllib.parse import quote_plus

from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import SECRET
from bridge.model.swarm.engine_rights import id_filters
from bridge.model.versions.labels import GOOD, INSTANCE
from tests.bench.figures import Figure, print_table
from tests.bench.subject import CountingSocket
from tests.support.guard import GuardProcess
from tests.support.guarded_swarm import API, DATA
from tests.support.lab import FORKS, Json
from tests.support.processes import RunDirectory
from tests.support.swarm import PrivateSwarm

SIZES = (300, 1200)

_CONFIGURATION = """\
vault: {{address: "http://127.0.0.1:1", auth: {{method: token, token_file: /dev/null}}}}
trees:
  - {{kv: {{mount: secret, prefix: apps}}, name: "t_{{path}}", format: json, alias: true,
     max_secrets: {size}}}
"""


def _send(guard: GuardProcess, method: str, target: str, body: Json | None = None) -> Json:
    status, answer = guard.send(method, API + target, body)
    assert status == 200, answer
    return answer


def _mirror(guard: GuardProcess, name: str, version: int) -> Json:
    """Create a version; return a reference to it."""
    docker_name, labels = f"{name}_v{version}", {INSTANCE: "default", SECRET: name}
    spec = {"Name": docker_name, "Labels": labels, "Data": DATA}
    secret_id = _send(guard, "POST", "/secrets/create", spec)["ID"]
    file = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}
    return {"File": file, "SecretID": secret_id, "SecretName": docker_name}


def _mirror_tree(guard: GuardProcess, size: int) -> Iterator[Json]:
    for name in (f"t_{number}" for number in range(size)):
        reference = _mirror(guard, name, 1)
        labels = alias_labels("default", name, "", reference["SecretID"])
        _send(guard, "POST", "/secrets/create", {"Name": name, "Labels": labels, "Data": DATA})
        yield reference


def _create_service(swarm: PrivateSwarm, reference: Json) -> str:
    spec = {
        "Name": f"web_{reference['SecretName']}",
        "Mode": {"Replicated": {"Replicas": 0}},
        "TaskTemplate": {"ContainerSpec": {"Image": "none:local", "Secrets": [reference]}},
    }
    return str(swarm.call("POST", "/services/create", spec)["ID"])


def _roll(guard: GuardProcess, service_id: str) -> None:
    """Mirror, update, read and label, all by single objects."""
    reference = _mirror(guard, "t_0", 2)
    index = _send(guard, "GET", f"/services/{service_id}")["Version"]["Index"]
    spec = {"TaskTemplate": {"ContainerSpec": {"Secrets": [reference]}}}
    _send(guard, "POST", f"/services/{service_id}/update?version={index}", spec)
    by_id, by_service = (quote_plus(id_filters(key, [service_id])) for key in ("id", "service"))
    _send(guard, "GET", f"/services?filters={by_id}&status=true")
    _send(guard, "GET", f"/tasks?filters={by_service}")
    secret = _send(guard, "GET", f"/secrets/{reference['SecretID']}")
    labels = secret["Spec"]["Labels"] | {GOOD: "2026-01-01T00:00:00Z"}
    target = f"/secrets/{secret['ID']}/update?version={secret['Version']['Index']}"
    _send(guard, "POST", target, {"Labels": labels})


def _kilobytes(size: int) -> tuple[float, float]:
    """Return the reads for each path of the tree, and those for one roll."""
    with (
        closing(RunDirectory()) as directory,
        closing(PrivateSwarm(directory.path / "swarm")) as swarm,
        closing(CountingSocket(swarm.host, directory.path / "counted.sock")) as engine,
        closing(GuardProcess(FORKS, directory.path, engine.address)) as guard,
    ):
        guard.configure(_CONFIGURATION.format(size=size))
        references = list(_mirror_tree(guard, size))
        for_tree = engine.received
        service_ids = [_create_service(swarm, reference) for reference in references]
        _roll(guard, service_ids[0])
        return for_tree / size / 1000, (engine.received - for_tree) / 1000


def all_figures(sizes: Sequence[int] = SIZES) -> Iterator[Figure]:
    """Measure both sizes, each on an engine of its own."""
    small, large = (_kilobytes(size) for size in sizes)
    for index, what in enumerate(("for each path of a new tree", "for one roll")):
        yield Figure(
            what=f"the guard's reads {what}, {sizes[1]} paths",
            ours=large[index],
            unit="kB",
            limit=1.5,
            control=f"with {sizes[0]}",
            theirs=small[index],
        )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sizes", type=int, nargs=2, default=SIZES, metavar="N")
    print_table(all_figures(parser.parse_args().sizes))
