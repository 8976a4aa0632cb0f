"""I8: an answer that is not understood blocks only the secrets that it may concern."""

import copy
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any, cast

import pytest

from bridge.decide.cycle import decide
from bridge.model.configuration.desired import Desired, Retain
from bridge.model.content.payload import Concealed
from bridge.model.cycle.actions import CreateSecret, RemoveSecret
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import lease_labels
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_nanoseconds
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.labels import (
    GOOD,
    INSTANCE,
    LAYOUT,
    NewerLayout,
    identity_labels,
    require_known_layout,
)
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity
from bridge.observe.swarm.read import read_swarm_view
from bridge.observe.vault.read import look_up_generation, read_vault_view
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from bridge.sources.units import ReadUnits
from tests.support.builders import created, desired_of, document, identity, wanted
from tests.support.fakes import Clock, FakeSwarm

OTHER = KvPath("", "secret", "apps/other")
JUNK: tuple[Any, ...] = (None, 7, "junk", [], {}, [None], {"junk": None}, True)
GONE = object()
KINDS = ("services", "tasks", "nodes", "secrets")


class _Damaged:
    """A swarm that lists one object of a kind with one part of it replaced."""

    def __init__(self, fake: FakeSwarm, kind: str, key_path: tuple[Any, ...], junk: Any) -> None:
        self._fake = fake
        self._damage = kind, key_path, junk

    def __getattr__(self, name: str) -> Any:
        method = getattr(self._fake, name)
        kind, key_path, junk = self._damage
        if name == kind:
            return lambda *_: _damaged(method(), key_path, junk)
        return method


def _damaged(raws: list[Any], key_path: tuple[Any, ...], junk: Any) -> list[Any]:
    raws = copy.deepcopy(raws)
    if not key_path:
        return [junk, *raws[1:]] if junk is not GONE else raws[1:]
    inner = raws[0]
    for key in key_path[:-1]:
        inner = inner[key]
    if junk is GONE:
        del inner[key_path[-1]]
    else:
        inner[key_path[-1]] = junk
    return raws


def _key_paths(raw: Any, key_path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    yield key_path
    items = (
        raw.items() if isinstance(raw, dict) else enumerate(raw) if isinstance(raw, list) else ()
    )
    for key, value in items:
        yield from _key_paths(value, (*key_path, key))


def _scene(on: int = 4) -> tuple[FakeSwarm, Desired]:
    """``db`` at version 4 with one to be pruned, and ``other``, which has nothing yet.

    Args:
        on: The version that the service has.
    """
    fake = FakeSwarm(Clock())
    secret_ids = {}
    for number in (4, 1, 2, 3):
        labels = {**identity_labels("default", "db", identity(number)), GOOD: created(1)}
        secret_ids[number] = fake.create_secret(f"db_v{number}", Concealed(b"x"), labels)
    file = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}
    fake.deploy(
        "api",
        2,
        "pause",
        secrets=[{"File": file, "SecretID": secret_ids[on], "SecretName": f"db_v{on}"}],
    )
    fake.create_config("vault-bridge.default.state", b"x", {"vault-bridge.instance": "default"})
    secrets = [wanted("db", "api"), wanted("other", "api", path=OTHER)]
    return fake, desired_of(secrets=secrets, retain=Retain(2, 0.0))


def _plan(fake: Any, desired: Desired) -> tuple[SwarmView, Plan]:
    view = read_swarm_view(cast("Swarm", fake), "default", 2e9)
    vault = VaultView(as_of=2e9, paths={desired.secrets[0].source: document(4), OTHER: document(1)})
    return view, decide(desired, World(vault, view), Memory(), 2e9)


def _creates(plan: Plan) -> set[str]:
    return {a.secret for c in plan.chains for a in c if isinstance(a, CreateSecret)}


def _removes(plan: Plan) -> bool:
    return any(isinstance(a, RemoveSecret) for c in plan.chains for a in c)


def test_the_scene_prunes_when_all_is_understood() -> None:
    view, plan = _plan(*_scene())
    assert not view.unread
    assert _removes(plan)
    assert _creates(plan) == {"other"}


@pytest.mark.parametrize("kind", KINDS)
def test_damaged_object_blocks_removals_but_not_other_secrets(kind: str) -> None:
    """Neither the read nor the decision raises, whichever part of the object is damaged."""
    fake, desired = _scene()
    for key_path in _key_paths(getattr(fake, kind)()[0]):
        for junk in (*JUNK, GONE):
            view, plan = _plan(_Damaged(fake, kind, key_path, junk), desired)
            if any(unread.name or unread.kind != "secret" for unread in view.unread):
                assert _creates(plan) == {"other"}, (kind, key_path, junk)
            holds = [h for h in plan.holds if h.reason == Reason.NOT_UNDERSTOOD and not h.secret]
            assert len(holds) == bool(view.unread), (kind, key_path, junk)
            assert not (view.has_unparsed_objects and _removes(plan)), (kind, key_path, junk)
            if view.unread and kind == "nodes":
                assert not any(task.lost for task in view.tasks), (key_path, junk)


@pytest.mark.parametrize(
    ("kind", "place"),
    [
        ("services", ("Spec", "TaskTemplate", "ContainerSpec", "Secrets", 0, "SecretID")),
        ("services", ("Version",)),
        ("tasks", ("Spec", "ContainerSpec", "Secrets", 0)),
        ("tasks", ("Status", "State")),
        ("secrets", ("CreatedAt",)),
        ("secrets", ("Spec", "Labels")),
    ],
)
def test_unreadable_possible_user_blocks_all_removals(kind: str, place: tuple[Any, ...]) -> None:
    """I1, I4."""
    fake, desired = _scene()
    view, plan = _plan(_Damaged(fake, kind, place, 7), desired)
    assert view.has_unparsed_objects
    assert not _removes(plan)


