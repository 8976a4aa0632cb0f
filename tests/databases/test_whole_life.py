"""A database moves in, is migrated, rotated and restored, and leaves, all under requests."""

import re
from contextlib import closing
from urllib.parse import unquote, urlsplit

import pytest
import yaml

from tests.backends.scene import SECRET, Source
from tests.support.holders import Holders, Load
from tests.support.processes import eventually, free_port
from tests.support.shops.shop import DATABASE, Pool, requests_as

_WEEKLY = [
    pytest.param(kind, 2, marks=pytest.mark.backends)
    for kind in ("postgresql", "mariadb", "mysql", "mongodb")
]
_SHORT = pytest.param("postgresql", 1, marks=pytest.mark.delivery)


@pytest.fixture
def pool(shop):
    with closing(Pool(shop)) as pool:
        yield pool


def _login_in(files):
    dsn = urlsplit(files["value"])
    return dsn.username, unquote(dsn.password)


def _entry_in(output):
    (entry,) = yaml.safe_load(re.search(r"\n  \w+_dsn:\n(    .*\n)+", output)[0]).values()
    return entry


def _set_up(shop, vault):
    """Return the source of the entry that the script prints."""
    before = shop.accounts(), vault.get("sys/mounts")
    staying = re.findall(r"^  (\w+).*\n +remedy", shop.script("setup", "--dry-run"), re.MULTILINE)
    assert staying
    if shop.kind == "postgresql":
        assert staying == ["OWNER", "pg_cancel_backend"]  # as for every owner
    assert (shop.accounts(), vault.get("sys/mounts")) == before

    with shop.long_report():
        # Only PostgreSQL needs the table's lock.
        shop.script("setup", code=3 if shop.kind == "postgresql" else 0)
        shop.serve(shop.first_login)
        shop.report()
    entry = _entry_in(shop.script("setup"))
    assert ("precheck" in entry) == (shop.kind != "mongodb")
    return Source(
        entry=entry,
        accepts=lambda files: shop.accepts(_login_in(files)),
        secrets=lambda files: [_login_in(files)[1]],
    )


def _rotate(shop, scene):
    former = scene.holders.held()
    with closing(shop.connect(_login_in(former))) as connection:
        scene.lab.cli("rotate", scene.name, "--wait=ended")
        with pytest.raises(shop.error):
            shop.request(connection)
    scene.must_have_left(former)
    shop.report()


def _leave(shop, scene, bridge):
    static = f"{DATABASE}_static", shop.script("leave", "2>/dev/null").strip()
    with requests_as(shop, static):
        shop.script("leave", code=3)  # would replace the password
        refusal = shop.script("leave", "--remove-access", code=3)
        scene.load.wait_for(scene.holders.held(), 20)
        scene.load.stop()
        bridge.stop()
        shop.sh(re.search(r"vault lease revoke .*", refusal)[0])
        shop.script("leave", "--remove-access")
        shop.migrate(static, 9)
    assert f"{DATABASE}_vault_admin" not in shop.accounts()
    shop.sh("vault list database/roles || vault list database/config", code=2)


@pytest.mark.parametrize(("shop", "rotations"), [_SHORT, *_WEEKLY], indirect=["shop"])
def test_no_request_fails_and_no_former_user_logs_in(lab, shop, pool, stage, rotations):
    def serve(task):
        return pool.request(_login_in(task.files))

    with requests_as(shop, shop.first_login):
        scene = stage(_set_up(shop, lab.vault), Holders(lab, replicas=1), 0.02, serve)
    findings = [line for line in lab.cli("check").splitlines() if f"secrets.{scene.name}" in line]
    assert {line.split()[0] for line in findings} - {"note"} == {"ok"}, findings
    bridge = lab.start()
    bridge.wait_for("leads")

    logins = [_login_in(scene.holders.held())]
    shop.migrate(logins[0], 1)
    for _ in range(rotations):
        _rotate(shop, scene)
        logins.append(_login_in(scene.holders.held()))
    assert "WARNING" not in shop.script("setup")
    scene.load.stop()
    assert not scene.load.failures

    shop.restore_to_an_empty_server()
    shop.script("setup")
    lab.cli("rotate", scene.name, "--wait=ended")
    scene.load = Load(scene.holders, serve, 0.02)
    scene.load.wait_for(scene.holders.held(), 10)
    assert not any(map(shop.accepts, logins))
    logins.append(_login_in(scene.holders.held()))
    shop.migrate(logins[-1], 2)

    _leave(shop, scene, bridge)
    assert not any(map(shop.accepts, logins))
    assert not shop.accounts() & {user for user, _ in logins[:-1]}  # they define nothing now
    print(f"{pool.requests} requests of the tasks")


@pytest.mark.backends
@pytest.mark.parametrize("shop", ["postgresql"], indirect=True)
def test_a_move_to_another_server_leaves_no_user_on_the_former(lab, shop, stage):
    scene = stage(_set_up(shop, lab.vault), Holders(lab, replicas=1), 1, lambda _: None)
    former_login = _login_in(scene.holders.held())
    shop.dump()
    with closing(shop.server) as former:
        shop.port = free_port()
        shop.start_empty(shop.folder / "second")
        shop.load_dump()
        shop.script("setup", code=3)
        output = shop.script("setup", "--new-address", options="--mount database2")
        entry = _entry_in(output)
        lab.change(SECRET, **{key: entry[key] for key in ("database", "template", "precheck")})
        for name, hcl in lab.json("policy")["policies"].items():
            lab.vault.policy(name, hcl)
        lab.start()
        eventually(lambda: bool(former.login_error(*former_login)))  # the reason of a refusal
    shop.serve(_login_in(scene.holders.held()))


@pytest.mark.backends
@pytest.mark.parametrize("shop", ["mariadb", "mysql"], indirect=True)
def test_a_rotation_after_a_dump_of_all_databases_ends_both_former_logins(lab, shop, stage):
    scene = stage(_set_up(shop, lab.vault), Holders(lab, replicas=1), 1, lambda _: None)
    lab.start().wait_for("leads")
    logins = [_login_in(scene.holders.held())]
    shop.sh(f"{shop.dump_client} --all-databases > dump")
    lab.cli("rotate", scene.name, "--wait=ended")
    logins.append(_login_in(scene.holders.held()))

    shop.sh(f"{shop.client} < dump")
    shop.script("setup")
    lab.cli("rotate", scene.name, "--wait=ended")
    assert not any(map(shop.accepts, logins))
    shop.serve(_login_in(scene.holders.held()))
