"""Reads records from files, from the log, or from the output of `docker service logs`. Pure."""

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import islice
from typing import Any

from bridge.evidence.chain import EvidenceLine, Record, UnreadableLine, is_intact
from bridge.model.text.times import parse_seconds_or_none

_CHAIN_KEY = re.compile(r"""["'](?:seq|previous)\\*["']+\s*:""")
"""Marks a record in any wrapping, also as a string in a log shipper's JSON."""

_MAX_INDENTED_LINES = 100_000


def lines_of(name: str, text: Iterable[str]) -> Iterator[EvidenceLine]:
    """Yield the lines that are records, or should be.

    A line may be a record, or a log line with a record in it. It may have a prefix, as in the
    output of `docker service logs`. Other log lines are left out. Of the unread lines
    between two records, only the first of each kind is yielded.

    Args:
        name: Name of the file.
    """
    decoder = json.JSONDecoder(object_pairs_hook=partial(_dict_with_interned_strings, {}))
    number = after = 0
    understood = in_log = False
    reported = set[UnreadableLine]()
    for number, entry in _numbered_lines_or_json_objects(text):
        parsed = _parse_record_or_log_line(entry, decoder)
        if isinstance(parsed, dict):
            understood, in_log = True, "event" in parsed
            if (record := _extract_record(parsed)) is not None:
                yield EvidenceLine(f"{name}:{number}", record)
                after = record["seq"] if isinstance(record.get("seq"), int) else after
                reported.clear()
            continue
        unread = UnreadableLine.DAMAGED if parsed == UnreadableLine.TEXT and not in_log else parsed
        if unread not in reported:
            reported.add(unread)
            yield EvidenceLine(f"{name}:{number}", None, unread, after)
    if number and not understood and UnreadableLine.UNKNOWN not in reported:
        yield EvidenceLine(name, None, UnreadableLine.UNKNOWN)


def _numbered_lines_or_json_objects(text: Iterable[str]) -> Iterator[tuple[int, str]]:
    """Yield each line with its number; an indented object, as `jq` prints it, counts as one."""
    lines = enumerate(map(str.rstrip, text), 1)
    for number, line in lines:
        parts = [line]
        if line.lstrip() == "{":
            closing = line.replace("{", "}")
            for _, part in islice(lines, _MAX_INDENTED_LINES):
                parts.append(part)
                if part.removesuffix(",") == closing:
                    break
        if line not in {"", "[", "]"}:
            yield number, "\n".join(parts).removesuffix(",")


def _parse_record_or_log_line(
    entry: str, decoder: json.JSONDecoder
) -> dict[str, Any] | UnreadableLine:
    """Return the record or log line in an entry, or else the kind of unread line."""
    start = max(entry.find("{"), 0)
    try:
        value, end = decoder.raw_decode(entry, start)
    except json.JSONDecodeError:
        if entry.startswith('{"', start):
            return UnreadableLine.DAMAGED
        value, end = None, 0
    except ValueError, RecursionError:
        return UnreadableLine.UNKNOWN
    whole = value if isinstance(value, dict) and end == len(entry) else {}
    if _extract_record(whole) is not None:
        return whole
    if _CHAIN_KEY.search(entry.replace("\0", "")):  # zeros: UTF-16 appended to UTF-8
        return UnreadableLine.UNKNOWN
    return whole if "event" in whole else UnreadableLine.TEXT


def _dict_with_interned_strings(
    strings: dict[str, str], pairs: list[tuple[str, Any]]
) -> dict[str, Any]:
    """Build a JSON object. Equal strings are shared, since records repeat most of theirs."""
    shared = strings.setdefault
    fields = {shared(k, k): shared(v, v) if isinstance(v, str) else v for k, v in pairs}
    if len(fields) < len(pairs):
        raise ValueError("a key is given twice, and the hash would cover only one value")
    return fields


def _extract_record(fields: dict[str, Any]) -> Record | None:
    inner = fields.get("record")
    if isinstance(inner, dict) and "previous" not in fields:
        return inner
    return fields if "hash" in fields and fields.keys() & {"seq", "previous"} else None


def instances_of(lines: Iterable[EvidenceLine]) -> list[str]:
    """Return the instances that the records belong to; each has its own chain."""
    instances = set[str]()
    for record in (line.record for line in lines if line.record):
        name = str(record.get("instance", ""))
        if name not in instances and is_intact(record):
            instances.add(name)
    return sorted(instances)


def lines_of_instance(lines: Iterable[EvidenceLine], instance: str) -> list[EvidenceLine]:
    """Return the lines of one instance, and those that cannot be proven to belong to another."""
    return [
        line
        for line in lines
        if line.record is None
        or str(line.record.get("instance", "")) == instance
        or not is_intact(line.record)
    ]


@dataclass(frozen=True, slots=True)
class RecordFilter:
    """Selects the records to show; an empty field selects all.

    Attributes:
        since, until: Seconds since the epoch.
        fields: The secrets of the fields of ``secret``, if that has ``files: all``.
    """

    secret: str = ""
    service: str = ""
    since: float | None = None
    until: float | None = None
    fields: tuple[str, ...] = ()

    def has_secret(self, name: object) -> bool:
        """Return whether it selects a secret."""
        return not self.secret or name in (self.secret, *self.fields)

    def matches(self, record: Record) -> bool:
        """Return whether to show a record."""
        if not self.has_secret(record.get("secret")):
            return False
        if self.service and self.service not in services_in(record):
            return False
        at = record_time(record)
        if at is None:
            return self.since is None and self.until is None
        early = self.since is not None and at < self.since
        return not early and (self.until is None or at < self.until)

    def history_records(self, records: Sequence[Record]) -> list[Record]:
        """Return the records that explain the history behind the selected ones.

        They begin before the period. One service's records do not show when a version was created
        or who requested it, so records about no particular service are included.
        """
        before = replace(self, since=None)
        if not self.service:
            return [record for record in records if before.matches(record)]
        secrets = {str(record.get("secret")) for record in records if before.matches(record)}
        any_service = replace(before, service="")
        return [
            record
            for record in records
            if str(record.get("secret")) in secrets
            and record.get("service", self.service) == self.service
            and any_service.matches(record)
        ]


def services_in(record: Record) -> set[str]:
    """Return the names of the services in a record."""
    return {str(row["service"]) for row in (record, *task_counts_in(record)) if row.get("service")}


def task_counts_in(record: Record) -> list[Record]:
    """Return the rows of a record's ``tasks``; a changed record may have anything there."""
    rows = record.get("tasks")
    return [row for row in rows if isinstance(row, dict)] if isinstance(rows, list) else []


def record_time(record: Record) -> float | None:
    """Return when a record was made, seconds since the epoch; None if it does not say."""
    return parse_seconds_or_none(str(record.get("at")))
