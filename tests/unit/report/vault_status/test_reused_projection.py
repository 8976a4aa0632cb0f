"""Reused outcomes and documents equal those that are made from nothing."""

from dataclasses import replace
from itertools import product

import pytest

from bridge.decide.cycle import decide
from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.decide.reuse.planner import IncrementalPlanner
from bridge.model.configuration.desired import ServiceKind
from bridge.model.configuration.settings import RequestSettings
from bridge.model.cycle.memory import Memory
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.requests import OperatorRequest, Pause, RequestCommand
from bridge.model.swarm.service import ServiceMode
from bridge.model.swarm.view import UnparsedObject
from bridge.model.versions.labels import GOOD, UNUSED
from bridge.report.vault_status.projection import StatusDocumentBuilder
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    PATH,
    PATH_CREATED,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    life,
    reference,
    secret_of,
    seen,
    service_of,
    task_of,
    unmanaged_secret,
    wanted,
    world_of,
)
from tests.support.status_documents import build_status_documents

REQUESTS = RequestSettings()
ELSEWHERE = KvPath("", "secret", "apps/other")
DB = replace(wanted("db", "api"), aliases=(("", "db"),))
DESIRED = desired_of(secrets=[DB, wanted("twin"), wanted("other", "web", path=ELSEWHERE)])
BAKED, RETIRED = {GOOD: PATH_CREATED}, {GOOD: PATH_CREATED, UNUSED: PATH_CREATED}
FAILED = {
    quarantine_label_name("id-gone"): Quarantine(
        QuarantineCause.FAILURE, PATH_CREATED, "exit 3"
    ).write()
}
API, WEB = service_of("api", "db_v2"), service_of("web", "other_v1")


def rotated(first=RETIRED, second=BAKED, current=2):
    """Return a swarm in which `db` has moved to v2; `twin` has the same path."""
    secrets = [
        secret_of(1, labels=first),
        secret_of(2, labels=second),
        secret_of(1, name="twin", labels=BAKED),
        secret_of(1, name="other", path=ELSEWHERE, labels=BAKED),
    ]
    return world_of({PATH: document(current), ELSEWHERE: document(1)}, secrets, [API, WEB])


def swarm_with(**fields):
    return lambda world: replace(world, swarm=replace(world.swarm, **fields))


def adding(**objects):
    def change(world):
        fields = {kind: (*getattr(world.swarm, kind), *new) for kind, new in objects.items()}
        return swarm_with(**fields)(world)

    return change


def replacing(new):
    def change(world):
        secrets = (new if secret.id == new.id else secret for secret in world.swarm.secrets)
        return swarm_with(secrets=tuple(secrets))(world)

    return change


def api_with(**fields):
    def change(world):
        services = [replace(s, **fields) if s.name == "api" else s for s in world.swarm.services]
        return swarm_with(services=tuple(services))(world)

    return change


def path_is(new):
    return lambda world: replace(
        world, vault=replace(world.vault, paths={**world.vault.paths, PATH: new})
    )


def api_task(*names, **fields):
    return adding(tasks=[task_of(API, *names, number=9, **fields)])


def alias(name, version_id, secret="db"):
    return DockerSecret(f"id-{name}", name, 0.0, alias_labels("default", secret, "", version_id))


def first_deleted_at(at):
    versions = document(2).versions
    return replace(document(2), versions={**versions, 1: replace(versions[1], deletion_time=at)})


ENDED = {"state": "failed", "desired_state": "shutdown", "state_at": NOW - 5}
LOST = {"lost": True, "desired_state": "shutdown", "node": "n1"}
CHANGES = {
    "nothing": lambda world: world,
    "the swarm is read later": swarm_with(as_of=NOW + 700),
    "Vault is read later": lambda world: replace(world, vault=replace(world.vault, as_of=NOW + 99)),
    "a new version": path_is(document(3)),
    "a version expires": path_is(first_deleted_at(NOW + 50)),
    "an old task": api_task("db_v1"),
    "a task on a lost node": api_task("db_v1", **LOST),
    "a task with a secret that is gone": api_task("own", **LOST),
    "a young task": api_task("db_v2", created=NOW - 5, slot=2),
    "a crash": api_task("db_v2", **ENDED),
    "a crash with another secret": api_task("db_v2", "own", **ENDED),
    "a task of a removed service": adding(tasks=[task_of(service_of("old"), "db_v1", **LOST)]),
    "a service on the twin": adding(services=[service_of("user", "twin_v1")]),
    "a service on a triplet": adding(
        secrets=[secret_of(1, name="triplet")], services=[service_of("third", "triplet_v1")]
    ),
    "a service on the version": adding(services=[service_of("user2", "db_v2")]),
    "a service on a hand-made secret": adding(services=[service_of("user3", "db")]),
    "a second one": adding(services=[service_of("user4", "db")]),
    "the failed service is back": adding(services=[service_of("gone")]),
    "a hand-made secret": adding(secrets=[unmanaged_secret("db")]),
    "a foreign secret": adding(secrets=[unmanaged_secret("own")]),
    "an alias": adding(secrets=[alias("db", "id-db_v2")]),
    "an alias of the former version": adding(secrets=[alias("db", "id-db_v1")]),
    "the mark is withdrawn": replacing(secret_of(1, labels=BAKED)),
    "a service on an earlier hand-made secret": adding(
        secrets=[unmanaged_secret("db_v0")], services=[service_of("user5", "db_v0")]
    ),
    "no replicas": api_with(desired_tasks=0),
    "a job": api_with(kind=ServiceMode.GLOBAL, runs_once=True),
    "a rollback target": api_with(previous=frozenset({"id-db_v1"})),
    "back on the former version": api_with(references=(reference("db_v1"),)),
    "a node has a name": swarm_with(node_names={"n1": "worker"}),
    "a service is unclear": swarm_with(unclear=frozenset({"id-gone"})),
    "a task is not understood": swarm_with(unread=(UnparsedObject("task", "t", ""),)),
    "a file stands in": swarm_with(standing_in_files=frozenset({"id-db_v1"})),
    "a rollback is requested": swarm_with(
        operator_requests={"db": OperatorRequest(do=RequestCommand.ROLLBACK, at=PATH_CREATED)}
    ),
    "all are paused": swarm_with(pauses={"": Pause(PATH_CREATED)}),
}
STARTS = {
    "finished": rotated(),
    "former not marked": rotated(BAKED),
    "baking": rotated(BAKED, {}),
    "failed": rotated(BAKED, FAILED),
}


