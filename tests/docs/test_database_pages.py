"""The pages on static roles and on a pipeline's leases, followed in full with real logins."""

import json
import re
import subprocess
from contextlib import closing
from functools import partial
from itertools import chain

import psycopg
import pytest

from demo.scene import Scene
from tests.docs.pages import (
    bash,
    blocks,
    commands_and_edits,
    for_a_test,
    instead,
    script_of,
    sections,
    steps,
)
from tests.support.lab import ROOT
from tests.support.postgres import Postgres
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery

_DYNAMIC = "docs/how-to/rotate-database-credentials.md"
_STATIC = "docs/how-to/rotate-static-roles.md"
_PIPELINE = "docs/how-to/hold-leases-of-a-pipeline.md"

_CONFIG = """\
vault:
  address: {address}
  auth: {{method: approle, role_id_file: role_id, secret_id_file: secret_id}}
  # custody: {{}}
  status: {{}}
poll: {{interval: 1s}}
rollout: {{bake: 1s}}
secrets:
  db_password: {{kv: {{mount: secret, path: shop/db, field: password}}, alias: true}}
"""

Credential = tuple[str, str]


class Reader:
    """A user who follows a page, with the README's files and a bridge that runs in a shell.

    Args:
        secret: The page's secret, which ``shop_api`` reads as JSON.
        database: The database that its users log in to.
    """

    def __init__(self, scene: Scene, postgres: Postgres, secret: str, database: str) -> None:
        self.scene, self.postgres = scene, postgres
        self.secret, self.database = secret, database
        self.environ = {**scene.environ(), **postgres.environ(), "BRIDGE_CONFIG": str(scene.config)}
        self.bridge: subprocess.Popen[bytes] | None = None
        scene.config.write_text(_CONFIG.format(address=scene.vault.address))
        scene.vault.write("secret", "shop/db", password="first")
        _, _, shop, _ = blocks(sections("README.md")["Deploy"])
        self.follow(shop.partition("vault-bridge sync")[0])

    def follow(self, script: str) -> str:
        """Run commands of the page, and return their stdout. A deploy starts the bridge."""
        script = for_a_test(script).replace("/etc/vault-bridge", str(self.scene.folder))
        before, deploy, after = script.partition("vault-bridge deploy\n")
        output = bash(f"set -eu\n{before}", self.scene.folder, self.environ)
        if deploy:
            output += self.follow("vault-bridge check && vault-bridge plan")
            self.start_bridge()
            output += self.follow(after)
        return output

    def start_bridge(self) -> None:
        """Run the bridge as the page's reader does; it dies with the test process."""
        command = ["setpriv", "--pdeathsig", "KILL", "--", *self.scene.command("run")]
        log = self.scene.folder / "bridge.log"
        environ = {**self.environ, "PYTHONPATH": str(ROOT)}
        with log.open("wb") as output:
            self.bridge = subprocess.Popen(command, env=environ, stdout=output, stderr=output)
        eventually(lambda: '"leads"' in log.read_text())

    def close(self) -> None:
        """Stop the bridge."""
        if self.bridge:
            self.bridge.kill()
            self.bridge.wait(30)

    def credential(self) -> Credential:
        """Return the credential that every task has."""
        eventually(self._all_tasks_have_the_file)
        contents = set(self.scene.engine.read("shop_api", self.secret))
        assert len(contents) == 1
        fields = json.loads(contents.pop())
        assert fields.keys() == {"username", "password"}
        return fields["username"], fields["password"]

    def _all_tasks_have_the_file(self) -> bool:
        specs = [task["Spec"]["ContainerSpec"] for task in self.scene.engine.tasks("shop_api")]
        return [len(spec.get("Secrets", ())) for spec in specs] == [2, 2]

    def can_login(self, credential: Credential) -> bool:
        return not self.postgres.login_error(*credential, database=self.database)


def test_rotate_static_roles(quick: Scene, clean: Postgres) -> None:
    with closing(Reader(quick, clean, "billing_db", "billing")) as reader:
        _rotate_static_roles(reader, clean)


