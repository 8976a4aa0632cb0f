"""The promises that the scripts keep on every kind of server."""

import re
import shutil

import pytest

from tests.support.processes import free_port
from tests.support.shops.shop import DATABASE

pytestmark = pytest.mark.backends

every_kind = pytest.mark.parametrize(
    "shop", ["postgresql", "mariadb", "mysql", "mongodb"], indirect=True
)
_ROLE, _CONNECTION = f"database/roles/{DATABASE}", f"database/config/{DATABASE}"


@every_kind
def test_a_mistake_neither_locks_vault_out_nor_passes(shop, vault, issue):
    nowhere = f"--address 127.0.0.1:{free_port()}"
    accounts = shop.accounts()
    shop.script("setup", code=3, options="--user mistyped")
    shop.script("setup", "--dryrun", code=2)
    assert shop.accounts() == accounts
    assert "Done:\n  create the accounts" in shop.script("setup", code=3, options=nowhere)
    shop.serve(shop.first_login)

    shop.script("setup")
    before = vault.get(_ROLE), vault.get(_CONNECTION)
    shop.script("setup", code=3, options=nowhere)
    shop.script("setup", "--new-address", code=3, options=nowhere)
    shop.script("setup", code=3, options="--mount second")
    shop.script("setup", code=3, options=f"--name {DATABASE} --database other")
    shop.script("leave", "--remove-access", code=3)
    assert (vault.get(_ROLE), vault.get(_CONNECTION)) == before
    vault.put(f"database/reset/{DATABASE}")  # so that Vault logs in anew
    shop.serve(issue()[0])

    for path, change in (
        (_ROLE, {"creation_statements": ["theirs"]}),
        (_CONNECTION, {"username": "theirs", "verify_connection": False}),
    ):
        vault.put(path, **change)
        theirs = vault.get(path)
        for action in ("setup", "leave"):
            assert path in shop.script(action, code=3)
        assert vault.get(path) == theirs

    for path in (_ROLE, _CONNECTION):
        vault.call("DELETE", path)
    assert "VAULT_ADDR" in shop.script("setup", code=3)


@every_kind
def test_no_password_is_in_arguments_files_or_output(shop):
    """The programs' wrappers write their arguments to a file."""
    wrappers = shop.folder / "wrappers"
    wrappers.mkdir()
    for program in ("vault", "sh", "sed", "awk", "grep"):
        real = shutil.which(program, path=shop.environ["PATH"])
        (wrappers / program).write_text(f'#!/bin/sh\necho "$*" >>~/arguments\nexec {real} "$@"\n')
        (wrappers / program).chmod(0o755)
    shop.environ["PATH"] = f"{wrappers}:{shop.environ['PATH']}"
    shop.script("setup", ">output 2>&1")
    if shop.kind == "postgresql":
        shop.environ["PGOPTIONS"] = "-c log_statement=all"
    password = shop.script("leave", "2>>output").strip()
    assert re.fullmatch(r"Pw-[0-9a-f]{40}-QZXKqzxk-2947_", password)
    shop.serve((f"{DATABASE}_static", password))
    assert "rotate-root" in (shop.folder / "arguments").read_text()
    shop.sh("grep -rlE 'Pw-[0-9a-f]{40}' .", code=1)


@every_kind
def test_a_user_without_a_lease_is_named_with_its_remedy(shop, vault, issue):
    """A dump with accounts brings such users back."""
    shop.script("setup")
    stray, _ = issue()
    revocation = vault.get(_ROLE)["revocation_statements"]
    vault.put(_ROLE, revocation_statements=["fails"])
    vault.put("sys/leases/revoke-force/database")
    vault.put(_ROLE, revocation_statements=revocation)
    shop.sh("sleep 10")  # or the next lease might be that of this user
    in_use, _ = issue()

    remedy = re.search(r"WARNING.*\n.*\n((  .*\n)+)", shop.script("setup"))[1]
    (shop.folder / "remedy.js").write_text(remedy)
    shop.sh(f"{shop.client} {'--file' if shop.kind == 'mongodb' else '<'} remedy.js")
    assert not shop.accepts(stray)
    shop.serve(in_use)
    assert "WARNING" not in shop.script("setup")


@pytest.mark.parametrize(
    ("shop", "revocation", "finding"),
    [
        ("postgresql", 'DROP ROLE "{{name}}"', "open session"),
        ("mariadb", f"CALL `{DATABASE}_vault`.retire('{{{{name}}}}')", "open session"),
        ("mysql", f"CALL `{DATABASE}_vault`.kill_sessions('{{{{name}}}}')", "still logs in"),
        ("mongodb", '{"db": "admin"}', "open session"),
        ("postgresql", "SELECT pg_sleep(45)", "took longer"),
    ],
    indirect=["shop"],
    ids=["postgresql", "mariadb", "mysql", "mongodb", "slow"],
)
def test_the_proof_fails_on_an_incomplete_revocation(shop, vault, revocation, finding):
    shop.script("setup")
    if shop.kind == "mongodb":  # only with this right does Vault's mistake go unnoticed
        grant = f'db.getSiblingDB("admin").grantRolesToUser("{DATABASE}_vault_admin", ["root"])'
        shop.sh(f"echo '{grant}' | {shop.client} --file /dev/stdin")
    vault.put(_ROLE, revocation_statements=[revocation])
    assert finding in shop.script("setup", code=3)


@every_kind
def test_a_password_that_the_server_refuses_is_replaced(shop, vault):
    """A dump with accounts has an older password than Vault."""
    shop.script("setup")
    accounts = shop.accounts()
    vault.put(_CONNECTION, password="another", verify_connection=False)
    shop.script("setup")
    assert shop.accounts() == accounts
    assert vault.call("LIST", "database/config")["data"]["keys"] == [DATABASE]


@every_kind
def test_the_dry_run_tests_the_address_and_the_client(shop):
    nowhere = f"--address 127.0.0.1:{free_port()}"
    output = shop.script("setup", "--dry-run")
    assert "Not tested: whether Vault reaches" in output
    assert "WARNING" not in output
    assert "cannot connect" in shop.script("setup", "--dry-run", options=nowhere)

    shop.sh(re.search("vault secrets enable .*", output)[0])
    assert "Tested: Vault reaches" in shop.script("setup", "--dry-run")
    shop.script("setup", "--dry-run", code=3, options=nowhere)
    assert "--tls require" in shop.script("setup", "--dry-run", code=3, options="--tls verify-full")
    shop.sh("vault list database/config", code=2)

    shop.client = f"sh -c '{shop.client}'"
    assert "drops the arguments" in shop.script("setup", code=3)


@pytest.mark.parametrize("shop", ["mariadb", "mongodb"], indirect=True)
def test_a_role_of_release_0_5_0_serves_one_user(shop, vault, issue):
    """The first run since that release names the wrong user."""
    shop.set_up_by_release_0_5_0()
    assert "without noting its user" in shop.script("setup", options="--user reporter")
    role = vault.get(_ROLE)
    refusal = shop.script("setup", code=3)
    assert "another --name" in refusal
    assert vault.get(_ROLE) == role

    shop.sh(re.search(r"correct its note:\n((  .*\n)+)", refusal)[1])
    shop.script("setup", code=3, options="--user reporter")
    assert "without noting its user" not in shop.script("setup", "--dry-run")
    shop.serve(issue()[0])
