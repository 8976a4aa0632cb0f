"""Partial reads of the swarm request few objects, and miss no change for long."""

import inspect
from collections.abc import Callable, Collection
from contextlib import nullcontext
from typing import Any, cast
from unittest.mock import Mock

import pytest

from bridge.errors import NotGranted, SwarmUnreachable
from bridge.model.content.payload import Concealed
from bridge.model.cycle.leadership import leader_lease_config_name
from bridge.model.stored.replaced import ContentOrigin
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import CONTENT_ORIGIN, GOOD
from bridge.model.versions.names import state_config_name
from bridge.observe.swarm.cache import (
    FAILURE_POLL_SECONDS,
    FULL_READ_INTERVAL,
    MAX_SECRETS_READ_BY_ID,
    MAX_SERVICES_READ_BY_ID,
    CacheInvalidatingSwarm,
)
from bridge.observe.swarm.read import read_swarm_view
from bridge.observe.swarm.watcher import SwarmWatcher
from bridge.runtime.clock import Clock as TwoClocks
from bridge.servers.swarm import Swarm
from tests.support.builders import created, secret_of
from tests.support.fakes import Clock, FakeSwarm, Json

EVERYTHING = ["services", "tasks", "nodes", "secrets", "config", "services"]
ONE_SERVICE = ["services", "tasks", "services"]


class _Scene:
    """Two services, one of which has a good version of a secret, and a bridge's observer."""

    def __init__(self, instance: str = "default") -> None:
        self.clock = Clock()
        self.swarm = FakeSwarm(self.clock)
        self.secret = self.mirror(1, labels={GOOD: self.clock.text})
        self.api = self.swarm.deploy("api", 2, "pause", secrets=[reference(self.secret, 1)])
        self.web = self.swarm.deploy("web", 1, "pause")
        clock = TwoClocks(self.clock, self.clock)
        self.watch = SwarmWatcher(cast("Swarm", self.swarm), instance, clock)
        self.watch.cache.opened()
        self.read()

    def mirror(self, version: int, **more: Any) -> str:
        secret = secret_of(version, **more)
        return self.swarm.create_secret(secret.name, Concealed(b"x"), secret.labels)

    def deliver_events(self) -> None:
        """Deliver all events so far to the cache."""
        for event in self.swarm.take_events():
            self.watch.cache.on_event(event)

    def read(self, *, deliver: bool = True) -> SwarmView:
        """Clear the recorded requests, then read the swarm."""
        if deliver:
            self.deliver_events()
        del self.swarm.asked[:]
        return self.watch.read_changes()

    def truth(self) -> SwarmView:
        return read_swarm_view(cast("Swarm", self.swarm), "default", self.clock())


def reference(secret_id: str, version: int) -> Json:
    file = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}
    return {"File": file, "SecretID": secret_id, "SecretName": f"db_v{version}"}


@pytest.fixture
def scene() -> _Scene:
    return _Scene()


def _same(view: SwarmView, truth: SwarmView) -> bool:
    """Return whether two views have equal contents, in any order."""
    parts = ("secrets", "services", "tasks")
    same = all(
        {item.id: item for item in getattr(view, part)}
        == {item.id: item for item in getattr(truth, part)}
        for part in parts
    )
    return same and (view.has_state, view.pauses, view.unclear, view.nodes) == (
        truth.has_state,
        truth.pauses,
        truth.unclear,
        truth.nodes,
    )


def test_idle_swarm_causes_no_requests(scene: _Scene) -> None:
    before = scene.read()
    assert scene.swarm.asked == []
    scene.clock.now += FULL_READ_INTERVAL / 2
    assert scene.read() == before
    assert scene.swarm.asked == []
    assert not scene.watch.is_whole


def test_only_objects_named_by_events_are_read(scene: _Scene) -> None:
    added = scene.mirror(2)
    view = scene.read()
    assert scene.swarm.asked == ["secret"]
    assert added in view.secret_by_id
    assert _same(view, scene.truth())
    scene.swarm.set_secret_labels(added, _index(scene, added), "db_v2", {})
    view = scene.read()
    assert scene.swarm.asked == ["secret"]
    assert view.secret_by_id[added].labels == {}
    scene.swarm.edit(scene.web, lambda spec: spec.update(Labels={"a": "b"}))
    view = scene.read()
    assert scene.swarm.asked == ONE_SERVICE
    assert _same(view, scene.truth())


