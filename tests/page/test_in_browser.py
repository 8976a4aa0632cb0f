"""The status page in a real Chromium: accessible, quick, and stable during refreshes."""

from dataclasses import replace

import pytest
from playwright.sync_api import Page, expect

from bridge.model.cycle.plan import CycleReport
from tests.page.conftest import OpenTab
from tests.support import page_scenes
from tests.support.browser import REFRESH, violations
from tests.support.page_server import PageServer

pytestmark = pytest.mark.delivery

OPEN_ALL = "for (const row of document.querySelectorAll('details')) row.open = true"
SHOWN = "[...document.querySelectorAll('li[id]')].filter(row => row.checkVisibility()).length"
TOO_WIDE = "document.documentElement.scrollWidth - document.documentElement.clientWidth"


def test_page_is_accessible_and_fits_a_phone(server: PageServer, tab: OpenTab) -> None:
    """axe-core finds nothing in either theme, and on a phone nothing is cut off."""
    page = tab(color_scheme="light").page
    # axe-core blocks the page for so long that a refresh times out. Hidden tabs have few.
    page.add_init_script("Object.defineProperty(document, 'visibilityState', {value: 'hidden'})")
    refused = ("bridge.yaml:7 poll: unknown key; known here: interval",)
    leading = page_scenes.with_overdue().bridge_state(refused=refused)
    for bridge_state in (leading, page_scenes.standing_by()):
        server.known = bridge_state
        page.goto(server.address)
        page.evaluate(OPEN_ALL)
        assert violations(page) == []
        page.emulate_media(color_scheme="dark")
        assert violations(page, "color-contrast") == []
        page.emulate_media(color_scheme="light")
        page.set_viewport_size({"width": 340, "height": 700})
        assert page.evaluate(TOO_WIDE) == 0
        page.set_viewport_size({"width": 1280, "height": 720})


def test_a_failed_version_reads_as_failed_with_its_whole_cause(server, tab):
    server.known = page_scenes.failed().bridge_state()
    page = tab(viewport={"width": 920, "height": 700}).page
    page.goto(server.address)
    row = page.locator("#s-report_db_password")
    assert "v5 failed, rolled back" in row.inner_text()
    assert "→" not in row.inner_text()
    expect(row.locator(".users")).to_be_visible()
    assert "report_worker" in row.locator(".users").inner_text()
    assert "a task exited with code 1" in row.inner_text()
    assert row.locator(".note").evaluate("note => note.scrollHeight <= note.clientHeight")


def test_search_filters_a_thousand_secrets_in_the_browser(server: PageServer, tab: OpenTab) -> None:
    """``expect`` is avoided here: it serializes the whole large page on every retry."""
    server.known = page_scenes.many().bridge_state()
    names = [secret.name for secret in server.known.desired.secrets]
    page = tab().page
    page.goto(server.address)
    search = page.locator("#q")
    assert page.evaluate(SHOWN) == 1000

    page.keyboard.press("/")
    page.keyboard.type("ledger api_key")
    wanted = sum("ledger" in name and "api_key" in name for name in names)
    assert page.evaluate(SHOWN) == wanted > 0
    search.fill("nothing has this name")
    assert page.evaluate(SHOWN) == 0
    page.locator("#none a").click()
    assert page.evaluate(SHOWN) == 1000

    page.locator("#chips [data-state=needs]").click()
    assert page.evaluate(SHOWN) == 6
    search.fill("_0170")
    assert page.evaluate(SHOWN) == 1
    page.reload()
    assert page.evaluate("location.search") == "?q=_0170&state=needs"
    page.wait_for_selector("#row-shop_db_password_0000", state="attached")  # all rows have loaded
    assert search.input_value() == "_0170"
    assert page.evaluate(SHOWN) == 1
    search.press("Escape")
    page.locator("#chips [data-state='']").click()
    assert page.evaluate(SHOWN) == 1000

    page.locator("#s-shop_db_password_0000").click()  # its details are loaded on demand
    page.wait_for_selector("#row-shop_db_password_0000 .services")
    assert page.locator(".body .services").count() == 1
    server.known = replace(server.known, now=server.known.now + 60)
    page.evaluate(REFRESH)
    page.wait_for_selector("footer time:has-text('08:01:00')")
    assert page.locator(".body .services").count() == 1


