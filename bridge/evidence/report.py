"""The output of `vault-bridge evidence`: a table, CSV, or a Markdown page for an auditor.

The table and the CSV have one row for each record. The page has one row for each *rotation*: all
records about one version of a secret, which ``histories.py`` gathers. A rotation is *good* once
every service has baked on the version, and *complete* if no revocation of a former credential has
failed or is unconfirmed either.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from bridge.encode import csv_text, markdown, markdown_code
from bridge.evidence.chain import ChainVerdict, Record
from bridge.evidence.histories import RecordedRotation, SecretHistory, histories_of
from bridge.evidence.reader import RecordFilter, record_time
from bridge.model.text.names import abbreviated_list
from bridge.model.text.times import duration_text, parse_seconds_or_none, timestamp
from bridge.model.vault.view import writer_of
from bridge.model.versions.overlap import Overlap
from bridge.model.versions.version_name import VersionName
from bridge.report.terminal.rows import counted

COLUMNS = (
    "seq",
    "at",
    "act",
    "outcome",
    "secret",
    "version",
    "former",
    "service",
    "rotation",
    "reason",
    "asked_by",
    "bridge",
    "message",
    "content_created",
    "unchanged",
)
"""The columns of CSV."""

TABLE_COLUMNS = ("seq", "at", "act", "secret", "version", "former", "service", "asked_by")
"""The columns of the table, which has to fit on a terminal."""


_OTHER_REQUESTERS = {
    "schedule": "the schedule",
    "bridge": "the bridge itself",
    "others": "others, without the bridge",
}


def row_of(record: Record, columns: Sequence[str] = COLUMNS) -> list[str]:
    """Return a record as a row of texts."""
    cells = {**record, "asked_by": describe_requester(record.get("asked_by"))}
    if record.get("unchanged") is True:
        cells["unchanged"] = "true"
        if "unchanged" not in columns:
            cells["act"] = f"{record.get('act')} (unchanged)"  # the table has no room for a column
    if "outcome" not in columns and record.get("outcome", "done") != "done":
        cells["act"] = f"{record.get('act')} ({record['outcome']})"  # else it reads as a success
    return [str(cells.get(column, "")) for column in columns]


def csv_of(records: Iterable[Record]) -> str:
    """Return records as CSV with a header."""
    return csv_text([COLUMNS, *map(row_of, records)])


def describe_requester(
    asked_by: object, text: Callable[[str], str] = str, code: Callable[[str], str] = "`{}`".format
) -> str:
    """Describe who requested an action. ``text`` and ``code`` encode the record's own strings."""
    if not isinstance(asked_by, Mapping):
        return ""
    match asked_by.get("kind"):
        case "operator":
            name = asked_by.get("name") or "an operator"
            description = f"{text(str(name))} by {code(str(asked_by.get('command', '')))}"
            return (
                f"{description}: {text(str(asked_by['reason']))}"
                if asked_by.get("reason")
                else description
            )
        case "vault":
            by = asked_by.get("created_by")
            version = text(f"version {asked_by.get('version')} in Vault")
            if asked_by.get("through"):
                # A version of another path has requested a credential.
                created = parse_seconds_or_none(str(asked_by.get("created", "")))
                version = text(f"version {asked_by.get('version')} of {asked_by.get('source')}")
                version += f" ({code(str(asked_by['through']))}) of {_timestamp_or_dash(created)}"
            writer = writer_of(by) if isinstance(by, Mapping) else ""
            return f"{version}, written by {text(writer)}" if writer else version
        case kind:
            return _OTHER_REQUESTERS.get(str(kind), "")


# --- the page -------------------------------------------------------------------------------------