@pytest.mark.parametrize("on", [4, 2])
def test_a_secret_whose_newest_version_is_not_understood_moves_nowhere(on: int) -> None:
    """Services do not move to the newest version that is understood either."""
    fake, desired = _scene(on)
    _, plan = _plan(_Damaged(fake, "secrets", ("CreatedAt",), "junk"), desired)
    (condition,) = (c for c in plan.conditions if c.name == "db")
    assert condition.reason == Reason.NOT_UNDERSTOOD
    assert [service.reason for service in condition.services] == [Reason.NOT_UNDERSTOOD]
    assert not any("api" in action.summary for chain in plan.chains for action in chain)


def test_labels_of_a_newer_bridge_hold_the_secret_and_say_so() -> None:
    """After a downgrade, the bridge must not act on labels that it would misread."""
    fake, desired = _scene(2)
    view, plan = _plan(_Damaged(fake, "secrets", ("Spec", "Labels", LAYOUT), "4"), desired)
    (condition,) = (c for c in plan.conditions if c.name == "db")
    assert condition.reason == Reason.NOT_UNDERSTOOD
    assert "db_v4 (its labels are of layout 4, written by a newer bridge" in condition.message
    assert "this one knows 3: update it" in condition.message
    assert view.has_unparsed_objects
    assert not _removes(plan)
    assert _creates(plan) == {"other"}
    assert not any("api" in action.summary for chain in plan.chains for action in chain)


@pytest.mark.parametrize(
    ("instance", "layout", "known"),
    [
        ("default", "1", True),
        ("default", "2", True),
        ("default", "3", True),
        ("default", "4", False),
        ("default", "", False),
        ("default", "one", False),
        ("other", "4", True),
    ],
)
def test_only_layouts_of_our_own_instance_matter(instance: str, layout: str, known: bool) -> None:
    labels = {INSTANCE: instance, LAYOUT: layout}
    if known:
        require_known_layout(labels, "default")
    else:
        with pytest.raises(NewerLayout):
            require_known_layout(labels, "default")
    require_known_layout({INSTANCE: instance}, "default")  # made before layouts had a number


def test_a_state_config_that_is_not_understood_is_lost() -> None:
    """The config may say that all is paused, so everything is held."""
    fake, desired = _scene()
    config = fake.config

    def damaged(name: str) -> Any:
        raw = config(name)
        if raw:
            raw["Spec"]["Labels"] = ["junk"]
        return raw

    fake.config = damaged  # type: ignore[method-assign]
    view, _ = _plan(fake, desired)
    assert not view.has_state


_METADATA = {
    "created_time": "2026-11-01T00:00:00Z",
    "current_version": 2,
    "versions": {
        "1": {"created_time": created(1), "deletion_time": "", "destroyed": False},
        "2": {"created_time": created(2), "deletion_time": created(9), "destroyed": False},
    },
}
_LIFE = {
    "ttl": 60,
    "issue_time": created(1),
    "expire_time": created(2),
    "last_renewal": created(1),
    "period": 0,
    "explicit_max_ttl": 0,
}
_JUNK = (*JUNK, GONE, -1, 1e400, "9999-99-99T00:00:00Z", "0001-01-01T00:00:00Z")


def test_damaged_path_metadata_does_not_affect_other_paths() -> None:
    """The other path is still read and decided on."""
    fake, desired = _scene()
    swarm = read_swarm_view(cast("Swarm", fake), "default", 2e9)
    for key_path in _key_paths(_METADATA):
        for junk in _JUNK:
            damaged = _damaged([_METADATA], key_path, junk)
            answers = {"apps/db": damaged[0] if damaged else {}, "apps/other": _METADATA}
            kv = SimpleNamespace(metadata=lambda path, a=answers, **_: a[path.path])
            vault = SimpleNamespace(kv=kv)
            vault_view = read_vault_view(cast("Vault", vault), ReadUnits(desired.sources), 2e9)
            assert isinstance(vault_view.paths[OTHER], KvDocument), (key_path, junk)
            _can_be_ordered(vault_view.paths[desired.secrets[0].source])
            decide(desired, World(vault_view, swarm), Memory(), 2e9)


def _can_be_ordered(document: object) -> None:
    """Fail if the document has a time that would only turn out unreadable in a decision."""
    if isinstance(document, KvDocument):
        for time in (document.path_created, *(v.created for v in document.versions.values())):
            parse_nanoseconds(time)


def test_damaged_lease_answer_does_not_raise() -> None:
    """The lease is reported as unknown instead."""
    role = DatabaseRole("", "database", "app")
    labels = identity_labels("default", "db", Identity(role, ROLE_PATH_CREATED, 1, created(1)))
    labels |= lease_labels(f"{role.lease_prefix}x", "accessor", "app")
    version = SecretVersion.read(DockerSecret("id-db_v1", "db_v1", 1e9, labels))
    assert version
    for key_path in _key_paths(_LIFE):
        for junk in _JUNK:
            damaged = _damaged([_LIFE], key_path, junk)
            answer = damaged[0] if damaged else {}
            leases = SimpleNamespace(
                lease=lambda _, a=answer: a,
                token=lambda _, a=answer: a,
                is_ours=lambda token, _: "id" not in token,
            )
            vault = cast("Vault", SimpleNamespace(leases=leases, namespace=""))
            look_up_generation(vault, version, 2e9)
