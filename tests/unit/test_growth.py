"""The cost of a cycle grows linearly with the swarm: no nested scans.

Cost is counted in bytecode instructions, so that neither the machine nor its load matters.
"""

from collections.abc import Callable
from dataclasses import replace

import pytest

from bridge.apply.key_labels import KeyLabeller
from bridge.decide.context import Context
from bridge.decide.cycle import decide
from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.decide.next_cycle.remember import next_memory
from bridge.decide.versions.prune import plan_pruning
from bridge.decide.versions.target import find_target
from bridge.decide.versions.use import freed_fields
from bridge.model.configuration.desired import Desired, Grant, Tree
from bridge.model.content.public_keys import write_keys
from bridge.model.cycle.actions import RollService, TendGeneration
from bridge.model.cycle.memory import Backoff, Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.stored import secret_version
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import PathList
from bridge.model.versions.labels import GOOD, KEYS, UNUSED
from bridge.sources.kind import config_keys_of
from bridge.sources.kv.source import KvPath, KvPrefix
from tests.support.builders import (
    NOW,
    ROLE,
    ROLE_TTLS,
    actions_of,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    secret_of,
    service_of,
    task_of,
    wanted,
    world_of,
)
from tests.unit.instructions import instructions

SMALL = 16
TIMES = 10
"""Size of the large swarm, as a multiple of the small one."""

MOST = 1.05
"""The allowed factor above linear growth."""

TASKS = 5
"""Tasks of each service."""

_Build = Callable[[int], tuple[Desired, World]]
_Step = Callable[[Desired, World, Memory], object]


def swarm(count: int) -> tuple[Desired, World]:
    """Return a synced swarm: two versions of each secret, two services on the newest."""
    homes = count // 2
    names = [f"s{number}" for number in range(count)]
    paths = {name: KvPath("", "secret", f"apps/{name}") for name in names}
    users = {
        name: (f"web{number % homes}", f"job{(number * 7) % homes}")
        for number, name in enumerate(names)
    }
    good, unused = {GOOD: timestamp(NOW - 900)}, {UNUSED: timestamp(NOW - 800)}
    secrets = [
        secret_of(version, name=name, path=paths[name], labels=labels)
        for name in names
        for version, labels in ((1, good | unused), (2, good))
    ]
    held: dict[str, list[str]] = {}
    for name, both in users.items():
        for home in both:
            held.setdefault(home, []).append(f"{name}_v2")
    services = [service_of(name, *held[name], desired_tasks=TASKS) for name in held]
    tasks = [
        task_of(service, *held[service.name], number=number, state_at=NOW - 5000)
        for service in services
        for number in range(TASKS)
    ]
    desired = desired_of(secrets=[wanted(n, *users[n], path=paths[n]) for n in names])
    return desired, world_of({paths[n]: document(2) for n in names}, secrets, services, tasks)


def leased_swarm(count: int) -> tuple[Desired, World]:
    """Return a swarm with leased credentials: two generations of each, one user of the newest."""
    roles = [replace(ROLE, role=f"role{number}") for number in range(count)]
    secrets = [
        generation_secret(generation, name=f"s{number}", role=role)
        for number, role in enumerate(roles)
        for generation in (1, 2)
    ]
    services = [
        service_of(f"web{number}", f"s{number}_v2", f"s{number + 1}_v2", desired_tasks=TASKS)
        for number in range(0, count, 2)
    ]
    wanted_of = [
        leased(f"web{number - number % 2}", name=f"s{number}", role=role)
        for number, role in enumerate(roles)
    ]
    lives = dict.fromkeys(roles, ROLE_TTLS)
    return desired_of(secrets=wanted_of), leased_world(secrets, services, lives=lives)


def asking_swarm(count: int) -> tuple[Desired, World]:
    """Return a swarm whose services request secrets by label; the configuration maps none."""
    desired, world = swarm(count)
    asks: dict[str, dict[str, str]] = {}
    for secret in desired.secrets:
        for mapping in secret.services:
            asks.setdefault(mapping.service, {})[secret.name] = ""
    services = tuple(replace(s, secret_requests=asks[s.name]) for s in world.swarm.services)
    desired = replace(
        desired,
        secrets=tuple(replace(secret, services=()) for secret in desired.secrets),
        discovery=(Grant("web*"), Grant("job*", ("other", "s*"))),
    )
    return desired, replace(world, swarm=replace(world.swarm, services=services))


def tree_swarm(count: int, unused: int = 2) -> tuple[Desired, World]:
    """Return a swarm with its secrets in a tree, which also has unused paths.

    Args:
        unused: Unused paths for each secret in use.
    """
    desired, world = asking_swarm(count)
    apps, documents = KvPrefix("", "secret", "apps"), world.vault.paths
    paths = [f"s{number}" for number in range(count)]
    paths += [f"folder/unused{number}" for number in range(count * unused)]
    tree = Tree(
        folder=apps, name="{path}", content=desired.secrets[0].content, max_secrets=len(paths)
    )
    vault = replace(world.vault, paths={**documents, apps: PathList(tuple(paths))})
    return replace(desired, secrets=(), trees=(tree,)), replace(world, vault=vault)


def rotation(count: int, homes: int) -> tuple[Desired, World]:
    """Return a swarm in which each secret has just got another version, and services wait."""
    desired, world = swarm(count)
    names = [secret.name for secret in desired.secrets]
    paths = {name: KvPath("", "secret", f"apps/{name}") for name in names}
    held: dict[str, list[str]] = {f"web{number}": [] for number in range(homes)}
    for number, name in enumerate(names):
        held[f"web{number % homes}"].append(f"{name}_v2")
    services = [service_of(home, *held[home], desired_tasks=TASKS) for home in held]
    secrets = [wanted(n, f"web{i % homes}", path=paths[n]) for i, n in enumerate(names)]
    newest = [secret_of(3, name=name, path=paths[name], age=1.0) for name in names]
    documents = {path: document(3) for path in paths.values()}
    return desired_of(secrets=secrets), world_of(
        documents, (*world.swarm.secrets, *newest), services
    )


