"""The paths below a prefix become named secrets."""

from collections.abc import Iterable, Mapping
from dataclasses import replace

import pytest

from bridge.decide.commands.selection import SecretSelection
from bridge.decide.inputs.inferred import infer_vault_view, with_mirrored_tree_secrets
from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.decide.preview.forecast import forecast_changes
from bridge.errors import Exit
from bridge.model.configuration.desired import Content, Desired, Format, Grant, Tree
from bridge.model.cycle.actions import CreateSecret, NoteState
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.cycle.leadership import write_vault_errors
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.swarm.service import Service
from bridge.model.text.times import timestamp
from bridge.model.vault.view import NOT_READ_YET
from bridge.model.versions.documents import Document, PathList, Unreadable
from bridge.model.versions.labels import GOOD
from bridge.report.status.exits import exit_code
from bridge.report.status.messages import overview_lines
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    PATH_CREATED,
    actions_of,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    wanted,
    world_of,
)
from tests.unit.decide.inputs.tree_scenes import APPS, TREE

DENIED = Unreadable(Reason.PERMISSION_DENIED, "the bridge's token may not list it")
EMPTY = Unreadable(Reason.PATH_MISSING, "there is no path below it")


def _desired(*trees: Tree) -> Desired:
    desired = replace(desired_of(secrets=[wanted("other")]), secrets=())
    return replace(desired, trees=trees or (TREE,), discovery=(Grant("*"),))


def _world(
    paths: Iterable[str] | Unreadable,
    services: Iterable[Service] = (),
    secrets: Iterable[DockerSecret] = (),
    *,
    gone: Iterable[str] = (),
    denied: tuple[str, ...] = (),
) -> World:
    """Return a world in which each listed path has one version."""
    documents: dict[object, Document | Unreadable] = {}
    if isinstance(paths, Unreadable):
        documents[APPS] = paths
    else:
        listed = tuple(paths)
        documents = {APPS.below(path): document(1) for path in listed}
        documents[APPS] = PathList(listed, denied)
    missing = Unreadable(Reason.PATH_MISSING, "there is nothing")
    documents |= {APPS.below(path): missing for path in gone}
    return world_of(documents, secrets, services)


def _api(*asks: str, has: tuple[str, ...] = ()) -> Service:
    return service_of("api", *has, secret_requests=dict.fromkeys(asks, ""))


def _version(path: str, version: int = 1) -> DockerSecret:
    name = TREE.name_of(path)
    return secret_of(version, name=name, path=KvPath("", "secret", f"apps/{path}"), labels=_GOOD)


_GOOD = {GOOD: PATH_CREATED}


def _created(plan: Plan) -> set[str]:
    return {action.docker_name for action in actions_of(plan, CreateSecret)}


def _holds(plan: Plan) -> Mapping[str, Hold]:
    return {hold.secret: hold for hold in plan.holds}


def _condition(plan: Plan, name: str) -> Condition:
    (matching,) = (condition for condition in plan.conditions if condition.name == name)
    return matching


def test_only_requested_paths_are_mirrored() -> None:
    world = _world(["a", "b/c", "d"], [_api("shop_b_c")])
    plan = plan_of(_desired(), world)
    assert _created(plan) == {"shop_b_c_v1"}
    assert [condition.name for condition in plan.conditions] == ["shop_b_c"]
    changes = forecast_changes(_desired(), world, plan, Memory(), NOW).changes
    assert [change.service for change in changes if change.service] == ["api"]


def test_a_tree_may_mirror_all_that_its_patterns_leave() -> None:
    tree = replace(TREE, mirror_all=True, include=("*/db", "x"), exclude=("old/*",))
    plan = plan_of(_desired(tree), _world(["a", "a/db", "b/c/db", "old/db", "x"]))
    assert _created(plan) == {"shop_a_db_v1", "shop_b_c_db_v1", "shop_x_v1"}


