"""The steps of ``evidence``: read the records, verify their chain, and print them."""

import os
import sys
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from pathlib import Path

import click

from bridge import encode
from bridge.cli.output import print_csv, say
from bridge.cli.shared import Options, print_json
from bridge.config import Configuration
from bridge.errors import BridgeError, ConfigError, Exit, SwarmError, VaultRefused, VaultUnreachable
from bridge.evidence.chain import (
    SIGNATURE_ACT,
    ChainFault,
    ChainVerdict,
    EvidenceLine,
    Record,
    SignatureCheck,
    UnverifiableSignature,
    verify,
)
from bridge.evidence.configured import configured_secrets
from bridge.evidence.log_files import open_log
from bridge.evidence.reader import (
    RecordFilter,
    instances_of,
    lines_of,
    lines_of_instance,
    services_in,
)
from bridge.evidence.report import TABLE_COLUMNS, AuditReport, csv_of, page_of, row_of
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.settings import TransitKey
from bridge.model.stored.audit_head import AUDIT, AuditHead
from bridge.model.swarm.view import group_by_key
from bridge.model.text.masking import mask_stored_text
from bridge.model.text.suggestions import closest_name
from bridge.model.versions.names import state_config_name
from bridge.report.terminal.rows import counted
from bridge.runtime.text_files import read_json_lines, read_text
from bridge.servers.vault import Vault
lazy from bridge.evidence.public_key import signature_check_from_keys
lazy from bridge.servers.swarm import Swarm


class NoEvidence(BridgeError):
    """There is no evidence to read."""

    exit_code = Exit.USAGE


def audit_report(
    options: Options,
    files: tuple[str, ...],
    record_filter: RecordFilter,
    *,
    public_key: str | None,
    partial: bool,
    offline: bool,
) -> AuditReport:
    """Read and verify the records of some files, or of the configured ones."""
    # Without the configuration, neither a truncated log nor a forged signature is noticed.
    online = not offline and os.access(options.config, os.R_OK)
    try:
        configuration = options.load()
    except ConfigError:
        if online or not files:
            raise
        configuration = None
    verdict, notes = _verify_evidence_log(
        configuration, files, public_key=public_key, partial=partial, offline=offline
    )
    verdict = _mask_secrets_in_messages(verdict).for_period(
        record_filter.since, record_filter.until
    )
    secrets = configured_secrets(configuration.desired, verdict.records) if configuration else {}
    fields = group_by_key((s.field_of, s.name) for s in secrets.values() if s.field_of)
    record_filter = replace(record_filter, fields=fields.get(record_filter.secret, ()))
    _require_known_secret_and_service_names(record_filter, verdict.records, secrets.values())
    if not verdict.records:
        scope = f" of the instance {configuration.desired.instance}" if configuration else ""
        notes.append(f"there is no record{scope}: with `audit` set, each act gets one")
    return AuditReport(
        verdict=verdict,
        wanted=record_filter,
        limits=_max_age_by_secret(secrets, record_filter, verdict.records),
        made=time.time(),
        checked=notes,
        fields=fields,
    )


def _verify_evidence_log(
    configuration: Configuration | None,
    files: tuple[str, ...],
    *,
    public_key: str | None,
    partial: bool,
    offline: bool,
) -> tuple[ChainVerdict, list[str]]:
    """Return the verdict, and notes on the checks that were made."""
    paths = files or _configured_audit_files(configuration)
    log_exists = bool(files)
    # `exists` would take a log in a folder that may not be searched for none.
    with _reading(paths[0]), suppress(FileNotFoundError):
        log_exists = bool(files or Path(paths[0]).stat())
    try:
        # Before the log: a running bridge writes each record before it moves the head.
        head, head_note = _read_audit_head_from_swarm(configuration, offline=offline)
    except SwarmError as error:
        if not log_exists:
            raise  # only the swarm knows whether there should be one
        head, head_note = None, f"{_NOT_COMPARED}: {error}"
    is_end_known = bool(head and head.seq)
    if not (log_exists or is_end_known):
        raise NoEvidence(
            f"{paths[0]} is not there yet: the bridge makes it with its first act",
            hint="let the bridge that runs read its configuration again (SIGHUP), and rotate"
            " something",
        )
    with _open_signature_verifier(configuration, public_key, offline=offline) as (check, verifier):
        lines = list(_read_log_lines(paths)) if log_exists else []
        key = None if public_key else _transit_key_name(configuration)
        lines = _lines_of_instance(lines, configuration)
        verdict = verify(lines, head, partial=partial, check=check, key=key)
    if public_key:
        verdict = _require_signature(verdict, public_key)
    elif check is None and not offline:
        verdict = _mark_signatures_unverifiable(verdict)
    notes = _signature_notes(verdict, verifier)
    if is_end_known or offline:
        return verdict, [head_note, *notes]
    return replace(verdict, unverified=(head_note, *verdict.unverified)), notes


