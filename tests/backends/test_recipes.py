"""The documented recipes, run as written: no login is refused, and former users are dropped."""

import signal
import tempfile
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest
import yaml

from bridge.errors import VaultRefused
from bridge.model.configuration.probe import Engine, Precheck
from bridge.servers.database_login import log_in
from tests.backends.scene import SECRET, Scene, Source, login_in, password_in
from tests.docs.pages import bash, instead, script_of, sections, tools, yaml_blocks
from tests.support.backends import Backend, MariaDb, OpenLdap, RabbitMq, Redis
from tests.support.clients import HOST, Client, accepts
from tests.support.holders import Holders
from tests.support.lab import ROOT, Json
from tests.support.processes import eventually

pytestmark = pytest.mark.backends

PAGE = "docs/how-to/other-backends.md"
ROTATIONS = 10


@dataclass(frozen=True)
class Recipe:
    """A section of the page.

    Attributes:
        replacements: Replacements in the section's text; ``{0}`` is the server.
        closes: Whether the page says that revocation closes open connections.
    """

    title: str
    server: type[Backend]
    replacements: dict[str, str]
    closes: bool = True

    def commands_and_entry(self) -> tuple[str, str]:
        """Return the recipe's text. MariaDB's is that of release 0.4.0, which must keep working."""
        if self.server is MariaDb:
            commands = (ROOT / "tests/databases/release_0_4_0/mariadb.sh").read_text()
            entry = "database: {mount: mariadb, role: shop}\nprecheck: mysql://db:3306/shop"
            return f"set -eu\n{commands}", entry
        (entry,) = yaml_blocks(sections(PAGE)[self.title])
        return script_of(PAGE, self.title), entry


RECIPES = {
    "mariadb": Recipe(
        "MariaDB",
        MariaDb,
        {
            "mariadb <<": "mariadb --no-defaults --socket={0.socket} <<",
            "db:3306": HOST + ":{0.port}",
        },
    ),
    "redis": Recipe("Redis or Valkey", Redis, {"cache port=6379": HOST + " port={0.port}"}),
    "rabbitmq": Recipe("RabbitMQ", RabbitMq, {"mq:15672": HOST + ":{0.management}"}),
    "ldap": Recipe("OpenLDAP", OpenLdap, {"directory:389": HOST + ":{0.port}"}, closes=False),
}
"""The recipes, by the mount that each creates."""


@dataclass(frozen=True)
class Followed:
    """The server and the configuration entry that following a recipe produces."""

    recipe: Recipe
    server: Backend
    entry: Json


@pytest.fixture
def followed(request, lab, require, run_directory) -> Iterator[Followed]:
    recipe = RECIPES[request.param]
    require(recipe.server.program)
    if request.param == "ldap" and "ldap" not in lab.vault.get("sys/plugins/catalog")["secret"]:
        pytest.skip("this OpenBao has no LDAP engine built in; HashiCorp Vault runs the recipe")
    with closing(recipe.server(Path(tempfile.mkdtemp(dir=run_directory)) / "server")) as server:
        replacements = {old: new.format(server) for old, new in recipe.replacements.items()}
        vault = {"VAULT_ADDR": lab.vault.address, "VAULT_TOKEN": lab.vault.token}
        environ = {"PATH": tools(lab.folder), "HOME": str(lab.folder), "admin": server.password}
        commands, entry = recipe.commands_and_entry()
        for old, new in replacements.items():
            entry = entry.replace(old, new)
        try:
            bash(instead(commands, replacements), lab.folder, environ | vault)
            yield Followed(recipe, server, {**yaml.safe_load(entry), "format": "json"})
        finally:
            lab.vault.put(f"sys/leases/revoke-force/{request.param}")
            lab.vault.unmount(request.param)


@pytest.fixture
def scene(lab, followed, stage) -> Scene:
    source = Source(
        entry=followed.entry,
        accepts=lambda files: accepts(followed.server.connect, *login_in(files)),
        secrets=password_in,
    )
    return stage(source, Holders(lab, replicas=2), pause=0.05)


