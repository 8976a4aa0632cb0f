"""A value that looks damaged reaches nobody before it is approved."""

import pytest

from bridge.model.configuration.desired import Decode, Format
from bridge.model.reasons import Reason, State
from tests.model.harness.operated import Operated, entry

BINARY = "k\ufffd\ufffdy"
JSON = {"format": Format.JSON}
TEMPLATE = {"format": Format.TEMPLATE, "template": "pw={{ db }}"}
DECODED = {"format": Format.RAW, "field": "db", "decode": Decode.BASE64}


def held():
    bench = Operated(entry("db"), db={"db": "p1"})
    bench.rotate("db", db="\n")
    return bench


def shown(bench):
    condition = bench.condition("db")
    return condition.state, condition.reason


@pytest.mark.parametrize(
    ("content", "value", "cause"),
    [
        ({}, BINARY, "`decode: base64`"),
        ({}, "\r\n", "'db' is only white space"),
        (JSON, {"nested": BINARY}, "U+FFFD"),
        (TEMPLATE, "", "has become empty"),
        (JSON, None, "has become empty"),
        (DECODED, "Cg==\n", "the content is only white space"),
    ],
)
def test_it_is_held_until_it_is_approved(content, value, cause):
    bench = Operated(entry("db", **content), db={"db": "cDE="})
    before = bench.values
    bench.rotate("db", db=value)
    bench.restart()
    bench.rotate("db", other="a patch does not make it unchanged")
    assert shown(bench) == (State.HELD, Reason.CONTENT_DAMAGED)
    assert cause in bench.condition("db").message
    assert bench.values == [bench.alias("db")] == before
    assert "`vault-bridge approve db`" in bench.advice("db")

    assert cause in bench.run("approve db --wait")
    bench.rotate("db", other="nor is it held again")
    assert shown(bench) == (State.SYNCED, Reason.UP_TO_DATE)
    assert bench.values == [bench.alias("db")] != before
    assert not bench.look().verdicts


def test_a_placeholder_is_only_warned_of_but_does_not_return():
    bench = Operated(entry("db"), db={"db": "\n"})
    bench.rotate("db", other=BINARY)
    assert shown(bench) == (State.SYNCED, Reason.CONTENT_DAMAGED)
    assert "approve" not in bench.advice("db")
    bench.rotate("db", db="p3")
    assert shown(bench) == (State.SYNCED, Reason.UP_TO_DATE)
    bench.rotate("db", db="\n")
    assert bench.values == ["p3"]


@pytest.mark.parametrize("is_deleted", [False, True])
def test_an_unchanged_field_holds_no_rotation_of_another(is_deleted):
    bench = Operated(entry("db", **JSON), db={"db": "p1", "blank": " ", "empty": ""})
    if is_deleted:
        bench.vault.delete("db", 1)
    bench.rotate("db", db="p2", added="")
    assert "p2" in bench.values[0]


@pytest.mark.parametrize("limit", [None, 5])
def test_no_other_approval_accepts_it(limit):
    bench = held()
    bench.configure(max_services=limit)
    assert "`vault-bridge approve db`" in bench.run("approve", code=3)
    bench.run("approve db --all-waves", code=3)
    bench.poll_rarely()
    bench.patch("db", db=" ")
    bench.run("approve db --all-waves --wait", code=3)
    assert bench.values == ["p1"]


def test_an_approval_through_vault_is_for_one_version():
    bench = held()
    assert bench.request(command="approve", secret="db", version=2) == "done"
    bench.rotate("db", db=" ")
    assert bench.values == ["\n"]


def test_an_unspent_approval_does_not_cover_the_next_damaged_version():
    bench = held()
    bench.vault.away = True
    bench.run("approve db")
    bench.patch("db", db=" ")
    bench.vault.away = False
    bench.seconds_pass(90)
    assert shown(bench) == (State.HELD, Reason.CONTENT_DAMAGED)
    assert bench.values == [bench.alias("db")] == ["p1"]


def test_it_can_be_approved_before_a_poll_and_without_vault():
    bench = held()
    bench.vault.away = True
    bench.run("approve db")
    bench.vault.away = False
    bench.seconds_pass(90)
    assert bench.values == ["\n"]
    bench.poll_rarely()
    bench.patch("db", db=" ")
    bench.run("approve db --wait")
    assert bench.values == [" "]


def test_after_a_rollback_no_approval_is_advised():
    bench = held()
    bench.run("rollback db --wait")
    bench.settle()
    assert "approve" not in bench.advice("db")
    bench.run("approve db", code=3)
