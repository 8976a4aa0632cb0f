"""Versions that work only together are retried together, and unchanged bytes are no suspect."""

import pytest

from bridge.decide.commands.vault_requests import BadRequest, parse_request
from bridge.model.reasons import State
from bridge.report.vault_status.advice import RequestPath
from tests.model.harness.operated import Operated, entry
from tests.support.fakes import POISON
from tests.support.fakes.cluster import Cluster
from tests.unit.report.wait_scenes import to_do

NEW = ["crt2", "key2"]


@pytest.fixture(params=["pause", "rollback"])
def pair(request, monkeypatch):
    """A certificate that has failed without its key, which has just been written."""
    contents = vars(Cluster)["_contents"]

    def with_mismatch(cluster, task):
        values = contents(cluster, task)
        return values | {POISON} if len({value[-1] for value in values}) > 1 else values

    monkeypatch.setattr(Cluster, "_contents", with_mismatch)
    paths = {"crt": {"crt": "crt1"}, "key": {"key": "key1"}}
    bench = Operated(entry("crt"), entry("key"), action=request.param, **paths)
    bench.rotate("crt", crt="crt2")
    bench.patch("key", key="key2")
    return bench


def test_the_advised_retry_takes_one_update(pair):
    pair.settle()
    for name in ("crt", "key"):
        assert "`vault-bridge retry crt key`" in pair.advice(name)
    pair.specs.clear()
    pair.run("retry crt key --wait")
    assert pair.specs == [["crt1", "key1"], NEW]


def test_it_can_be_requested_through_vault(pair):
    pair.settle()
    requests = RequestPath(pair.settings.vault.requests, "default")
    advice = to_do(pair.condition("key"), entry("key"), None, requests=requests)
    assert "command=retry secret=crt,key" in advice
    assert pair.request(command="retry", secret="crt,key") == "done"
    assert pair.values == NEW


@pytest.mark.parametrize("obstacle", ["rollback", "damping", "pause"])
def test_nothing_that_holds_one_lets_the_other_go_alone(pair, obstacle):
    for _ in range(40):
        pair.seconds_pass(1)
        if pair.look().versions_of("default", "key")[0].quarantined and "key2" not in pair.values:
            break
    for _ in range(3 if obstacle == "damping" else 0):
        pair.settle()
        pair.run("retry crt")
        pair.settle()
    if obstacle == "pause":
        pair.run("pause key")
    pair.specs.clear()
    pair.run("retry crt key")
    pair.seconds_pass(20)
    pair.run("resume key")
    pair.settle()
    assert pair.specs == [["crt1", "key1"], NEW]


def test_one_refusal_stores_nothing(pair):
    pair.run("retry crt key", code=3)
    pair.run("retry crt kye", code=2)
    assert not pair.look().operator_requests


@pytest.mark.parametrize(
    ("command", "secret"), [("retry", "crt,"), ("retry", "crt,hunter2"), ("pause", "crt,key")]
)
def test_a_mistyped_list_is_refused_without_quoting_it(command, secret):
    with pytest.raises(BadRequest) as raised:
        parse_request({"command": command, "secret": secret}, ["crt", "key"])
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize("action", ["pause", "rollback", "continue"])
@pytest.mark.parametrize("skips", [False, True])
def test_an_unchanged_field_is_no_suspect(action, skips):
    fields = {"pw": "p1", "user": "u"}
    bench = Operated(entry("pw", "db"), entry("user", "db"), action=action, db=fields)
    bench.configure_rollout(skips_unchanged=skips)
    bench.rotate("db", pw=POISON)
    bench.seconds_pass(120)
    assert bench.specs == [["p1", "u"], [POISON, "u"], ["p1", "u"]]
    assert not any(version.quarantined for version in bench.look().versions_of("default", "user"))
    assert "TriedAlone" not in bench.said.getvalue()
    assert bench.condition("user").state == State.SYNCED
    assert bench.condition("pw").state == State.DEGRADED