@dataclass(frozen=True, kw_only=True, slots=True)
class AuditReport:
    """The input of a page for auditors.

    Attributes:
        wanted: The filter that selects the records.
        limits: ``max_age`` in seconds, for each selected secret of the configuration; the page also
            names those without a rotation.
        made: When the page is made, seconds since the epoch.
        checked: Sentences that say which checks were made and which were not.
        fields: For each secret with ``files: all``, the secrets of its fields that have records.
    """

    verdict: ChainVerdict
    wanted: RecordFilter
    limits: Mapping[str, float | None]
    made: float
    checked: Sequence[str]
    fields: Mapping[str, Sequence[str]] = frozendict()

    @property
    def configured(self) -> set[str]:
        """The selected secrets of the configuration, with its fields in place of a path."""
        return self.limits.keys() - self.fields.keys()

    @property
    def end(self) -> float:
        """The end of the page's period."""
        until = self.wanted.until
        return self.made if until is None else min(until, self.made)

    @property
    def unrecorded_period(self) -> str | None:
        """The part of the period that lies before the first record, as "from … to …"."""
        since = self.wanted.since
        if since is None and self.wanted.until is None:
            return None  # the period begins with the first record
        first = next(filter(None, map(record_time, self.verdict.records)), None)
        if first is None or first >= self.end:
            start = "its start" if since is None else timestamp(since)
            return f"from {start} to {timestamp(self.end)}, which is the whole period"
        if since is not None and since < first:
            return f"from {timestamp(since)} to {timestamp(first)}, when the first one was written"
        return None


def page_of(report: AuditReport) -> str:
    """Return a page in Markdown.

    As in ``status``, the age of a version counts from when its content was first written, also
    before the period.
    """
    return "\n".join(_markdown_lines(report)) + "\n"


def _markdown_lines(report: AuditReport) -> Iterator[str]:
    verdict, record_filter = report.verdict, report.wanted
    shown = [record for record in verdict.records if record_filter.matches(record)]
    yield "# Rotations of secrets: evidence\n"
    first, last = (shown[0].get("at"), shown[-1].get("at")) if shown else ("-", "-")
    span = markdown(f"{counted(len(shown), 'record')}, {first} to {last}")
    yield f"Made {timestamp(report.made)} from {span}. All times are UTC."
    if record_filter.since is not None or record_filter.until is not None:
        since = (
            "the first record" if record_filter.since is None else timestamp(record_filter.since)
        )
        yield f"The period is from {since} to {timestamp(report.end)}."
    histories = histories_of(record_filter.history_records(verdict.records))
    in_period = {str(record.get("rotation")) for record in shown}
    yield from _summary_section(report, histories, in_period)
    yield from _integrity_section(report)
    yield from _secret_sections(report, histories, in_period)
    yield _heading("What this does not show")
    yield (
        "That a value was changed where it is used: an application may go on with what it has read."
        " That a `good` KV value works, unless it is also `tested`: tasks can stay up on a typo."
        " That a former KV value was revoked, unless it was seen refused: its `overlap` ends when"
        " the last service left it."
        " Who read a value in Vault: Vault's own audit log has that. Names of operators are those"
        " of their accounts on the machine where they ran the command, or names they declared."
        " Renewals of leases are in the log, and not here."
    )


def _heading(title: str) -> str:
    return f"\n## {title}\n"


def _integrity_section(report: AuditReport) -> Iterator[str]:
    verdict = report.verdict
    records = counted(len(verdict.records), "record")
    yield _heading("Is the evidence whole?")
    if verdict.faults:
        yield f"**No.** {counted(len(verdict.faults), 'fault')}:\n"
        yield from (f"- {markdown(str(fault))}" for fault in verdict.faults)
    elif verdict.unverified:
        yield f"**Not verified.** There is no fault in the {records}, but:"
    elif verdict.losses and not report.unrecorded_period:
        yield "Yes, in this period. Versions and ages that date from outside it may lack records."
    elif report.unrecorded_period:
        yield f"**Not for this period.** There is no gap in the {records}, but:"
    else:
        yield f"Yes: {records}, without a gap."
    yield ""
    if report.unrecorded_period:
        yield (
            f"- **There are no records** {report.unrecorded_period}. "
            "Nothing is known about that time."
        )
    yield from (f"- **Not verified:** {markdown(gap)}" for gap in verdict.unverified)
    yield from (f"- {markdown(note)}" for note in (*report.checked, *verdict.notes))