def test_a_service_that_refers_to_a_version_needs_it_without_a_label() -> None:
    world = _world(["a", "b"], [_api(has=("shop_a_v1",))], [_version("a"), _version("b")])
    plan = plan_of(_desired(), world)
    assert _condition(plan, "shop_a").reason == Reason.UP_TO_DATE
    unneeded = _condition(plan, "shop_b")
    assert (unneeded.reason, not plan.chains) == (Reason.UNMAPPED, True)
    assert "no service asks for it" in unneeded.message


@pytest.mark.parametrize("seen", [(), DENIED, NOT_READ_YET])
def test_path_missing_from_the_listing_causes_no_removal_or_rollout(
    seen: tuple[str, ...] | Unreadable,
) -> None:
    """I9: this also holds if the listing itself is unavailable."""
    services, secrets = [_api("shop_a", has=("shop_a_v1",))], [_version("a")]
    world = _world(seen, services, secrets, gone=["a"])
    plan = plan_of(_desired(), world)
    assert not plan.chains
    assert _condition(plan, "shop_a").reason in (Reason.PATH_MISSING, Reason.LOOKING_AGAIN)


def test_a_label_waits_for_a_tree_that_cannot_be_listed() -> None:
    plan = plan_of(_desired(), _world(DENIED, [_api("shop_a", "else")]))
    (tree, label, other) = sorted(
        plan.holds, key=lambda hold: (hold.secret != TREE.name, hold.reason)
    )
    assert (tree.secret, tree.reason) == ("shop_{path}", Reason.PERMISSION_DENIED)
    assert {label.reason, other.reason} == {Reason.PERMISSION_DENIED, Reason.LABEL_MISTAKEN}
    plan = plan_of(_desired(), _world(NOT_READ_YET, [_api("shop_a")]))
    assert all(hold.waits for hold in plan.holds)
    assert _condition(plan, "shop_a").state == State.ROLLING


def test_oversized_tree_keeps_its_mirrored_paths_and_begins_no_new_ones() -> None:
    paths = [f"p{number}" for number in range(6)]
    secrets = [_version("p0")]
    services = [_api("shop_p1", has=("shop_p0_v1",))]
    world = _world(paths, services, secrets)
    plan = plan_of(_desired(replace(TREE, mirror_all=True)), world)
    assert _created(plan) == set()
    assert _holds(plan)["shop_{path}"].reason == Reason.TOO_MANY_SECRETS
    assert "6 paths below secret/apps/" in _holds(plan)["shop_{path}"].message
    assert _holds(plan)["shop_p1"].service == "api"
    rotated = {**world.vault.paths, APPS.below("p0"): document(2)}
    world = replace(world, vault=replace(world.vault, paths=rotated))
    assert _created(plan_of(_desired(), world)) == {"shop_p0_v2"}


@pytest.mark.parametrize("mirror_all", [False, True])
def test_a_prefix_that_matches_too_much_is_one_hold(mirror_all: bool) -> None:
    """And not one for each name that Docker does not allow: a mount may have thousands."""
    paths = ["p0", *(f"user{number}@example.com" for number in range(6))]
    world = _world(paths, [_api("shop_user1@example.com")], [_version("p0")])
    plan = plan_of(_desired(replace(TREE, mirror_all=mirror_all)), world)
    assert [(hold.secret, hold.service) for hold in plan.holds] == [
        ("shop_{path}", ""),
        ("shop_user1@example.com", ""),
        ("shop_user1@example.com", "api"),
    ]
    mirrored = _condition(plan, "shop_p0").reason
    assert mirrored == (Reason.UP_TO_DATE if mirror_all else Reason.UNMAPPED)


