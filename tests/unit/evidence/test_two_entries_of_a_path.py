"""A path that was rotated through one entry is not called unrotated for another that is idle."""

import pytest

from tests.unit.evidence.audit_scenes import page_at, record


def version_of(secret, path, number, *, is_used):
    own = {"secret": secret, "rotation": f"{secret}@{number}-aaaa"}
    written = {"kind": "vault", "source": path, "version": number}
    records = [record("mirrored", number, number, asked_by=written, **own)]
    if is_used:
        records += (record(act, number, number, **own) for act in ("rolling", "good"))
    return records


@pytest.mark.parametrize(
    ("path", "has_service", "unrotated"),
    [("kv/db", False, "none"), ("kv/db", True, "twin"), ("kv/other", False, "twin")],
)
def test_only_an_idle_entry_of_that_path_is_listed_apart(path, has_service, unrotated):
    records = [
        *version_of("db", "kv/db", 1, is_used=True),
        *version_of("twin", path, 1, is_used=has_service),
        *version_of("db", "kv/db", 2, is_used=True),
        *version_of("twin", path, 2, is_used=False),
    ]
    page = page_at(records, 3)
    assert f"- Secrets without a good rotation: {unrotated}." in page
    assert ("through another entry: twin." in page) == (unrotated == "none")