def _summary_section(
    report: AuditReport, histories: Sequence[SecretHistory], in_period: set[str]
) -> Iterator[str]:
    """Yield the totals, and the secrets that need an auditor's attention."""
    with_rotations = [history for history in histories if history.rotations]
    by_secret = {h.secret: _rotations_in_period(h, in_period, report) for h in with_rotations}
    versions = [
        rotation for secret_rotations in by_secret.values() for rotation in secret_rotations
    ]
    secrets = by_secret.keys() | report.configured
    yield _heading("Summary")
    yield f"- Evidence: {_integrity_text(report)}."
    if report.unrecorded_period:
        yield f"- **No records** {report.unrecorded_period}."
    signed = report.verdict.signed
    yield f"- Verified signatures: {f'up to record {signed}' if signed else 'none'}."
    yield f"- Secrets: {len(secrets)}."
    yield from _rotation_count_lines(versions)
    yield from _unrotated_secret_lines(versions, with_rotations, secrets)
    unrevoked = {
        h.secret for h in histories if any(v.may_work_despite_revocation for v in h.unrevoked)
    }
    if unrevoked:
        yield (
            "- **A credential that was to be revoked may still be valid:** "
            f"{_name_list_text(unrevoked)}."
        )
    yield from _max_age_violations(report, with_rotations, secrets)


def _rotation_count_lines(versions: Sequence[RecordedRotation]) -> Iterator[str]:
    rotations = [rotation for rotation in versions if rotation.is_rotation]
    results = dict.fromkeys((_write_of(r), _rollout_result_text(r)) for r in rotations)
    outcomes = Counter(result for _, result in results)
    detail = ", ".join(f"{count} {outcome}" for outcome, count in outcomes.most_common())
    yield f"- Rotations: {len(results)}{f' ({detail})' if detail else ''}."
    if untested := {rotation.secret for rotation in rotations if rotation.tested is False}:
        yield f"- Secrets with a rotation to an untested value: {_name_list_text(untested)}."
    if first := sum(rotation.is_first_version for rotation in versions):
        yield f"- First versions, which are no rotations: {first}."
    if unchanged := len(versions) - len(rotations) - first:
        yield f"- Versions without a new value, which are no rotations: {unchanged}."


def _unrotated_secret_lines(
    versions: Sequence[RecordedRotation], histories: Sequence[SecretHistory], secrets: set[str]
) -> Iterator[str]:
    """Yield the secrets without a good rotation. One that no service has cannot have any."""
    good = [rotation for rotation in versions if rotation.is_rotation and rotation.is_complete]
    unrotated = secrets - {rotation.secret for rotation in good}
    paths = {_path_of(rotation) for rotation in good} - {None}
    idle = {
        h.secret for h in histories if _has_no_service(h) and _path_of(h.rotations[-1]) in paths
    }
    yield f"- Secrets without a good rotation: {_name_list_text(unrotated - idle)}."
    if names := unrotated & idle:
        yield (
            "- Secrets that these records show on no service, and whose path was rotated through"
            f" another entry: {_name_list_text(names)}."
        )


def _path_of(rotation: RecordedRotation) -> str | None:
    """Return the KV path; None for an issued credential, whose records may name `rotate_on`."""
    source = rotation.asked_by.get("source")
    return str(source) if source and not rotation.issued else None


def _write_of(rotation: RecordedRotation) -> tuple[str, int, float | None]:
    """Identify a rotation's write to Vault. A user and its password may be two secrets of one."""
    return _path_of(rotation) or rotation.name, rotation.version, rotation.created


