"""Checks evidence, HTTP, notifications, and the status and requests in Vault. Sends nothing."""

import os
from collections.abc import Iterable, Iterator
from pathlib import Path

from bridge.check.summary import NO_VAULT
from bridge.errors import Exit, NotDelivered, VaultError, VaultRefused
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.notification import Receiver
from bridge.model.configuration.settings import HttpSettings, Settings, VaultSettings
from bridge.model.reporting.findings import Finding, Level, missing_rules_suffix
from bridge.model.vault.policy_rule import Rule
from bridge.observe.vault.requests import PERIOD, read_kv_version_metadata
from bridge.publish.http_files import Token, UnusableHttpServerFile, server_context
from bridge.report.policy.rules import signing_rules
from bridge.report.vault_status.rules import request_reader_rules, status_writer_rules
from bridge.servers.receiver import url_warnings
from bridge.servers.vault import Vault
from bridge.servers.vault.documents import mount_and_engine_type_of
from bridge.sources.kv.source import KvPath


def check_audit(vault: Vault, settings: Settings) -> Iterator[Finding]:
    """Report whether the audit file can be written, and whether Vault would sign the evidence.

    Nothing is written, and nothing is signed: a signature that is never valid is verified, which
    shows whether the key exists and can sign.
    """
    audit = settings.audit
    if audit is None:
        return
    if audit.file:
        yield _check_audit_file(audit.file, holds=audit.hold)
    rules = signing_rules(settings.vault)
    if not rules or audit.transit is None:
        return
    try:
        granted = vault.capabilities([rule.path for rule in rules])
    except VaultError as error:
        yield Finding(Level.WARNING, "audit.transit", str(error), error.exit_code, cause=NO_VAULT)
        return
    if missing := [rule for rule in rules if not rule.is_granted_by(granted[rule.path])]:
        yield from _findings_for_missing_rules("audit.transit", missing)
        return
    try:
        vault.transit.is_valid(audit.transit, "", _NEVER_VALID)
    except VaultError as error:
        message = str(error)
        if isinstance(error, VaultRefused):
            message += "; docs/how-to/what-an-auditor-asks.md shows how to make the key"
        yield Finding(Level.ERROR, "audit.transit", message, error.exit_code)
        return
    yield Finding(Level.OK, "audit.transit", f"Vault can sign with {rules[0].path}")


def _findings_for_missing_rules(where: str, rules: Iterable[Rule]) -> Iterator[Finding]:
    for rule in rules:
        message = f"the bridge's token may not use {rule.path}" + missing_rules_suffix(rule)
        yield Finding(Level.ERROR, where, message, Exit.HELD)


_NEVER_VALID = "vault:v1:MAYCAQECAQE="
"""A signature that is well-formed for every key type: an ASN.1 sequence of 1 and 1."""


MIN_FREE_BYTES = 1 << 20
"""Free bytes below which the disk counts as full; a record takes about one KiB."""


def _check_audit_file(name: str, *, holds: bool) -> Finding:
    file = Path(name)
    path = file if file.exists() else file.parent
    if not path.exists():
        message = f"the folder {file.parent} does not exist: create it, owned by the bridge's user"
    elif not os.access(path, os.W_OK):
        message = f"this account may not write {path}; the bridge's user has to"
    elif shortage := _describe_disk_shortage(path):
        consequence = "nothing is begun" if holds else "records wait in memory"
        message = (
            f"{shortage} on the disk of {path}: free some;"
            f" once a record does not fit, {consequence}"
        )
        return Finding(Level.ERROR, "audit.file", message, Exit.HELD)
    else:
        return Finding(Level.OK, "audit.file", f"{path} can be written")
    return Finding(Level.WARNING, "audit.file", message)


def _describe_disk_shortage(path: Path) -> str:
    """Describe a shortage of disk space or inodes at a path; empty if there is enough."""
    disk = os.statvfs(path)
    free = disk.f_bavail * disk.f_frsize
    if free < MIN_FREE_BYTES:
        return f"{free >> 10} KiB are free" if free else "nothing is free"
    return "no file can be made" if path.is_dir() and disk.f_files and not disk.f_favail else ""


