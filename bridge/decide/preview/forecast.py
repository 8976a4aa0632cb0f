"""Forecast the changes that follow the next cycle, by deciding again on a simulated world.

Readers of a plan want to know which services are updated, but a cycle that creates a Docker secret
updates none: the secret has no id yet. So the plan is simulated and decided once more, as if every
service had its turn at once. A forecast is never carried out: each cycle decides afresh from its
own observation.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from math import ceil

from bridge.decide.cycle import decide
from bridge.decide.decision import actions_in, service_updates_in
from bridge.decide.rollout.binding.bindings import waves_for
from bridge.model.configuration.desired import AskedBy, Desired, Rollout, wave_index_of
from bridge.model.cycle.actions import (
    Action,
    Annotate,
    CreateSecret,
    CredentialStep,
    MintGeneration,
    NoteState,
    RemoveSecret,
    RollService,
    SwitchAlias,
    TendGeneration,
)
from bridge.model.cycle.changes import Change, ChangeKind, Forecast, PlannedMove
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from bridge.model.stored.docker_secret import (
    DockerSecret,
    StoredFile,
    docker_names_of_extra_files,
    first_file_labels,
    labels_for_extra_file,
)
from bridge.model.stored.leased import GenerationView, certificate_labels, lease_labels
from bridge.model.stored.requests import REQUEST_PREFIX, read_operator_requests
from bridge.model.swarm.by_version import with_files_of_aliases_filled_in
from bridge.model.swarm.service import Service, UpdateState
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import Life, StaticDocument
from bridge.model.versions.labels import identity_labels
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity, InvalidatedBy

_FORECAST_TTL = 10.0 * 365 * 86400
"""Lifetime of a simulated credential in seconds; so long that its expiry plays no part."""

_REVOCATION_STEPS = frozenset(
    (
        CredentialStep.SHORTEN,
        CredentialStep.REVOKE,
        CredentialStep.ROTATE,
        CredentialStep.REVOKE_CERTIFICATE,
    )
)

_SecretAndService = tuple[str, str]
"""Names of a secret and of a service."""


def forecast_changes(
    desired: Desired, world: World, plan: Plan, memory: Memory, now: float
) -> Forecast:
    """Return the changes and holds that will follow from a plan, including those of later cycles.

    Args:
        plan: The plan that the next cycle would carry out, decided from ``world``.
    """
    world, plan = _simulate_adoptions(desired, world, plan, memory, now)
    # Under `at_once`, no service waits for its turn. Under `unlimited`, none waits for a wave.
    rollout = replace(
        desired.rollout,
        max_in_flight=len(world.swarm.services) + 1,
        part_in_flight=0.0,
        starts_with_one=False,
        members_take_turns=False,
        settle=0.0,
    )
    at_once = replace(desired, rollout=rollout)
    secrets = tuple(replace(s, waves=None) if s.waves else s for s in desired.secrets)
    unlimited = replace(desired, rollout=replace(rollout, waves=()), secrets=secrets)
    next_world, next_plan = world, plan
    if plan.chains or plan.holds:  # otherwise a second decision would only repeat the first
        next_world = simulate_plan(desired.instance, world, plan, now)
        next_world, next_plan = _simulate_requests(unlimited, next_world, memory, now)
    followers: set[str] = set()
    if desired.rollout.starts_with_one and (updates := _updates_by_service(next_plan)):
        # The followers are the services that `start_with_one` takes out of the plan.
        limited = replace(unlimited, rollout=replace(unlimited.rollout, starts_with_one=True))
        followers = updates.keys() - _updates_by_service(decide(limited, next_world, memory, now))
    stuck = _holds_waiting_for_blocked_wave(at_once, next_world, memory, now)
    changes = assign_waves(_changes_to_show(plan, next_plan, world.swarm, stuck), desired)
    rolled = {(name, c.service) for c in changes if c.service for name in c.secrets}
    created = {name for c in changes if c.kind == ChangeKind.CREATE for name in c.secrets}
    holds = tuple(_holds_that_remain_after_plan(plan, next_plan, stuck, rolled))
    reported = rolled | {(hold.secret, hold.service) for hold in holds}
    return Forecast(
        changes=changes,
        holds=holds,
        under_way=tuple(_services_in_state(State.ROLLING, next_plan.conditions, reported)),
        failed=tuple(_services_in_state(State.DEGRADED, next_plan.conditions, reported)),
        waiting=tuple(_conditions_of_waiting_secrets(next_plan.conditions, reported, created)),
        notices=(*plan.notices, *_notices_for_held_secrets(plan)),
        conditions=plan.conditions,
        duration=estimated_seconds_for_all_rollouts(changes, world.swarm, desired, followers),
        starts_with_one=any(change.id in followers for change in changes),
    )


def _simulate_adoptions(
    desired: Desired, world: World, plan: Plan, memory: Memory, now: float
) -> tuple[World, Plan]:
    """Simulate a plan's adoptions; return the resulting world, and a new plan for that world.

    No version of a secret is mirrored until its adoption is done, so the original plan does not
    show which services will restart.
    """
    adoptions = []
    for chain in plan.chains:
        answer = chain[-1]
        if isinstance(answer, NoteState) and world.swarm.ids_being_adopted(answer.secret):
            adoptions.append(chain)
    if not adoptions:
        return world, plan
    adopted = simulate_plan(desired.instance, world, replace(plan, chains=tuple(adoptions)), now)
    adopted = replace(adopted, swarm=with_files_of_aliases_filled_in(adopted.swarm))
    return adopted, decide(desired, adopted, memory, now)


def _simulate_requests(
    desired: Desired, world: World, memory: Memory, now: float
) -> tuple[World, Plan]:
    """Simulate that operators' requests are completed; return the resulting world and its plan.

    The commands `rotate` and `resync` each create a new version, and their request is marked as
    completed one cycle later. No service gets the version before that, so a plan would not show the
    updates.
    """
    next_plan = decide(desired, world, memory, now)
    answers = tuple(c for c in next_plan.chains if any(isinstance(a, NoteState) for a in c))
    if not answers:
        return world, next_plan
    answered = simulate_plan(desired.instance, world, replace(next_plan, chains=answers), now)
    return answered, decide(desired, answered, memory, now)


def _holds_waiting_for_blocked_wave(
    desired: Desired, world: World, memory: Memory, now: float
) -> Mapping[_SecretAndService, Hold]:
    """Return the holds of the services whose wave cannot start until an operator acts."""
    if not (desired.rollout.waves or any(secret.waves for secret in desired.secrets)):
        return {}
    waiting = (h for h in decide(desired, world, memory, now).holds if not h.waits)
    return {(h.secret, h.service): h for h in waiting if h.reason == Reason.WAITING_FOR_WAVE}


# --- simulating a plan ----------------------------------------------------------------------------


def simulate_plan(instance: str, world: World, plan: Plan, now: float) -> World:
    """Return the world after a plan's Docker secrets are created and its labels are written.

    Services stay unchanged, so that the next decision shows their updates.
    """
    swarm, vault = world.swarm, world.vault
    secrets = {secret.id: secret for secret in swarm.secrets}
    requests, has_state = dict(swarm.operator_requests), swarm.has_state
    for action in actions_in(plan.chains):
        match action:
            case CreateSecret():
                name, driver = action.docker_name, action.content.template_driver
                mirrored = DockerSecret(f"planned {name}", name, now, action.labels, driver)
                secrets |= _simulated_secret_for_each_file(action, mirrored)
            case MintGeneration():
                issued = _simulated_credential_secret(instance, action, vault, now)
                secrets |= _simulated_secret_for_each_file(action, issued)
                vault = _vault_view_with_simulated_credential(vault, action, issued, now)
            case Annotate() if action.secret_id in secrets:
                annotated = secrets[action.secret_id]
                kept = {k: v for k, v in annotated.labels.items() if k not in action.drop}
                secrets[annotated.id] = replace(annotated, labels={**kept, **action.put})
            case NoteState():
                requests = {
                    n: request
                    for n, request in requests.items()
                    if f"{REQUEST_PREFIX}{n}" not in action.drop
                }
                requests |= read_operator_requests(action.put)
                has_state = has_state or not action.secret
            case _:
                pass
    next_swarm = replace(
        swarm, secrets=tuple(secrets.values()), has_state=has_state, operator_requests=requests
    )
    return World(vault, next_swarm)


def _simulated_secret_for_each_file(
    action: CreateSecret | MintGeneration, first: DockerSecret
) -> dict[str, DockerSecret]:
    files = list(action.content.by_file)
    names = docker_names_of_extra_files(action.secret, files, first.name)
    parts = {file: StoredFile(f"planned {name}", name) for file, name in names.items()}
    secrets = [
        replace(first, id=part.id, name=part.name, labels=labels_for_extra_file(first.labels, file))
        for file, part in parts.items()
    ]
    secrets.append(replace(first, labels=first_file_labels(first.labels, files[0], parts)))
    return {secret.id: secret for secret in secrets}


def _simulated_credential_secret(
    instance: str, action: MintGeneration, vault: VaultView, now: float
) -> DockerSecret:
    """Return the Docker secret of a generation, as if Vault had issued its credential."""
    source, issued_at = action.source, timestamp(now)
    document = vault.paths.get(source)
    if isinstance(document, StaticDocument) and not action.rotate and action.role in document.roles:
        issued_at = document.roles[action.role].rotated
    identity = Identity(source, ROLE_PATH_CREATED, action.version, issued_at)
    credential_labels = lease_labels("", "", action.role)
    if source.has_lease:
        credential_labels = lease_labels(
            f"{source.lease_prefix}planned", "planned", source.role_name
        )
    elif source.invalidation == InvalidatedBy.EXPIRY:
        credential_labels = certificate_labels(
            source.role_name, "planned", parse_seconds(issued_at) + _FORECAST_TTL, ""
        )
    non_empty = {key: value for key, value in credential_labels.items() if value}
    labels = {**identity_labels(instance, action.secret, identity), **non_empty, **action.labels}
    ready = now - 2 * source.ready_after  # so that the rollouts which follow are forecast too
    return DockerSecret(f"planned {action.docker_name}", action.docker_name, ready, labels)


def _vault_view_with_simulated_credential(
    vault: VaultView, action: MintGeneration, issued: DockerSecret, now: float
) -> VaultView:
    """Return the view of Vault as it would be if the simulated credential ``issued`` were valid."""
    if action.source.invalidation != InvalidatedBy.ROTATION:
        life = Life(
            started=now, expires_at=now + _FORECAST_TTL, granted=_FORECAST_TTL, renewed=False
        )
        custody = replace(life, renewed=True, period=_FORECAST_TTL)
        generations = {**vault.generations, issued.id: GenerationView(now, life, custody)}
        return replace(vault, generations=generations)
    document = vault.paths.get(action.source)
    if not isinstance(document, StaticDocument) or action.role not in document.roles:
        return vault
    rotated = timestamp(now) if action.rotate else document.roles[action.role].rotated
    roles = {**document.roles, action.role: replace(document.roles[action.role], rotated=rotated)}
    return replace(vault, paths={**vault.paths, action.source: StaticDocument(roles)})


# --- changes and holds for the report -------------------------------------------------------------


def _changes_to_show(
    plan: Plan, next_plan: Plan, swarm: SwarmView, stuck: Collection[_SecretAndService]
) -> Iterator[Change]:
    """Yield the changes to show in a forecast: creations, rollouts, then revocations and removals.

    Args:
        plan: The next cycle's plan.
        next_plan: The plan that would follow it. A service that is updated by both plans is shown
            once.
        stuck: The pairs of secret and service whose wave cannot start until an operator acts. Their
            rollouts in ``next_plan`` are left out.
    """
    actions = actions_in(plan.chains)
    for action in actions:
        if isinstance(action, CreateSecret | MintGeneration):
            yield _change_for_new_version(action)
        elif isinstance(action, SwitchAlias):
            yield _change_for_alias_switch(action)
    begun, later = _updates_by_service(plan), _updates_by_service(next_plan)
    asked_by = {(c.name, s.name): s.asked_by for c in next_plan.conditions for s in c.services}
    for service_id in begun | later:
        roll = _merge_service_updates(begun.get(service_id), later.get(service_id), stuck)
        if roll:
            yield _change_for_service_update(roll, swarm, asked_by, now=service_id in begun)
    for action in actions:
        if isinstance(action, TendGeneration) and action.step in _REVOCATION_STEPS:
            yield _change_for_revocation_or_removal(ChangeKind.END, str(action.step), action)
        elif isinstance(action, RemoveSecret):
            yield _change_for_revocation_or_removal(ChangeKind.REMOVE, action.why, action)


def assign_waves(changes: Iterable[Change], desired: Desired) -> tuple[Change, ...]:
    """Return the changes with each rollout's wave number filled in, in the order of the waves.

    Waves are numbered as in the configuration. If a service's secrets put it in different waves,
    the earliest counts. If all rollouts are in the same wave, none gets a number.
    """
    changes = tuple(changes)
    orders = {secret.name: waves_for(secret, desired) for secret in desired.secrets}
    wave_by_change: dict[str, int] = {}
    for change in changes:
        moves = () if change.is_rollback else change.moves
        waves = [orders.get(move.secret, desired.rollout.waves) for move in moves]
        positions = [wave_index_of(change.service, order) for order in waves if order]
        if positions:
            wave_by_change[change.id] = min(positions)
    if len(set(wave_by_change.values())) < 2:  # noqa: PLR2004 - a single wave gets no number
        return changes
    numbered = (
        replace(c, wave=wave_by_change[c.id] + 1) if c.id in wave_by_change else c for c in changes
    )
    return tuple(sorted(numbered, key=lambda change: (_DISPLAY_ORDER[change.kind], change.wave)))


_DISPLAY_ORDER = {ChangeKind.CREATE: 0, ChangeKind.ROLL: 1, ChangeKind.REMOVE: 2, ChangeKind.END: 2}


def _updates_by_service(plan: Plan) -> dict[str, RollService]:
    return {roll.service_id: roll for roll in service_updates_in(plan.chains)}


def _merge_service_updates(
    begun: RollService | None, later: RollService | None, stuck: Collection[_SecretAndService]
) -> RollService | None:
    """Merge two updates of one service into one; return None if it would replace no secret.

    Args:
        begun: The update in this cycle, which may replace only some of the service's secrets.
        later: The update that is forecast to follow.
        stuck: The pairs of secret and service whose wave cannot start until an operator acts. They
            are left out of ``later``.
    """
    roll = begun or later
    if roll is None:
        return None
    swaps = {}
    if later:
        swaps = {s.secret: s for s in later.swaps if (s.secret, roll.service_name) not in stuck}
    if begun:
        swaps |= {swap.secret: swap for swap in begun.swaps}
    if not swaps:
        return None
    return replace(roll, swaps=tuple(swaps.values()))


def _change_for_new_version(action: CreateSecret | MintGeneration) -> Change:
    if isinstance(action, CreateSecret):
        identity = action.identity
        summary, version = f"version {identity.version} of {identity.source}", identity.version
        created, verified = identity.created, False
    else:
        summary, version = f"a new credential of {action.source}", action.version
        if action.role:
            summary = f"{'a new' if action.rotate else 'the'} password of static role {action.role}"
        created, verified = "", True
    if parts := docker_names_of_extra_files(
        action.secret, list(action.content.by_file), action.docker_name
    ):
        summary += f", with {', '.join(parts.values())}"
    return Change(
        kind=ChangeKind.CREATE,
        summary=summary,
        reason=action.reason,
        why=action.why,
        secrets=(action.secret,),
        docker_secret=action.docker_name,
        version=version,
        created=created,
        verified=verified,
    )


def _change_for_service_update(
    action: RollService, swarm: SwarmView, asked_by: Mapping[tuple[str, str], AskedBy], *, now: bool
) -> Change:
    service, name = swarm.service_by_id.get(action.service_id), action.service_name
    swaps = action.swaps
    return Change(
        kind=ChangeKind.ROLL,
        summary=action.changes,
        reason=action.reason,
        why=action.why,
        secrets=tuple(swap.secret for swap in swaps),
        id=action.service_id,
        index=service.index if service else 0,
        service=name,
        stack=service.stack if service else "",
        moves=tuple(
            PlannedMove(s.secret, s.from_name, s.to_name, s.summary, asked_by[s.secret, name])
            for s in swaps
        ),
        now=now,
        is_rollback=action.reason == Reason.GOING_BACK,
    )


def _change_for_alias_switch(action: SwitchAlias) -> Change:
    return Change(
        kind=ChangeKind.CREATE,
        summary=f"alias of {action.version.docker_name}",
        reason=action.reason,
        why=action.why,
        secrets=(action.secret,),
        docker_secret=action.docker_name,
        version=action.version.identity.version,
    )


def _change_for_revocation_or_removal(
    kind: ChangeKind, summary: str, action: TendGeneration | RemoveSecret
) -> Change:
    return Change(
        kind=kind,
        summary=summary,
        reason=action.reason,
        why=action.why,
        secrets=(action.secret,),
        docker_secret=action.docker_name,
        id=action.secret_id,
    )


def _holds_that_remain_after_plan(
    plan: Plan,
    next_plan: Plan,
    stuck: Mapping[_SecretAndService, Hold],
    rolled: Collection[_SecretAndService],
) -> Iterator[Hold]:
    """Yield the holds that will remain after ``plan``, except mere waits that end by themselves.

    At most one is yielded for each pair of secret and service. ``plan`` may remove the label that
    causes a service's hold. So such a hold is yielded only if ``next_plan`` or ``stuck`` holds that
    service too.

    Args:
        next_plan: The plan that would follow ``plan``.
        stuck: The holds of the services whose wave cannot start until an operator acts.
        rolled: The pairs of secret and service that the forecast shows as updated; they get no
            hold.
    """
    still_held = {(h.secret, h.service) for h in next_plan.holds if not h.waits} | stuck.keys()
    reported = set(rolled)
    for hold in (*plan.holds, *next_plan.holds, *stuck.values()):
        key = hold.secret, hold.service
        if not hold.waits and key not in reported and (key in still_held or not hold.service):
            reported.add(key)
            yield hold


def _services_in_state(
    state: State, conditions: Iterable[Condition], rolled: set[tuple[str, str]]
) -> Iterator[tuple[str, ServiceCondition]]:
    """Yield ``(secret name, service)`` for each service that is in ``state``.

    ``rolled`` has the pairs of secret and service name that the forecast shows already. They are
    skipped.
    """
    for condition in conditions:
        for service in condition.services:
            if service.state == state and (condition.name, service.name) not in rolled:
                yield condition.name, service


def _notices_for_held_secrets(plan: Plan) -> Iterator[Hold]:
    """Yield a notice for each secret whose state is ``Held``, but for which the plan has no hold.

    An example is a secret that has left the configuration. Without the notice, the forecast would
    list it as up to date.
    """
    reported = {hold.secret for hold in plan.holds}
    for condition in plan.conditions:
        if condition.state == State.HELD and condition.name not in reported:
            yield Hold(secret=condition.name, reason=condition.reason, message=condition.message)


def _conditions_of_waiting_secrets(
    conditions: Iterable[Condition], reported: set[tuple[str, str]], created: set[str]
) -> Iterator[Condition]:
    names = {name for name, _ in reported} | created
    for condition in conditions:
        has_rolling_service = any(service.state == State.ROLLING for service in condition.services)
        if (
            condition.state == State.ROLLING
            and not has_rolling_service
            and condition.name not in names
        ):
            yield condition


def is_shown_as_change(action: Action) -> bool:
    """Return whether an action creates or removes a version, updates a service, or revokes.

    The command `plan` lists these actions as changes, unlike label writes and renewals. It also
    lists the switch of an alias, as a creation, but the result for that action is False.
    """
    if isinstance(action, TendGeneration):
        return action.step in _REVOCATION_STEPS
    return isinstance(action, CreateSecret | MintGeneration | RollService | RemoveSecret)


# --- how long the updates will take ---------------------------------------------------------------


_TASK_REPLACEMENT_SECONDS = 2.0
"""A guess at the seconds in which Swarm stops one task and starts another, before any probe."""

_TASKLESS_UPDATE_SECONDS = 1.0
"""Seconds for which a service counts towards ``max_in_flight`` if no task is replaced."""


def estimated_seconds_for_all_rollouts(
    changes: Iterable[Change], swarm: SwarmView, desired: Desired, followers: Collection[str]
) -> float:
    """Estimate the seconds until all rollouts have baked, if none fails or is held.

    The updates are played through in order: wave by wave, and at most ``max_in_flight`` at once.
    Each service's time follows from its replicas, its ``update_config`` and its health check.

    Args:
        followers: Ids of the services that ``start_with_one`` makes wait for a first service.
    """
    rolls = [change for change in changes if change.kind == ChangeKind.ROLL]
    rollout = desired.rollout
    prechecked = {secret.name for secret in desired.secrets if secret.prechecks}
    untested = {s.name for s in desired.secrets if not (s.prechecks or s.leased)}
    limit = rollout.max_services_in_flight(len(rolls))
    turns = _Turns(swarm, limit, followers, dict.fromkeys(untested, rollout.bake))
    duration = 0.0
    for wave in group_by_key((roll.wave, roll) for roll in rolls).values():
        duration += max(
            start
            + _seconds_until_baked(
                swarm.service_by_id[roll.id],
                rollout,
                is_prechecked=prechecked.issuperset(roll.secrets),
            )
            for roll, start in turns.play(wave)
        )
    return duration


class _Turns:
    """Plays one wave after the other, and remembers which secrets have had their first service.

    Args:
        bakes: For each untested secret, the seconds for which a first task must run it.
    """

    def __init__(
        self,
        swarm: SwarmView,
        max_in_flight: int,
        followers: Collection[str],
        bakes: Mapping[str, float],
    ) -> None:
        self._swarm = swarm
        self._max_in_flight = max_in_flight
        self._followers = followers
        self._bakes = bakes
        self._opens_at: dict[str, float] = {}
        self._tried: set[str] = set()

    def play(self, wave: Sequence[Change]) -> Iterator[tuple[Change, float]]:
        """Yield each update of a wave, with the second at which it starts."""
        self._opens_at = dict.fromkeys(self._tried, 0.0)
        waiting = list(wave)
        ends: list[float] = []
        now = 0.0
        while waiting:
            ends = [end for end in ends if now < end]
            due = (roll for roll in waiting if not self._is_behind_first_service(roll, now))
            if len(ends) < self._max_in_flight and (roll := next(due, None)):
                waiting.remove(roll)
                ends.append(self._start(roll, now))
                yield roll, now
            else:
                now = min(at for at in (*ends, *self._opens_at.values()) if now < at)

    def _is_behind_first_service(self, roll: Change, now: float) -> bool:
        opens_at = (self._opens_at.get(secret, 0.0) for secret in roll.secrets)
        return roll.id in self._followers and any(now < at for at in opens_at)

    def _start(self, roll: Change, now: float) -> float:
        """Return when an update that starts now gives up its place."""
        service = self._swarm.service_by_id[roll.id]
        end = now + _seconds_in_flight(service)
        for secret in set(roll.secrets) - self._tried:
            self._opens_at[secret] = end
            if service.desired_tasks and not service.is_job:
                first, _ = _seconds_until_first_and_last_task(service)
                self._opens_at[secret] = max(end, now + first + self._bakes.get(secret, 0.0))
                self._tried.add(secret)
        return end


def _seconds_in_flight(service: Service) -> float:
    """Estimate for how many seconds a service's update counts towards ``max_in_flight``."""
    if service.is_job or not service.desired_tasks:
        return _TASKLESS_UPDATE_SECONDS
    first, last = _seconds_until_first_and_last_task(service)
    return max(first + service.monitor, last)


