"""Records of several days, and the auditor's page for them."""

from typing import Any

from bridge.evidence.chain import ChainFault, ChainVerdict
from bridge.evidence.histories import SecretHistory
from bridge.evidence.reader import RecordFilter
from bridge.evidence.report import AuditReport, page_of
from bridge.model.text.times import parse_nanoseconds, timestamp

DAY = 86400.0
START = parse_nanoseconds("2026-11-01T00:00:00Z") / 1e9


def record(act: str, version: int, day: float, **more: Any) -> dict[str, Any]:
    """Return a record of the secret ``db``; a version is a day old when it is mirrored."""
    created = {"created": timestamp(START + (day - 1) * DAY)} if act == "mirrored" else {}
    return {
        "act": act,
        "outcome": "done",
        "at": timestamp(START + day * DAY),
        **created,
        "secret": "db",
        "version": version,
        "rotation": f"db@{version}-aaaa",
        **more,
    }


RECORDS = [
    record("mirrored", 1, 0, asked_by={"kind": "vault", "version": 1}),
    record("rolling", 1, 0, service="api"),
    record("converged", 1, 0, service="api"),
    record("good", 1, 0),
    record("mirrored", 2, 10),
    record("rolling", 2, 10, service="api", former=1),
    record("moved_by_others", 1, 11, service="api", message="api went from version 2 to 1"),
    record("set_aside", 2, 11, service="api", message="task failed | <b>"),
    record("mirrored", 3, 39, asked_by={"kind": "operator", "command": "rotate", "name": "a@b"}),
    record("rolling", 3, 40, service="api", former=1),
    record("converged", 3, 40.5, service="api"),
    record("good", 3, 41),
    record("unused", 2, 41.5),
]


def days(history: SecretHistory) -> list[list[tuple[float, float | None]]]:
    """Return each rotation's both-valid windows, in days."""

    def day(at: float | None) -> float | None:
        return None if at is None else (at - START) / DAY

    by_rotation = (history.overlaps_of(number) for number in range(len(history.rotations)))
    return [[(day(w.begin) or 0.0, day(w.end)) for w in windows] for windows in by_rotation]


ALICE = {"kind": "operator", "command": "rollback", "name": "alice@desk", "reason": "it leaks"}
WITHDRAWN = [
    record("mirrored", 1, 0),
    *(record("rolling", 1, 0, service=name) for name in ("api", "web")),
    *(record("converged", 1, 0, service=name) for name in ("api", "web")),
    record("good", 1, 0),
    record("mirrored", 2, 10),
    record("rolling", 2, 10, service="api", former=1),
    record("converged", 2, 11, service="api"),
    record("rolling", 2, 12, service="web", former=1),
    record("converged", 2, 13, service="web"),
    record("good", 2, 13),
    record("asked", 0, 20, asked_by=ALICE) | {"rotation": None},
    record("set_aside", 2, 20, asked_by=ALICE),
    record("rolling_back", 1, 20, service="api", former=2, asked_by=ALICE, rotation="db@2-aaaa"),
    record("converged", 1, 21, service="api", asked_by=ALICE),
    record("rolling_back", 1, 22, service="web", former=2, asked_by=ALICE, rotation="db@2-aaaa"),
    record("converged", 1, 23, service="web", asked_by=ALICE),
]


def outcomes(records: list[dict[str, Any]]) -> list[str]:
    """Return the last cell of each row of the table."""
    rows = (line for line in page_at(records, 40).splitlines() if line.startswith("| `db@"))
    return [row.rstrip(" |").rpartition(" | ")[2] for row in rows]


FORGET = {"kind": "operator", "command": "forget"}


ALL = RecordFilter()


def page_at(
    records: list[dict[str, Any]],
    day: float,
    limits: dict[str, float | None] | None = None,
    wanted: RecordFilter = ALL,
    faults: tuple[ChainFault, ...] = (),
) -> str:
    """Return the page that is made on a day."""
    verdict = ChainVerdict(records=tuple(records), faults=faults)
    made_at = START + day * DAY
    return page_of(
        AuditReport(
            verdict=verdict, wanted=wanted, limits=limits or {}, made=made_at, checked=["compared"]
        )
    )
