"""A Docker secret's labels survive a round trip, and damaged ones are ignored."""

from collections.abc import Mapping

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bridge.model.versions.labels import (
    LAYOUT,
    VersionOrigin,
    identity_labels,
    label_names_by_service,
    origin_of,
    read_source,
    source_label,
)
from bridge.model.versions.source import _KINDS, Identity, Source, source_from_label
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kinds import KINDS, kind_of
from bridge.sources.kv.source import KvPath
from bridge.sources.static.source import StaticRoles
from tests.support.builders import PATH_CREATED, created, identity

_TEXT = st.text(min_size=1)
_SOURCES = st.one_of(
    st.builds(KvPath, st.text(), _TEXT, _TEXT),
    st.builds(DatabaseRole, st.text(), _TEXT, _TEXT),
    st.builds(StaticRoles, st.text(), _TEXT, st.lists(_TEXT, min_size=1, max_size=2).map(tuple)),
)


def _source_type(module: str, key: str) -> type[Source]:
    """Return a source type in a module, created twice as ``dataclass(slots=True)`` does."""

    def from_label(
        cls: type[Source], namespace: str, mount: str, label: Mapping[str, object]
    ) -> Source | None:
        del namespace, mount
        return cls() if key in label else None

    names = {
        "__module__": module,
        "__slots__": (),
        "vault_path": property(lambda _: key),
        "label": property(lambda _: {key: "x"}),
        "from_label": classmethod(from_label),
    }
    type("Role", (Source,), names)
    return type("Role", (Source,), names)


@given(_SOURCES)
def test_a_source_of_any_characters_is_read_back(source: Source) -> None:
    assert read_source(source_label(source)) == source


@given(_SOURCES)
def test_source_label_matches_exactly_one_kind(source: Source) -> None:
    """A label does not name its kind, so one of its keys must be unique to that kind."""
    keys = [
        kind.key
        for kind in KINDS
        if kind.source_type.from_label(source.namespace, source.mount, source.label) is not None
    ]
    assert keys == [kind_of(source).key]


def test_source_types_with_the_same_name_stay_distinct() -> None:
    """Each kind has its own folder, and may name its source type freely."""
    before = list(_KINDS)
    try:
        one, two = (_source_type(module, key) for module, key in (("one", "ones"), ("two", "twos")))
        for source_type, key in ((one, "ones"), (two, "twos")):
            source = source_from_label({"mount": "m", key: "x"})
            assert type(source) is source_type
    finally:
        _KINDS[:] = before


@given(_SOURCES, st.integers(1, 10**10))
def test_the_origin_of_a_docker_secret_is_read_back(source: Source, version: int) -> None:
    original = Identity(source, PATH_CREATED, version, created(1))
    assert origin_of(identity_labels("default", "db", original)) == VersionOrigin(
        "default", "db", original
    )


@pytest.mark.parametrize(
    "name", sorted(identity_labels("default", "db", identity(1)).keys() - {LAYOUT})
)
def test_docker_secret_with_a_missing_label_has_no_origin(name: str) -> None:
    labels = identity_labels("default", "db", identity(1))
    assert origin_of({key: value for key, value in labels.items() if key != name}) is None


@pytest.mark.parametrize(
    ("name", "value"),
    [("version", "7a"), ("created", "yesterday"), ("path_created", ""), ("source", "{}")],
)
def test_docker_secret_with_a_damaged_label_has_no_origin(name: str, value: str) -> None:
    labels = identity_labels("default", "db", identity(1))
    assert origin_of({**labels, f"vault-bridge.{name}": value}) is None


def test_labels_about_single_services_are_found_damaged_or_not() -> None:
    labels = {
        "vault-bridge.roll.one": "{}",
        "vault-bridge.aside.one": "damaged",
        "vault-bridge.blocked.two": "",
        "vault-bridge.aside": "of the whole name",
        "vault-bridge.good": "2026-11-01T00:00:00Z",
    }
    assert label_names_by_service(labels) == {
        "one": {"vault-bridge.roll.one", "vault-bridge.aside.one"},
        "two": {"vault-bridge.blocked.two"},
    }
