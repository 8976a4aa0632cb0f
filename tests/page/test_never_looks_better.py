"""The page in a real Chromium never looks better than things are, and its text can be copied."""

from contextlib import closing
from dataclasses import replace

import pytest
from playwright.sync_api import expect

from bridge.model.reasons import State
from tests.support import page_scenes
from tests.support.browser import REFRESH, violations
from tests.support.shown import TOKEN, ListeningHttpSink

pytestmark = pytest.mark.delivery

PHONE = {"width": 360, "height": 640}
UNKNOWN = "The state is not known."
GREEN = "%231a7f4b"
VISIBILITY = "Object.defineProperty(document, 'visibilityState', {get: () => window.visibility})"


def icon_of(page):
    return page.locator("link[rel=icon]").get_attribute("href")


def assert_unknown(page):
    expect(page.get_by_role("heading", level=1)).to_have_text(UNKNOWN)
    assert page.title().startswith(UNKNOWN)
    assert GREEN not in icon_of(page)
    assert "revoke" not in page.inner_text("body")


def test_nothing_looks_well_while_the_bridge_does_not_answer(server, tab):
    server.known = page_scenes.revocable()
    browser_tab = tab(viewport=PHONE)
    page = browser_tab.page
    page.goto(f"{server.address}?open=grafana_oidc_secret")
    expect(page.get_by_text("You can revoke this value").last).to_be_visible()
    assert GREEN in icon_of(page)
    page.evaluate("window.scrollTo(0, document.body.scrollHeight)")

    server.known = None
    assert_unknown(page)
    expect(page.get_by_role("heading", level=1)).to_be_in_viewport()
    assert "Vault answer" not in page.inner_text("body")
    assert "2027-01-15 08:00:00 UTC" in page.inner_text("#as-of")
    assert violations(page) == []

    server.known = page_scenes.revocable()
    page.evaluate(REFRESH)
    expect(page.get_by_role("heading", level=1)).to_contain_text("All 12 secrets")
    expect(page.get_by_text("You can revoke this value").last).to_be_visible()
    assert GREEN in icon_of(page)
    assert all("503" in complaint for complaint in browser_tab.complaints)
    browser_tab.complaints.clear()


@pytest.mark.parametrize(
    "later",
    [
        page_scenes.standing_by(),
        page_scenes.starting(),
        replace(page_scenes.revocable(), age=1e4),
        replace(page_scenes.without_swarm(), last_report=page_scenes.revocable().last_report),
    ],
    ids=["standby", "starting", "stuck", "failed cycle"],
)
def test_a_bridge_that_does_not_know_the_state_takes_the_advice_back(server, tab, later):
    server.known = page_scenes.revocable()
    page = tab(viewport=PHONE).page
    page.goto(server.address)
    page.locator("#s-grafana_oidc_secret").click()
    server.known = later
    page.evaluate(REFRESH)
    expect(page.get_by_role("heading", level=1)).not_to_contain_text("are current")
    expect(page.get_by_role("heading", level=1)).to_be_in_viewport()
    assert "revoke" not in page.inner_text("body")
    assert GREEN not in icon_of(page)
    expect(page.locator("#row-grafana_oidc_secret .rotations")).to_be_visible()


def test_a_hidden_tab_keeps_its_title_true(server, tab):
    server.known = page_scenes.fine().bridge_state()
    page = tab().page
    page.add_init_script(f"window.visibility = 'hidden'; {VISIBILITY}")
    page.clock.install()
    page.goto(server.address)
    server.known = page_scenes.failed().bridge_state()
    page.clock.fast_forward("00:31")
    expect(page.get_by_role("heading", level=1)).to_contain_text("12 of 17")
    assert page.title().startswith("(3) 12 of 17")


