"""Writes the state of all secrets and services, as a table for people and as JSON for programs."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from rich.console import Console
from rich.table import Column, Table
from rich.text import Text

from bridge.decide.status.advice import advice_for_unchecked_credential
from bridge.decide.status.answer import are_all_answers_revoke, former_values_of
from bridge.model.advice.sentences import format_steps
from bridge.model.cycle.conditions import Condition, Hold, LeaseCondition, ServiceCondition
from bridge.model.reasons import VAULT_UNAVAILABLE, Reason, State
from bridge.model.swarm.view import group_by_key
from bridge.model.text.names import abbreviated_list
from bridge.model.text.times import rounded_duration_text, timestamp, timestamp_or_none
from bridge.model.versions.former_value import FormerValue
from bridge.model.versions.source import HAND_MADE_VERSION, InvalidatedBy
from bridge.model.versions.tried import TryResult
from bridge.model.versions.version_name import VersionName, short_name
from bridge.report.next_step import (
    next_step,
    without_lease_ids,
)
from bridge.report.revocation import revocation_lines
from bridge.report.status.messages import (
    overview_lines,
)
from bridge.report.terminal.rows import (
    FAILED,
    HELD,
    STYLE_BY_STATE,
    new_table,
    print_table,
    print_wrapped,
)


def status_json(conditions: Iterable[Condition]) -> dict[str, Any]:
    """Return the JSON document that ``status --json`` prints."""
    return {
        "secrets": [
            {
                "name": condition.name,
                "vault_version": condition.vault_version,
                "running_version": condition.running_version,
                "state": condition.state,
                "reason": condition.reason,
                "message": condition.message,
                "versions": list(condition.versions),
                "unused": list(condition.unused),
                "running_name": _docker_name(condition.running_name),
                "unused_names": [name.short for name in condition.unused_names],
                "unused_fields": {name.short: list(fs) for name, fs in condition.unused_fields},
                "tested": are_all_answers_revoke(condition),
                "former": [_former_value_json(v) for v in former_values_of(condition)],
                "created": timestamp_or_none(condition.created),
                "failing": list(condition.failing_services),
                "cause": condition.root_reason,
                "to_do": ""
                if condition.state == State.ROLLING
                else next_step(without_lease_ids(condition)),
                "stale_deploy": _stale_deploy_message(condition),
                "unchecked": condition.unchecked,
                "overdue": condition.overdue,
                "overdue_at": timestamp_or_none(condition.overdue_at),
                "changed": timestamp_or_none(condition.changed),
                "leases": [_lease_json(lease) for lease in condition.leases],
                "services": [
                    {
                        "name": service.name,
                        "version": service.version,
                        "version_name": _docker_name(service.version_name),
                        "state": service.state,
                        "reason": service.reason,
                        "message": service.message,
                        "tasks_ready": service.tasks[0] if service.tasks else None,
                        "tasks_desired": service.tasks[1] if service.tasks else None,
                        "changed": timestamp_or_none(service.changed),
                        "asked_by": service.asked_by,
                        "phase": service.phase,
                        "failure": {"reason": failure.reason, "message": failure.message}
                        if (failure := service.failure)
                        else None,
                    }
                    for service in condition.services
                ],
            }
            for condition in conditions
        ]
    }


_WORKS = {TryResult.STILL_WORKS: True, TryResult.DEAD: False}


def _former_value_json(value: FormerValue) -> dict[str, Any]:
    return {
        "version": value.version.number,
        "name": value.version.short,
        "field": value.field or None,
        "replaced_by": value.write or None,
        "answer": value.answer,
        "works": _WORKS.get(value.proof.result) if value.proof else None,
    }


def _docker_name(name: VersionName | None) -> str | None:
    return name.docker_name if name else None


def _stale_deploy_message(condition: Condition) -> str | None:
    if condition.reason == Reason.STALE_DEPLOY:
        return condition.message
    return next((f.message for f in condition.outranked if f.reason == Reason.STALE_DEPLOY), None)


def _lease_json(lease: LeaseCondition) -> dict[str, Any]:
    """Return a credential's state as JSON, without its lease id or its custody token's accessor."""
    return {
        "version": lease.version,
        "kind": str(lease.invalidated_by),
        **({"serial": lease.serial} if lease.serial else {}),
        "role": lease.role,
        "user": lease.user or None,
        "next": lease.next,
        "message": lease.because,
        "because": lease.because,
        "lease_ends": timestamp_or_none(lease.lease_expires_at),
        "custody_ends": timestamp_or_none(lease.custody_expires_at),
        "hard_end": timestamp_or_none(lease.max_expiry),
        "next_at": timestamp_or_none(lease.next_at),
    }


_MAX_LISTED = 20
"""With more secrets than this, the table on a terminal omits those that are up to date."""

_WORST_FIRST = (State.DEGRADED, State.HELD, State.ROLLING, State.SYNCED)


def print_status(
    conditions: Iterable[Condition],
    console: Console,
    now: float,
    *,
    holds: Iterable[Hold] = (),
    wide: bool = False,
    whole: bool = False,
) -> None:
    """Print a table with a row for each secret and service, and messages below it.

    Secrets that need attention come first, and the first advised step for each is printed below the
    table. If there are many secrets and the output is a terminal, those that are up to date are
    only counted.

    Args:
        holds: The plan's holds, which are shown even if the secret has a worse state.
        wide: Also show the kept versions, when Vault created the one in use, and the path.
        whole: Show all secrets, however many there are.
    """
    conditions = sorted(conditions, key=lambda condition: _WORST_FIRST.index(condition.state))
    if not conditions:
        console.print("The configuration has no secrets.")
        return
    cut = console.is_terminal and not whole and len(conditions) > _MAX_LISTED
    shown = [c for c in conditions if not _is_up_to_date(c)] if cut else conditions
    if shown:
        # The lines below the table repeat each reason and each expiry.
        spare = ("CHANGED", "AGE", "TTL", *_EXPIRY_TITLES.values(), "REASON", "TASKS")
        print_table(_status_table(shown, now, wide=wide), console, spare=spare)
    holds = tuple(holds)
    lines = []
    if omitted := len(conditions) - len(shown):
        which = f"{omitted} more" if shown else f"All {omitted}"
        lines.append(
            f"{which} secrets are up to date on all their services; `vault-bridge status --all`"
            " lists them."
        )
    lines += overview_lines(conditions, holds)
    lines += _vault_outage_lines(conditions, holds, now)
    for condition in shown:
        if condition.state != State.ROLLING:  # a rotation has its one line already
            lines += lease_lines(condition, now)
    lines += unchecked_credential_lines(conditions)
    lines += _lines_on_what_the_table_hides(conditions)
    lines += revocation_lines(conditions)
    for line in ["", *lines] if lines and shown else lines:
        print_wrapped(line, console)


def unchecked_credential_lines(conditions: Iterable[Condition]) -> Iterator[str]:
    """Yield lines that say why some credentials are not tested, although ``precheck`` is set.

    Secrets with the same cause share a line. A "To do" line follows if one of them is ``Synced``
    and has no other advice.
    """
    for why, alike in group_by_key((c.unchecked, c) for c in conditions if c.unchecked).items():
        yield f"{abbreviated_list([condition.name for condition in alike])}: {why.message}"
        idle = [c for c in alike if c.state == State.SYNCED and not next_step(c)]
        if idle and (steps := advice_for_unchecked_credential(idle[0])):
            yield f"  To do: {format_steps(steps, 'NAME' if alike[1:] else idle[0].name)}"


def _lines_on_what_the_table_hides(conditions: Sequence[Condition]) -> Iterator[str]:
    """Yield the secrets that no service uses, and the overdue ones that show another reason."""
    if idle := [c.name for c in conditions if c.kind and c.versions and not c.services]:
        yield f"No service uses {abbreviated_list(idle)}."
    if overdue := [c.name for c in conditions if c.overdue and c.reason != Reason.OVERDUE]:
        yield f"Overdue for rotation as well: {', '.join(overdue)}"


def _is_up_to_date(condition: Condition) -> bool:
    """Return whether a secret and all its services are up to date, and it is not overdue."""
    services = all(service.reason == Reason.UP_TO_DATE for service in condition.services)
    has_warning = condition.overdue or condition.unchecked
    return condition.reason == Reason.UP_TO_DATE and services and not has_warning


def _vault_outage_lines(
    conditions: Iterable[Condition], holds: Iterable[Hold], now: float
) -> Iterator[str]:
    """Yield up to two lines on an outage of Vault: the first lease to expire, and the next read."""
    sentence = first_expiry_sentence(conditions, now)
    reasons = {*(condition.reason for condition in conditions), *(hold.reason for hold in holds)}
    if sentence and reasons & VAULT_UNAVAILABLE:
        yield sentence
    if next_reads := [hold.next_read for hold in holds if hold.next_read]:
        yield f"The bridge asks Vault again at {timestamp(min(next_reads))}."


_EXPIRY_TITLES = {
    InvalidatedBy.LEASE: "LEASE TTL",
    InvalidatedBy.ROTATION: "ROTATES",
    InvalidatedBy.EXPIRY: "EXPIRES",
}
"""Title of the expiry column, if all credentials become invalid in the same way."""

_EXPIRY_PHRASES = {
    InvalidatedBy.LEASE: "lease expires in {} unless renewed",
    InvalidatedBy.ROTATION: "Vault rotates it in {}",
    InvalidatedBy.EXPIRY: "certificate expires in {}",
}

_BEFORE_EXPIRY = {
    InvalidatedBy.LEASE: "ahead of its maximum TTL",
    InvalidatedBy.ROTATION: "before Vault rotates this one",
    InvalidatedBy.EXPIRY: "before this one expires",
}


def _status_table(conditions: list[Condition], now: float, *, wide: bool) -> Table:
    """Return the table. It has a column for expiries only if there are any."""
    endings = {lease.invalidated_by for condition in conditions for lease in condition.leases}
    endings.update(InvalidatedBy.EXPIRY for c in conditions if c.certificate_expires)
    expiry_title = _EXPIRY_TITLES[min(endings)] if len(endings) == 1 else "TTL"
    titles = ["VAULT", "RUNNING", "STATE", "REASON", "TASKS", "CHANGED"]
    titles += [
        *([expiry_title] if endings else []),
        "AGE",
        *(["KEPT", "MADE IN VAULT", "PATH"] if wide else []),
    ]
    right = "AGE", "CHANGED", expiry_title
    columns = (Column(t, no_wrap=True, justify="right" if t in right else "left") for t in titles)
    table = new_table(Column("SECRET", overflow="fold"), *columns)
    for condition in conditions:
        table.add_row(*_secret_row_cells(condition, now, leased=bool(endings), wide=wide))
        for service in condition.services:
            table.add_row(
                Text(f"  {service.name}"),
                "",
                _running_version_cell(service.shown_version, service.version),
                state_cell(service),
                service.reason,
                task_count_text(service),
                age_text(service.changed, now),
            )
    return table


def _secret_row_cells(
    condition: Condition, now: float, *, leased: bool, wide: bool
) -> list[str | Text]:
    lease = condition.running_lease
    expires = lease.expires if lease and not condition.has_lost_credential else None
    expires = expires or condition.certificate_expires
    running = short_name(condition.running_name, condition.running_version)
    state = Text(condition.state, style=STYLE_BY_STATE[condition.state])
    cells: list[str | Text] = [
        Text(condition.shown_name, style="bold"),
        short_name(None, condition.vault_version),
        _running_version_cell(running, condition.running_version),
        state + (", unchecked" if condition.unchecked else ""),
        reason_text(condition),
        "",
        age_text(condition.changed, now),
        *([rounded_duration_text(expires - now) if expires else "-"] if leased else []),
        Text(age_text(condition.created, now), style=HELD if condition.overdue else ""),
    ]
    if wide:
        names = condition.version_names or map(VersionName, condition.versions)
        kept = " ".join(name.short for name in names) or "-"
        made = timestamp_or_none(condition.created) or "-"
        cells += [kept, made, Text(str(condition.source or "-"))]
    return cells


def reason_text(condition: Condition) -> str:
    """Return a secret's reason for a table or a heading."""
    if condition.reason == Reason.WISHED:
        return f"request pending ({condition.reason})"  # the code alone explains nothing
    return condition.reason