@pytest.mark.parametrize("paths", [("a/b", "a_b"), ("a/b", "A/b"), ("a b",), ("x" * 60,), ("é",)])
def test_names_that_clash_or_are_not_allowed_are_held_each_for_itself(
    paths: tuple[str, ...],
) -> None:
    tree = replace(TREE, mirror_all=True)
    plan = plan_of(_desired(tree), _world([*paths, "good"]))
    assert _created(plan) == {"shop_good_v1"}
    (hold,) = plan.holds
    assert hold.reason == Reason.NAME_CLASH
    assert all(f"secret/apps/{path}" in hold.message for path in paths)
    assert _condition(plan, hold.secret).state == State.HELD


def test_long_paths_do_not_swell_the_heartbeat_of_the_leader() -> None:
    """One that the engine refuses would cost the bridge its lead."""
    plan = plan_of(_desired(), _world([f"a {'x' * 300}", f"b {'x' * 9999}", "é"]))
    assert [hold.reason for hold in plan.holds] == [Reason.NAME_CLASH] * 3
    assert len(plan.vault_errors) == 2
    assert len(write_vault_errors(plan.vault_errors)) < 2000


def test_a_path_keeps_the_name_that_it_is_mirrored_under() -> None:
    """Whoever writes ``a_b`` neither takes the services of ``a/b`` over nor stops its rotations."""
    services, secrets = [_api("shop_a_b", has=("shop_a_b_v1",))], [_version("a/b")]
    world = _world(["a/b", "a_b"], services, secrets)
    plan = plan_of(_desired(), world)
    assert not plan.chains
    condition = _condition(plan, "shop_a_b")
    assert (condition.state, condition.reason) == (State.SYNCED, Reason.NAME_CLASH)
    assert condition.message.startswith("secret/apps/a_b would be shop_a_b, which has versions of")
    plan = plan_of(_desired(), _world(["a_b"], services, secrets, gone=["a/b"]))
    assert not plan.chains
    assert _condition(plan, "shop_a_b").reason == Reason.LOOKING_AGAIN


def test_name_in_use_wins_over_one_that_was_mirrored_earlier() -> None:
    """As where somebody wrote `DB`, and `db` after it: Docker takes both for one name."""
    services, secrets = [_api(has=("shop_db_v1",))], [_version("DB", 4), _version("db")]
    world = _world(["DB", "db"], services, secrets)
    rotated = {**world.vault.paths, APPS.below("db"): document(2)}
    world = replace(world, vault=replace(world.vault, paths=rotated))
    assert _created(plan_of(_desired(), world)) == {"shop_db_v2"}


def test_an_entry_of_the_configuration_goes_before_a_tree() -> None:
    """For the same path silently; for the same name the path is held."""
    entry = wanted("db", path=KvPath("", "secret", "apps/a"))
    named = wanted("shop_b", path=KvPath("", "secret", "elsewhere"))
    desired = replace(_desired(replace(TREE, mirror_all=True)), secrets=(entry, named))
    world = _world(["a", "b", "c"])
    paths = {**world.vault.paths, named.source: document(1)}
    world = replace(world, vault=replace(world.vault, paths=paths))
    plan = plan_of(desired, world)
    assert _created(plan) == {"db_v1", "shop_b_v1", "shop_c_v1"}
    (hold,) = plan.holds
    assert (hold.secret, hold.reason) == ("shop_b", Reason.NAME_CLASH)
    assert _condition(plan, "shop_b").state == State.ROLLING


def test_a_secret_in_use_goes_on_rotating_beside_an_entry_for_its_path() -> None:
    desired = replace(_desired(), secrets=(wanted("db", path=KvPath("", "secret", "apps/a")),))
    plan = plan_of(desired, _world(["a"], [_api(has=("shop_a_v1",))], [_version("a")]))
    assert _condition(plan, "shop_a").reason == Reason.UP_TO_DATE

    plan = plan_of(desired, _world(["a"], [], [_version("a")]))
    assert _condition(plan, "shop_a").reason == Reason.UNMAPPED


