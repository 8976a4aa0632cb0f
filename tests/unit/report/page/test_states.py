"""The page gives each service one plain state."""

import re

import pytest

from bridge.report.page.render import status_page
from tests.support import page_scenes as scenes


@pytest.mark.parametrize(
    ("scene", "phrases"),
    [
        (scenes.rolling, ["Updating", "Waiting for its turn"]),
        (scenes.failed, ["(RollFailed)", "Do not revoke report_db_password_v4 yet"]),
    ],
)
def test_states_need_no_glossary(scene, phrases):
    text = re.sub(r"<[^>]*>", "", status_page(scene().bridge_state()).body.decode())
    assert [phrase for phrase in phrases if phrase not in text] == []
    assert not re.search("Progressing|WaitingForTurn", text)