def _rotate_static_roles(reader: Reader, clean: Postgres) -> None:
    *set_up, last = steps(_STATIC)
    output = reader.follow(script_of(_STATIC, *set_up))
    for expected in (
        "billing_b: Vault rotates it each 365d by itself",
        "+ billing_db_v1",
        "billing_db v1: static role billing_a, user billing_a, Vault rotates it in 364d",
    ):
        assert expected in output
    former = reader.credential()
    assert former[0] == "billing_a"
    assert reader.can_login(former)
    assert "connections open" not in output
    login = {"user": former[0], "password": former[1], "dbname": "billing"}
    with psycopg.connect(host=clean.host, port=clean.port, autocommit=True, **login) as connection:
        reader.follow(script_of(_STATIC, last))
        with pytest.raises(psycopg.OperationalError):
            connection.execute("select 1")
    output = reader.follow("vault-bridge status billing_db")
    assert "billing_db v2: static role billing_b, user billing_b" in output
    assert not reader.can_login(former)
    assert reader.credential()[0] == "billing_b"
    assert reader.can_login(reader.credential())


def test_shop_example_passes_check_on_the_documented_setup(quick: Scene, clean: Postgres) -> None:
    reader, vault = Reader(quick, clean, "billing_db", "billing"), quick.vault
    for page in (_DYNAMIC, _STATIC):
        _, first, second, *_ = sections(page)
        reader.follow(script_of(page, first, second))
    for path in ("rotate/shop", "rotate/billing", "apps/mail"):
        vault.write("secret", path, password="x")
    example = (ROOT / "config/shop.example.yaml").read_text()
    own = {"https://vault.example.net:8200": vault.address, "/run/secrets/": f"{quick.folder}/"}
    quick.config.write_text(instead(example, own))
    output = reader.follow("vault-bridge policy --commands | sh >&2; vault-bridge check")
    assert "secret/apps/mail becomes app_mail" in output
    (problem,) = (line for line in output.splitlines() if line.startswith(("warning", "error")))
    assert "no digest pins the image" in problem  # the tests have no registry


@pytest.mark.parametrize("rotations", [2, pytest.param(10, marks=pytest.mark.acceptance)])
def test_hold_leases_of_a_pipeline(quick: Scene, clean: Postgres, rotations: int) -> None:
    """Both credentials are valid until no task has the former, which then has 30 s at most."""
    reader = Reader(quick, clean, "ledger_db", "ledger")
    _, first, second, *_ = sections(_DYNAMIC)
    reader.follow(instead(script_of(_DYNAMIC, first, second), {"shop": "ledger"}))
    *set_up, last = steps(_PIPELINE)
    with closing(reader):
        reader.follow(script_of(_PIPELINE, *set_up))
        _rotate(reader, script_of(_PIPELINE, last), rotations)


def _rotate(reader: Reader, rotate: str, rotations: int) -> None:
    scene = reader.scene
    formers: list[Credential] = []
    for rotation in range(2, rotations + 2):
        former, lease = reader.credential(), _lease(scene)
        assert reader.can_login(former)
        formers.append(former)
        assert reader.follow(rotate).rstrip().endswith("Z")  # the maximum expiry
        eventually(partial(_is_good, scene, rotation))
        assert reader.credential() not in formers
        assert reader.can_login(reader.credential())
        eventually(partial(_is_short, scene, lease))
        assert reader.can_login(former) or _remaining_ttl(scene, lease) == 0.0
    if rotations > 2:
        eventually(lambda: not any(map(reader.can_login, formers)))
        assert reader.can_login(reader.credential())


def _labels(scene: Scene, version: int) -> dict[str, str]:
    """Return a version's labels without their prefix, or none if it does not exist."""
    for secret in scene.engine.call("GET", "/secrets"):
        if secret["Spec"]["Name"] == f"ledger_db_v{version}":
            labels: dict[str, str] = secret["Spec"]["Labels"]
            return {key.removeprefix("vault-bridge."): value for key, value in labels.items()}
    return {}


def _is_good(scene: Scene, version: int) -> bool:
    return "good" in _labels(scene, version)


def _is_short(scene: Scene, lease: str) -> bool:
    return _remaining_ttl(scene, lease) <= 30.0


def _lease(scene: Scene) -> str:
    fields: dict[str, str] = scene.vault.get("secret/data/ledger/db")["data"]
    return fields["lease_id"]