def _has_no_service(history: SecretHistory) -> bool:
    if history.unused is not None or history.forgotten is not None:
        return True
    was_used = any(r.reached_service or r.rolled or r.good for r in history.rotations)
    return history.rotations[0].is_first_version and not was_used


def _integrity_text(report: AuditReport) -> str:
    if report.verdict.faults:
        return "**not whole**, so the figures below are not reliable"
    if report.verdict.unverified:
        return "**not verified**, so the figures below may be incomplete"
    if report.unrecorded_period:
        return (
            "**does not cover the period**, so the figures below leave out the time without records"
        )
    return "whole"


def _max_age_violations(
    report: AuditReport, histories: Sequence[SecretHistory], secrets: set[str]
) -> Iterator[str]:
    """Yield the secrets that exceeded ``max_age`` in the period, and those not judged."""
    late, judged = set[str](), set[str]()
    for history in histories:
        limit = report.limits.get(history.secret)
        ages = list(_content_ages_to_check_against_max_age(history, report))
        if limit and any(age is not None and age > limit for age in ages):
            late.add(history.secret)
        elif limit and None not in ages:
            judged.add(history.secret)
    yield f"- Older than `max_age` in the period: {_name_list_text(late)}."
    yield (
        "- Without a `max_age`, or with an unknown age: "
        f"{_name_list_text(secrets - late - judged)}."
    )


def _content_ages_to_check_against_max_age(
    history: SecretHistory, report: AuditReport
) -> Iterator[float | None]:
    """Yield the age of each version when it was replaced in the period, or at the period's end."""
    for number, rotation in enumerate(history.rotations):
        became_good_in_period = rotation.good and rotation.good >= (report.wanted.since or 0)
        if rotation.replaced_versions and became_good_in_period:
            yield history.age_of_replaced_content(number)
            if history.is_age_of_replaced_content_a_minimum(number):
                yield None
    if history.secret in report.fields:
        yield None  # records from before each field was a secret: which of them is still in use?
    elif history.unused is None and history.forgotten is None:
        oldest = history.rotation_with_oldest_content_in_use
        created = oldest.content_created_at
        yield None if created is None else report.end - created
        if history.is_age_a_minimum(oldest):
            yield None
        if not history.in_use and not oldest.adopted:
            yield None  # services may have a version from before the records


def _name_list_text(names: set[str]) -> str:
    return markdown(abbreviated_list(sorted(names))) or "none"


def _rotations_in_period(
    history: SecretHistory, in_period: set[str], report: AuditReport
) -> list[RecordedRotation]:
    """Return the rotations that began in the period, so that no two periods count the same one."""
    since = report.wanted.since or 0
    return [
        rotation
        for rotation in history.rotations
        if rotation.name in in_period and rotation.start is not None and rotation.start >= since
    ]


def _secret_sections(
    report: AuditReport, all_histories: Sequence[SecretHistory], in_period: set[str]
) -> Iterator[str]:
    """Yield a section for each secret, and one for the commands that concern all secrets.

    Args:
        in_period: Names of the rotations that have records in the period.
    """
    histories = [history for history in all_histories if history.rotations]
    for history in histories:
        yield from _secret_section(history, in_period, report)
    # These are named too, since missing records prove nothing.
    silent = sorted(report.configured - {history.secret for history in histories})
    policies = (f"{markdown(name)}. {_max_age_policy_text(name, report.limits)}" for name in silent)
    yield from _titled_list_lines("## Secrets without a rotation in these records", policies)
    for history in all_histories:
        if not history.secret:  # such as a pause of all, which may have delayed any secret
            yield from (
                "",
                "## All secrets",
                *_operator_command_lines(history, report.wanted.since),
            )


def _max_age_policy_text(secret: str, limits: Mapping[str, float | None]) -> str:
    if secret not in limits:
        return "Policy: not known, since no configuration with this secret was read."
    limit = limits[secret]
    return f"Policy: `max_age` {duration_text(limit)}." if limit else "Policy: no `max_age`."


