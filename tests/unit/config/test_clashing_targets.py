"""Targets of one service that clash in its containers."""

from hypothesis import given
from hypothesis import strategies as st

from bridge.config.load import configuration_of
from bridge.config.yaml_file import YamlDocument
from bridge.errors import ConfigError
from bridge.model.swarm.service import targets_conflict

_TARGETS = st.lists(st.sampled_from(["a", "a/b", "a/b/c", "b", "/run/secrets/a", "/a", "/run"]))


@given(_TARGETS)
def test_the_first_clashing_target_is_reported(targets: list[str]) -> None:
    secrets = {
        f"s{number}": {
            "kv": {"mount": "m", "path": "p", "field": "f"},
            "services": {"api": {"target": target}},
        }
        for number, target in enumerate(targets)
    }
    vault = {"address": "https://v", "auth": {"method": "token", "token_file": "t"}}
    reported = {}
    try:
        configuration_of(YamlDocument(file="f", data={"vault": vault, "secrets": secrets}), {})
    except ConfigError as error:
        reported = {each.key.split(".")[1]: each.message.split("`")[1] for each in error.problems}
    expected = {}
    for number, target in enumerate(targets):
        others = (n for n, other in enumerate(targets[:number]) if targets_conflict(target, other))
        first = next(others, None)
        if first is not None:
            expected[f"s{number}"] = f"s{first}"
    assert reported == expected
