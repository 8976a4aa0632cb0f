"""The layout of `status`: whole names, each message once, and holds as well as failures."""

import io
import re
from dataclasses import replace

import pytest
from rich.console import Console

from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.leadership import LeaderLeaseHolder
from bridge.model.reasons import Reason, State
from bridge.model.text.times import timestamp
from bridge.report.status.messages import overview_lines
from bridge.report.status.one_secret import print_secret_details
from bridge.report.status.origin import print_leader
from bridge.report.status.table import print_status
from bridge.report.terminal.rows import first_lines_that_fit
from bridge.report.vault_status.explanation import UNTESTED
from tests.support import page_scenes as scenes
from tests.support.page_scenes import NOW, Scene


def lines(
    scene: Scene, width: int, *holds: Hold, wide: bool = False, whole: bool = False
) -> list[str]:
    """Return the lines on a terminal of this width; 0 means piped output."""
    out = io.StringIO()
    console = Console(
        file=out, width=width or 80, force_terminal=bool(width), color_system=None, highlight=False
    )
    report = scene.bridge_state().report
    assert report
    assert report.plan
    conditions = report.plan.conditions
    print_status(
        conditions, console, NOW, holds=(*report.plan.holds, *holds), wide=wide, whole=whole
    )
    return [line.rstrip() for line in out.getvalue().splitlines()]


@pytest.mark.parametrize("scene", [scenes.fine, scenes.rolling, scenes.failed])
def test_an_unfinished_rotation_warns_against_revoking_the_value_in_use(scene) -> None:
    warning = "".join(line for line in lines(scene(), 0) if line.startswith("Do not revoke"))
    assert bool(warning) == (scene is not scenes.fine)
    for secret in scene().bridge_state().report.plan.conditions:
        assert f"{secret.name}_v{secret.vault_version}" not in warning
        if 0 < (secret.running_version or 0) < (secret.vault_version or 0) and not secret.leases:
            assert f"{secret.name}_v{secret.running_version}" in warning


def test_a_narrow_terminal_loses_columns_and_no_part_of_a_name() -> None:
    narrow, wide = lines(scenes.failed(), 80), lines(scenes.failed(), 120)
    assert max(map(len, narrow)) <= 80
    assert any(line.startswith("billing_invoice_signing_key ") for line in narrow)
    assert narrow[0].split() == ["SECRET", "VAULT", "RUNNING", "STATE", "REASON", "TASKS"]
    assert wide[0].split()[6:] == ["CHANGED", "TTL", "AGE"]
    assert lines(scenes.failed(), 0)[0].split() == wide[0].split()


@pytest.mark.parametrize("scene", [scenes.fine, scenes.rolling, scenes.with_overdue, scenes.sealed])
def test_status_fits_in_80_columns(scene) -> None:
    assert max(map(len, lines(scene(), 80))) <= 80


def test_a_table_that_cannot_fit_is_left_whole() -> None:
    """Otherwise names would be cut first; the terminal wraps the lines instead."""
    for width, wide in ((80, True), (50, False)):
        shown = lines(scenes.failed(), width, wide=wide)
        assert any(line.startswith("billing_invoice_signing_key  v11 ") for line in shown)
        assert not any("…" in line for line in shown)


@pytest.mark.parametrize(
    ("text", "height", "shown"),
    [
        ("a\nb\nc\n", 3, "a\nb\nc\n"),
        ("a\nb\nc\n", 2, "a\n… 2 more lines\n"),
        ("a\nb\nc\n", 1, "… 3 more lines\n"),
        (f"a\n{'b' * 21}\nc\nd\n", 4, f"a\n{'b' * 21}\n… 2 more lines\n"),
        (f"a\n{'b' * 21}\nc\n", 3, "a\n… 2 more lines\n"),
        (f"a\n\x1b[1m{'b' * 20}\x1b[0m\nc\n", 3, f"a\n\x1b[1m{'b' * 20}\x1b[0m\nc\n"),
    ],
)
def test_a_terminal_gets_as_many_lines_as_it_has_rows_for(
    text: str, height: int, shown: str
) -> None:
    """The terminal wraps long lines, and colour codes take no room."""
    assert first_lines_that_fit(text, 20, height) == shown


