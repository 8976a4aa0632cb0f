"""The demo's servers, for tests that follow a page from its first line."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from psycopg.sql import SQL, Identifier
from rich.console import Console

from demo.scene import Scene
from tests.docs.pages import instead
from tests.support.forks import ForkCommand
from tests.support.lab import FORKS, ROOT
from tests.support.postgres import Postgres
from tests.support.requirements import missing
from tests.support.swarm import Engine, PrivateSwarm
from tests.support.vault import VaultServer

_CHECKS = {
    'test: [CMD, "true"]': 'test: [CMD, sh, -c, "[ ! -e /tmp/well ] || sleep 60; : >/tmp/well"]',
    "timeout: 5s": "timeout: 90s",
}
"""Replacements that make each health check after the first sleep for a minute.

The demo's services check every second, which would take most of a page test's time.
"""

_NO_DELAY = {" delay: 2s,": ""}
"""A replacement that saves 6 s in each update."""


def _running(scene: Scene) -> Iterator[Scene]:
    try:
        scene.set_up()
        yield scene
    finally:
        scene.close()


@pytest.fixture
def scene() -> Iterator[Scene]:
    """Servers as the demo starts them."""
    if missing():
        reason = f"the servers cannot run here: {'; '.join(missing())}"
        (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)(reason)
    yield from _running(Scene(Console(quiet=True)))


@pytest.fixture
def quick(tmp_path: Path, swarm: Engine, vault: VaultServer) -> Iterator[Scene]:
    """This run's shared servers with the demo's stack, and a `vault-bridge` that starts fast."""
    if not isinstance(swarm, PrivateSwarm):
        pytest.skip("a page's names are nobody else's only on a private engine")
    stack = tmp_path / "demo.yml"
    stack.write_text(instead((ROOT / "compose/demo.yml").read_text(), _CHECKS | _NO_DELAY))
    scene = Scene(Console(quiet=True), stack=stack, servers=(swarm, vault))
    command = ForkCommand(FORKS, scene.tools / "vault-bridge")
    try:
        yield from _running(scene)
    finally:
        command.close()


@pytest.fixture
def clean(postgres: Postgres) -> Iterator[Postgres]:
    """Yield the server, and afterwards drop the pages' databases and users."""
    yield postgres
    for name in ("billing", "ledger", "shop"):
        drop = SQL("drop database if exists {} with (force)")
        postgres.execute(drop.format(Identifier(name)))
    theirs = "^(billing_|ledger_|shop_|vault_|v-)"
    roles = postgres.rows(
        f"select rolname from pg_roles where rolname ~ '{theirs}' order by 1 desc"
    )
    for (role,) in roles:
        postgres.execute(SQL("drop role if exists {}").format(Identifier(role)))