def test_a_folder_that_may_not_be_listed_holds_up_no_other() -> None:
    plan = plan_of(_desired(), _world(["a"], [_api("shop_a")], denied=("b/",)))
    assert _created(plan) == {"shop_a_v1"}
    assert _holds(plan)["shop_{path}"].reason == Reason.PERMISSION_DENIED


def test_the_swarm_alone_knows_what_is_mirrored_and_used() -> None:
    """As ``status`` and operators' commands see it, which do not ask Vault."""
    services = [_api("shop_a", "shop_new", "shop_n o", has=("shop_a_v1",))]
    world = _world(["a"], services, [_version("a"), _version("b")])
    vault_errors = {"shop_n o": Unreadable(Reason.NAME_CLASH, "not allowed")}
    vault = infer_vault_view(_desired(), world.swarm, NOW, vault_errors)
    plan = plan_of(_desired(), replace(world, vault=vault))
    assert {c.name: c.reason for c in plan.conditions} == {
        "shop_a": Reason.UP_TO_DATE,
        "shop_b": Reason.UNMAPPED,
        "shop_n o": Reason.NAME_CLASH,
        "shop_new": Reason.LOOKING_AGAIN,
    }
    mirrored = with_mirrored_tree_secrets(_desired(), world.swarm)
    assert [secret.name for secret in mirrored.secrets] == ["shop_a", "shop_b"]


@pytest.mark.parametrize(("seen", "denied"), [(DENIED, ()), (NOT_READ_YET, ()), ((), ("b/",))])
def test_mirror_all_path_stays_needed_while_its_folder_is_unlisted(
    seen: tuple[str, ...] | Unreadable, denied: tuple[str, ...]
) -> None:
    """An outage is no reason to report that nobody needs it, nor to let `forget` remove it."""
    tree, secrets = replace(TREE, mirror_all=True), [_version("b/c")]
    world = _world(seen, secrets=secrets, denied=denied)
    assert _condition(plan_of(_desired(tree), world), "shop_b_c").reason != Reason.UNMAPPED
    gone = _condition(plan_of(_desired(tree), _world((), secrets=secrets)), "shop_b_c")
    assert gone.reason == Reason.UNMAPPED


def test_name_that_awaits_adoption_is_needed() -> None:
    """No service asks for it by label, or refers to a version of ours: it was made by hand."""
    world = _world(["a", "b"])
    request = OperatorRequest(do=RequestCommand.ADOPT, at=PATH_CREATED, why="")
    swarm = replace(world.swarm, operator_requests={"shop_b": request})
    secrets = resolve_trees_and_labels(_desired(), replace(world, swarm=swarm)).desired.secrets
    assert [secret.name for secret in secrets] == ["shop_b"]
    swarm = replace(swarm, operator_requests={"shop_b": replace(request, refused="no")})
    plan = plan_of(_desired(), replace(world, swarm=swarm))
    assert not plan.chains  # else its value would be in the swarm, and nobody needs it there
    assert _condition(plan, "shop_b").reason == Reason.WISH_REFUSED


def test_only_needed_paths_are_watched() -> None:
    world = _world(["a", "b"], [_api("shop_b")])
    assert resolve_trees_and_labels(_desired(), world).desired.sources == (APPS.below("b"), APPS)


def _previews(listed: Iterable[str] | Unreadable) -> World:
    """Return a world in which three paths have only an alias left."""
    secrets = []
    for path in "abc":
        version, name = _version(path), TREE.name_of(path)
        labels = alias_labels("default", name, "", version.id)
        secrets += [version, replace(version, id=f"alias-{path}", name=name, labels=labels)]
    return _world(listed, secrets=secrets, gone="" if listed else "abc")


@pytest.mark.parametrize("mirror_all", [False, True])
def test_an_alias_alone_keeps_no_deleted_path_a_secret(mirror_all: bool) -> None:
    desired, world = _desired(replace(TREE, mirror_all=mirror_all)), _previews([])
    leaders = plan_of(desired, world)
    inferred = replace(
        world, vault=infer_vault_view(desired, world.swarm, NOW, leaders.vault_errors)
    )
    for plan in (leaders, plan_of(desired, inferred)):
        assert [condition.reason for condition in plan.conditions] == [Reason.UNMAPPED] * 3
        assert not plan.holds


