"""An open tab follows a change of leader, through HAProxy with the stack's rules.

Two of the bridge's HTTP servers on loopback stand in for the tasks that Docker's DNS would name.
"""

import os
import re
import subprocess
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from http.client import HTTPConnection
from pathlib import Path

import pytest
from playwright.sync_api import expect

from bridge.sidecar.publishing import PORT, status_haproxy_config
from tests.support import page_scenes
from tests.support.browser import REFRESH
from tests.support.processes import eventually, free_port
from tests.support.requirements import HAPROXY
from tests.support.shown import TOKEN, ListeningHttpSink

pytestmark = pytest.mark.delivery


def rules_for(port, bridges):
    def servers(template):
        lines = (f"server b{each.port} 127.0.0.1:{each.port}{template[1]}" for each in bridges)
        return "\n    ".join(lines)

    rules = re.sub(r"server-template \S+ \d+ \S+(.*)", servers, status_haproxy_config())
    rules = re.sub(r"resolvers swarm\n(?: .*\n)+| +default-server .*\n", "", rules)
    return rules.replace(f"bind :{PORT}", f"bind 127.0.0.1:{port}")


def lead(bridge, host):
    report = page_scenes.revocable().report
    bridge.heartbeat.record_cycle(5.0, "", report.world)
    bridge.sink.publish(replace(report, holder=page_scenes.holder(host)))


@pytest.fixture
def published(tmp_path):
    """Yield the page's address, the leader and the standby."""
    if not Path(HAPROXY).exists():
        reason = "install haproxy"
        (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)(reason)
    (tmp_path / "token").write_text(TOKEN)
    with ExitStack() as stack:
        bridges = ListeningHttpSink(tmp_path), ListeningHttpSink(tmp_path)
        for bridge in bridges:
            stack.enter_context(closing(bridge.sink))
            bridge.configure(token_file=str(tmp_path / "token"))
        lead(bridges[0], "manager-1")
        bridges[1].heartbeat.record_cycle(5.0, "manager-1", None)
        bridges[1].sink.publish(replace(page_scenes.standing_by().report, leader="manager-1"))
        port = free_port()
        (tmp_path / "rules").write_text(rules_for(port, bridges))
        haproxy = stack.enter_context(subprocess.Popen([HAPROXY, "-db", "-f", tmp_path / "rules"]))
        stack.callback(haproxy.kill)
        eventually(lambda: leads_behind(port))
        yield f"http://127.0.0.1:{port}/", *bridges


def leads_behind(port):
    """Until its first checks, HAProxy may pick the standby."""
    with closing(HTTPConnection("127.0.0.1", port, timeout=30)) as connection, suppress(OSError):
        connection.request("GET", "/leader")
        return connection.getresponse().status == 200
    return False


def test_an_open_tab_outlasts_a_change_of_leader(published, tab):
    address, first, second = published
    browser_tab = tab(http_credentials={"username": "any", "password": TOKEN})
    page = browser_tab.page
    page.goto(f"{address}?open=shop_session_key")
    headline, row = page.get_by_role("heading", level=1), page.locator("#row-shop_session_key")
    expect(page.locator("#facts")).to_contain_text("leads on manager-1")
    code = row.locator(".foot code").first
    code.evaluate("code => getSelection().selectAllChildren(code)")

    first.sink.close()
    page.evaluate(REFRESH)
    expect(page.locator("#facts")).to_contain_text("stands by")
    expect(headline).to_contain_text("This bridge stands by")
    assert "revoke" not in page.inner_text("body")

    lead(second, "manager-2")
    page.evaluate(REFRESH)
    expect(page.locator("#facts")).to_contain_text("leads on manager-2")
    expect(headline).to_have_text("All 12 secrets are current.")
    assert "You can revoke" in row.inner_text()
    assert page.evaluate("getSelection().toString()") == code.inner_text()

    second.sink.close()
    page.evaluate(REFRESH)
    expect(page.locator("#answer")).to_contain_text("The bridge does not answer.")
    assert page.title().startswith("The state is not known.")
    assert all("net::ERR_" in complaint for complaint in browser_tab.complaints)
    browser_tab.context.close()  # or the next refresh would complain again
    browser_tab.complaints.clear()
