"""Grouping sources into units, and falling back to single reads."""

from math import inf

import pytest

from bridge.model.vault.folder import ReadUnit, UnbatchedReason
from bridge.model.versions.source import Source
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from bridge.sources.static.source import StaticRoles
from bridge.sources.units import (
    MAX_SOURCES_PER_UNIT,
    MIN_SOURCES_TO_LIST,
    RETRY_LISTING_SECONDS,
    ReadUnits,
    group_into_read_units,
)


def paths(folder: str, count: int, mount: str = "secret") -> list[Source]:
    return [KvPath("", mount, f"{folder}s{number:05d}") for number in range(count)]


def places(units: tuple[ReadUnit, ...]) -> list[list[str]]:
    return sorted(sorted(str(source) for source in unit) for unit in units)


def test_a_folder_with_enough_sources_is_one_unit_and_all_else_is_alone() -> None:
    few, enough = paths("few/", MIN_SOURCES_TO_LIST - 1), paths("enough/", MIN_SOURCES_TO_LIST)
    others: list[Source] = [DatabaseRole("", "database", name) for name in "abc"]
    others += [StaticRoles("", "database", (name,)) for name in "abc"]
    root, other_mount = (
        paths("", MIN_SOURCES_TO_LIST),
        paths("enough/", MIN_SOURCES_TO_LIST, "other"),
    )
    mixed = [*few, *enough, *others, *root, *other_mount]
    units = group_into_read_units(mixed)
    assert {len(unit) for unit in units} == {1, MIN_SOURCES_TO_LIST}
    assert {unit.sources for unit in units if unit.folder} == {
        tuple(enough),
        tuple(root),
        tuple(other_mount),
    }
    assert sorted(map(str, mixed)) == sorted(str(source) for unit in units for source in unit)


def test_subfolders_do_not_count_towards_a_unit() -> None:
    assert all(
        unit.folder is None for unit in group_into_read_units(paths("a/", 2) + paths("a/b/", 2))
    )


@pytest.mark.parametrize(
    "count", [MAX_SOURCES_PER_UNIT, MAX_SOURCES_PER_UNIT + 1, 3 * MAX_SOURCES_PER_UNIT, 10_001]
)
def test_a_long_folder_is_several_units_of_one_size_in_the_order_of_names(count: int) -> None:
    sources = paths("a/", count)
    units = group_into_read_units(reversed(sources))
    assert len(units) == -(-count // MAX_SOURCES_PER_UNIT)
    assert [source for unit in units for source in unit] == sources
    sizes = {len(unit) for unit in units}
    assert max(sizes) - min(sizes) <= 1


def of(units: ReadUnits, source: Source, now: float) -> ReadUnit:
    return next(unit for unit in units.units_at(now) if source in unit.sources)


@pytest.mark.parametrize("why", list(UnbatchedReason))
def test_an_unlistable_folder_is_read_path_by_path_for_a_while(why: UnbatchedReason) -> None:
    folder, sibling, other_mount = paths("a/", 4), paths("b/", 4), paths("a/", 4, "other")
    units = ReadUnits([*folder, *sibling, *other_mount])
    whole = units.units_at(0)
    assert len(whole) == 3
    assert units.next_retry_at == inf
    units.mark_unlistable(of(units, folder[0], 0), why, 10)
    assert units.next_retry_at == 10 + RETRY_LISTING_SECONDS
    assert [unit.sources for unit in units.units_at(10)][:4] == [(source,) for source in folder]
    whole_mount = why == UnbatchedReason.NOT_OFFERED
    assert (of(units, sibling[0], 10).folder is None) == whole_mount
    assert of(units, other_mount[0], 10) is whole[2]
    assert of(units, folder[0], 10 + RETRY_LISTING_SECONDS - 1).folder is None
    assert units.units_at(10 + RETRY_LISTING_SECONDS) == whole
    assert units.next_retry_at == inf


def test_a_forbidden_mount_root_does_not_affect_its_folders() -> None:
    root, below = paths("", 4), paths("a/", 4)
    units = ReadUnits([*root, *below])
    units.mark_unlistable(of(units, root[0], 0), UnbatchedReason.NOT_GRANTED, 0)
    assert of(units, root[0], 0).folder is None
    assert of(units, below[0], 0).folder


def test_a_single_source_is_never_marked_unlistable() -> None:
    units = ReadUnits(paths("a/", 1))
    units.mark_unlistable(units.units_at(0)[0], UnbatchedReason.NO_ANSWER, 0)
    assert units.next_retry_at == inf


def test_a_new_login_retries_all_folders() -> None:
    units = ReadUnits(paths("a/", 4))
    units.mark_unlistable(units.units_at(0)[0], UnbatchedReason.NOT_GRANTED, 0)
    assert len(units.units_at(1)) == 4
    units.retry_all_folders()
    assert len(units.units_at(1)) == 1


def test_changing_the_sources_keeps_unlistable_folders_and_existing_units() -> None:
    one, other = paths("one/", MIN_SOURCES_TO_LIST), paths("other/", MIN_SOURCES_TO_LIST)
    units = ReadUnits(one + other)
    denied, listed = (
        next(u for u in units.units_at(0.0) if u.sources == tuple(s)) for s in (one, other)
    )
    units.mark_unlistable(denied, UnbatchedReason.NOT_GRANTED, 0.0)
    units.set_sources([*one, *other, *paths("new/", 1)])
    current = units.units_at(1.0)
    assert len(current) == MIN_SOURCES_TO_LIST + 1 + 1
    assert any(unit is listed for unit in current)