@pytest.mark.parametrize("mirror_all", [False, True])
def test_a_missing_folder_has_no_paths(mirror_all: bool) -> None:
    world = _previews(EMPTY)
    assert not resolve_trees_and_labels(
        _desired(replace(TREE, mirror_all=mirror_all)), world
    ).desired.secrets


def test_an_empty_folder_is_a_warning() -> None:
    desired, world = _desired(), _world(EMPTY)
    leaders = plan_of(desired, world)
    inferred = replace(
        world, vault=infer_vault_view(desired, world.swarm, NOW, leaders.vault_errors)
    )
    for plan in (leaders, plan_of(desired, inferred)):
        assert exit_code(plan) == Exit.DONE
        assert [(c.state, c.reason) for c in plan.conditions] == [
            (State.SYNCED, Reason.PATH_MISSING)
        ]
        warning, step = overview_lines(plan.conditions, plan.holds)
        assert EMPTY.message in warning
        assert "{path}" not in step


def test_sync_knows_no_secret_of_an_empty_folder() -> None:
    desired, world = _desired(), _world(EMPTY)
    selection = SecretSelection(desired, ["shop_a"])
    assert selection.unknown_names(plan_of(desired, world), world) == ["shop_a"]


@pytest.mark.parametrize("service", [_api("shop_a"), _api(has=("shop_a_v1",))])
def test_a_secret_that_an_empty_folder_lacks_is_held(service: Service) -> None:
    secrets = [] if service.secret_requests else [_version("a")]
    plan = plan_of(_desired(), _world(EMPTY, [service], secrets, gone=["a"]))
    assert _condition(plan, "shop_a").state != State.SYNCED
    assert "shop_a" in _holds(plan)


@pytest.mark.parametrize("order", [list, reversed])
def test_an_empty_folder_hides_no_hold_of_a_tree_with_the_same_pattern(order) -> None:
    other = replace(TREE, folder=replace(APPS, prefix="other/"))
    world = world_of({APPS: EMPTY, other.folder: DENIED}, (), ())
    plan = plan_of(_desired(*order([TREE, other])), world)
    assert _holds(plan)[TREE.name].reason == Reason.PERMISSION_DENIED


@pytest.mark.parametrize("listed", ["abc", DENIED])
def test_an_alias_follows_a_path_that_may_exist(listed: str | Unreadable) -> None:
    assert len(resolve_trees_and_labels(_desired(), _previews(listed)).desired.secrets) == 3


@pytest.mark.parametrize(("age", "lapses"), [(0, False), (60, True)])
def test_forget_lapses_if_a_later_listing_has_the_path(age: int, lapses: bool) -> None:
    world, request = (
        _previews("abc"),
        OperatorRequest(do=RequestCommand.FORGET, at=timestamp(NOW - age)),
    )
    world = replace(world, swarm=replace(world.swarm, operator_requests={"shop_a": request}))
    notes = actions_of(plan_of(_desired(replace(TREE, mirror_all=True)), world), NoteState)
    assert [note.reason for note in notes] == [Reason.SUPERSEDED] * lapses
    assert _condition(plan_of(_desired(), world), "shop_a").reason == Reason.FORGOTTEN


def _with_deleted(world: World, *paths: str) -> World:
    """Return the world after `vault kv delete` of listed paths."""
    deleted = document(1)
    deleted = replace(deleted, versions={1: replace(deleted.versions[1], deletion_time=NOW - 5)})
    documents = {**world.vault.paths, **dict.fromkeys(map(APPS.below, paths), deleted)}
    return replace(world, vault=replace(world.vault, paths=documents))


