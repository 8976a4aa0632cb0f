"""A secret that no service uses does not look like one that works."""

import io

import pytest
from rich.console import Console

from bridge.model.cycle.plan import CycleReport
from bridge.model.reporting.vitals import HeartbeatRecord
from bridge.report.http.answers import BridgeState
from bridge.report.page import page_of, read_query
from bridge.report.page.render import render_page
from bridge.report.status.table import print_status
from bridge.report.vault_status.inventory import RUNNING, InstanceListing, print_listings
from tests.model.harness.status import Status
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    wanted,
    world_of,
)
from tests.support.one_service import OneService
from tests.unit.decide.rollout.rollout_scenes import GOOD


@pytest.mark.parametrize("has_service", [False, True])
def test_status_list_and_the_page_say_so(has_service):
    desired = desired_of(secrets=[wanted("db")])
    services = [service_of("api", "db_v1")] if has_service else []
    world = world_of(document(1), [secret_of(1, labels=GOOD)], services)
    plan = plan_of(desired, world)

    console = Console(file=io.StringIO(), width=200)
    print_status(plan.conditions, console, NOW)
    rows = tuple(Status(desired, world, plan).rows.values())
    print_listings([InstanceListing(name="berlin", state=RUNNING, rows=rows)], console, NOW)
    report = CycleReport(at=NOW, took=0.1, world=world, plan=plan)
    state = BridgeState(
        now=NOW,
        desired=desired,
        settings=OneService().settings,
        vitals=HeartbeatRecord(at=0.0, cycles=1),
        age=1.0,
        report=report,
        last_report=report,
    )
    shown = console.file.getvalue() + render_page(page_of(state, read_query("")))

    for text in ("No service uses db.", "berlin: no running task has db.", ">no service<"):
        assert (text in shown) != has_service, text
