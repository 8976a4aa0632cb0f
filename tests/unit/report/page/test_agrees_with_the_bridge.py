"""The headline agrees with ``/readyz``, and a closed row with the outcome and the next steps."""

import re
from dataclasses import replace
from html import unescape

import pytest

from bridge.model.advice.step import OwnSteps, Step
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.requests import Pause
from bridge.model.text.times import timestamp
from bridge.model.versions.former_value import Doubt
from bridge.report.http.probes import readyz
from bridge.report.page import page_of, read_query
from bridge.report.page.render import render_page
from bridge.report.page.view import Attention, Severity
from tests.support import page_scenes as scenes
from tests.support.fakes.cluster import POISON
from tests.support.one_service import OneService


def view_of(state, query=""):
    return page_of(state, read_query(query))


def rows_of(state, query=""):
    sections = view_of(state, query).sections
    return {row.secret.name: row for section in sections for row in section.rows}


def closed_row(state, name):
    markup = render_page(view_of(state)).partition(f'<summary id="s-{name}">')[2]
    return unescape(" ".join(re.sub("<[^>]*>", "", markup.partition("</summary>")[0]).split()))


def with_report(state, **changes):
    report = replace(state.report, **changes)
    return replace(state, report=report, last_report=report)


def with_plan(state, **changes):
    return with_report(state, plan=replace(state.report.plan, **changes))


def with_hold(scene, secret):
    hold = Hold(secret=secret, reason=Reason.PRECHECK_FAILED, message="the database refuses v9")
    return with_plan(scene.bridge_state(), holds=(hold,))


FINE = scenes.fine().bridge_state()
REFUSED = ("bridge.yaml:3 rolout: unknown key",)


@pytest.mark.parametrize(
    "state",
    [
        replace(FINE, refused=REFUSED),
        replace(scenes.standing_by(), refused=REFUSED),
        scenes.rolling().bridge_state(refused=REFUSED),
        with_hold(scenes.fine(), "edge_tls_key"),
        with_hold(scenes.fine(), "without_a_row"),
        with_hold(scenes.fine(), ""),
    ],
)
def test_the_headline_is_red_while_a_running_bridge_is_not_ready(state):
    assert readyz(state).status == 503
    assert view_of(state).headline.tone == Severity.BAD


def test_the_headline_is_no_better_than_a_banner():
    expiring = view_of(with_report(FINE, login_expires_at=scenes.NOW + scenes.DAY))
    assert expiring.headline.tone == Severity.BAD
    assert "own credential expires" in expiring.headline.text
    scene = scenes.fine()
    scene.pauses[""] = Pause(timestamp(scenes.NOW), "migration")
    assert view_of(scene.bridge_state()).headline.tone == Severity.WAITS


def test_a_hold_behind_a_rollout_is_shown_in_its_row():
    state = with_hold(scenes.rolling(), "shop_db_password")
    row = rows_of(state)["shop_db_password"]
    assert row.standing == Attention.NEEDS
    assert "the database refuses v9" in closed_row(state, "shop_db_password")
    assert row.to_do
    assert row.details.remedy.startswith(row.to_do)


@pytest.mark.parametrize("value", ["second", POISON])
def test_the_bar_counts_only_tasks_with_the_written_value(value):
    day = OneService(replicas=2, bake=10.0)
    day.vault.write("db", value)
    bars = []
    for _ in range(12):
        day.seconds_pass(1)
        row = rows_of(scenes.state_after(day))["db"]
        if row.moved:
            bars.append(row.moved)
            assert row.moved[0] <= day.up.count(value)
            assert row.secret.reason != Reason.GOING_BACK
    assert bars[0] == (0, 2)
    assert ((2, 2) in bars) == (value != POISON)


@pytest.mark.parametrize("name", ["media_key", "uploads_key"])
def test_a_closed_row_names_the_cure_of_an_unsafe_restart(name):
    assert "order: stop-first" in closed_row(scenes.unsafe_restart().bridge_state(), name)


def test_the_step_of_a_synced_secret_is_shown():
    secret, *others = FINE.report.plan.conditions
    own = OwnSteps(reason=secret.reason, service="", steps=(Step("ask the provider"),))
    state = with_plan(FINE, conditions=(replace(secret, own_steps=(own,)), *others))
    assert "What to do: ask the provider" in closed_row(state, secret.name)
    assert rows_of(state)[secret.name].details.remedy == "ask the provider"
    assert view_of(state).headline.detail == "1 has a next step."
    assert "What to do" not in closed_row(FINE, secret.name)


def test_a_closed_row_has_the_answer_on_each_former_value():
    name = "shop_session_key"
    assert closed_row(FINE, name).endswith("Untested: test the new value before you revoke v5, v6.")
    assert closed_row(scenes.revocable(), name).endswith("You can revoke v5, v6.")

    (secret,) = (c for c in FINE.report.plan.conditions if c.name == name)
    v6 = secret.delivery.former[-1]
    former = replace(v6, field="key", doubt=None), replace(v6, field="salt", doubt=Doubt.UNREAD)
    secret = replace(secret, delivery=replace(secret.delivery, former=former))
    mixed = with_plan(FINE, conditions=(secret,))
    assert closed_row(mixed, name).endswith("You can revoke key of v6.")


def test_search_finds_the_name_of_a_docker_secret():
    assert list(rows_of(FINE, "q=edge_tls_key_v18")) == ["edge_tls_key"]
    assert not rows_of(FINE, "q=edge_tls_key_v20")
