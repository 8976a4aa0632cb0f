"""Takes the picture of the status page, for an invented swarm: ``make docs-picture``.

``make docs`` leaves it out: it needs chromium, and its pixels depend on the machine's fonts.
"""

from contextlib import closing
from pathlib import Path

from tests.support import page_scenes
from tests.support.browser import Tab, chromium
from tests.support.page_server import serving

PICTURE = Path(__file__).parent / "pictures/status-page.png"

_WIDTH = 1240
_MARGIN = 16
_OPEN_ROW = "details:has(> #s-shop_db_password)"


def take(file: Path) -> None:
    """Write a PNG of the page, from its top to the open row of a secret that is rolling."""
    viewport = {"width": _WIDTH, "height": 1400}
    with (
        serving() as server,
        chromium() as browser,
        closing(Tab(browser, viewport=viewport, color_scheme="light")) as tab,
    ):
        server.known = page_scenes.with_overdue().bridge_state()
        tab.page.goto(server.address)
        row = tab.page.locator(_OPEN_ROW)
        row.evaluate("details => details.open = true")
        box = row.bounding_box()
        assert box
        height = box["y"] + box["height"] + _MARGIN
        tab.page.screenshot(
            path=file,
            clip={"x": 0, "y": 0, "width": _WIDTH, "height": height},
            animations="disabled",
        )


if __name__ == "__main__":
    take(PICTURE)
