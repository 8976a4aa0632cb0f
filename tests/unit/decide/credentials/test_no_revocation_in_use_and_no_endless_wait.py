"""Leased credentials in edge cases: none in use may be revoked, and nothing may wait for ever."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from bridge.decide.cycle import decide
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    LeaseRules,
    Rollout,
)
from bridge.model.configuration.desired import Mapping as ServiceMapping
from bridge.model.configuration.window import Window
from bridge.model.cycle.actions import (
    Annotate,
    CredentialStep,
    MintGeneration,
    RollService,
    TendGeneration,
)
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import GenerationView, Gone, LookupResult, lease_labels
from bridge.model.stored.marks import Quarantine, QuarantineCause
from bridge.model.stored.requests import OperatorRequest, Pause, RequestCommand
from bridge.model.swarm.service import Service, Task
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import Life, RoleDocument
from bridge.model.versions.labels import identity_labels
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity
from bridge.setup.render import current_names
from bridge.sources.database.source import DatabaseRole
from tests.support.builders import NOW, desired_of, service_of, task_of
from tests.support.rollout_rules import serial_rollout

ROLE = DatabaseRole("", "database", "app")
HOUR = 3600.0
DAY = 24 * HOUR
DOCUMENT = RoleDocument(HOUR, 30 * DAY)
GOOD = {"good": timestamp(NOW - DAY)}
CLOSED = serial_rollout(bake=2.0, windows=(Window.read("Mon 00:00-00:01", "UTC"),))


def leased(
    *services: str, name: str = "db", role: DatabaseRole = ROLE, **rules: Any
) -> DesiredSecret:
    """Return a configured secret with a lease."""
    mappings = tuple(ServiceMapping(service, (FileFields(),)) for service in services)
    return DesiredSecret(
        name=name,
        source=role,
        content=Content(format=Format.JSON),
        services=mappings,
        lease=LeaseRules(**rules),
    )


def generation(
    version: int, *labels: Mapping[str, str], name: str = "db", role: DatabaseRole = ROLE
) -> DockerSecret:
    """Return the Docker secret of a generation; its labels are given without their prefix."""
    issued_at = timestamp(NOW - 2 * DAY + version)
    own = identity_labels("default", name, Identity(role, ROLE_PATH_CREATED, version, issued_at))
    own |= lease_labels(f"{role.lease_prefix}{name}{version}", f"accessor-{name}{version}", "app")
    own |= {f"vault-bridge.{key}": value for group in labels for key, value in group.items()}
    return DockerSecret(f"id-{name}_v{version}", f"{name}_v{version}", NOW - 2 * DAY, own)


def alive(*, age: float = 2 * DAY, left: float = HOUR, granted: float = HOUR) -> Life:
    """Return the life of a lease that was renewed."""
    return Life(started=NOW - age, expires_at=NOW + left, granted=granted, renewed=True)


CUSTODY = Life(started=NOW - 2 * DAY, expires_at=NOW + 29 * DAY, granted=32 * DAY, renewed=True)


def world(
    secrets: Iterable[DockerSecret],
    services: Iterable[Service] = (),
    lives: Mapping[str, LookupResult] | None = None,
    *,
    tasks: Iterable[Task] | None = None,
    paths: Mapping[Any, Any] | None = None,
    **swarm: Any,
) -> World:
    """Return a world in which each generation is alive, but for those whose fate is given."""
    secrets, services = tuple(secrets), tuple(services)
    if tasks is None:
        tasks = [task_of(s, *(r.secret_name for r in s.references)) for s in services]
    views = {}
    for secret in secrets:
        fate = (lives or {}).get(secret.name, alive())
        custody = Gone() if isinstance(fate, Gone) else CUSTODY
        views[secret.id] = GenerationView(NOW, fate, custody)
    view = SwarmView(as_of=NOW, secrets=secrets, services=services, tasks=tuple(tasks), **swarm)
    return World(VaultView(as_of=NOW, paths=paths or {ROLE: DOCUMENT}, generations=views), view)


def gone(*names: str) -> Memory:
    """Return a memory in which an earlier lookup has missed these generations too."""
    return Memory(vanished={f"id-{name}": NOW - 5 for name in names})


def configured(*secrets: DesiredSecret, rollout: Rollout = serial_rollout(bake=2.0)) -> Desired:
    """Return a configuration."""
    return desired_of(secrets=secrets, rollout=rollout)


def actions(plan: Plan) -> list[Any]:
    """Return all actions of a plan."""
    return [action for chain in plan.chains for action in chain]


def issued(plan: Plan) -> list[str]:
    """Return the names of the generations that a plan issues."""
    return [action.docker_name for action in actions(plan) if isinstance(action, MintGeneration)]


def renewed(plan: Plan) -> list[str]:
    """Return the generations whose lease is renewed."""
    all_actions = (action for action in actions(plan) if isinstance(action, TendGeneration))
    return [
        action.docker_name for action in all_actions if action.step == CredentialStep.RENEW_LEASE
    ]


def retired(plan: Plan) -> list[str]:
    """Return the generations that are marked as retiring."""
    all_actions = (action for action in actions(plan) if isinstance(action, TendGeneration))
    return [action.docker_name for action in all_actions if action.step == CredentialStep.RETIRE]


def quarantine_label(
    by: QuarantineCause, service_id: str = "", since: float = NOW - HOUR
) -> dict[str, str]:
    """Return the label that sets a generation aside."""
    key = f"aside.{service_id}" if service_id else "aside"
    return {key: Quarantine(by, timestamp(since), "because").write()}


def test_a_newest_generation_that_vanished_is_replaced_though_an_older_one_is_alive() -> None:
    """A task on a node that is down keeps the older one; services never return to it."""
    secrets = [generation(1, GOOD), generation(2, GOOD)]
    api = service_of("api", "db_v2")
    ghost = task_of(api, "db_v1", number=2, lost=True, desired_state="shutdown")
    observed = world(secrets, [api], {"db_v2": Gone()}, tasks=[task_of(api, "db_v2"), ghost])
    assert issued(decide(configured(leased("api")), observed, gone("db_v2"), NOW)) == ["db_v3"]


def test_revoke_first_issues_at_once_although_an_older_generation_is_valid() -> None:
    """Its services have no valid credential, so no window delays the next."""
    secrets = [generation(1, GOOD), generation(2, GOOD, {"retiring": "t", "at_once": "first"})]
    api, late = service_of("api", "db_v2"), service_of("late", "db_v1")
    requests = {
        "db": OperatorRequest(do=RequestCommand.ROTATE, at="t", to=2, at_once=True, first=True)
    }
    observed = world(secrets, [api, late], {"db_v2": Gone()}, operator_requests=requests)
    planned = decide(configured(leased("api", "late"), rollout=CLOSED), observed, Memory(), NOW)
    assert issued(planned) == ["db_v3"]


def test_retry_of_an_ended_generation_issues_another() -> None:
    """The marks of the one that failed are gone, and so is its credential."""
    secrets = [generation(1, GOOD), generation(2, {"retiring": "t", "ended": "t"})]
    observed = world(secrets, [service_of("api", "db_v1")])
    assert issued(decide(configured(leased("api")), observed, Memory(), NOW)) == ["db_v3"]


# --- After an operator's rollback ----------------------------------------------------------------

ROLLED_BACK = quarantine_label(QuarantineCause.OPERATOR)
ENDS_SOON = alive(age=30 * DAY - 600, left=600)


def test_expiry_forces_a_new_generation_after_a_rollback() -> None:
    """The rolled-back generation lasts longer, but no service returns to it."""
    secrets = [generation(1, GOOD), generation(2, GOOD, ROLLED_BACK)]
    observed = world(secrets, [service_of("api", "db_v1")], {"db_v1": ENDS_SOON})
    assert issued(decide(configured(leased("api")), observed, Memory(), NOW)) == ["db_v3"]


def test_expiry_forces_a_new_generation_without_a_rollback_target() -> None:
    secrets = [
        generation(1, GOOD, {"retiring": "t", "ended": "t"}),
        generation(2, GOOD, ROLLED_BACK),
    ]
    observed = world(secrets, [service_of("api", "db_v2")], {"db_v2": ENDS_SOON})
    assert issued(decide(configured(leased("api")), observed, Memory(), NOW)) == ["db_v3"]


def test_after_a_rollback_an_operator_may_ask_for_a_new_generation() -> None:
    """The rolled-back generation stays valid, but does not keep the rotation open."""
    secrets = [generation(1, GOOD), generation(2, GOOD, ROLLED_BACK)]
    requests = {"db": OperatorRequest(do=RequestCommand.ROTATE, at="t", to=2)}
    observed = world(secrets, [service_of("api", "db_v1")], operator_requests=requests)
    assert issued(decide(configured(leased("api")), observed, Memory(), NOW)) == ["db_v3"]


def test_after_a_rollback_no_rule_makes_a_new_generation() -> None:
    secrets = [generation(1, GOOD), generation(2, GOOD, ROLLED_BACK)]
    observed = world(secrets, [service_of("api", "db_v1")])
    assert (
        issued(decide(configured(leased("api", rotate_every=DAY)), observed, Memory(), NOW)) == []
    )


def test_rollback_target_is_not_retired_before_services_reach_it() -> None:
    """I4: the request, or the mark that it leaves, comes while nothing uses the target."""
    api = service_of("api", "db_v2")
    requests = {"db": OperatorRequest(do=RequestCommand.ROLLBACK, at="t", to=1)}
    requested = world([generation(1, GOOD), generation(2, GOOD)], [api], operator_requests=requests)
    assert retired(decide(configured(leased("api")), requested, Memory(), NOW)) == []
    marked = world([generation(1, GOOD), generation(2, GOOD, ROLLED_BACK)], [api])
    assert retired(decide(configured(leased("api")), marked, Memory(), NOW)) == []
    plain = world([generation(1, GOOD), generation(2, GOOD)], [api])
    assert retired(decide(configured(leased("api")), plain, Memory(), NOW)) == ["db_v1"]


# --- Failures ------------------------------------------------------------------------------------


def test_failures_of_one_service_do_not_let_anothers_credential_expire() -> None:
    """I8: the healthy service is on the newest generation, which expires like any other."""
    mark = quarantine_label(QuarantineCause.FAILURE, "id-ill")
    secrets = [generation(1, GOOD), generation(4, {"tries": "3"}, mark)]
    services = [service_of("api", "db_v4"), service_of("ill", "db_v1")]
    observed = world(secrets, services, {"db_v4": ENDS_SOON})
    assert issued(decide(configured(leased("api", "ill")), observed, Memory(), NOW)) == ["db_v5"]
    early = world(secrets, services)
    assert issued(decide(configured(leased("api", "ill")), early, Memory(), NOW)) == []


def test_unhealthy_service_on_a_good_generation_causes_no_new_one() -> None:
    """The failure counts against the service, and delays no scheduled rotation either."""
    secrets = [
        generation(1, GOOD),
        generation(2, GOOD, quarantine_label(QuarantineCause.SERVICE, "id-ill")),
    ]
    services = [service_of("api", "db_v2"), service_of("ill", "db_v1")]
    observed = world(secrets, services)
    assert issued(decide(configured(leased("api", "ill")), observed, Memory(), NOW)) == []
    due = configured(leased("api", "ill", rotate_every=DAY))
    assert issued(decide(due, observed, Memory(), NOW)) == ["db_v3"]


def test_the_pause_after_a_failure_ends_before_the_credential_in_use_does() -> None:
    mark = quarantine_label(QuarantineCause.FAILURE, "id-api", NOW - 60)
    secrets = [generation(1, GOOD), generation(2, {"tries": "2", "retiring": "t"}, mark)]
    life = alive(age=30 * DAY - 1140, left=1140)
    observed = world(secrets, [service_of("api", "db_v1")], {"db_v1": life})
    assert issued(decide(configured(leased("api")), observed, Memory(), NOW)) == ["db_v3"]


# --- Changes by the role, the configuration and operators ----------------------------------------


def test_raised_role_ttl_stops_no_renewal() -> None:
    """A renewal that granted less than the role does now is no sign of the maximum expiry."""
    pauses = {"db": Pause("t", "not now")}
    life, more = {"db_v1": alive(left=600)}, {ROLE: RoleDocument(DAY, 30 * DAY)}
    observed = world(
        [generation(1, GOOD)], [service_of("api", "db_v1")], life, paths=more, pauses=pauses
    )
    assert renewed(decide(configured(leased("api")), observed, Memory(), NOW)) == ["db_v1"]


def test_a_renewal_that_might_cut_a_lease_is_left_out() -> None:
    """After a role's ``max_ttl`` is lowered, the next renewal shortens its leases."""
    life, less = {"db_v1": alive(left=600)}, {ROLE: RoleDocument(60.0, HOUR)}
    observed = world([generation(1, GOOD)], [service_of("api", "db_v1")], life, paths=less)
    assert renewed(decide(configured(leased("api")), observed, Memory(), NOW)) == []


