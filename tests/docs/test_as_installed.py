"""Pages on the README's installation, with the files that `init` writes and no further wait.

A test edits the configuration only where its page says so.
"""

import pytest

from tests.docs.leak_page import leak_block
from tests.docs.pages import commands_and_edits, for_a_test, instead, script_of, sections, steps
from tests.docs.stack_site import ADD, APPLY, site  # noqa: F401 - a fixture
from tests.support.processes import eventually

pytestmark = [pytest.mark.delivery, pytest.mark.timeout(3000)]

FROM_VAULT = "docs/how-to/rotate-from-vault.md"


@pytest.fixture
def installed(site):  # noqa: F811
    installed = site(1)
    installed.run_init()
    installed.deploy_and_rotate()
    return installed


def close_windows(installed):
    day = installed.sh("LC_ALL=C date -u -d '3 days' +%a").strip()
    windows = f"\nrollout:\n  windows: [allow: '{day} 00:00-00:01']\n"
    installed.manager.edit("bridge.yaml", "\nrollout:\n", windows)
    installed.sh(APPLY)


def task_ids(installed):
    return {task["ID"] for task in installed.swarm.tasks("shop_api")}


def test_the_readme_and_a_leaked_value(installed):
    (installed.manager.home / "new.json").write_text('{"password": "third"}')
    write = f"field=password\n({leak_block('value: write')}) < new.json"
    assert "version 2 may be revoked" in installed.sh(write)
    installed.sh("leaked=2\n" + leak_block("value: destroy"))
    assert installed.file("db_password") == "third"
    assert installed.vault.get("secret/metadata/shop/db")["versions"]["2"]["destroyed"]

    close_windows(installed)  # the new bridge knows of no recent change, and polls slowly
    installed.sh("vault kv put secret/shop/db password=urgent")
    assert "Version 4 " in installed.sh(leak_block("window"))
    assert installed.file("db_password") == "urgent"


@pytest.mark.acceptance
def test_a_rollback_just_after_a_write(installed):
    # A poll between the write and the command would rightly start the rollout.
    installed.manager.edit("bridge.yaml", "# at_rest: 30s", "at_rest: 1h")
    installed.sh(APPLY)
    before = task_ids(installed)
    installed.sh("vault kv put secret/shop/db password=wrong")
    assert "version 2 of db_password" in installed.sh("vault-bridge rollback db_password --wait")
    installed.sh("vault-bridge wait secret/shop/db --version 3", 3)
    assert installed.file("db_password") == "second"
    assert task_ids(installed) == before


@pytest.mark.acceptance
def test_rotate_from_vault(installed):
    installed.manager.edit("bridge.yaml", "# requests:", "requests:")
    installed.follow(ADD, *steps(ADD))
    installed.wait_for("api_key")
    installed.rotate_database_credentials()

    installed.follow(FROM_VAULT, "See what you have")
    installed.sh("printf third > new-password")
    rotate = script_of(FROM_VAULT, "Rotate and retire the old value")
    assert "The new one is untested" in installed.sh(rotate, 3)
    tested = script_of(FROM_VAULT, "Without a precheck")
    assert "version 2 may be revoked" in installed.sh(f"version=3\n{tested}")
    assert installed.file("db_password") == "third"
    installed.follow(FROM_VAULT, "Go back")
    assert installed.file("db_password") == "second"
    former = installed.logs_in()
    installed.follow(FROM_VAULT, "Pause and resume", "Rotate a database credential now")
    assert installed.logs_in() != former

    close_windows(installed)
    installed.sh("printf k-4 > new-key")
    installed.follow(FROM_VAULT, "Pass a closed window")
    summary = "vault kv get -field=summary secret/bridge-status/default/requests"
    eventually(lambda: "approve" in installed.sh(summary))
    installed.sh("vault-bridge wait secret/shop/api --version 2")
    assert installed.file("api_key") == "k-4"

    former = installed.logs_in()
    approve = instead(leak_block("window"), {"db_password": "shop_dsn"})
    installed.sh(leak_block("dynamic: rotate_on") + approve)
    assert installed.logs_in() != former


@pytest.mark.acceptance
@pytest.mark.parametrize("settle", [True, False])
def test_two_paths_cause_one_update(installed, settle):
    recipe = sections("docs/how-to/recipes.md")["One file from several paths"]
    if not settle:
        recipe = instead(recipe, {"+  settle:": "+  # settle:"})
    *set_up, rotate = commands_and_edits(recipe)
    offline = {"    stop_signal": "    deploy: {endpoint_mode: dnsrr}\n    stop_signal"}
    installed.sh(for_a_test(instead("".join(set_up), offline)))
    installed.sh(rotate)
    (text,) = installed.swarm.run("web_app", "cat", "/etc/web.ini")
    assert text == "smtp_password = second\npayments_key = second\n"
    assert len(installed.sh("docker service ps -q web_app").split()) == 2
