"""Valid secret names, and the Docker secret names of their versions."""

import re
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bridge.model.versions.names import MAX_NAME, candidate_docker_names, is_valid_name
from bridge.model.versions.source import Identity
from bridge.sources.kv.source import KvPath
from tests.support.builders import identity

_DOCKER_NAME = re.compile(r"[a-zA-Z0-9]([a-zA-Z0-9_.-]{0,62}[a-zA-Z0-9])?")
_FIRST = identity(1)


def test_name_length_leaves_room_for_version_and_suffix() -> None:
    assert is_valid_name("a" * 52)
    assert not is_valid_name("a" * 53)


@given(st.integers(1, MAX_NAME), st.integers(1, 10**10 - 1))
def test_every_version_gets_valid_docker_names(length: int, version: int) -> None:
    """Docker allows 64 characters, so a ten-digit version may leave no room for a suffix."""
    names = candidate_docker_names("n" * length, replace(_FIRST, version=version))
    assert names[0] == f"{'n' * length}_v{version}"
    assert len(set(names)) == len(names)
    assert all(_DOCKER_NAME.fullmatch(name) for name in names)
    if version < 100_000:
        suffixes = [name.removeprefix(names[0]) for name in names[1:]]
        assert len(suffixes) >= 2
        assert all(re.fullmatch(r"_[a-z2-7]{4}", suffix) for suffix in suffixes)


@pytest.mark.parametrize(
    "other",
    [
        replace(_FIRST, path_created="2026-11-20T00:00:00Z"),
        replace(_FIRST, created="2026-11-20T00:00:00Z"),
        replace(_FIRST, source=KvPath("", "secret", "elsewhere")),
    ],
)
def test_suffix_is_stable_and_differs_between_identities(other: Identity) -> None:
    """I12."""
    assert candidate_docker_names("db", other)[0] == candidate_docker_names("db", _FIRST)[0]
    assert not set(candidate_docker_names("db", other)[1:]) & set(
        candidate_docker_names("db", _FIRST)[1:]
    )
    assert candidate_docker_names("db", other) == candidate_docker_names("db", replace(other))


def test_each_copy_of_a_version_gets_different_names() -> None:
    """Copies have a suffix even if the plain name is free, and no name if a suffix does not fit."""
    copies = [candidate_docker_names("db", _FIRST, remade) for remade in range(3)]
    assert len({name for names in copies for name in names}) == sum(map(len, copies))
    plain = copies[0][0]
    assert all(name.startswith(f"{plain}_") for names in copies[1:] for name in names)
    assert candidate_docker_names("n" * 52, replace(_FIRST, version=10**10 - 1), 1) == ()
