"""The summaries and next steps in Vault, and the rows that `list` makes of them."""

import csv
import io
import re
from dataclasses import asdict, replace

import pytest
from rich.console import Console

from bridge.cli.wait.follow import closing_lines
from bridge.encode.console import TextConsole
from bridge.model.configuration.settings import RequestSettings
from bridge.model.reasons import Reason
from bridge.model.versions.outcome import Version, VersionOutcome
from bridge.report.vault_status import inventory, pages
from bridge.report.vault_status.advice import RequestPath
from bridge.report.vault_status.documents import (
    Index,
    RowPage,
    SecretRow,
    pack_as_string,
    parse_status_document,
)
from bridge.report.vault_status.verdict import WaitGoal, WaitResult, wait_verdicts
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    created,
    desired_of,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    seen,
    service_of,
    wanted,
)
from tests.support.status_documents import build_status_documents
from tests.unit.report.row_scenes import held, instance_of, paused
from tests.unit.report.wait_scenes import (
    BAKED,
    BEAT,
    DESIRED,
    FAILED,
    RETIRED,
    status_of,
    swarm,
    to_do,
)

REQUESTS = RequestPath(RequestSettings(), "paris")
PUT = "vault kv put secret/bridge-requests/paris"


def commands(text):
    return re.findall("`(vault .*?)`", text)


@pytest.mark.parametrize(
    ("reason", "fields"),
    [
        (Reason.PAUSED, "command=resume secret=db"),
        (Reason.SET_ASIDE, "command=resume secret=db"),
        (Reason.NEEDS_APPROVAL, "command=approve secret=db"),
        (Reason.WINDOW_CLOSED, "command=approve secret=db outside_windows=true"),
        (Reason.WAITING_FOR_WAVE, "command=approve secret=db all_waves=true"),
        (Reason.ROLL_FAILED, "command=retry secret=db"),
        (Reason.DRIFTED, "command=retry secret=db"),
        (Reason.IMAGE_MISSING, "command=retry secret=db"),
    ],
)
def test_a_request_is_named_only_where_requests_are_on(reason, fields):
    advice = to_do(held(reason), wanted("db"), 1, requests=REQUESTS)
    assert [command for command in commands(advice) if "command=" in command] == [f"{PUT} {fields}"]
    assert "command=" not in to_do(held(reason), wanted("db"), 1)


@pytest.mark.parametrize("reason", Reason)
def test_a_step_that_needs_the_swarm_says_whose_it_is(reason):
    for secret in (wanted("db"), leased("api"), None):
        advice = to_do(held(reason), secret, None, requests=REQUESTS)
        assert "operators" in advice or not re.search("`(docker|vault-bridge) ", advice)


@pytest.mark.parametrize(("name", "fields"), [("db", " secret=db"), ("", "")])
def test_a_pause_behind_a_failure_gets_its_step_too(name, fields):
    world = paused(swarm(BAKED, FAILED, on=1), name)
    projection = build_status_documents(
        DESIRED, world, plan_of(DESIRED, world), requests=RequestSettings()
    )
    first, *_, last = commands(projection.documents["secrets/db"].to_do)
    assert first.endswith("@fields.json")
    assert last.endswith(f"/default command=resume{fields}")


@pytest.mark.parametrize(
    ("reason", "command"),
    [
        (Reason.ROLL_FAILED, "patch"),
        (Reason.FIELD_MISSING, "patch"),
        (Reason.PATH_MISSING, "put"),
        (Reason.NO_VERSION, "put"),
        (Reason.VERSION_DELETED, "put"),
    ],
)
def test_a_write_keeps_the_other_fields_of_a_current_version(reason, command):
    assert f"vault kv {command} secret/apps/db @fields.json" in to_do(held(reason), wanted("db"), 1)


def test_a_version_that_all_tasks_have_is_not_called_held():
    assert "v2 is held" not in status_of(paused(swarm(RETIRED, BAKED))).summary
    assert "v2 is held" in status_of(paused(swarm(BAKED, {}, on=1))).summary


@pytest.mark.parametrize("has_seen", [False, True])
def test_waiting_for_a_request_never_shows_the_number_of_the_request(has_seen):
    world = leased_world([generation_secret(1)], [service_of("api", "db_v1")], {"db_v1": seen()})
    path, request = str(KvPath("", "secret", "rotate")), Version(47, "2999-01-01T00:00:00Z")
    status = status_of(world, desired_of(secrets=[leased("api")]))
    status = replace(status, rotate_on=path, seen=request if has_seen else Version(46, created(1)))
    outcome = VersionOutcome(path=path, **asdict(status.seen), state="requested")
    status = replace(status, outcomes=(outcome,))
    goal = WaitGoal(path, request, request, is_request=True)
    instance = instance_of(index=Index({path: ("db",)}, (), {}), secrets={"db": status})
    verdict = wait_verdicts(goal, instance)["db"]
    assert verdict.result == (WaitResult.ROLLING if has_seen else WaitResult.UNCONFIRMED)
    outcome, cause, step = closing_lines(goal, {("paris", "db"): verdict})
    assert not re.search(r"v\d", outcome + cause + step)