def _running_version_cell(name: str, number: int | None) -> str:
    """Return the cell of the column RUNNING, in which a hand-made Docker secret is marked as such.

    Otherwise a hand-made ``key_v2`` would look like Vault's ``v2`` in the column beside it.
    """
    return f"{name} (hand-made)" if number == HAND_MADE_VERSION else name


def task_count_text(service: ServiceCondition) -> str:
    """Return how many of the desired tasks run, as Docker writes it: ``2/3``."""
    return "{}/{}".format(*service.tasks) if service.tasks else "-"


def lease_lines(condition: Condition, now: float, *, limits: bool = False) -> list[str]:
    """Return a line for each of a secret's credentials.

    The line names the credential's user, its earliest expiry, and what the bridge does with it
    next, such as renewing it.

    Args:
        limits: Add lines that say when the lease reaches its maximum TTL, and when its custody
            token expires.
    """
    lines: list[str] = []
    for lease in condition.leases:
        parts = _credential_identifiers(lease)
        if lease.expires is not None and lease.expires > now:
            phrase = _EXPIRY_PHRASES[lease.invalidated_by]
            if lease.retiring and lease.invalidated_by == InvalidatedBy.LEASE:
                phrase = "retired by the bridge, so its lease ends in {} as planned"
            parts.append(phrase.format(rounded_duration_text(lease.expires - now)))
        step = f"{', '.join(parts)}. Next, {lease.next}" if parts else lease.next
        if lease.next_at is not None and lease.next_at != lease.expires:
            step += f" in {rounded_duration_text(lease.next_at - now)}"
        if cause := why_next_lease_action_is_due(lease):
            step += f" ({cause})"
        name = condition.name_of(lease.version)
        lines.append(f"{condition.name} {name.short}: {step}")
        if limits:
            lines += [
                f"  {text} in {rounded_duration_text(at - now)}"
                for text, at in max_ttl_and_custody_expiries(lease)
            ]
    return lines