def test_an_old_page_is_unknown_until_the_next_answer(server, tab):
    """A phone runs no script in a tab that it has put away, nor does a laptop in its sleep."""
    server.known = page_scenes.revocable()
    page = tab().page
    page.clock.install(time=page_scenes.NOW - 3600)
    page.clock.pause_at(page_scenes.NOW)
    page.goto(server.address)
    unanswered = []
    page.route("**/*", lambda route, _request: unanswered.append(route))
    page.clock.set_system_time(page_scenes.NOW + 3600)
    with page.expect_request(server.address):
        page.evaluate(REFRESH)
    assert_unknown(page)
    unanswered[0].continue_()
    expect(page.get_by_role("heading", level=1)).to_contain_text("All 12 secrets")


def test_a_token_in_the_address_works_and_its_replacement_is_named(tmp_path, tab):
    file = tmp_path / "token"
    file.write_text(TOKEN)
    shown = ListeningHttpSink(tmp_path)
    shown.configure(token_file=str(file))
    address = f"http://127.0.0.1:{shown.port}/"
    browser_tab = tab()
    page = browser_tab.page
    with closing(shown.sink):
        with page.expect_response(lambda answer: answer.request.resource_type == "fetch") as first:
            page.goto(address.replace("//", f"//x:{TOKEN}@"), wait_until="commit")
        assert first.value.ok
        assert page.evaluate("document.baseURI") == address, "no link has the token"

        file.write_text(f"another-{TOKEN}")
        with page.expect_response(lambda answer: answer.status == 401) as refused:
            page.evaluate(REFRESH)
        # With this challenge the browser would hold the answer back, behind its own dialog.
        assert "Basic" not in refused.value.header_value("www-authenticate")
        assert_unknown(page)
        expect(page.locator("#answer")).to_contain_text("The token is no longer accepted. Reload")
    browser_tab.complaints.clear()


@pytest.mark.parametrize("count", [12, 60])
def test_a_colleague_gets_the_same_opened_secret(server, tab, count):
    server.known = page_scenes.many(count).bridge_state()
    name = server.known.desired.secrets[-1].name
    page = tab(viewport=PHONE).page
    page.goto(server.address)
    page.locator(f"#s-{name}").click()
    link = page.get_by_role("link", name=f"Link to {name}").evaluate("link => link.href")
    expect(page).to_have_url(link)
    colleague = tab(viewport=PHONE).page
    colleague.goto(link)
    expect(colleague.locator(f"#s-{name}")).to_be_in_viewport()
    expect(colleague.locator(f"#row-{name} .rotations")).to_be_visible()


def test_a_selected_command_and_the_focus_outlast_changes_of_their_row(server, tab):
    scene = page_scenes.failed()
    server.known = scene.bridge_state()
    page = tab().page
    page.goto(server.address)
    row = page.locator("#row-legacy_ftp_password")
    row.locator("summary").click()
    row.get_by_role("link", name="Open in Vault").focus()
    command = "vault-bridge resume legacy_ftp_password"
    code = row.locator(".why").get_by_text(command)
    code.evaluate("code => getSelection().selectAllChildren(code)")

    # First its ages change. Then it moves to another section.
    later = replace(server.known, now=page_scenes.NOW + 3 * page_scenes.DAY)
    (paused,) = (c for c in later.report.plan.conditions if c.name == "legacy_ftp_password")
    moved = replace(paused, state=State.DEGRADED)
    plan = replace(later.report.plan, conditions=(moved,))
    for server.known, shown in (
        (later, "#row-legacy_ftp_password .age:has-text('203d')"),
        (
            replace(later, last_report=replace(later.report, plan=plan)),
            "#in-needs #row-legacy_ftp_password",
        ),
    ):
        page.evaluate(REFRESH)
        page.wait_for_selector(shown)
        assert page.evaluate("getSelection().toString()") == command
        expect(row.get_by_role("link", name="Open in Vault")).to_be_focused()


def test_long_service_names_differ_on_a_phone(server, tab):
    server.known = page_scenes.unsafe_restart().bridge_state()
    page = tab(viewport=PHONE).page
    page.goto(f"{server.address}?open=uploads_key")
    cells = page.locator("#row-uploads_key .services th[scope=row]")
    assert cells.evaluate_all("all => all.map(c => c.scrollWidth <= c.clientWidth)") == [True] * 2
    assert page.evaluate("document.documentElement.scrollWidth") == PHONE["width"]