def _secret_section(
    history: SecretHistory, in_period: set[str], report: AuditReport
) -> Iterator[str]:
    """Yield the section about one secret.

    Args:
        in_period: Names of the rotations that have records in the period.
    """
    limit, since = report.limits.get(history.secret), report.wanted.since or 0.0
    shown = [(n, r) for n, r in enumerate(history.rotations) if r.name in in_period]
    yield _heading(markdown(history.secret))
    policy = _max_age_policy_text(history.secret, report.limits)
    rotations = _rotations_in_period(history, in_period, report)
    yield (
        f"{policy} "
        f"{_rotation_count_text(rotations)}.{_age_at_period_end_text(history, limit, report)}"
    )
    rows = [(number, rotation) for number, rotation in shown if rotation.start is not None]
    for _, rotation in shown:
        yield from _uncounted_version_lines(rotation)
    if len(rows) > len(rotations):
        yield from (
            "",
            f"The table also has {len(rows) - len(rotations)} that began before the period.",
        )
    if rows:
        yield _TABLE_HEAD
    for number, _ in rows:
        yield _table_row(history, number, limit)
    yield from _operator_command_lines(history, report.wanted.since)
    moves = (f"{timestamp(at)} {markdown(message)}" for at, message in history.moves if at >= since)
    yield from _titled_list_lines("Changes without the bridge:", moves)
    refusals = (
        f"{timestamp(at)} {markdown_code(name)}: {markdown(message)}"
        for at, name, message in history.refusals
        if at >= since
    )
    yield from _titled_list_lines("Former values, and when they were first seen refused:", refusals)
    failures = (
        *_failure_lines(history, shown),
        *_failed_revocation_lines(history, report.wanted.since),
    )
    yield from _titled_list_lines(
        "Failures, and how they ended:", sorted(failures, key=_timestamp_at_line_start)
    )


_TABLE_HEAD = """
| rotation | asked by | created in Vault | good everywhere | age of the one before | overlap \
| outcome |
| --- | --- | --- | --- | --- | --- | --- |"""


def _table_row(history: SecretHistory, number: int, limit: float | None) -> str:
    rotation = history.rotations[number]
    name, docker_name = markdown_code(rotation.name), rotation.version_names[0].docker_name
    age = _age_text(history.age_of_replaced_content(number), limit)
    is_minimum = history.is_age_of_replaced_content_a_minimum(number)
    cells = (
        f"{name} as {markdown(docker_name)}" if docker_name else name,
        describe_requester(rotation.asked_by, markdown, markdown_code) or "-",
        _timestamp_or_dash(rotation.created),
        _timestamp_or_dash(rotation.good),
        f"at least {age}" if is_minimum and rotation.good else age,
        _overlap_text(rotation, history.overlaps_of(number)),
        _rotation_outcome_text(rotation),
    )
    return f"| {' | '.join(cells)} |"


def _uncounted_version_lines(rotation: RecordedRotation) -> Iterator[str]:
    if rotation.start is None:
        origin = "was adopted" if rotation.adopted else "is older than these records"
    elif rotation.is_first_version:
        origin = "is the first one"
    else:
        return
    for name in rotation.version_names:
        yield from ("", f"{_version_names_text([name], 'Version')} {origin}, and is not counted.")


def _version_names_text(names: Iterable[VersionName], word: str) -> str:
    return markdown(" or ".join(name.with_version_word(word) for name in names))


def _timestamp_at_line_start(line: str) -> str:
    return line.partition(" ")[0]


def _rotation_count_text(rotations: Sequence[RecordedRotation]) -> str:
    unchanged = sum(rotation.unchanged and not rotation.is_first_version for rotation in rotations)
    text = counted(sum(rotation.is_rotation for rotation in rotations), "rotation")
    if unchanged:
        text += f", and {counted(unchanged, 'version')} without a new value"
    return text