def _seconds_until_baked(service: Service, rollout: Rollout, *, is_prechecked: bool) -> float:
    """Estimate the seconds from the start of a service's update to the end of bake and proof."""
    if service.is_job or not service.desired_tasks:
        return _TASKLESS_UPDATE_SECONDS + rollout.bake
    first, last = _seconds_until_first_and_last_task(service)
    unhealthy_after = service.unhealthy_after if is_prechecked else service.may_be_unhealthy_after
    proved = first + rollout.bake_and_proof_seconds(unhealthy_after)
    # The bake begins with the last task, but does not end before Swarm's update.
    return max(proved, last + rollout.bake, last + _seconds_after_last_task(service))


def _seconds_until_first_and_last_task(service: Service) -> tuple[float, float]:
    """Estimate the seconds from the start of an update until its first and its last task run."""
    batches = ceil(service.desired_tasks / (service.parallelism or service.desired_tasks))
    delays = (batches - 1) * service.delay
    latest = service.update_completed - service.update_started
    start = (latest - delays - _seconds_after_last_task(service)) / batches
    if service.update != UpdateState.COMPLETED or start <= 0:
        # The latest update, if there is one, has replaced no task.
        start = _TASK_REPLACEMENT_SECONDS + service.first_probe_delay
    return start, batches * start + delays


def _seconds_after_last_task(service: Service) -> float:
    """Return the seconds from an update's last running task until Swarm calls it completed."""
    # Swarm waits for `delay` after the last task too. Then it watches the tasks for `monitor`,
    # which it lengthens to outlast the delay.
    if service.delay >= service.monitor:
        return 2 * service.delay + 1
    return service.delay + service.monitor
