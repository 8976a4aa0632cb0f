"""The chromium of this machine, for the tests of the status page."""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from importlib import resources
from typing import Any

from playwright.sync_api import Browser, BrowserContext, Page, sync_playwright

CHROMIUM = shutil.which("chromium") or ""

REFRESH = "document.dispatchEvent(new Event('visibilitychange'))"
"""Simulates a return to the tab, on which the page refreshes at once."""


@contextmanager
def chromium() -> Iterator[Browser]:
    """Run a headless chromium for the duration of the block."""
    sandbox = os.geteuid() != 0  # chromium has no sandbox for root
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM, chromium_sandbox=sandbox)
        try:
            yield browser
        finally:
            browser.close()


def violations(page: Page, *rules: str) -> list[str]:
    """Return axe-core's findings on a page, for the given rules or else for all."""
    page.evaluate(_axe())
    options = {"runOnly": list(rules)} if rules else {}
    results = page.evaluate(
        "async options => (await axe.run(document, options)).violations", options
    )
    return [
        f"{violation['id']}: {violation['help']}: {node['html'][:200]} {node['failureSummary']}"
        for violation in results
        for node in violation["nodes"]
    ]


@cache
def _axe() -> str:
    """Return the script of axe-core, from a test dependency."""
    file = resources.files("axe_playwright_python").joinpath("axe.min.js")
    return file.read_text(encoding="utf-8")


class Tab:
    """One browser page, with the errors that it reported.

    Attributes:
        complaints: Console messages, script errors and violations of the page's policy.
    """

    def __init__(self, browser: Browser, **settings: Any) -> None:
        self.context: BrowserContext = browser.new_context(**settings)
        self.page: Page = self.context.new_page()
        self.page.set_default_timeout(30_000)
        self.complaints: list[str] = []
        self.page.on("console", lambda message: self.complaints.append(message.text))
        self.page.on("pageerror", lambda error: self.complaints.append(str(error)))

    def close(self) -> None:
        """Close the page. Raises ``AssertionError`` if there are complaints."""
        self.context.close()
        assert not self.complaints, self.complaints