def _age_at_period_end_text(
    history: SecretHistory, limit: float | None, report: AuditReport
) -> str:
    """Return how old the version in use is at the end of the period, compared with ``max_age``.

    A secret that is not in use any more does not get older.
    """
    end = report.end
    if history.secret in report.fields:
        return " Later records are those of its fields; a field without any has not been replaced."
    if history.unused is not None:
        return f" Not in use since {_timestamp_or_dash(history.unused)}: no service has it."
    if history.forgotten is not None:
        return (
            f" Forgotten since {_timestamp_or_dash(history.forgotten)}: "
            "the bridge keeps no version of it."
        )
    oldest = history.rotation_with_oldest_content_in_use
    which = "oldest version in use" if history.in_use else "newest version"
    names = history.names_of(oldest.version, len(history.rotations))
    text = f" At {_timestamp_or_dash(end)} the {which} is {_version_names_text(names, '')}"
    if oldest.content_created_at is None:
        return f"{text}; the records do not show when Vault created it."
    age = _age_text(max(0.0, end - oldest.content_created_at), limit)
    if history.is_age_a_minimum(oldest):
        since = _content_date_text(oldest)
        return f"{text}, moved in with a value in use since {since} or earlier: at least {age}."
    if oldest.content_created_at != oldest.created:
        return f"{text}, with content of {_content_date_text(oldest)}: {age}."
    return f"{text}, created {_timestamp_or_dash(oldest.created)}: {age}."


def _content_date_text(rotation: RecordedRotation) -> str:
    part = f" ({markdown(rotation.oldest_part)})" if rotation.oldest_part else ""
    return f"{_timestamp_or_dash(rotation.content_created_at)}{part}"


def _titled_list_lines(title: str, items: Iterable[str]) -> list[str]:
    """Return the lines of a list below its title; none if it is empty."""
    lines = [f"- {item}" for item in items]
    return ["", title, "", *lines] if lines else []


def _operator_command_lines(history: SecretHistory, since: float | None) -> list[str]:
    commands = ((at, by) for at, by in history.commands if since is None or at >= since)
    items = (
        f"{timestamp(at)} {describe_requester(by, markdown, markdown_code)}" for at, by in commands
    )
    return _titled_list_lines("Commands of operators:", items)


def _failure_lines(
    history: SecretHistory, shown: Sequence[tuple[int, RecordedRotation]]
) -> Iterator[str]:
    for number, rotation in shown:
        for at, service, message in rotation.failures:
            on_service = f" on {markdown(service)}" if service else ""
            resolution = _how_failure_was_resolved(history, number, service, at)
            name = markdown_code(rotation.name)
            yield f"{timestamp(at)} {name}{on_service}: {markdown(message)} ({resolution})"


def _failed_revocation_lines(history: SecretHistory, since: float | None) -> Iterator[str]:
    """Yield the failed revocations of the credentials that lasted into the period."""
    for validity in history.unrevoked:
        if validity.invalid_at is not None and validity.invalid_at < (since or 0):
            continue
        name = markdown_code(validity.rotation)
        unconfirmed = (validity.revoked_at or 0.0, "its revocation is not confirmed")
        # `vault lease revoke -force` removes a lease and leaves its user, so no more is claimed.
        state = f"gone from Vault since {_timestamp_or_dash(validity.invalid_at)}"
        if validity.invalid_at is None:
            state = "not ended yet: it may still be valid"
        for at, message in validity.failures or [unconfirmed]:
            yield f"{timestamp(at)} {name}: {markdown(message)} ({state})"


