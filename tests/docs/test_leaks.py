"""Each command of the page on leaked credentials, on real servers.

The commands run as written, except for the names.
"""

import json
import re
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.docs.leak_page import COMMANDS, PAGE, leak_block
from tests.docs.pages import bash, blocks, instead, sections, tools
from tests.support.database import Database
from tests.support.lab import BridgeProcess, Lab
from tests.support.leases import PATH, ROTATE_ON_PATH, LeasedDatabase
from tests.support.password_client import PasswordClients
from tests.support.postgres import Postgres
from tests.support.prechecks import HEADERS, serving_api
from tests.support.processes import eventually
from tests.support.swarm import PrivateSwarm

pytestmark = pytest.mark.delivery

Make = Callable[..., LeasedDatabase]


def test_no_command_of_the_page_is_left_out() -> None:
    every = [block for text in sections(PAGE).values() for block in blocks(text)]
    assert sorted(every) == sorted(map(leak_block, COMMANDS))


def test_after_a_failed_write_nothing_is_awaited_or_destroyed(tmp_path) -> None:
    stubs = 'vault() { echo "$2" >> calls; false; }; vault-bridge() { echo "$1" >> calls; }'
    script = "\n".join((stubs, leak_block("value: write"), f"({leak_block('value: destroy')})"))
    bash(script, tmp_path, {}, 1)
    assert (tmp_path / "calls").read_text() == "patch\n"


@pytest.fixture
def lab(lab: Lab) -> Lab:
    """Poll at the pace that `init` sets."""
    lab.settings(poll={"at_rest": "30s"})
    return lab


@pytest.fixture
def make(lab: Lab, postgres: Postgres, database: Database) -> Iterator[Make]:
    if not isinstance(lab.swarm, PrivateSwarm):
        pytest.skip("the tasks see this machine's files, which needs a private engine")
    databases: list[LeasedDatabase] = []

    def new(**more: object) -> LeasedDatabase:
        databases.append(LeasedDatabase(lab, postgres, database, **more))  # type: ignore[arg-type]
        return databases[-1]

    yield new
    for leased in databases:
        leased.close()


def _run(
    lab: Lab,
    names: tuple[str, ...],
    replacements: Mapping[str, str],
    code: int = 0,
    **variables: str,
) -> str:
    """Run blocks of the page with a test's own names in place of the page's.

    Args:
        code: The last command's exit code.
        variables: Those that the page tells its reader to set.
    """
    environ = {
        **variables,
        "PATH": tools(lab.folder),
        "HOME": str(lab.folder),
        "VAULT_ADDR": lab.vault.address,
        "VAULT_TOKEN": lab.vault.token,
        "DOCKER_HOST": lab.swarm.host,
        "BRIDGE_CONFIG": str(lab.config),
    }
    script = "\n".join(["set -eu", "exec 2>&1", *map(leak_block, names)])
    return bash(instead(script, replacements), lab.folder, environ, code)


def _started(leased: LeasedDatabase) -> BridgeProcess:
    bridge = leased.lab.start()
    leased.settle_on(1)
    return bridge


def _assert_replaced_with_warning(bridge: BridgeProcess) -> None:
    (issued,) = bridge.lines("minted")
    assert (issued["reason"], issued["level"]) == ("LeaseVanished", "warning")


def _assert_no_login_failed(load: object) -> None:
    totals = load.totals()  # type: ignore[attr-defined]
    assert (totals.refused, totals.other) == (0, 0)


# --- a value in KV -------------------------------------------------------------------------------