@pytest.mark.parametrize("mirror_all", [False, True])
def test_a_deleted_path_that_nothing_needs_is_absent_and_watched(mirror_all: bool) -> None:
    desired = _desired(replace(TREE, mirror_all=mirror_all))
    world = _with_deleted(_previews("abc"), "a")
    leaders = plan_of(desired, world)
    inferred = replace(
        world, vault=infer_vault_view(desired, world.swarm, NOW, leaders.vault_errors)
    )
    for plan in (leaders, plan_of(desired, inferred)):
        assert (_condition(plan, "shop_a").reason, exit_code(plan)) == (Reason.UNMAPPED, Exit.DONE)
    assert APPS.below("a") in resolve_trees_and_labels(desired, world).sources


@pytest.mark.parametrize("service", [_api("shop_a"), _api(has=("shop_a_v1",))])
def test_a_deleted_path_that_a_service_needs_is_held(service: Service) -> None:
    world = _with_deleted(
        _world(["a"], [service], [] if service.secret_requests else [_version("a")]), "a"
    )
    assert exit_code(plan_of(_desired(), world)) == Exit.HELD


def test_a_deleted_path_contests_no_name() -> None:
    desired = _desired(replace(TREE, mirror_all=True))
    world = _with_deleted(_world(["a/b", "a_b", "n o", "c"]), "a/b", "n o", "c")
    plan = plan_of(desired, world)
    assert (_created(plan), plan.holds) == ({"shop_a_b_v1"}, ())
    assert SecretSelection(desired, ["shop_c"]).unknown_names(plan, world) == ["shop_c"]


def test_a_path_gets_no_name_of_an_entrys_file_or_alias() -> None:
    raw = Content(format=Format.RAW, field="password")
    files = replace(wanted("shop_tls"), content=Content(format=Format.FILES, files=(("key", raw),)))
    aliased = replace(wanted("db"), aliases=(("", "shop_pw"),))
    for alias, refused in ((False, ["tls/Key"]), (True, ["pw", "tls/Key"])):
        tree = replace(TREE, mirror_all=True, alias=alias)
        desired = replace(_desired(tree), secrets=(files, aliased))
        holds = resolve_trees_and_labels(desired, _world(["pw", "tls/Key"])).holds
        assert [hold.refused for hold in holds] == [(APPS.below(path),) for path in refused]


def test_a_version_leaves_its_plain_name_to_an_alias_that_is_yet_to_come() -> None:
    desired = _desired(replace(TREE, mirror_all=True, alias=True))
    created = _created(plan_of(desired, _world(["key", "KEY_v1"])))
    (suffixed,) = created - {"shop_KEY_v1_v1"}
    assert suffixed.startswith("shop_key_v1_")


@pytest.mark.parametrize(
    "labels",
    [
        {},
        _version("key").labels,
        alias_labels("default", "former", "", "id"),
        alias_labels("other", "shop_a", "", "id"),
    ],
)
def test_an_alias_is_held_while_another_docker_secret_has_its_name(labels) -> None:
    holder = DockerSecret("holder", "Shop_A", 0.0, labels)
    desired = _desired(replace(TREE, mirror_all=True, alias=True))
    plan = plan_of(desired, _world(["a"], secrets=[_version("a"), holder]))
    assert (_condition(plan, "shop_a").state, exit_code(plan)) == (State.HELD, Exit.HELD)
    assert _holds(plan)["shop_a"].refused == (APPS.below("a"),)


def test_forget_does_not_lapse_before_the_path_is_read() -> None:
    world = _previews("abc")
    request = OperatorRequest(do=RequestCommand.FORGET, at=timestamp(NOW - 60))
    vault = replace(world.vault, paths={**world.vault.paths, APPS.below("a"): NOT_READ_YET})
    world = World(vault, replace(world.swarm, operator_requests={"shop_a": request}))
    assert not actions_of(plan_of(_desired(replace(TREE, mirror_all=True)), world), NoteState)
