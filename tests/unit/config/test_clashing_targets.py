"""Targets of one service that clash in its containers."""

from hypothesis import given
from hypothesis import strategies as st

from bridge.config.rules import cross_key_errors
from bridge.config.yaml_file import YamlDocument
from bridge.model.swarm.service import targets_conflict

_TARGETS = st.lists(st.sampled_from(["a", "a/b", "a/b/c", "b", "./b", "/run/secrets/a", "/a", "/"]))


@given(_TARGETS)
def test_the_first_clashing_target_is_reported(targets: list[str]) -> None:
    secrets = {
        f"s{number}": {
            "kv": {"mount": "m", "path": "p", "field": "f"},
            "services": {"api": {"target": target}},
        }
        for number, target in enumerate(targets)
    }
    reported = {
        problem.key.split(".")[1]: problem.message.split("`")[1]
        for problem in cross_key_errors(YamlDocument(file="f", data={"secrets": secrets}))
        if problem.key.endswith(".target")
    }
    expected = {}
    for number, target in enumerate(targets):
        others = (n for n, other in enumerate(targets[:number]) if targets_conflict(target, other))
        first = next(others, None)
        if first is not None:
            expected[f"s{number}"] = f"s{first}"
    assert reported == expected
