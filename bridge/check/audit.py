"""Whether evidence can be written and signed where the bridge runs."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from bridge.errors import Exit, VaultError, VaultRefused
from bridge.model.configuration.settings import Settings
from bridge.model.reporting.findings import Finding, Level, to_grant
from bridge.report.policy.rules import signing_rules
from bridge.servers.vault import Vault


def check_audit(vault: Vault, settings: Settings) -> Iterator[Finding]:
    """Report whether the audit file can be written, and whether Vault would sign the evidence.

    Nothing is written, and nothing is signed: a signature that is never valid is verified, which
    shows whether the key exists and can sign.
    """
    audit = settings.audit
    if audit is None:
        return
    if audit.file:
        yield _file(audit.file, holds=audit.hold)
    rules = signing_rules(settings.vault)
    if not rules or audit.transit is None:
        return
    try:
        granted = vault.capabilities([rule.path for rule in rules])
    except VaultError as error:
        yield Finding(Level.WARNING, "audit.transit", str(error), error.exit_code)
        return
    missing = [rule for rule in rules if not rule.is_granted_by(granted[rule.path])]
    for rule in missing:
        message = f"the bridge's token may not use {rule.path}{to_grant(rule)}"
        yield Finding(Level.ERROR, "audit.transit", message, Exit.HELD)
    if missing:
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


_NEVER_VALID = "vault:v1:MAYCAQECAQE="
"""In the form of a signature of each type of key: an ASN.1 sequence of 1 and 1."""


LITTLE = 1 << 20
"""Bytes of free space that are few: a record has about one KiB."""


def _file(name: str, *, holds: bool) -> Finding:
    file = Path(name)
    place = file if file.exists() else file.parent
    if not place.exists():
        words = f"the folder {file.parent} is not there: make it, for the bridge's user"
    elif not os.access(place, os.W_OK):
        words = f"this account may not write {place}; the bridge's user has to"
    elif free := _little_space(place):
        then = "nothing is begun" if holds else "records wait in memory"
        words = f"{free} on the disk of {place}: free some; once a record does not fit, {then}"
        return Finding(Level.ERROR, "audit.file", words, Exit.HELD)
    else:
        return Finding(Level.OK, "audit.file", f"{place} can be written")
    return Finding(Level.WARNING, "audit.file", words)


def _little_space(place: Path) -> str:
    """Return in words how little can still be written there; empty where there is enough."""
    disk = os.statvfs(place)
    free = disk.f_bavail * disk.f_frsize
    if free < LITTLE:
        return f"{free >> 10} KiB are free" if free else "nothing is free"
    return "no file can be made" if place.is_dir() and disk.f_files and not disk.f_favail else ""