def _is_closed(connection: Client) -> bool:
    try:
        connection.ask()
    except ConnectionError:
        return True
    return False


@pytest.mark.parametrize("followed", RECIPES, indirect=True)
def test_ten_rotations_refuse_no_login(scene: Scene, followed: Followed, record_property) -> None:
    lab = scene.lab
    lab.start().wait_for("leads")
    for _ in range(ROTATIONS):
        former = scene.holders.held()
        scene.load.wait_for(former, 20)
        with closing(followed.server.connect()) as connection:
            connection.log_in(*login_in(former))
            lab.cli("rotate", scene.name, "--wait=ended")
            scene.must_have_left(former)
            if followed.recipe.closes:
                eventually(partial(_is_closed, connection))  # RabbitMQ does that in the background
            else:
                assert not _is_closed(connection)
    assert len({login_in(files) for files in scene.load.accepted}) == ROTATIONS + 1
    record_property("logins", len(scene.load.accepted))


@pytest.mark.parametrize("followed", RECIPES, indirect=True)
def test_the_load_notices_a_credential_that_is_revoked_too_early(request, scene: Scene) -> None:
    scene.load.wait_for(scene.holders.held())
    scene.lab.vault.put(f"sys/leases/revoke-prefix/{request.node.callspec.params['followed']}")
    scene.load.must_be_refused()


@pytest.mark.parametrize("followed", ["redis"], indirect=True)
def test_rotation_restores_logins_after_a_redis_restart(scene: Scene, followed: Followed) -> None:
    former = scene.holders.held()
    followed.server.close()
    followed.server.start()
    scene.load.must_be_refused()
    scene.lab.cli("rotate", scene.name)
    scene.lab.start()
    eventually(lambda: any(task.files != former for task in scene.holders.tasks()))
    scene.lab.cli("sync")
    assert scene.source.accepts(scene.holders.held())


@pytest.mark.parametrize("followed", ["redis"], indirect=True)
def test_precheck_replaces_a_user_that_redis_has_dropped(scene: Scene, followed: Followed) -> None:
    lab, server = scene.lab, followed.server
    lab.change(SECRET, precheck={"url": f"redis://{HOST}:{server.port}", "interval": "1s"})
    lab.start().wait_for("leads")
    lab.cli("rotate", scene.name, "--wait=ended")
    lost = scene.holders.held()
    server.close()
    server.start()
    eventually(lambda: bool(scene.load.failures))
    scene.load.stop()
    scene.load.failures.clear()
    eventually(lambda: any(task.files != lost for task in scene.holders.tasks()))
    lab.cli("sync")
    assert scene.source.accepts(scene.holders.held())


@pytest.mark.parametrize("followed", ["mariadb"], indirect=True)
def test_precheck_finds_a_user_that_mariadb_has_lost(scene: Scene, followed: Followed) -> None:
    """Vault goes on renewing its lease. The password survives a reload of the configuration."""
    lab = scene.lab
    lab.change(SECRET, precheck={"url": followed.entry["precheck"], "interval": "1s"})
    bridge = lab.start()
    bridge.wait_for("leads")
    lab.cli("rotate", scene.name, "--wait=ended")
    lost = scene.holders.held()
    bridge.signal(signal.SIGHUP)
    bridge.wait_for("configuration_reloaded")
    followed.server.execute(f"DROP USER '{login_in(lost)[0]}'@'%'")
    scene.load.must_be_refused()
    eventually(lambda: any(task.files != lost for task in scene.holders.tasks()))
    lab.cli("sync")
    assert scene.source.accepts(scene.holders.held())
    leases = "sys/leases/lookup/mariadb/creds/shop/"
    eventually(lambda: len(lab.vault.call("LIST", leases)["data"]["keys"]) == 1)