@pytest.mark.parametrize(
    ("world", "state", "code"),
    [
        (swarm(RETIRED, BAKED), "Synced", 0),
        (swarm(BAKED, {}, on=1), "Rolling", 0),
        (paused(swarm(BAKED, {}, on=1)), "Held", 3),
        (swarm(BAKED, FAILED, on=1), "Degraded", 5),
        (swarm(BAKED, FAILED, on=2), "Degraded", 5),
    ],
    ids=["finished", "rolling", "paused", "rolled back", "about to be rolled back"],
)
def test_state_and_exit_code_of_a_row(world, state, code):
    row = pages.row_of("db", status_of(world))
    assert (row.state, inventory.row_exit_code(row)) == (state, code)


def test_a_rotation_that_is_held_is_not_synced_in_a_row():
    status = replace(status_of(swarm(RETIRED, BAKED)), rollout="held")
    assert inventory.row_exit_code(pages.row_of("db", status)) == 3


def test_a_secret_of_a_dead_bridge_becomes_overdue_by_vaults_clock():
    dates = {"late": "2001-01-01T00:00:00Z", "early": "2999-01-01T00:00:00Z"}
    rows = (
        SecretRow(secret=n, state="Synced", overdue=False, overdue_at=at) for n, at in dates.items()
    )
    instance = instance_of(heartbeat=replace(BEAT, pages=1), age=76.0)
    listing = inventory.with_only_overdue_rows(
        inventory.listing_from_pages("x", instance, [RowPage(1, tuple(rows))])
    )
    assert [(row.secret, row.state, row.overdue) for row in listing.rows] == [
        ("late", "Absent", True)
    ]


@pytest.mark.parametrize("message", ["", "<" * 1000, "\N{SNOWMAN}" * 1000, '"' * 1000])
def test_no_page_exceeds_the_smallest_storage_entry(message):
    rows = [SecretRow(secret=f"secret{n}", state="Held", message=message) for n in range(1000)]
    measured = [pages.measure_row(row) for row in rows]
    shares = [
        [vars(row) for row in page.rows] for page in pages.paginate_measured(measured).values()
    ]
    assert sum(map(len, shares)) == 1000
    for share in shares:
        text = pack_as_string({"pages": len(shares), "rows": share})["packed"]
        stored = len(text) + text.count('"') + text.count("\\") + 5 * text.count("<")
        assert stored < 500 * 1024


@pytest.mark.parametrize("text", ["", "{", "[]", "[" * 100_000, '{"pages": 1}'], ids=len)
def test_a_damaged_page_is_not_understood(text):
    assert parse_status_document(RowPage, {"packed": text}) is None


def test_the_text_of_a_row_stays_text():
    row = SecretRow(secret="=1+1", state="Held", summary="@x\n\x1b[2J[red]", to_do="-\x1b[2J,")
    listings = [inventory.InstanceListing(name="+a", state="Running", rows=(row,))]
    (record,) = csv.DictReader(io.StringIO(inventory.csv_of(listings)))
    assert {record[key][0] for key in ("instance", "secret", "summary", "to_do")} == {"'"}
    inventory.print_listings(listings, TextConsole(file=(out := io.StringIO())), NOW)
    assert "\x1b" not in out.getvalue()
    assert "[red]" in out.getvalue()


def test_list_keeps_a_long_next_step_at_120_columns():
    step = "take the service out of the configuration of this secret, or deploy it to the swarm"
    row = SecretRow(
        secret="billing_invoice_signing_key",
        source="secret/billing/invoice-signing-key",
        vault_version=12,
        running_version=11,
        state="Degraded",
        overdue=True,
        next_step=step,
    )
    listings = [inventory.InstanceListing(name="production", state="Running", rows=(row,))]
    out = io.StringIO()
    console = Console(file=out, width=120, force_terminal=True, color_system=None)
    inventory.print_listings(listings, console, NOW)
    header, *lines = out.getvalue().split("\n\n")[0].splitlines()
    assert max(map(len, (header, *lines))) <= 120
    assert lines[0].startswith(row.secret)
    assert " ".join(line[header.index("NEXT STEP") :].strip() for line in lines) == step


def test_a_successful_wait_has_no_advice_about_a_later_version():
    status = status_of(swarm(BAKED, FAILED, on=1))
    assert status.to_do
    goal = WaitGoal(status.source, Version(1, created(1)), Version(2, created(2)))
    index = Index({status.source: ("db",)}, (), {})
    verdict = wait_verdicts(goal, instance_of(index=index, secrets={"db": status}))["db"]
    assert (verdict.result, verdict.to_do) == (WaitResult.DONE, "")
