"""Versions are ordered by the path's creation time, then number, then their own creation time."""

from dataclasses import replace

from tests.support.builders import identity

_LATER = "2026-11-20T00:00:00Z"


def test_recreated_path_has_newer_versions() -> None:
    """I12: Vault counts from 1 again."""
    assert identity(9) < identity(1, born=_LATER)
    assert identity(9) < replace(identity(1, born=_LATER), created=_LATER)


def test_versions_of_one_path_are_ordered_by_number() -> None:
    assert identity(9) < identity(10)
    assert identity(2) < replace(identity(10), created="2026-11-01T00:00:00Z")


def test_path_creation_times_sort_chronologically_without_trailing_zeros() -> None:
    """``.5Z`` is later than ``.45Z``, and ``Z`` alone is earlier than both."""
    lives = [f"2026-11-01T00:00:00{part}Z" for part in ("", ".45", ".5", ".500000001")]
    orders = [identity(1, born=life).order for life in lives]
    assert orders == sorted(set(orders))


def test_later_write_is_newer_if_numbers_are_equal() -> None:
    """After a restore from a snapshot, Vault reuses version numbers."""
    assert identity(2) < replace(identity(2), created=_LATER)
    assert identity(2) != replace(identity(2), created=_LATER)
