"""A browser asks for the token, and gets the page with it."""

from contextlib import closing
from pathlib import Path

import pytest
from playwright.sync_api import Browser, HttpCredentials

from tests.support.shown import TOKEN, ListeningHttpSink

pytestmark = pytest.mark.delivery


def test_a_browser_asks_for_a_name_and_a_password(tmp_path: Path, browser: Browser) -> None:
    """With both challenges in one header chromium would never ask."""
    file = tmp_path / "token"
    file.write_text(TOKEN)
    shown = ListeningHttpSink(tmp_path)
    shown.configure(token_file=str(file))
    try:
        for password, status in ((TOKEN, 200), ("wrong", 401)):
            login = HttpCredentials(username="anybody", password=password)
            with closing(browser.new_context(http_credentials=login)) as context:
                answer = context.new_page().goto(f"http://127.0.0.1:{shown.port}/livez")
                assert answer is not None
                assert answer.status == status
    finally:
        shown.sink.close()