class Bridge:
    """Reuses decisions and documents from cycle to cycle, as the leader does."""

    def __init__(self, desired):
        self.desired, self.planner = desired, IncrementalPlanner()
        self.builder = StatusDocumentBuilder()

    def documents(self, world):
        resolved = resolve_trees_and_labels(self.desired, world)
        plan = self.planner.decide(resolved, world, Memory(), time_of(world))
        return self.builder.build(self.desired, world, plan, requests=REQUESTS)

    def assert_agrees(self, world, name=""):
        plan = decide(self.desired, world, Memory(), time_of(world))
        whole = build_status_documents(self.desired, world, plan, requests=REQUESTS)
        assert self.documents(world).documents == whole.documents, name


def time_of(world):
    return max(world.swarm.as_of, world.vault.as_of)


def must_agree(desired, world, next_worlds):
    """Go from one world to each of the others."""
    bridge = Bridge(desired)
    for name, other in next_worlds.items():
        bridge.documents(world)
        bridge.assert_agrees(other, name)


@pytest.mark.parametrize(
    ("start", "first"), [*product(STARTS, ["nothing"]), *product(["finished"], list(CHANGES)[1:])]
)
def test_each_change_of_the_world_shows(start, first):
    world = CHANGES[first](STARTS[start])
    must_agree(DESIRED, world, {name: CHANGES[name](world) for name in CHANGES if name != first})


def test_a_request_for_a_credential_shows():
    desired = desired_of(secrets=[leased("api", rotate_on=PATH)])
    world = leased_world([generation_secret(2)], [API], {"db_v2": seen(life())})
    must_agree(desired, path_is(document(1))(world), {"requested": path_is(document(2))(world)})


def test_a_version_that_expires_is_no_longer_advised():
    desired = desired_of("api")
    failed = {
        quarantine_label_name("id-api"): Quarantine(
            QuarantineCause.FAILURE, PATH_CREATED, "exit 3"
        ).write()
    }
    secrets = [secret_of(1, labels=BAKED), secret_of(2, labels=failed)]
    world = world_of(first_deleted_at(NOW + 50), secrets, [service_of("api", "db_v1")])
    must_agree(desired, world, {"later": CHANGES["Vault is read later"](world)})


def test_a_crash_loop_is_ruled_out_by_a_later_read_and_not_by_the_clock():
    crashes = [
        task_of(
            API, "db_v2", number=n, slot=1, created=NOW - 9 * n, **ENDED | {"state_at": NOW - n}
        )
        for n in (2, 3)
    ]
    world = swarm_with(tasks=(task_of(API, "db_v2", slot=1, created=NOW - 1), *crashes))(rotated())
    later = replace(world, vault=replace(world.vault, as_of=NOW + 700))
    bridge = Bridge(DESIRED)
    assert bridge.documents(later).documents["secrets/db"].current_outcome.state == "rolling"
    read_again = swarm_with(as_of=NOW + 700)(later)
    assert bridge.documents(read_again).documents["secrets/db"].current_outcome.state == "done"


def test_only_what_a_change_touches_is_built_again():
    bridge, world = Bridge(DESIRED), rotated()
    first = bridge.documents(world)
    assert bridge.documents(world) is first
    second = bridge.documents(CHANGES["a crash"](CHANGES["an old task"](world)))
    assert second.documents["secrets/db"] != first.documents["secrets/db"]
    assert second.documents["secrets/other"] is first.documents["secrets/other"]


def test_one_service_changes_the_outcome_of_a_shared_secret_without_deciding_the_others():
    names = ("a", "b", "c", "d")
    paths = {name: KvPath("", "secret", name) for name in (*names, "ca")}
    own = [wanted(name, f"web_{name}", path=paths[name]) for name in names]
    shared = wanted("ca", *(f"web_{name}" for name in names), path=paths["ca"])
    desired = desired_of(secrets=[*own, shared])
    desired = replace(desired, rollout=replace(desired.rollout, guesses_workers=True))
    secrets = [secret_of(1, name=name, path=path, labels=BAKED) for name, path in paths.items()]
    services = [service_of(f"web_{name}", f"{name}_v1", "ca_v1") for name in names]
    world = world_of(dict.fromkeys(paths.values(), document(1)), secrets, services)
    bridge = Bridge(desired)
    assert not bridge.documents(world).documents["secrets/ca"].to_do

    services[0] = replace(services[0], counts_as=ServiceKind.WORKER)
    world = swarm_with(services=tuple(services))(world)
    assert "read the log of web_a" in bridge.documents(world).documents["secrets/ca"].to_do
    assert bridge.planner.decided_count < len(desired.secrets)
    bridge.assert_agrees(world)