def test_pending_request_does_not_rewrite_its_marks() -> None:
    """While nothing can be issued, the generation in use keeps its earlier mark."""
    pauses = {"db": Pause("t", "not now")}
    requests = {"db": OperatorRequest(do=RequestCommand.ROTATE, at="t", to=1, at_once=True)}
    for how in ("now", "first"):
        secret = generation(1, GOOD, {"retiring": "t", "at_once": how})
        observed = world(
            [secret], [service_of("api", "db_v1")], operator_requests=requests, pauses=pauses
        )
        planned = decide(configured(leased("api")), observed, Memory(), NOW)
        assert [a for a in actions(planned) if isinstance(a, Annotate)] == []


def test_a_lease_is_kept_whose_custody_is_of_a_former_configuration() -> None:
    """Its token is not touched; the lease is renewed, replaced and revoked like any other."""
    former = replace(CUSTODY, foreign=True)
    secrets = [generation(1, GOOD)]
    observed = world(secrets, [service_of("api", "db_v1")], {"db_v1": alive(left=600)})
    fates = {"id-db_v1": GenerationView(NOW, alive(left=600), former)}
    kept = replace(observed, vault=replace(observed.vault, generations=fates))
    planned = decide(configured(leased("api")), kept, Memory(), NOW)
    assert renewed(planned) == ["db_v1"]
    assert issued(planned) == []
    fates = {"id-db_v1": GenerationView(NOW, alive(), replace(former, expires_at=NOW + 600))}
    ending = replace(observed, vault=replace(observed.vault, generations=fates))
    assert issued(decide(configured(leased("api")), ending, Memory(), NOW)) == ["db_v2"]


