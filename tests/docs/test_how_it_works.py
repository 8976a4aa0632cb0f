"""The rotation, the failure and the canary of "How it works" happen as the page says."""

import pytest

from tests.docs.pages import instead, script_of, sections, yaml_blocks
from tests.docs.printed import assert_shows_the_examples
from tests.docs.reader import new_reader, reader
from tests.support.processes import eventually

__all__ = ["new_reader", "reader"]  # fixtures

pytestmark = pytest.mark.delivery

PAGE = "docs/explanation/how-it-works.md"
_ENTRY = "  db_password: {kv: {mount: secret, path: shop/db, field: password}, alias: true}\n"
_APPLICATION = """
case $(cat /run/secrets/db_password) in typo) exit 1;; late) sleep 10; exit 1;; esac
exec sleep 1d
"""


def _start_the_shop(reader):
    head, _, _ = reader.config.read_text().partition("  session_key")
    reader.config.write_text(head + _ENTRY)
    reader.sh("vault kv put secret/shop/db password=first")
    reader.sh("vault-bridge policy --commands | sh; vault-bridge sync")
    for name in ("shop_api", "shop_pay"):
        reader.swarm.create_service(
            name,
            command=["sh", "-c", _APPLICATION],
            secrets=[("db_password", "db_password")],
            update={"Order": "start-first", "FailureAction": "rollback", "Delay": 2 * 10**9},
            StopSignal="KILL",
        )
        eventually(lambda name=name: len(reader.swarm.tasks(name)) == 2)
    reader.sh("vault-bridge sync")
    reader.start_bridge()


def _tasks_of_pay(reader):
    return {task["ID"] for task in reader.swarm.tasks("shop_pay")}


def test_one_rotation_and_one_failure(reader):
    _start_the_shop(reader)
    output = reader.sh(f"exec 2>&1\n{script_of(PAGE, 'One rotation')}")
    assert_shows_the_examples(output, sections(PAGE)["One rotation"])

    tasks = _tasks_of_pay(reader)
    reader.sh(script_of(PAGE, "One failure"))
    reader.sh("vault-bridge sync", 5)
    status = reader.sh("vault-bridge status", 5)
    assert_shows_the_examples(status, sections(PAGE)["What `status` shows"])
    assert reader.swarm.read("shop_api", "db_password") == ["second"] * 2
    assert _tasks_of_pay(reader) == tasks


@pytest.mark.acceptance
def test_the_canary_keeps_a_late_failure_from_the_other_service(reader):
    (canary,) = yaml_blocks(sections(PAGE)["A value that fails late"])
    reader.edit("rollout:\n  bake: 1s\n", instead(canary, {"5m": "20s"}))
    _start_the_shop(reader)
    tasks = _tasks_of_pay(reader)
    reader.sh(instead(script_of(PAGE, "One failure"), {"typo": "late"}))
    assert _tasks_of_pay(reader) == tasks