def _how_failure_was_resolved(history: SecretHistory, number: int, service: str, at: float) -> str:
    """Describe how a failure was resolved: by a good version, or else by a rollback.

    If the version had been good before, the failure was resolved once the service recovered.
    """
    good, recovery = history.rotations[number].good, history.next_convergence(service, at)
    on_version = ""
    if recovery:
        since, version = recovery
        names = history.names_of(version, number + 1)
        on_version = f"on {_version_names_text(names, 'version')} since {_timestamp_or_dash(since)}"
    if on_version and good is not None and good < at:
        return f"well {on_version}"
    next_good = history.first_good_after_failure(number, at)
    if next_good:
        return (
            f"ended with {markdown_code(next_good.name)}, good {_timestamp_or_dash(next_good.good)}"
        )
    return f"back {on_version}; none after it is good yet" if on_version else "not ended yet"


def _age_text(seconds: float | None, limit: float | None) -> str:
    if seconds is None:
        return "-"
    text = _duration_in_one_unit(seconds)
    return f"{text}, **longer than the policy**" if limit and seconds > limit else text


def _overlap_text(rotation: RecordedRotation, windows: Sequence[Overlap]) -> str:
    """Return the periods of a rotation. A failed version has one only if a service worked on it."""
    if not windows or (rotation.failed and not rotation.converged):
        return "-"
    return ("on some services: " if rotation.failed else "") + "; ".join(
        map(_overlap_period_text, windows)
    )


def _overlap_period_text(window: Overlap) -> str:
    if window.end is None:
        return f"from {timestamp(window.begin)} on"
    span = _duration_in_one_unit(window.end - window.begin)
    return f"{timestamp(window.begin)} to {timestamp(window.end)} ({span})"


def _duration_in_one_unit(seconds: float) -> str:
    day, hour, minute = 86400, 3600, 60
    if seconds >= 2 * day:
        return f"{seconds / day:.1f} days"
    if seconds >= 2 * hour:
        return f"{seconds / hour:.1f} hours"
    return f"{seconds / minute:.0f} minutes" if seconds >= 2 * minute else f"{seconds:.0f} s"


def _rotation_outcome_text(rotation: RecordedRotation) -> str:
    """Describe a rotation's outcome: good or failed, followed by any operator's intervention."""
    after = ", after failures" if rotation.good is not None and rotation.failed_before_good else ""
    if rotation.is_complete and rotation.unrevoked:
        after += ", after a failed revocation"
    result = _rollout_result_text(rotation)
    if rotation.unchanged:
        # Only a rotation can be good; any other result of its rollout still matters.
        rollout = "" if rotation.is_complete else f", {result}"
        content = "back to content of" if rotation.brings_older_content else "unchanged since"
        result = f"{content} {_content_date_text(rotation)}{rollout}"
    changes = "".join(
        f"; {change} {_name_list_text(set(names))}" for change, names in rotation.changes.items()
    )
    test = {True: "; tested", False: "; untested", None: ""}[rotation.tested]
    return f"{result}{after}{_operator_rollback_suffix(rotation)}{changes}{test}"


def _rollout_result_text(rotation: RecordedRotation) -> str:
    if rotation.is_complete:
        return "good"
    if rotation.good is not None:
        has_failed = any(v.failures and v.may_work_despite_revocation for v in rotation.unrevoked)
        return "revocation failed" if has_failed else "revocation not confirmed"
    if rotation.failed:
        return "failed"
    if rotation.rolled:
        return "rollout not finished"
    return "came with a deploy" if rotation.reached_service else "not rolled out"


def _operator_rollback_suffix(rotation: RecordedRotation) -> str:
    """Return who rolled services back from a version, or set it aside while none had to move."""
    if rotation.quarantined_at is not None:
        verb = "rolled back" if rotation.operator_rollbacks else "set aside"
        return f", then {verb} by an operator {_timestamp_or_dash(rotation.quarantined_at)}"
    if not rotation.operator_rollbacks:
        return ""
    at, command = min(rotation.operator_rollbacks.values())
    services = markdown(", ".join(sorted(rotation.operator_rollbacks)))
    return f", then rolled back on {services} by {markdown_code(command)} {_timestamp_or_dash(at)}"


def _timestamp_or_dash(at: float | None) -> str:
    return "-" if at is None else timestamp(at)