def why_next_lease_action_is_due(lease: LeaseCondition) -> str:
    """Return the reason for the bridge's next action on a credential, such as replacing it.

    If the reason is an approaching expiry, the text omits the time of that expiry, because the
    output already shows it on the same line.
    """
    return _BEFORE_EXPIRY[lease.invalidated_by] if lease.by_expiry else lease.because


def max_ttl_and_custody_expiries(lease: LeaseCondition) -> list[tuple[str, float]]:
    """Return when a lease reaches its maximum TTL, and when its custody token expires.

    Each result is a pair of a description and a time. There are none for a lease that is being
    retired.
    """
    limits: list[tuple[str, float]] = []
    if lease.retiring:
        return limits  # they matter only to a lease that is renewed
    if lease.invalidated_by == InvalidatedBy.LEASE and lease.max_expiry is not None:
        limits.append(("it reaches its maximum TTL", lease.max_expiry))
    if lease.custody_expires_at is not None:
        limits.append(("unless renewed, its custody token expires", lease.custody_expires_at))
    return limits


def state_cell(service: ServiceCondition) -> Text:
    """Return a service's state as a cell of a table."""
    style = STYLE_BY_STATE[service.state]
    if service.shown_state != service.state:
        style = FAILED if service.failure else HELD
    return Text(service.shown_state, style=style)