def _transit_key_name(configuration: Configuration | None) -> str | None:
    audit = configuration.settings.audit if configuration else None
    return f"{audit.transit.mount}/{audit.transit.key}" if audit and audit.transit else None


def _require_signature(verdict: ChainVerdict, public_key: str) -> ChainVerdict:
    """Fail a log without any signature: whoever rewrites the chain can leave them out."""
    if verdict.signed or verdict.faults or verdict.has_skipped_checks:
        return verdict
    message = "it has signed no record: the log was rewritten, or is not signed yet"
    return replace(verdict, faults=(ChainFault(public_key, message),))


def _mark_signatures_unverifiable(verdict: ChainVerdict) -> ChainVerdict:
    if all(record.get("act") != SIGNATURE_ACT for record in verdict.records):
        return verdict
    gap = "the signatures are unverifiable without a key: set `audit.transit`, or `--public-key`"
    return replace(verdict, unverified=(*verdict.unverified, gap))


def _mask_secrets_in_messages(verdict: ChainVerdict) -> ChainVerdict:
    """Mask the messages of verified records, which older releases stored unmasked (I6)."""
    records: list[Record] = []
    notes = list(verdict.notes)
    for record in verdict.records:
        message = record.get("message")
        if isinstance(message, str) and (masked := mask_stored_text(message)) != message:
            records.append({**record, "message": masked})
            notes.append(f"record {record.get('seq')} is shown masked: it may quote a value")
        else:
            records.append(record)
    return replace(verdict, records=tuple(records), notes=tuple(notes))


def print_report(report: AuditReport, *, options: Options, as_csv: bool, as_page: bool) -> None:
    """Print the wanted records, and the verdict on their chain."""
    if as_page:
        click.echo(page_of(report), nl=False)
        return
    verdict = report.verdict
    records = list(filter(report.wanted.matches, verdict.records))
    notes = [*report.checked, *verdict.notes]
    if report.unrecorded_period:
        notes.append(f"there are no records {report.unrecorded_period}")
    if options.as_json:
        faults = [{"place": fault.location, "message": fault.message} for fault in verdict.faults]
        document = {
            "whole": not (faults or verdict.unverified),
            "faults": faults,
            "unverified": list(verdict.unverified),
            "notes": [*verdict.unverified, *notes],
            "signed": verdict.signed,
        }
        print_json(document | {"records": [dict(record) for record in records]})
        return
    if as_csv:
        print_csv(csv_of(records))
    else:
        _print_records(records)
    for note in notes:
        say(f"Note: {encode.line(note)}", err=True)
    for fault in verdict.faults:
        say(f"Not whole: {encode.line(str(fault))}", err=True)
    for gap in verdict.unverified:
        say(f"Not verified: {encode.line(gap)}", err=True)
    if not (verdict.faults or verdict.unverified):
        extent = (
            "the period's records" if verdict.losses else counted(len(verdict.records), "record")
        )
        limit = ", which do not cover the period" if report.unrecorded_period else ""
        say(f"Whole: {extent}{limit}.", err=True)


def _print_records(records: Sequence[Record]) -> None:
    """Print one line for each record. A rich table would take a minute for a long log."""
    rows = [
        list(TABLE_COLUMNS),
        *([*map(encode.line, row_of(record, TABLE_COLUMNS))] for record in records),
    ]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        click.echo("  ".join(map(str.ljust, row, widths, strict=True)).rstrip())


def _configured_audit_files(configuration: Configuration | None) -> tuple[str, ...]:
    """Return the configured ``audit.file`` and its rotated files."""
    audit = configuration.settings.audit if configuration else None
    if audit is None or not audit.file:
        raise NoEvidence("no file is named, and the configuration has no `audit.file`")
    audit_file = Path(audit.file)
    files = []
    with _reading(str(audit_file.parent)), suppress(FileNotFoundError, NotADirectoryError):
        # Unlike `glob`, this does not take a folder that it may not list for an empty one.
        files = [f for f in audit_file.parent.iterdir() if f.name.startswith(audit_file.name)]
    return tuple(sorted(map(str, files))) or (audit.file,)


@contextmanager
def _reading(name: str) -> Iterator[None]:
    """Turn an ``OSError`` in the block into ``NoEvidence``."""
    try:
        yield
    except OSError as error:
        is_denied = isinstance(error, PermissionError)
        hint = "run this as root, or name a copy that you may read" if is_denied else ""
        raise NoEvidence(f"{name} cannot be read ({error.strerror})", hint=hint) from None


def _read_log_lines(files: tuple[str, ...]) -> Iterator[EvidenceLine]:
    for name in files:
        with _reading(name):
            if name == "-":
                yield from lines_of("stdin", read_json_lines(sys.stdin.buffer))
                continue
            with open_log(Path(name)) as stream:
                yield from lines_of(name, read_json_lines(stream))