def test_a_value_in_kv(lab: Lab, postgres: Postgres) -> None:
    """The first try has a password that nobody made valid, so the leaked one is not the newest."""
    if not isinstance(lab.swarm, PrivateSwarm):
        pytest.skip("the tasks see this machine's files, which needs a private engine")
    clients = PasswordClients(lab, postgres)
    leaked, valid = clients.former.split(), clients.new.split()
    auth = {"method": "token", "token_file": str(lab.token_file)}
    vault = {"address": lab.vault_address, "auth": auth, "status": {"mount": lab.mount}}
    lab.settings(vault=vault, poll={"interval": "1s"})
    lab.vault.write(lab.mount, "db", username=leaked[0], password=leaked[1])
    lab.secret("db", {}, template="{{ username }} {{ password }}")
    lab.sync()
    clients.create("api", "db_v1", "--restart-delay=1s")
    lab.start().wait_for("good")
    path = {"secret/shop/db": f"{lab.mount}/db"}

    def write(user: str, password: str, code: int) -> str:
        (lab.folder / "new.json").write_text(json.dumps({"username": user, "password": password}))
        return _run(
            lab, ("value: write",), path | {" -)": " - < new.json)"}, code, field="password"
        )

    output = write(valid[0], lab.canary(), 5)
    assert "Do not revoke" in output
    assert "write a corrected value" in output

    (named,) = re.findall(r"values? of version (\d+) may be revoked", write(*valid, 0))
    clients.revoke_former()
    _run(lab, ("value: destroy",), path, leaked=named)
    versions = lab.vault.get(f"{lab.mount}/metadata/db")["versions"]
    assert [number for number in versions if versions[number]["destroyed"]] == ["1"]
    assert lab.swarm.read(lab.name("api"), "key") == [clients.new]
    assert clients.up_since("api")


def test_the_proof_that_a_key_is_refused(lab: Lab) -> None:
    auth = {"method": "token", "token_file": str(lab.token_file)}
    vault = {"address": lab.vault_address, "auth": auth, "status": {"mount": lab.mount}}
    audit = {"file": str(lab.folder / "audit.jsonl")}
    lab.settings(vault=vault, poll={"interval": "1s"}, audit=audit, retain={})
    path, name = {"secret/shop/db": f"{lab.mount}/db"}, {"db_password": lab.name("db")}

    def status() -> str:
        return " ".join(_run(lab, ("value: status",), name).split())

    with serving_api() as provider:
        provider.keys |= {leaked := lab.rotate("db"), new := lab.canary()}
        precheck = {"url": f"{provider.url}/me", "headers": HEADERS}
        lab.secret("db", {"api": {"target": "key"}}, precheck=precheck)
        lab.service("api", replicas=1)
        lab.start().wait_for("good")
        (lab.folder / "new.json").write_text(json.dumps({"password": new}))
        with_precheck = {" -)": " - < new.json)", " --assume-tested": ""}
        _run(lab, ("value: write",), path | with_precheck, field="password")
        eventually(lambda: "still works" in status())
        assert "first seen refused" not in _run(lab, ("value: report",), name)

        provider.keys.remove(leaked)
        _run(lab, ("value: retry",), name)
        eventually(lambda: re.search("refuses .* since", status()))
        _run(lab, ("value: destroy",), path, leaked="1")
        report = _run(lab, ("value: report",), name)
        print(status(), report)
        assert "Former values, and when they were first seen refused:" in report
        assert "still works" not in status()


@pytest.mark.acceptance
@pytest.mark.timeout(600)
@pytest.mark.parametrize("on_unchanged", ["skip", "roll"])
def test_a_leaked_value_beside_a_field_that_has_changed(lab: Lab, on_unchanged: str) -> None:
    auth = {"method": "token", "token_file": str(lab.token_file)}
    vault = {"address": lab.vault_address, "auth": auth, "status": {"mount": lab.mount}}
    rollout = {"bake": "1s", "on_unchanged": on_unchanged}
    lab.settings(vault=vault, poll={"interval": "1s"}, rollout=rollout, retain={})
    users = {"api_key": "pay", "webhook": "hooks"}
    for field, service in users.items():
        lab.secret(field, {service: {"target": field}}, kv={"path": "api", "field": field})
        lab.service(service, replicas=1)
    leaked = lab.rotate("api", "api_key", webhook=lab.canary())
    lab.start().wait_for("good")
    path = {"secret/shop/db": f"{lab.mount}/api"}

    def write(field: str) -> tuple[str, str]:
        value = lab.canary()
        (lab.folder / "new.json").write_text(json.dumps({field: value}))
        return value, _run(lab, ("value: write",), path | {" -)": " - < new.json)"}, field=field)

    def files() -> list[list[str]]:
        return [lab.swarm.read(lab.name(service), field) for field, service in users.items()]

    write("webhook")
    webhook, _ = write("webhook")
    assert files() == [[leaked], [webhook]]
    key, output = write("api_key")
    assert "may be revoked" in output
    tasks = [lab.swarm.tasks(lab.name(service))[0]["ID"] for service in users.values()]
    _run(lab, ("value: destroy",), path, leaked="1,2,3")
    assert files() == [[key], [webhook]]

    eventually(lambda: 2 not in lab.versions("api_key"))  # the bridge has seen it
    assert "destroyed" in lab.run("rollback", lab.name("api_key"), code=3).stderr
    time.sleep(120)  # nothing may follow later
    assert files() == [[key], [webhook]]
    assert [lab.swarm.tasks(lab.name(service))[0]["ID"] for service in users.values()] == tasks
    assert {secret["state"] for secret in lab.status().values()} == {"Synced"}