def _index(scene: _Scene, secret_id: str) -> int:
    return int(scene.swarm.secret(secret_id)["Version"]["Index"])


def test_a_docker_secret_that_was_removed_is_gone(scene: _Scene) -> None:
    added = scene.mirror(2)
    assert added in scene.read().secret_by_id
    scene.swarm.remove_secret(added)
    view = scene.read()
    assert scene.swarm.asked == ["secret"]
    assert added not in view.secret_by_id


def test_rolling_service_is_read_every_time_since_tasks_send_no_events(
    scene: _Scene,
) -> None:
    began = scene.clock.now
    scene.swarm.unplaced.add("api")
    _point(scene, scene.api, scene.mirror(2))
    scene.read()
    for _ in range(3):
        scene.swarm.tick()
        view = scene.read(deliver=False)
        assert scene.swarm.asked == ONE_SERVICE
        assert _same(view, scene.truth())
    scene.swarm.unplaced.clear()
    for _ in range(9):
        scene.swarm.tick()
        view = scene.read()
        assert scene.swarm.asked == ONE_SERVICE  # its version is not good yet
        assert _same(view, scene.truth())
    assert view.as_of == began  # the time of the view's oldest part


def _point(scene: _Scene, service_id: str, secret_id: str) -> None:
    """Let a service refer to version 2."""

    def change(spec: Json) -> None:
        spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = [reference(secret_id, 2)]

    scene.swarm.edit(service_id, change)


def test_events_during_a_read_count_for_the_next_one(scene: _Scene) -> None:
    """The services have already been listed by then."""
    listed = scene.swarm.tasks
    added: list[str] = []

    def tasks(services: Collection[str] = ()) -> list[Json]:
        if not added:
            added.append(scene.mirror(2))
            _point(scene, scene.api, added[0])
            scene.deliver_events()
        return listed(services)

    scene.swarm.edit(scene.api, lambda spec: spec.update(Labels={"a": "b"}))
    scene.deliver_events()
    scene.swarm.tasks = tasks  # type: ignore[method-assign]
    view = scene.read(deliver=False)
    assert view.service_by_id[scene.api].is_inconsistent
    assert added[0] not in view.secret_by_id
    view = scene.read(deliver=False)
    assert _same(view, scene.truth())
    assert not scene.watch.is_whole


@pytest.mark.parametrize(
    "happens",
    [
        lambda s: s.watch.cache.closed(),
        lambda s: s.watch.cache.opened(),
        lambda s: s.watch.cache.on_event({"Type": "plugin"}),
        lambda s: s.watch.cache.on_event(cast("Any", ["no event"])),
        lambda s: s.watch.cache.invalidate_all(),
        lambda s: s.swarm.node_down("n1"),
        lambda s: s.swarm.remove_service(s.web),
    ],
)
def test_full_read_follows_when_events_are_insufficient(
    scene: _Scene, happens: Callable[[_Scene], None]
) -> None:
    happens(scene)
    view = scene.read()
    assert scene.swarm.asked == EVERYTHING
    assert scene.watch.is_whole
    assert _same(view, scene.truth())


def test_every_read_is_full_without_an_event_stream(scene: _Scene) -> None:
    scene.watch.cache.closed()
    for _ in range(3):
        scene.read()
        assert scene.swarm.asked == EVERYTHING
    scene.watch.cache.opened()
    scene.read()
    assert scene.swarm.asked == EVERYTHING
    scene.read()
    assert scene.swarm.asked == []


def test_periodic_full_read_makes_up_for_a_lost_event(scene: _Scene) -> None:
    """The engine may lose events when the managers elect another leader."""
    scene.swarm.edit(scene.api, lambda spec: spec.update(Labels={"a": "b"}))
    scene.swarm.take_events()
    scene.clock.now += FULL_READ_INTERVAL - 1
    scene.read(deliver=False)
    assert scene.swarm.asked == []
    scene.clock.now += 1
    view = scene.read(deliver=False)
    assert scene.swarm.asked == EVERYTHING
    assert _same(view, scene.truth())