def age_text(created: float | None, now: float) -> str:
    """Return the time since ``created``, in its largest unit."""
    return "-" if created is None else rounded_duration_text(now - created)


def first_expiry_sentence(conditions: Iterable[Condition], now: float) -> str:
    """Return a sentence naming the lease in use that expires first; empty without any."""
    conditions = tuple(conditions)
    leases = (condition.running_lease for condition in conditions)
    if any(lease and not lease.static and lease.expires is None for lease in leases):
        return (
            "No lease is renewed meanwhile, and the bridge cannot look up when the first expires."
        )
    expiries = (
        (lease.expires, condition.name)
        for condition in conditions
        for lease in condition.leases
        if lease.expires and not lease.static
        if condition.running_version in (None, lease.version)
    )
    at, name = min(expiries, default=(0.0, ""))
    if not name:
        return ""
    when = (
        f"expires in {rounded_duration_text(at - now)}"
        if at > now
        else f"expired {rounded_duration_text(now - at)} ago"
    )
    return f"No lease is renewed meanwhile: the first, of {name}, {when}, at {timestamp(at)}."


def _credential_identifiers(lease: LeaseCondition) -> list[str]:
    """Return the texts that identify a credential, except its lease id, which could revoke it."""
    role = lease.role if lease.static else ""
    names = {"static role": role, "serial": lease.serial, "user": lease.user}
    return [f"{word} {name}" for word, name in names.items() if name]
