"""The auditor's page for a version that came with a deploy, and for a time without records."""

from typing import Any

import pytest

from bridge.evidence.reader import RecordFilter
from tests.unit.evidence.audit_scenes import DAY, RECORDS, START, outcomes, page_at, record

_ROTATION = [
    record("minted", 2, 5),
    record("rolling", 2, 5, service="api", former=1),
    record("converged", 2, 5, service="api"),
    record("good", 2, 5),
]
_DEPLOY = record("moved_by_others", 1, 1, service="api", message="api came with 1")


@pytest.mark.parametrize(
    ("later", "outcome"),
    [
        ([_DEPLOY], "came with a deploy"),
        ([_DEPLOY, *_ROTATION], "came with a deploy"),
        (_ROTATION, "came with a deploy"),  # the deploy has no record
        ([], "not rolled out"),
        ([record("minted", 2, 5), _DEPLOY | {"version": 2}], "not rolled out"),
    ],
)
def test_a_credential_that_a_service_had_is_not_called_not_rolled_out(
    later: list[dict[str, Any]], outcome: str
) -> None:
    assert outcomes([record("minted", 1, 0), *later])[0] == outcome


@pytest.mark.parametrize(
    ("since", "until", "unrecorded"),
    [
        (-2, None, "from 2026-10-30T00:00:00Z to 2026-11-01T00:00:00Z"),
        (-2, -1, "from 2026-10-30T00:00:00Z to 2026-10-31T00:00:00Z, which is the whole period"),
        (None, -1, "from its start to 2026-10-31T00:00:00Z, which is the whole period"),
        (0, None, None),
        (None, 5, None),
        (3, 5, None),  # an idle bridge writes no record
    ],
)
def test_the_part_of_the_period_before_the_first_record_is_named(
    since: int | None, until: int | None, unrecorded: str | None
) -> None:
    wanted = RecordFilter(
        since=None if since is None else START + since * DAY,
        until=None if until is None else START + until * DAY,
    )
    page = page_at(RECORDS, 50, wanted=wanted)
    assert ("Evidence: whole" in page) == ("Yes:" in page) == (unrecorded is None)
    assert unrecorded is None or f"**No records** {unrecorded}" in page