def busy(memory: Memory, world: World) -> Memory:
    """Return the memory of a process that has rolled each service, and lost each answer."""
    rolls = {
        (service.id, reference.secret_id): (NOW - 100.0,)
        for service in world.swarm.services
        for reference in service.references
    }
    backoffs = {
        f"roll {service.id} x": Backoff(tries=1, until=NOW - 60.0, message="", unknown=True)
        for service in world.swarm.services
    }
    return replace(memory, rolls=rolls, backoffs=backoffs)


def cost(build: _Build, count: int, step: _Step) -> int:
    """Return the cost of a step with ``count`` secrets, in a cycle after the first."""
    # Versions that an earlier test keeps alive would spare the small swarm all its parsing.
    secret_version._CACHE.clear()  # noqa: SLF001
    desired, world = build(count)
    memory = next_memory(desired, Memory(), world, (), NOW - 1)
    _, world = build(count)  # a fresh view, with empty lookup caches
    return instructions(lambda: step(desired, world, memory))


def _decide(desired: Desired, world: World, memory: Memory) -> None:
    plan = decide(desired, world, memory, NOW)
    assert not plan.holds
    assert all(isinstance(action, TendGeneration) for chain in plan.chains for action in chain)


def _remember(desired: Desired, world: World, memory: Memory) -> None:
    next_memory(desired, memory, world, (), NOW)


def _find_and_prune(desired: Desired, world: World, memory: Memory) -> None:
    context = Context(desired, world, memory, NOW)
    for secret in desired.secrets:
        plan_pruning(find_target(secret, desired.instance, world, memory, NOW), context)


def _ask_for_users(desired: Desired, world: World, memory: Memory) -> None:
    view = world.swarm
    for secret in view.secrets:
        view.is_used(secret.id, view.lost_tasks)
        assert (secret.id in view.secret_ids_of_live_tasks) == (secret.id in view.used_secret_ids)
        assert len(view.services_by_secret.get(secret.id, ())) in (0, 1, 2)


@pytest.mark.parametrize("homes", [1, None])
def test_rotating_all_secrets_costs_linearly(
    homes: int | None,
) -> None:
    """With all secrets in one service, and with one service for each secret."""

    def cost_of(count: int) -> int:
        desired, world = rotation(count, homes or count)
        memory = busy(next_memory(desired, Memory(), world, (), NOW - 1), world)
        _, world = rotation(count, homes or count)
        plans: list[Plan] = []
        cost = instructions(lambda: plans.append(decide(desired, world, memory, NOW)))
        rolled = actions_of(plans[0], RollService)
        assert len(rolled) == 1
        assert len(plans[0].holds) == count - len(rolled[0].swaps)
        return cost

    assert cost_of(SMALL * TIMES) <= cost_of(SMALL) * TIMES * MOST


@pytest.mark.parametrize("step", [_decide, _remember, _find_and_prune, _ask_for_users])
@pytest.mark.parametrize("build", [swarm, leased_swarm, tree_swarm])
def test_step_costs_linearly_in_the_size_of_the_swarm(build: _Build, step: _Step) -> None:
    small, large = cost(build, SMALL, step), cost(build, SMALL * TIMES, step)
    assert large <= small * TIMES * MOST


def test_unused_paths_of_a_tree_cost_almost_nothing() -> None:
    def few(count: int) -> tuple[Desired, World]:
        return tree_swarm(count, unused=1)

    def many(count: int) -> tuple[Desired, World]:
        return tree_swarm(count, unused=50)

    assert cost(many, SMALL, _decide) <= cost(few, SMALL, _decide) * MOST


def test_naming_the_keys_of_all_sources_costs_linearly() -> None:
    def cost_of(count: int) -> int:
        desired, _ = swarm(count)
        return instructions(lambda: [config_keys_of(each, desired) for each in desired.sources])

    assert cost_of(SMALL * TIMES) <= cost_of(SMALL) * TIMES * MOST


def test_a_secret_with_one_version_frees_nothing_without_a_look_at_its_services() -> None:
    def cost_of(count: int) -> int:
        services = [service_of(f"web{number}", "db_v1") for number in range(count)]
        view = world_of(document(1), [secret_of(1)], services).swarm
        [only] = view.versions
        return instructions(lambda: freed_fields(only, (), view, NOW))

    assert cost_of(SMALL * TIMES) == cost_of(SMALL)


def test_an_idle_cycle_visits_no_secret_for_its_fields_or_public_keys() -> None:
    def cost_of(count: int) -> int:
        paths = {f"s{number}": KvPath("", "secret", f"s{number}") for number in range(count)}
        desired = desired_of(secrets=[wanted(name, path=path) for name, path in paths.items()])
        labels = {KEYS: write_keys({})}
        secrets = [secret_of(1, name=n, path=path, labels=labels) for n, path in paths.items()]
        world = world_of(dict.fromkeys(paths.values(), document(1)), secrets)
        labeller = KeyLabeller(vault=None, swarm=None, clock=lambda: NOW)

        def cycle() -> None:
            resolved = resolve_trees_and_labels(desired, world)
            labeller.fill_in(resolved.desired, world, stopping=lambda: False)

        cycle()
        return instructions(cycle)

    assert cost_of(SMALL * TIMES) == cost_of(SMALL)