# --- a dynamic role ------------------------------------------------------------------------------


@pytest.mark.acceptance
@pytest.mark.parametrize("way", ["dynamic: rotate_on", "dynamic: now"])
def test_a_dynamic_role_without_an_outage(lab: Lab, make: Make, way: str) -> None:
    leased = make()
    leased.issue_first_generation()
    load = leased.load(replicas=2)
    bridge = _started(leased)
    former = leased.credential()
    name = "secret/rotate/shop" if "rotate_on" in way else "shop_dsn"
    _run(
        lab,
        (way,),
        {name: f"{lab.mount}/{ROTATE_ON_PATH}" if "rotate_on" in way else lab.name("db")},
    )
    leased.settle_on(2)
    bridge.wait_for("credential_ended")
    assert not leased.can_login(former)
    _assert_no_login_failed(load)


@pytest.mark.acceptance
def test_a_leaked_credential_whose_successor_fails(lab: Lab, make: Make) -> None:
    leased = make()
    leased.issue_first_generation()
    leased.load(replicas=1, pause=1.0)
    _started(leased)
    leaked = leased.credential()
    role = f"{leased.database.mount}/roles/app"
    statements = lab.vault.get(role)["creation_statements"]
    lab.vault.put(role, creation_statements=[*statements, 'ALTER ROLE "{{name}}" NOLOGIN'])
    name = lab.name("db")
    output = _run(lab, ("dynamic: now",), {"shop_dsn": name}, 5)
    assert "former" not in output
    assert f"{name} v1 is not revoked" in output
    assert leased.can_login(leaked)

    assert f"`vault-bridge rotate {name} --revoke-first`" in output
    lab.cli("rotate", name, "--revoke-first")
    eventually(lambda: not leased.can_login(leaked))


@pytest.mark.acceptance
def test_a_leaked_credential_to_which_an_operator_rolls_back(lab: Lab, make: Make) -> None:
    """Nothing has failed, yet the command must not report the revocation as done."""
    leased = make()
    leased.issue_first_generation()
    leased.load(replicas=1, pause=1.0)
    bridge = _started(leased)
    leaked = leased.credential()
    name = lab.name("db")
    # With the tests' short bake, the leaked credential would be revoked before the rollback.
    # From 30 s on, each rollout would also wait for the load's health check, for 15 minutes.
    bridge.kill()
    lab.settings(rollout={"bake": "29s"})
    lab.start()

    with ThreadPoolExecutor() as pool:
        rotation = pool.submit(_run, lab, ("dynamic: now",), {"shop_dsn": name}, 3)
        eventually(lambda: leased.refers_to() == 2)
        lab.cli("rollback", name)
        output = rotation.result()
    assert f"{name} v1 is not revoked" in output
    assert leased.refers_to() == 1
    assert leased.can_login(leaked)

    assert f"`vault-bridge rotate {name} --revoke-first`" in output
    lab.cli("rotate", name, "--revoke-first", "--wait=ended")
    assert not leased.can_login(leaked)
    assert leased.can_login(leased.credential())


