"""The layout of a plan: in columns, piped, summarized, and in a merge request."""

import io
from dataclasses import replace

from rich.console import Console

from bridge.decide.preview.forecast import forecast_changes
from bridge.model.configuration.desired import Grant
from bridge.model.cycle.changes import Forecast
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.report.status.plan import plan_json, plan_markdown, print_plan
from tests.support.builders import (
    NOW,
    PATH_CREATED,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    wanted,
    world_of,
)
from tests.support.page_scenes import sealed


def _planned(*services: str, current: int = 2, stack: str = "") -> tuple[Plan, Forecast]:
    swarm_services = [replace(service_of(name, "db_v1"), stack=stack) for name in services]
    world = world_of(
        document(current),
        [secret_of(1, labels={"vault-bridge.good": PATH_CREATED})],
        swarm_services,
    )
    desired = desired_of(*services)
    plan = plan_of(desired, world)
    return plan, forecast_changes(desired, world, plan, Memory(), NOW)


def _text(planned: tuple[Plan, Forecast], width: int = 0, *, verbose: bool = False) -> str:
    out = io.StringIO()
    console = Console(
        file=out, width=width or 80, force_terminal=bool(width), no_color=True, highlight=False
    )
    print_plan(*planned, console, max_in_flight=1, verbose=verbose)
    return out.getvalue()


def test_piped_plan_has_one_line_for_each_change() -> None:
    output = _text(_planned("api", "worker", "missing-" + "x" * 60))
    lines = output.splitlines()
    assert lines[:3] == [
        "  + db_v2   version 2 of secret/apps/db, value not checked",
        "  ~ api     db_v1 -> db_v2",
        "  ~ worker  db_v1 -> db_v2",
    ]
    assert "Plan: 1 to create, 3 to roll." in lines
    assert (
        "At most 1 service at a time: the next one starts when all tasks of one are replaced."
        in lines
    )
    assert max(map(len, lines)) > 80


def test_requester_is_named_unless_it_is_the_configuration() -> None:
    world = world_of(document(1), [], [service_of("api", secret_requests={"key": ""})])
    secrets = [wanted("db", "api"), wanted("key")]
    desired = replace(desired_of(secrets=secrets), discovery=(Grant("api"),))
    plan = plan_of(desired, world)
    planned = plan, forecast_changes(desired, world, plan, Memory(), NOW)
    assert "  ~ api     add db_v1, add key_v1 (key by label)\n" in _text(planned)
    assert "(db by the configuration, key by label)\n" in _text(planned, verbose=True)


def test_a_terminal_wraps_within_the_column() -> None:
    lines = _text(_planned("shop_worker_" + "x" * 50, "api"), 60).splitlines()
    assert max(map(len, map(str.rstrip, lines))) <= 60


def test_three_hundred_services_are_summed_up_by_move_and_stack() -> None:
    planned = _planned(*(f"s{n}" for n in range(300)), stack="shop")
    lines = _text(planned).splitlines()
    assert lines[1] == "  ~ 300 services  db_v1 -> db_v2 (shop 300)"
    assert len(lines) < 10
    assert len(_text(planned, verbose=True).splitlines()) > 600
    assert "| ~ | `300 services` | db_v1 -> db_v2 (shop 300) | NewVersion |" in plan_markdown(
        planned[1], max_in_flight=1
    )


def test_every_form_of_a_long_plan_has_the_estimate_and_its_remedy() -> None:
    plan, forecast = _planned(*(f"s{n}" for n in range(300)))
    assert plan_json(plan, forecast)["estimated_seconds"] == 901
    for text in (_text((plan, forecast)), plan_markdown(forecast, max_in_flight=1)):
        assert "about 15m" in text
        assert "rollout.max_in_flight" in text
    assert "rollout.max_in_flight" not in _text(_planned("api", "worker"))


def test_plan_without_changes_is_one_line() -> None:
    planned = _planned("api", current=1)
    assert _text(planned) == "No changes. 1 secret and 1 service are up to date.\n"
    assert "no changes" in plan_markdown(planned[1], max_in_flight=1)


def test_secrets_with_the_same_cause_are_one_row() -> None:
    """Verbose output still lists each secret."""
    report = sealed().bridge_state().report
    assert report
    assert report.plan
    assert report.world
    forecast = forecast_changes(sealed().desired, report.world, report.plan, Memory(), report.at)
    lines = _text((report.plan, forecast)).splitlines()
    assert lines[0].startswith("  ! 12 secrets  VaultUnreachable: Vault is sealed (shop_")
    assert lines[-1] == "Nothing to start now: 12 held."
    assert "  ! edge_tls_key " in _text((report.plan, forecast), verbose=True)


def test_each_summed_row_of_a_merge_request_has_its_own_reason():
    _, forecast = _planned(*(f"api{n}" for n in range(25)))
    *others, last = forecast.changes
    changes = (*others, replace(last, reason=Reason.GOING_BACK))
    rows = plan_markdown(replace(forecast, changes=changes), max_in_flight=1).splitlines()
    reasons = [(row.split("`")[1], row.split()[-2]) for row in rows if row.startswith("| ~")]
    assert reasons == [("24 services", "NewVersion"), ("1 service", "GoingBack")]