def test_the_custody_of_a_former_configuration_is_let_alone_after_its_lease() -> None:
    former = replace(CUSTODY, foreign=True)
    secrets = [generation(1, GOOD, {"retiring": "t"}), generation(2, GOOD)]
    observed = world(secrets, [service_of("api", "db_v2")])
    fates = {**observed.vault.generations, "id-db_v1": GenerationView(NOW, Gone(), former)}
    over = replace(observed, vault=replace(observed.vault, generations=fates))
    all_actions = actions(decide(configured(leased("api")), over, Memory(), NOW))
    assert [a for a in all_actions if isinstance(a, TendGeneration)] == []
    assert [a.secret_id for a in all_actions if isinstance(a, Annotate)] == ["id-db_v1"]


def test_no_window_holds_services_on_a_vanished_credential_of_a_former_role() -> None:
    """An expiry overrides windows even if the configuration has another source by now."""
    former = DatabaseRole("", "database", "former")
    secrets = [generation(1, GOOD, role=former), generation(2)]
    observed = world(secrets, [service_of("api", "db_v1")], {"db_v1": Gone()})
    planned = decide(configured(leased("api"), rollout=CLOSED), observed, gone("db_v1"), NOW)
    assert [a.service_name for a in actions(planned) if isinstance(a, RollService)] == ["api"]


def test_stack_file_never_names_a_retiring_generation() -> None:
    """After ``--revoke-first``, the revoked generation is the newest until the next is issued."""
    secrets = [generation(1, GOOD), generation(2, GOOD, {"retiring": "t", "at_once": "first"})]
    names = current_names(configured(leased("api")), world(secrets).swarm)
    assert names.current["db"].docker_name == "db_v1"