@pytest.mark.parametrize("followed", RECIPES, indirect=True)
def test_check_finds_no_fault_in_a_recipe(scene: Scene) -> None:
    """For `leased` engines it adds a note that only a credential can show the rest."""
    levels = {"ok"} if "database" in scene.source.entry else {"ok", "note"}
    lines = scene.lab.cli("check").splitlines()
    assert {line.split()[0] for line in lines if f"secrets.{scene.name}" in line} == levels, lines


@pytest.mark.parametrize("followed", ["mariadb"], indirect=True)
@pytest.mark.parametrize(
    ("revocation", "warning", "logs_in"),
    [
        ("DROP USER '{{name}}'@'%'", "leaves its connections open", False),
        ("DROP USER '{{name}}'@'%'; KILL QUERY USER '{{name}}'", "its connections open", False),
        ("KILL USER '{{name}}'", "does not drop its user", True),
    ],
    ids=["drop", "kill-query", "kill"],
)
def test_check_warns_of_incomplete_revocation_statements(
    scene: Scene, followed: Followed, revocation: str, warning: str, logs_in: bool
) -> None:
    vault = scene.lab.vault
    vault.put("mariadb/roles/shop", revocation_statements=[revocation])
    issued = vault.call("GET", "mariadb/creds/shop")
    with closing(followed.server.connect()) as connection:
        connection.log_in(*login_in(issued["data"]))
        vault.put("sys/leases/revoke", lease_id=issued["lease_id"], sync=True)
        assert scene.source.accepts(issued["data"]) == logs_in
        if not logs_in:
            connection.ask()
    assert warning in scene.lab.cli("check")


@pytest.mark.parametrize("followed", ["mariadb"], indirect=True)
def test_precheck_does_not_blame_a_credential_for_the_bridges_host(
    scene: Scene, followed: Followed
) -> None:
    """Users may log in only from the services' network: no generation fails or is left over."""
    lab, former = scene.lab, scene.holders.held()
    role = lab.vault.get("mariadb/roles/shop")
    keys = ("creation_statements", "revocation_statements")
    elsewhere = {key: [text.replace("'%'", "'10.%'") for text in role[key]] for key in keys}
    lab.vault.put("mariadb/roles/shop", **elsewhere)
    scene.ask()
    output = lab.cli("sync", code=None)
    assert "PrecheckFailed" in output
    assert "the bridge's host" in output
    assert lab.versions(SECRET) == {1}
    leases = "sys/leases/lookup/mariadb/creds/shop/"
    eventually(lambda: len(lab.vault.call("LIST", leases)["data"]["keys"]) == 1)
    lab.vault.put("mariadb/roles/shop", **{key: role[key] for key in keys})
    lab.cli("sync")
    scene.must_have_left(former)


def test_precheck_blames_the_credential_only_for_a_known_mariadb_account(
    require, run_directory
) -> None:
    require(MariaDb.program)
    with closing(MariaDb(Path(tempfile.mkdtemp(dir=run_directory)) / "server")) as server:
        precheck = Precheck(engine=Engine.MYSQL, host=HOST, port=server.port, database="shop")

        def trying(user: str, host: str, more: str = "", right: str = "SELECT") -> str:
            server.execute(
                f"CREATE USER {user}@'{host}' IDENTIFIED BY 'c4n4ry' {more}",
                f"GRANT {right} ON shop.* TO {user}@'{host}'",
            )
            return log_in(precheck, {"username": user, "password": "c4n4ry"})

        assert trying("good", "%") == ""
        assert "account is locked" in trying("shut", "%", "ACCOUNT LOCK")
        assert "to database 'shop'" in trying("powerless", "%", right="USAGE")
        # A user that was accepted from this host and is unknown now has been lost.
        server.execute("DROP USER good@'%'")
        lost = {"username": "good", "password": "c4n4ry"}
        assert "Access denied" in log_in(precheck, lost, worked_before=True)
        # For an unknown user, the server answers as it would for some other account.
        for number in range(20):
            with pytest.raises(VaultRefused, match="the bridge's host"):
                trying(f"remote{number}", "10.%")
