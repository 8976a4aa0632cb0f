"""Fixtures: one browser for all page tests, and a server that shows a fixed bridge state."""

import os
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from playwright.sync_api import Browser, expect

from tests.support.browser import CHROMIUM, Tab, chromium
from tests.support.page_server import PageServer, serving

OpenTab = Callable[..., Tab]

expect.set_options(timeout=30_000)


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    if not CHROMIUM:
        reason = "the page cannot be looked at here: install chromium"
        if os.environ.get("CI") == "true":
            pytest.fail(reason)
        pytest.skip(reason)
    with chromium() as started:
        yield started


@pytest.fixture
def server() -> Iterator[PageServer]:
    with serving() as page_server:
        yield page_server


@pytest.fixture
def tab(browser: Browser) -> Iterator[OpenTab]:
    opened: list[Tab] = []

    def new(**settings: Any) -> Tab:
        opened.append(Tab(browser, **settings))
        return opened[-1]

    yield new
    for opened_tab in opened:
        opened_tab.close()