def _lines_of_instance(
    lines: list[EvidenceLine], configuration: Configuration | None
) -> list[EvidenceLine]:
    """Return the lines of the configured instance, or else of the only instance in the log."""
    instances = instances_of(lines)
    if configuration is not None:
        return lines_of_instance(lines, configuration.desired.instance)
    if len(instances) > 1:
        raise NoEvidence(
            f"these are records of several instances ({', '.join(instances)})",
            hint="name the configuration of the instance you mean: `-c FILE`",
        )
    return lines


def _require_known_secret_and_service_names(
    record_filter: RecordFilter, records: Sequence[Record], configured: Collection[DesiredSecret]
) -> None:
    """Raise ``NoEvidence`` if a name is neither in the records nor in the configuration.

    A misspelt name must not look like a secret that nobody has rotated.
    """
    secrets = {str(record["secret"]) for record in records if "secret" in record}
    services = {service for record in records for service in services_in(record)}
    secrets |= {secret.field_of or secret.name for secret in configured}
    services |= {mapping.service for secret in configured for mapping in secret.services}
    for kind, name, known_names in (
        ("secret", record_filter.secret, secrets),
        ("service", record_filter.service, services),
    ):
        if name and name not in known_names:
            suggestion = closest_name(name, known_names)
            raise NoEvidence(
                f"neither the records nor the configuration have a {kind} {name}",
                hint=f"did you mean {suggestion}?"
                if suggestion
                else "`vault-bridge status` lists all",
            )


def _max_age_by_secret(
    secrets: Mapping[str, DesiredSecret], record_filter: RecordFilter, records: Sequence[Record]
) -> Mapping[str, float | None]:
    """Return ``max_age`` of each requested secret; with a service filter, of those with records."""
    limits = {name: s.max_age for name, s in secrets.items() if record_filter.has_secret(name)}
    if record_filter.service:
        with_records = {
            str(record.get("secret")) for record in records if record_filter.matches(record)
        }
        return {name: limit for name, limit in limits.items() if name in with_records}
    return limits


@contextmanager
def _open_signature_verifier(
    configuration: Configuration | None, public_key: str | None, *, offline: bool
) -> Iterator[tuple[SignatureCheck | None, str]]:
    """Yield a signature check and the verifier's name; None and empty if there is no verifier."""
    if public_key:
        with _reading(public_key):
            content = read_text(public_key).encode()
        yield signature_check_from_keys(content, public_key), f"the public key in {public_key}"
    elif (
        configuration and not offline and (audit := configuration.settings.audit) and audit.transit
    ):
        with closing(Vault.for_command(configuration.settings.vault)) as vault:
            yield (
                _verifier_from_vault_transit(vault, audit.transit),
                f"Vault at {configuration.settings.vault.address}",
            )
    else:
        yield None, ""


def _signature_notes(verdict: ChainVerdict, verifier: str) -> list[str]:
    """Return a note on how much of the chain is signed; none without a verifier."""
    if not verifier or (verdict.has_skipped_checks and not verdict.signed):
        return []
    if not verdict.signed:
        return [f"no record has a signature that is valid by {verifier}"]
    note = f"the records up to {verdict.signed} are signed, verified by {verifier}"
    has_unsigned = bool(verdict.records) and verdict.records[-1]["seq"] > verdict.signed
    # else they may have such a signature
    is_plain = has_unsigned and not verdict.has_skipped_checks
    return [f"{note}; those after it are not signed yet" if is_plain else note]


def _read_audit_head_from_swarm(
    configuration: Configuration | None, *, offline: bool
) -> tuple[AuditHead | None, str]:
    """Return the chain's head from the swarm, if available, and a note on that comparison.

    Raises:
        SwarmError: The swarm gives no usable answer.
    """
    if configuration is None or offline:
        why = "" if offline else ": no configuration was found; name it with -c, or use `--offline`"
        return None, f"{_NOT_COMPARED}{why}"
    name = state_config_name(configuration.desired.instance)
    with closing(Swarm(configuration.settings.docker)) as swarm:
        config = swarm.config(name) or {}
    labels = (config.get("Spec") or {}).get("Labels") or {}
    head = AuditHead.read(labels[AUDIT]) if AUDIT in labels else None
    if head is None or not head.seq:
        return head, "the swarm keeps no head of the chain to compare its end with"
    return head, f"the end of the chain was compared with the swarm, which has record {head.seq}"


_NOT_COMPARED = "the end of the chain was not compared with the swarm"


_WITHOUT_VAULT = (
    "`--offline` verifies the chain without its signatures, and `--public-key FILE` verifies these,"
    " too"
)


def _verifier_from_vault_transit(vault: Vault, key: TransitKey) -> SignatureCheck:

    def check(text: str, signature: str) -> str:
        try:
            valid = vault.transit.is_valid(key, text, signature)
        except VaultUnreachable as error:
            raise VaultUnreachable(error.message, hint=_WITHOUT_VAULT) from None
        except VaultRefused as error:
            raise UnverifiableSignature(error.message, hint=error.hint) from None
        return "" if valid else "Vault says that it is not one of its key"

    return check
