"""The last step of the database page rids a stack of its former password, despite a list."""

from __future__ import annotations

from contextlib import closing

import pytest

from tests.docs.pages import blocks, instead, script_of, sections, steps
from tests.docs.test_database_pages import Reader
from tests.support.processes import eventually

pytestmark = [pytest.mark.delivery, pytest.mark.acceptance]

PAGE = "docs/how-to/rotate-database-credentials.md"
_INSPECT = "docker service inspect --pretty shop_api"


def _without_lines(file, start):
    lines = file.read_text().splitlines(keepends=True)
    file.write_text("".join(line for line in lines if not line.startswith(start)))


def test_nothing_is_left_of_the_former_password(quick, clean):
    with closing(Reader(quick, clean, "shop_dsn", "shop")) as reader:
        listed = {"alias: true}": "alias: true, services: {shop_api: {}}}"}
        quick.config.write_text(instead(quick.config.read_text(), listed))
        reader.follow(script_of(PAGE, *steps(PAGE)))
        reader.close()

        stack = quick.folder / "shop.yml"
        stack.write_text(instead(stack.read_text(), {"[db_password, ": "["}))
        for file in (stack, quick.config):
            _without_lines(file, "  db_password:")
        deploy, remove = blocks(sections(PAGE)["Remove the former entry"])
        reader.follow(deploy)
        eventually(lambda: "update completed" in reader.follow(_INSPECT))
        tasks = {task["ID"] for task in quick.engine.tasks("shop_api")}
        reader.follow(remove)

        eventually(lambda: "db_password" not in reader.follow("docker secret ls"))
        assert list(quick.engine.references("shop_api")) == ["shop_dsn"]
        assert {task["ID"] for task in quick.engine.tasks("shop_api")} == tasks
