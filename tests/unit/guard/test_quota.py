"""The guard refuses the same new secrets of trees as if it counted them all each time."""

import json
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bridge.guard.calls import handle_request
from bridge.guard.quota import MAX_AGE, TreeQuota
from bridge.guard.refusals import GuardRefusal, GuardRule, NoAnswer
from bridge.guard.rules import GuardRules
from bridge.model.configuration.desired import Content, Format, Tree
from bridge.model.stored.docker_secret import SECRET
from bridge.model.versions.labels import INSTANCE
from bridge.sources.kv.source import KvPrefix
from tests.support.builders import desired_of


def rules_for(max_secrets):
    place, content = KvPrefix("", "secret", "apps"), Content(format=Format.JSON)
    tree = Tree(folder=place, name="t_{path}", content=content, max_secrets=max_secrets)
    return GuardRules(replace(desired_of(), trees=(tree,)), 1000)


class Store:
    """An engine's Docker secrets. Each write advances the index."""

    def __init__(self):
        self.secrets, self.index, self.listed = {}, 100, 0
        self.answers_reads_by_id = True

    def call(self, method, path, body=None, filters=""):
        self.index += method != "GET"
        if method == "POST":
            secret_id = f"{self.index:025}"
            self.secrets[secret_id] = {
                "ID": secret_id,
                "Version": {"Index": self.index},
                "Spec": body,
            }
            return {"ID": secret_id}
        if method == "DELETE":
            return self.secrets.pop(path.rpartition("/")[2])
        if not filters:
            if not self.answers_reads_by_id:
                raise NoAnswer("away")
            return self.secrets[path.rpartition("/")[2]]
        labels = dict(label.split("=") for label in json.loads(filters)["label"]).items()
        # Like the engine, which has an index of names and none of labels.
        start = tuple(json.loads(filters).get("name", [""]))
        copied = [raw for raw in self.secrets.values() if raw["Spec"]["Name"].startswith(start)]
        self.listed += len(copied)
        return [raw for raw in copied if labels <= raw["Spec"]["Labels"].items()]

    def items(self, path, filters):
        return self.call("GET", path, filters=filters)

    def create(self, rules, quota):
        """Ask a guard for the first version of a new secret; return whether it is allowed."""
        name = f"t_{self.index}"
        body = {"Name": f"{name}_v1", "Labels": {INSTANCE: "default", SECRET: name}, "Data": "eA=="}
        content = json.dumps(body).encode()
        try:
            handle_request(rules, self, "POST", "/v1.41/secrets/create", content, quota=quota)
        except GuardRefusal as refusal:
            assert refusal.rule == GuardRule.QUOTA  # noqa: PT017
            return False
        return True


@given(st.lists(st.sampled_from(["a", "a", "a", "b", "b", "write", "remove"]), min_size=15))
def test_two_guards_share_the_quota_exactly(steps):
    store, rules, guards = Store(), rules_for(3), {"a": TreeQuota(), "b": TreeQuota()}
    for step in steps:
        count = len(store.secrets)
        if step in guards:
            assert store.create(rules, guards[step]) == (count < 6)
            assert len(store.secrets) == min(count + 1, 6)
        elif step == "remove" and count:
            store.call("DELETE", max(store.secrets))
        else:
            store.index += 1


def test_a_new_tree_is_listed_a_few_times_at_most():
    store, rules, quota = Store(), rules_for(300), TreeQuota()
    for _ in range(300):
        assert store.create(rules, quota)
        store.index += 3  # its alias and its labels
    assert store.listed < 2 * 300


@pytest.mark.parametrize("event", ["reload", "time", "no answer"])
def test_a_count_is_not_used_after(event):
    times = [0.0]
    store, rules, quota = Store(), rules_for(100), TreeQuota(lambda: times[-1])
    for _ in range(3):
        store.create(rules, quota)
    if event == "reload":
        rules = rules_for(100)
    elif event == "time":
        times.append(MAX_AGE + 1)
    else:
        store.answers_reads_by_id = False
        with pytest.raises(NoAnswer):
            store.create(rules, quota)
    store.listed = 0
    assert store.create(rules, quota)
    assert store.listed