def test_refresh_keeps_open_rows_focus_search_and_scroll(server: PageServer, tab: OpenTab) -> None:
    server.known = page_scenes.rolling().bridge_state()
    page = tab(viewport={"width": 1280, "height": 500}).page
    page.goto(server.address)
    expect(page.get_by_role("heading", level=1)).to_contain_text("12 of 13 secrets")
    for name in ("shop_db_password", "shop_db", "edge_ca_bundle"):
        page.locator(f"#s-{name}").click()
    link = page.locator("#row-edge_ca_bundle").get_by_role("link", name="Open in Vault")
    link.focus()
    page.evaluate("window.scrollTo(0, 300); window.mark = 'the same document'")
    untouched = page.locator("#row-edge_ca_bundle").element_handle()

    server.known = page_scenes.failed().bridge_state()
    page.evaluate(REFRESH)
    expect(page.get_by_role("heading", level=1)).to_contain_text("12 of 17 secrets")
    assert page.title().startswith("(3) 12 of 17")
    expect(page.locator("#in-needs li[id]")).to_have_count(3)
    for name in ("shop_db_password", "shop_db", "edge_ca_bundle"):
        expect(page.locator(f"#row-{name} details")).to_have_attribute("open", "")
    expect(link).to_be_focused()
    assert page.evaluate("window.scrollY") > 0
    assert untouched
    assert untouched.evaluate("row => row.isConnected"), "what has not changed is not replaced"

    page.get_by_role("searchbox").fill("shop")
    page.locator("#s-shop_db_password").focus()
    shown = page.evaluate(SHOWN)
    server.known = page_scenes.fine().bridge_state()
    page.evaluate(REFRESH)
    expect(page.get_by_role("heading", level=1)).to_contain_text("All 12 secrets")
    expect(page.get_by_role("searchbox")).to_have_value("shop")
    assert page.evaluate(SHOWN) == shown - 2  # shop_db_password and one without its service
    expect(page.locator("#row-shop_db_password")).to_have_count(0)
    assert page.evaluate("window.mark") == "the same document"


def test_page_works_without_javascript(server: PageServer, tab: OpenTab) -> None:
    server.known = page_scenes.many(60).bridge_state()
    page = tab(java_script_enabled=False).page
    page.goto(server.address)
    page.locator("#q").fill("ledger_api_key")
    page.get_by_role("button", name="Search").click()
    names = [secret.name for secret in server.known.desired.secrets]
    wanted = sum("ledger_api_key" in name for name in names)
    expect(page.locator("li[id]")).to_have_count(wanted)
    page.locator("#chips [data-state=current]").click()
    expect(page.locator("#q")).to_have_value("ledger_api_key")
    expect(page.locator("li[id]")).to_have_count(wanted)
    page.locator("summary").first.click()
    expect(page.get_by_role("link", name="Open in Vault").first).to_be_visible()
    page.locator("#chips [data-state=needs]").click()
    expect(page.locator("#none")).to_be_visible()

    page.goto(server.address)
    page.locator("#s-shop_db_password_0000").click()
    page.locator("#row-shop_db_password_0000 .later a").click()
    expect(page.locator("#row-shop_db_password_0000 .rotations")).to_be_visible()


def test_markup_in_a_server_message_is_shown_as_text(server: PageServer, tab: OpenTab) -> None:
    """A task's error may be anything; on the page it neither runs nor loads."""
    bridge_state = page_scenes.failed().bridge_state()
    evil = (
        "<img src=//x.test/y onerror=\"document.title='run'\"><script>document.title='run'</script>"
    )
    assert bridge_state.last_report
    assert bridge_state.last_report.plan
    conditions = [
        replace(c, message=evil) if c.message else c
        for c in bridge_state.last_report.plan.conditions
    ]
    plan = replace(bridge_state.last_report.plan, conditions=tuple(conditions))
    report: CycleReport = replace(bridge_state.last_report, plan=plan)
    server.known = replace(bridge_state, last_report=report)
    page: Page = tab().page
    page.goto(f"{server.address}?q=%22%3E%3Cscript%3Edocument.title%3D1%3C/script%3E")
    page.goto(server.address)
    page.evaluate(OPEN_ALL)
    expect(page.locator("#row-report_db_password .why")).to_contain_text("<img src=//x.test/y")
    assert page.title().startswith("(3) 12 of 17")
    assert page.locator("img").count() == 0
