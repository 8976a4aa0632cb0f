"""The summary of a report in which several secrets read one path."""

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


@pytest.mark.parametrize(
    ("path", "count"), [("kv/db", "2 (1 failed, 1 good)"), ("kv/other", "4 (2 failed, 2 good)")]
)
def test_one_write_counts_once_however_many_secrets_it_changes(path, count):
    records = []
    for secret, source in (("password", "kv/db"), ("user", path)):
        records += version_of(secret, source, 1, is_used=True)
        records += version_of(secret, source, 2, is_used=False)
        records.append(record("set_aside", 2, 2, secret=secret, rotation=f"{secret}@2-aaaa"))
        records += version_of(secret, source, 3, is_used=True)
    assert f"- Rotations: {count}." in page_at(records, 4)
