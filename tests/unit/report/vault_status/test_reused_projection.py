"""A projector that reuses documents gives the same as one that starts from nothing."""

from dataclasses import replace
from itertools import product
from unittest.mock import patch

import pytest

from bridge.model.configuration.settings import RequestSettings
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.requests import OperatorRequest, Pause, RequestCommand
from bridge.model.swarm.service import ServiceMode
from bridge.model.swarm.view import UnparsedObject
from bridge.model.versions.labels import GOOD, UNUSED
from bridge.report.vault_status.changes import ChangeTracker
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
    plan_of,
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


def must_agree(desired, world, plan, next_cycles):
    """Go from one cycle to each of the others, and back."""
    projector = StatusDocumentBuilder()
    first = projector.build(desired, world, plan, requests=REQUESTS)
    for name, cycle in next_cycles.items():
        whole = build_status_documents(desired, *cycle, requests=REQUESTS)
        assert projector.build(desired, *cycle, requests=REQUESTS) == whole, name
        assert projector.build(desired, world, plan, requests=REQUESTS) == first, name


@pytest.mark.parametrize(("start", "first"), list(product(STARTS, CHANGES)))
def test_each_change_of_the_world_shows_even_if_the_plan_stays(start, first):
    world = CHANGES[first](STARTS[start])
    plan = plan_of(DESIRED, world)
    cycles = {name: (change(world), plan) for name, change in CHANGES.items() if name != first}
    must_agree(DESIRED, world, plan, cycles)


@pytest.mark.parametrize("start", STARTS)
def test_each_change_of_the_plan_shows_even_if_the_world_stays(start):
    world = STARTS[start]
    plan, cycles = plan_of(DESIRED, world), {}
    for name, change in CHANGES.items():
        other = plan_of(DESIRED, change(world))
        for part in ("conditions", "holds", "chains", "rollouts"):
            cycles[name, part] = world, replace(plan, **{part: getattr(other, part)})
    must_agree(DESIRED, world, plan, cycles)


def test_changes_of_a_credential_show():
    desired = desired_of(secrets=[leased("api", rotate_on=PATH)])
    world = leased_world([generation_secret(2)], [API], {"db_v2": seen(life())})
    world = path_is(document(1))(world)
    plan = plan_of(desired, world)
    lost = replace(plan, conditions=(replace(plan.conditions[0], has_lost_credential=True),))
    cycles = {
        "unconfirmed": (world, replace(plan, unconfirmed=frozenset({"id-db_v2"}))),
        "requested": (path_is(document(2))(world), plan),
    }
    must_agree(desired, world, plan, cycles)
    must_agree(desired, world, lost, {"past its end": (swarm_with(as_of=NOW + 1e5)(world), lost)})


def test_a_version_that_expires_is_no_longer_advised():
    desired = desired_of("api")
    failed = {
        quarantine_label_name("id-api"): Quarantine(
            QuarantineCause.FAILURE, PATH_CREATED, "exit 3"
        ).write()
    }
    secrets = [secret_of(1, labels=BAKED), secret_of(2, labels=failed)]
    world = world_of(first_deleted_at(NOW + 50), secrets, [service_of("api", "db_v1")])
    plan = plan_of(desired, world)
    must_agree(desired, world, plan, {"later": (CHANGES["Vault is read later"](world), plan)})


def test_a_task_with_an_adopted_value_shows_when_its_secret_is_removed():
    world = CHANGES["a task with a secret that is gone"](CHANGES["an alias"](rotated()))
    plan = plan_of(DESIRED, world)
    must_agree(DESIRED, world, plan, {"there": (CHANGES["a foreign secret"](world), plan)})


def test_only_what_a_change_touches_is_projected_again():
    projector, world = StatusDocumentBuilder(), rotated()
    plan = plan_of(DESIRED, world)
    first = projector.build(DESIRED, world, plan)
    assert projector.build(DESIRED, CHANGES["Vault is read later"](world), plan) is first
    world = CHANGES["a crash"](CHANGES["the swarm is read later"](CHANGES["an old task"](world)))
    second = projector.build(DESIRED, world, plan_of(DESIRED, world))
    assert second.documents["secrets/db"] != first.documents["secrets/db"]
    assert second.documents["secrets/other"] is first.documents["secrets/other"]


def test_a_shared_secret_does_not_make_the_status_of_other_services_again():
    names = ("a", "b", "c")
    paths = {name: KvPath("", "secret", name) for name in (*names, "ca")}
    own = [wanted(name, f"web_{name}", path=paths[name]) for name in names]
    shared = wanted("ca", *(f"web_{name}" for name in names), path=paths["ca"])
    desired = desired_of(secrets=[*own, shared])
    secrets = [secret_of(1, name=name, path=path, labels=BAKED) for name, path in paths.items()]
    services = [service_of(f"web_{name}", f"{name}_v1", "ca_v1") for name in names]
    world = world_of(dict.fromkeys(paths.values(), document(1)), secrets, services)
    projector = StatusDocumentBuilder()
    first = projector.build(desired, world, plan_of(desired, world))

    others = tuple(task for task in world.swarm.tasks if task.service_id != services[0].id)
    world = swarm_with(tasks=others)(world)
    plan = plan_of(desired, world)
    with patch.object(ChangeTracker, "dependencies_of") as copy_of_the_whole_swarm:
        second = projector.build(desired, world, plan)
    assert not copy_of_the_whole_swarm.called
    assert second == build_status_documents(desired, world, plan)
    assert second.documents["secrets/ca"] != first.documents["secrets/ca"]
    assert second.documents["secrets/b"] is first.documents["secrets/b"]