def _remaining_ttl(scene: Scene, lease: str) -> float:
    """Return a lease's remaining seconds, or 0 if it has expired."""
    role, _, key = lease.rpartition("/")
    listed = scene.vault.call("LIST", f"sys/leases/lookup/{role}/")["data"]["keys"]
    if key not in listed:
        return 0.0
    answer = scene.vault.put("sys/leases/lookup", lease_id=lease)
    return float(answer["data"]["ttl"])


def _without_lines(file, start):
    lines = file.read_text().splitlines(keepends=True)
    file.write_text("".join(line for line in lines if not line.startswith(start)))


@pytest.mark.acceptance
def test_nothing_is_left_of_the_former_password(quick, clean):
    with closing(Reader(quick, clean, "shop_dsn", "shop")) as reader:
        listed = {"alias: true}": "alias: true, services: {shop_api: {}}}"}
        quick.config.write_text(instead(quick.config.read_text(), listed))
        stack = "    networks: [vault]\n    # networks: [vault, monitoring]\nnetworks:\n"
        (quick.folder / "bridge.yml").write_text(stack)  # a bridge in a shell does not read it
        script = script_of(_DYNAMIC, *steps(_DYNAMIC))
        reader.follow(instead(script, {"//db:5432": f"//{clean.host}:{clean.port}"}))
        reader.close()

        _without_lines(quick.config, "  db_password:")
        edit, deploy, remove = commands_and_edits(sections(_DYNAMIC)["Remove the former entry"])
        reader.follow(edit + deploy)
        eventually(
            lambda: "update completed" in reader.follow("docker service inspect --pretty shop_api")
        )
        tasks = {task["ID"] for task in quick.engine.tasks("shop_api")}
        reader.follow(remove)

        eventually(lambda: "db_password" not in reader.follow("docker secret ls"))
        assert list(quick.engine.references("shop_api")) == ["shop_dsn"]
        assert {task["ID"] for task in quick.engine.tasks("shop_api")} == tasks


_MAY_LOG_IN = "SELECT rolname FROM pg_roles WHERE rolcanlogin AND rolname ~ '^v-'"
_SIBLINGS = ("a", "b", "c", "d")
_SIBLING_ENTRY = """\
  %s:
    database: {mount: database, role: shop}
    format: json
    lease: {rotate_on: {mount: secret, path: rotate/shop}, grace: 1s}
"""


@pytest.mark.acceptance
def test_a_restore_of_secrets_that_share_a_role(quick, clean):
    """The advice of the setup script, followed as printed beside a running bridge."""

    def users():
        status = json.loads(reader.follow("vault-bridge status --vault --json || true"))
        return {each["name"]: [e["user"] for e in each["leases"]] for each in status["secrets"]}

    with closing(Reader(quick, clean, "a", "shop")) as reader:
        _, first, second, *_ = sections(_DYNAMIC)
        reader.follow(script_of(_DYNAMIC, first, second))
        config = quick.config.read_text().replace("# custody", "custody")
        quick.config.write_text(config + "".join(_SIBLING_ENTRY % name for name in _SIBLINGS))
        reader.follow("vault-bridge policy --commands | sh")
        reader.start_bridge()
        eventually(lambda: all(users()[name] for name in _SIBLINGS))
        before = users()
        reader.follow("pg_dumpall --roles-only > roles.sql")
        reader.follow("vault-bridge rotate a; vault-bridge rotate c")
        revoked = {*before["a"], *before["c"]}
        eventually(lambda: revoked.isdisjoint(chain(*clean.rows(_MAY_LOG_IN))))
        eventually(lambda: revoked.isdisjoint(chain(*users().values())))
        in_use = set(chain(*users().values()))

        output = reader.follow("psql --quiet --file roles.sql 2>/dev/null; sh setup.sh")
        assert not any(f'"{user}" NOLOGIN' in output for user in in_use)
        advice = r"WARNING: it is uncertain.*\n.*\n((?:  .*\n)+).*\n  (.*)\n"
        names, statement = re.search(advice, output).groups()
        listed = reader.follow(re.search("  (vault-bridge status .*)", output)[1])
        assert {name for name in names.split() if name not in listed} == revoked
        for name in revoked:
            reader.follow(f"psql <<'SQL'\n{statement.replace('USERNAME', name)}\nSQL")
        assert set(chain(*clean.rows(_MAY_LOG_IN))) == in_use
        assert "uncertain" not in reader.follow("sh setup.sh")