@pytest.mark.parametrize("kind", ["service", "secret"])
def test_object_older_than_before_forces_a_full_read(
    scene: _Scene, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    """The swarm was restored from a backup, or a lagging manager answers."""
    old = {"Version": {"Index": 1}}
    services, secret = scene.swarm.services, scene.swarm.secret
    if kind == "service":
        older: Any = lambda ids=(): [raw | old for raw in services(ids)]  # noqa: E731
        monkeypatch.setattr(scene.swarm, "services", older)
    else:
        monkeypatch.setattr(scene.swarm, "secret", lambda one: secret(one) | old)
    object_id = scene.api if kind == "service" else scene.secret
    event = {"Type": kind, "Action": "update", "Actor": {"ID": object_id}}
    scene.watch.cache.on_event(event)
    scene.read()
    assert scene.watch.is_whole
    scene.watch.cache.on_event(event)
    scene.read()
    assert scene.watch.is_whole is (kind == "secret")  # the full read accepted the older index


def test_service_removed_without_an_event_forces_a_full_read(scene: _Scene) -> None:
    _point(scene, scene.api, scene.mirror(2))
    scene.read()
    scene.swarm.remove_service(scene.api)
    view = scene.read(deliver=False)
    assert scene.watch.is_whole
    assert scene.api not in view.service_by_id
    assert any(task.service_id == scene.api for task in view.tasks)


def test_interrupted_read_is_followed_by_a_full_one(
    scene: _Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    def unreachable(_: object) -> Json:
        raise SwarmUnreachable("away")

    scene.mirror(2)
    with monkeypatch.context() as patch:
        patch.setattr(scene.swarm, "secret", unreachable)
        with pytest.raises(SwarmUnreachable):
            scene.read()
    assert _same(scene.read(), scene.truth())
    assert scene.watch.is_whole


def test_a_refused_read_of_one_object_leads_to_a_full_read(
    scene: _Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    def denied(_secret_id: str) -> Json:
        raise NotGranted("no")

    monkeypatch.setattr(scene.swarm, "secret", denied)
    scene.mirror(2)
    assert _same(scene.read(), scene.truth())


def test_many_changes_force_a_full_read(scene: _Scene) -> None:
    for version in range(2, 2 + MAX_SECRETS_READ_BY_ID):
        scene.mirror(version)
    scene.read()
    assert set(scene.swarm.asked) == {"secret"}
    for version in range(100, 101 + MAX_SECRETS_READ_BY_ID):
        scene.mirror(version)
    view = scene.read()
    assert scene.swarm.asked == EVERYTHING
    assert _same(view, scene.truth())


def test_only_our_own_state_config_matters(scene: _Scene) -> None:
    for name in (state_config_name("other"), leader_lease_config_name("default")):
        scene.swarm.create_config(name, b"x", {})
        scene.read()
        assert scene.swarm.asked == []
    scene.swarm.create_config(state_config_name("default"), b"x", {"vault-bridge.pause": "{}"})
    view = scene.read()
    assert scene.swarm.asked == ["config"]
    assert view.has_state


def test_rollout_of_another_instance_is_not_polled() -> None:
    """Its Docker secrets are still observed, so none of them stays outdated for long."""
    scene = _Scene("other")
    scene.swarm.unplaced.add("api")
    _point(scene, scene.api, scene.mirror(2))
    scene.read()
    scene.swarm.tick()
    scene.read(deliver=False)
    assert scene.swarm.asked == []


def test_standby_does_not_accumulate_events(scene: _Scene) -> None:
    """A standby may not read the swarm for weeks."""
    for number in range(10_000):
        event = {"Type": "secret", "Action": "create", "Actor": {"ID": f"s{number}"}}
        scene.watch.cache.on_event(event)
    outdated = scene.watch.cache._outdated  # noqa: SLF001
    assert len(outdated.secrets) <= MAX_SECRETS_READ_BY_ID
    scene.read()
    assert scene.swarm.asked == EVERYTHING


@pytest.mark.parametrize(("age", "expected"), [(0, ONE_SERVICE), (RECENT_FAILURE_SECONDS, [])])
def test_the_tasks_of_a_service_that_was_rotated_lately_are_read_every_few_seconds(
    scene: _Scene, age: float, expected: list[str]
) -> None:
    """I16: it may crash on the new value after its bake, and no event says so."""
    assert scene.watch.cache.next_poll_at == float("inf")  # a first version replaces nothing
    second = scene.mirror(2, labels={GOOD: scene.clock.text})
    scene.swarm.deploy("worker", 1, "pause", secrets=[reference(second, 2)])
    scene.clock.now += age
    scene.deliver_events()
    scene.watch.read_all()
    scene.read()
    assert scene.swarm.asked == []
    scene.clock.now += FAILURE_POLL_SECONDS
    scene.read()
    assert scene.swarm.asked == expected


def test_a_rotation_is_remembered_after_its_former_version_is_pruned(scene: _Scene) -> None:
    """I16: after a deploy, the previous spec does not show the rotation either."""
    since = ContentOrigin(2, created(2), rotated=True).write()
    second = scene.mirror(2, labels={GOOD: scene.clock.text, CONTENT_ORIGIN: since})
    scene.swarm.remove_service(scene.api)
    scene.swarm.remove_secret(scene.secret)
    scene.swarm.deploy("worker", 1, "pause", secrets=[reference(second, 2)])
    scene.deliver_events()
    scene.watch.read_all()
    scene.clock.now += FAILURE_POLL_SECONDS
    scene.read()
    assert scene.swarm.asked == ONE_SERVICE


def test_a_read_before_a_write_shows_changes_whose_events_were_lost(scene: _Scene) -> None:
    scene.swarm.edit(scene.api, lambda spec: spec.update(Mode={"Replicated": {"Replicas": 3}}))
    del scene.swarm.asked[:]
    view = scene.watch.read_again({scene.api, scene.secret})
    assert scene.swarm.asked == ["nodes", *ONE_SERVICE, "secret", "config"]
    assert view.service_by_id[scene.api].desired_tasks == 3


def test_a_read_before_a_write_is_a_full_one_if_a_node_has_gone_unheard(scene: _Scene) -> None:
    scene.swarm.node_down("n1")
    view = scene.watch.read_again({scene.api})
    assert scene.watch.is_whole
    assert _same(view, scene.truth())


def test_a_spec_with_an_unheard_of_secret_causes_a_full_read(scene: _Scene) -> None:
    added = scene.mirror(2)
    _point(scene, scene.api, added)
    assert added in scene.watch.read_again({scene.api}).version_by_id


def test_a_full_read_is_shared_for_a_few_times_its_duration(scene: _Scene) -> None:
    listing = scene.swarm.secrets

    def slow_listing() -> list[Json]:
        scene.clock.now += 0.2
        return listing()

    scene.swarm.secrets = slow_listing
    scene.watch.read_all()
    scene.clock.now += 0.5
    added = scene.mirror(2)
    scene.deliver_events()
    assert added in scene.watch.recent_or_new_full_read().version_by_id
    assert not scene.watch.is_whole

    scene.clock.now += 0.2
    scene.watch.recent_or_new_full_read()
    assert scene.watch.is_whole


def test_a_quarter_of_a_large_swarm_is_read_in_batches(scene: _Scene) -> None:
    ids = [scene.swarm.deploy(f"idle{n}", 0, "pause") for n in range(5 * MAX_SERVICES_READ_BY_ID)]
    scene.read()
    for service_id in ids[: MAX_SERVICES_READ_BY_ID + 1]:
        scene.swarm.edit(service_id, lambda spec: spec["Labels"].update(edited="yes"))
    view = scene.read()
    assert scene.swarm.asked == 2 * ONE_SERVICE
    assert _same(view, scene.truth())


_CHANGE_NOTHING = {
    "autolock", "close", "config", "events", "holds", "image", "info", "nodes", "secret", "secrets",
    "service", "services", "tasks", "version",
}  # fmt: skip


@pytest.mark.parametrize(
    "name", [name for name in vars(Swarm) if name[0] != "_" and name not in _CHANGE_NOTHING]
)
@pytest.mark.parametrize("error", [None, SwarmUnreachable("no answer")])
def test_each_write_of_the_client_invalidates_the_cache(name, error):
    """A new method of ``Swarm`` counts as a write until it is listed above."""
    cache, client = Mock(), Mock(**{f"{name}.side_effect": error})
    _, *parameters = inspect.signature(getattr(Swarm, name)).parameters

    with pytest.raises(SwarmUnreachable) if error else nullcontext():
        getattr(CacheInvalidatingSwarm(client, cache), name)(**dict.fromkeys(parameters, ""))

    assert cache.invalidate.called or cache.invalidate_all.called