def test_a_dynamic_role_at_once(lab: Lab, make: Make) -> None:
    """Vault and the label name the same lease; it is revoked at once, and replaced."""
    leased = make()
    leased.issue_first_generation()
    leased.load(replicas=1, pause=1.0)
    bridge = _started(leased)
    former = leased.credential()
    lease, creds = leased.lease(1), f"{leased.database.mount}/creds/app"
    leased.note_canaries()
    replacements = {"database/creds/shop": creds}
    output = _run(lab, ("dynamic: leases",), replacements).split()
    assert output[1:] == [lease]
    assert abs(int(output[0]) - time.time()) < 120
    output = _run(lab, ("dynamic: label",), {"shop_dsn": lab.name("db")}).split()
    assert output == [lease]
    _run(lab, ("dynamic: revoke",), {}, lease=lease)
    assert not leased.can_login(former)
    _run(lab, ("dynamic: proof",), {}, 2, lease=lease)
    leased.settle_on(2)
    _assert_replaced_with_warning(bridge)
    assert leased.can_login(leased.credential())


@pytest.mark.acceptance
@pytest.mark.parametrize("way", ["dynamic: first", "dynamic: all"])
def test_a_dynamic_role_at_once_in_other_ways(lab: Lab, make: Make, way: str) -> None:
    leased = make()
    leased.issue_first_generation()
    leased.load(replicas=1, pause=1.0)
    _started(leased)
    former = leased.credential()
    creds = f"{leased.database.mount}/creds/app"
    all_of_them = {"database/creds/shop": creds}
    _run(lab, (way,), all_of_them if way == "dynamic: all" else {"shop_dsn": lab.name("db")})
    assert not leased.can_login(former)
    leased.settle_on(2)
    assert leased.can_login(leased.credential())


# --- a static pair -------------------------------------------------------------------------------


@pytest.mark.acceptance
def test_a_static_pair_without_an_outage(lab: Lab, make: Make) -> None:
    leased = make(static=("a", "b"))
    leased.issue_first_generation()
    load = leased.load(replicas=2)
    bridge = _started(leased)
    former = leased.credential()
    replacements = {"database/static-roles/billing_": f"{leased.database.mount}/static-roles/"}
    before = _run(lab, ("static: role",), replacements)
    assert before.startswith(former[0])  # the user, and the time of its rotation
    _run(lab, ("static: rotate_on",), {"secret/rotate/billing": f"{lab.mount}/{ROTATE_ON_PATH}"})
    leased.settle_on(2)
    bridge.wait_for("static_role_rotated")
    assert not leased.can_login(former)
    assert _run(lab, ("static: role",), replacements) > before
    _assert_no_login_failed(load)


def test_a_static_pair_at_once(lab: Lab, make: Make) -> None:
    leased = make(static=("a", "b"))
    leased.issue_first_generation()
    leased.load(replicas=1, pause=1.0)
    bridge = _started(leased)
    former = leased.credential()
    role = {"database/rotate-role/billing_": f"{leased.database.mount}/rotate-role/"}
    _run(lab, ("static: rotate",), role)
    assert not leased.can_login(former)
    leased.settle_on(2)
    _assert_replaced_with_warning(bridge)
    assert leased.credential()[0] == former[0]
    assert leased.can_login(leased.credential())


# --- a lease that a pipeline wrote ---------------------------------------------------------------


def test_a_lease_that_a_pipeline_wrote(lab: Lab, make: Make) -> None:
    """The revocation is reported, and nothing rolls until the pipeline has run."""
    leased = make(pipeline=True)
    leased.write()
    leased.issue_first_generation()
    leased.load(replicas=1, pause=1.0)
    bridge = _started(leased)
    former = leased.credential()
    replacements = {"secret/ledger/db": f"{lab.mount}/{PATH}"}
    _run(lab, ("pipeline: lease", "pipeline: revoke", "dynamic: proof"), replacements, 2)
    assert not leased.can_login(former)
    bridge.wait_for("held", reason="LeaseVanished")
    assert lab.versions("db") == {1}
    leased.write()
    leased.settle_on(2)
    assert leased.can_login(leased.credential())


# --- our own credential --------------------------------------------------------------------------


def test_the_bridges_own_token(lab: Lab, make: Make) -> None:
    """The bridge logs in again and no login fails: custody does not depend on that token."""
    leased = make()
    leased.issue_first_generation()
    load = leased.load(replicas=1)
    bridge = _started(leased)
    _run(lab, ("own: tokens",), {'"swarm-bridge"': '"bridge"'})
    assert (lab.folder / "accessors.txt").read_text().split()
    leased.ask()
    leased.settle_on(2)
    assert bridge.process.poll() is None
    _assert_no_login_failed(load)