def check_http(settings: HttpSettings) -> Iterator[Finding]:
    """Report whether the bridge can answer over HTTP as it is configured."""
    try:
        if settings.cert_file:
            server_context(settings.cert_file, settings.key_file)
        if settings.token_file:
            Token(settings.token_file)
    except UnusableHttpServerFile as error:
        message = f"{error}; until then nothing is answered, and rotations go on"
        yield Finding(Level.ERROR, "http", message, Exit.HELD)
        return
    scope = "for this machine alone" if settings.local else "for other machines too"
    encryption = "with TLS" if settings.cert_file else "in clear text"
    authentication = "a token is needed" if settings.token_file else "no token is needed"
    yield Finding(Level.OK, "http", f"answers {scope}, {encryption}; {authentication}")


def check_notification_urls(receivers: Iterable[Receiver]) -> Iterator[Finding]:
    """Report whether the URL of each ``notify`` entry is readable, valid and allowed."""
    for index, receiver in enumerate(receivers):
        where = f"notify[{index}]"
        try:
            warnings = url_warnings(receiver)
        except NotDelivered as error:
            yield Finding(Level.ERROR, where, str(error), Exit.USAGE)
            continue
        for warning in warnings:
            yield Finding(Level.WARNING, where, f"{receiver.url_file}: {warning}")
        if not warnings:
            message = f"the URL in {receiver.url_file} is understood and allowed"
            yield Finding(Level.OK, where, f"{message}; `vault-bridge notify --test` sends")


_STATUS_KEY = "vault.status"


def check_status_can_be_written_to_vault(
    vault: Vault, desired: Desired, settings: VaultSettings
) -> Iterator[Finding]:
    """Report missing capabilities for the status, and a mount that is not KV v2."""
    status, rules = settings.status, status_writer_rules(desired, settings)
    if status is None:
        return
    folder = f"{status.mount}/{status.prefix}/{desired.instance}/"
    try:
        granted = {p: set(c) for p, c in vault.capabilities([r.path for r in rules]).items()}
        mounted = mount_and_engine_type_of(vault.session, folder)
    except VaultError as error:
        yield Finding(Level.WARNING, _STATUS_KEY, f"not checked: {error.message}", cause=NO_VAULT)
        return
    missing = [
        rule
        for rule in rules
        if "root" not in granted[rule.path] and not granted[rule.path] >= set(rule.capabilities)
    ]
    if missing:
        yield from _findings_for_missing_rules(_STATUS_KEY, missing)
    elif mounted != (status.mount, "kv2"):
        message = f"no KV v2 engine is mounted at {status.mount}/: correct `{_STATUS_KEY}.mount`"
        yield Finding(Level.ERROR, _STATUS_KEY, message, Exit.HELD)
    else:
        yield Finding(Level.OK, _STATUS_KEY, f"the bridge may write its status to {folder}")


_REQUESTS_KEY = "vault.requests"
_WRITING = frozenset(("create", "update", "patch", "root"))


def check_access_to_requests_in_vault(
    vault: Vault, instance: str, settings: VaultSettings
) -> Iterator[Finding]:
    """Report missing and excess capabilities for the requests, and a mount that is not KV v2."""
    if settings.requests is None:
        return
    path = KvPath(settings.namespace, settings.requests.mount, settings.requests.path(instance))
    _, data_rule = rules = request_reader_rules(instance, settings)
    try:
        granted = vault.capabilities([rule.path for rule in rules])
    except VaultError as error:
        yield Finding(Level.WARNING, _REQUESTS_KEY, f"not checked: {error.message}", cause=NO_VAULT)
        return
    if missing := [rule for rule in rules if not rule.is_granted_by(granted[rule.path])]:
        yield from _findings_for_missing_rules(_REQUESTS_KEY, missing)
        return
    try:
        read_kv_version_metadata(vault, path)
    except VaultError as error:
        code = Exit.HELD if isinstance(error, VaultRefused) else error.exit_code
        yield Finding(Level.ERROR, _REQUESTS_KEY, str(error), code)
        return
    message = f"{path} is read every {PERIOD:g}s; `vault-bridge policy --requester` is for writers"
    yield Finding(Level.OK, _REQUESTS_KEY, message)
    if _WRITING.intersection(granted[data_rule.path]):
        message = f"the bridge's own token may write requests: leave it `read` on {data_rule.path}"
        yield Finding(Level.WARNING, _REQUESTS_KEY, message)
    if settings.status is None:
        message = "requesters without access to Docker see no answer: set `vault.status` too"
        yield Finding(Level.WARNING, _REQUESTS_KEY, message)