def test_an_outage_is_one_message_for_all_secrets() -> None:
    shown = lines(scenes.sealed(), 0)
    (message,) = [line for line in shown if "Vault is sealed" in line]
    assert message.startswith("shop_session_key, shop_stripe_token, shop_db, ")
    assert message.endswith(" and 7 more: Vault is sealed (VaultUnreachable)")
    assert sum("To do:" in line for line in shown) == 1
    (first,) = [line for line in shown if "No lease is renewed meanwhile" in line]
    assert "the first, of ledger_db, expires in 22m, at 20" in first


def test_held_version_is_shown_along_with_a_failed_service() -> None:
    """Otherwise an operator who misspells the field in a correction gets the same advice again."""
    name, missing = "report_db_password", "version 6 has no field 'value'"
    held = Hold(secret=name, reason=Reason.FIELD_MISSING, message=missing)
    conditions = scenes.failed().bridge_state().report.plan.conditions
    (failed,) = (replace(c, cause=held.reason) for c in conditions if c.name == name)
    shown = "\n".join(overview_lines([failed], [held]))
    assert "(RollFailed)" in shown
    assert f"{name}: {missing} (FieldMissing)\n  To do: " in shown


def test_one_secret_fits_on_a_narrow_terminal() -> None:
    """Its versions are whole; who uses them is in the table of services, too."""
    report = scenes.failed().bridge_state().report
    assert report
    assert report.plan
    assert report.world
    condition = next(c for c in report.plan.conditions if c.state == State.DEGRADED)
    out = io.StringIO()
    console = Console(file=out, width=80, force_terminal=True, color_system=None, highlight=False)
    print_secret_details(condition, report.world.swarm, "production", console, NOW)
    shown = out.getvalue()
    assert "failed on a service" in shown
    assert "2027-01-15T07:50:00Z" in shown
    assert re.search(r"^  v\d+ on \S+: failed 2027-", shown, re.MULTILINE)
    assert max(map(len, map(str.rstrip, shown.splitlines()))) <= 80


def test_terminal_omits_up_to_date_secrets_if_there_are_many() -> None:
    """A pipe gets all of them, since whoever searches there would miss the others."""
    scene = Scene()
    for number in range(30):
        scene.kv(f"well_{number}", "api")
    assert lines(scene, 200)[0] == (
        "All 30 secrets are up to date on all their services;"
        " `vault-bridge status --all` lists them."
    )
    scene.kv("late", "api", current=4, mirrored=3)
    shown = lines(scene, 200)
    assert [line.split()[0] for line in shown[:3]] == ["SECRET", "late", "api"]
    assert "30 more secrets are up to date on all their services" in "\n".join(shown)
    for output in (lines(scene, 0), lines(scene, 200, whole=True)):
        assert sum(line.startswith("well_") for line in output) == 30


def test_all_versions_are_listed_whose_value_may_be_retired() -> None:
    """With many secrets, the line names the first ones and says where to find the others."""
    scene = Scene()
    for name in "abcdefg":
        scene.kv(name, "api", current=4)
    assert lines(scene, 0)[-1] == (
        "Unused: a_v2 (replaced by version 3), a_v3 (replaced by version 4),"
        " b_v2 (replaced by version 3), b_v3 (replaced by version 4), c_v2 (replaced by version 3)"
        " and 9 more (`status --json` lists all as `former`)."
        f" {UNTESTED}: test it before you revoke these values."
    )


@pytest.mark.parametrize(
    ("age", "ended", "begin", "nobody"),
    [
        (4.0, False, "The bridge on m1 leads (last heartbeat 4s ago).", ""),
        (
            4.0,
            True,
            "No bridge leads: the bridge on m1 has exited (last heartbeat 4s ago).",
            "Otherwise",
        ),
        (400.0, False, "No bridge is running: the bridge on m1 was last seen at 20", "Z. Nobody"),
    ],
    ids=["leads", "has exited", "long ago"],
)
def test_leader_line_reflects_the_heartbeat(
    age: float, begin: str, nobody: str, *, ended: bool
) -> None:
    """If the leader has just exited, another bridge may take over and renew the leases."""
    heartbeat = timestamp(NOW - age)
    holder = LeaderLeaseHolder(
        id="1", host="m1", process="", configuration="", at=heartbeat, has_exited=ended
    )
    out = io.StringIO()
    print_leader(holder, Console(file=out, width=999), NOW, leased=True)
    output = out.getvalue().strip()
    assert output.startswith(begin)
    assert nobody in output
    assert ("renews the leases" in output) == bool(nobody)
