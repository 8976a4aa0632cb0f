"""Checks that several kinds of sources share: capabilities, lifetimes, and complete logins."""

from collections.abc import Iterable, Iterator, Mapping
from math import ceil

from bridge.errors import ContentRefused, Exit, VaultError, VaultRefused
from bridge.model.configuration.desired import Content, Desired, DesiredSecret
from bridge.model.content.payload import render
from bridge.model.reporting.findings import Finding, Level, missing_rules_suffix
from bridge.model.text.times import duration_text
from bridge.model.vault.policy_rule import Rule
from bridge.model.versions.source import Source
lazy from bridge.servers.vault import Vault

TERMINATE_CONNECTIONS_SQL = (
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{{name}}';"
)


def check_username_and_password(source: Source, desired: Desired) -> Iterator[Finding]:
    """Report secrets that lack the username or the password of a source that rotates both."""
    secrets = desired.secrets_by_source.get(source, ())
    omitted = {
        s.name: field
        for s in secrets
        if (field := _login_field_missing_from_files(s.content.by_file.values()))
    }
    for secret in (secret for secret in secrets if secret.name not in omitted):
        yield from _check_services_get_username_and_password(source, secret)
    if not omitted:
        return
    lacks = " and ".join(f"{name} lacks the {field}" for name, field in omitted.items())
    cause = f"each rotation of {source} changes both username and password"
    if len(secrets) > 1:
        names = " and ".join(secret.name for secret in secrets)
        cause = f"{names} each get a different database user from {source}"
    message = (
        f"{lacks}, but {cause}, so logins fail: put both into one secret, with `files`,"
        " `format: json` or one template"
    )
    yield Finding(Level.ERROR, ", ".join(f"secrets.{name}" for name in omitted), message, Exit.HELD)


def _check_services_get_username_and_password(
    source: Source, secret: DesiredSecret
) -> Iterator[Finding]:
    """Report services whose files of a secret lack the username or the password."""
    contents = secret.content.by_file
    for mapping in secret.services:
        files = {entry.file for entry in mapping.files}
        if files <= contents.keys() and (
            field := _login_field_missing_from_files(contents[file] for file in files)
        ):
            message = (
                f"none of its files has the {field}, but each rotation of {source} changes both"
                " username and password, so logins fail: give it that file too"
            )
            where = f"secrets.{secret.name}.services.{mapping.service}"
            yield Finding(Level.ERROR, where, message, Exit.HELD)


def _login_field_missing_from_files(contents: Iterable[Content]) -> str:
    """Return the login field that affects none of the contents; empty if both are used."""
    files, login = tuple(contents), {"username": "u", "password": "p"}

    def rendered(fields: Mapping[str, str]) -> list[bytes]:
        return [render(fields, content).reveal() for content in files]

    try:
        return next((key for key in login if rendered(login | {key: "x"}) == rendered(login)), "")
    except ContentRefused:
        return ""  # reported with the configuration


def check_capabilities(vault: Vault, where: str, rules: tuple[Rule, ...]) -> Iterator[Finding]:
    """Report each capability that the bridge's token needs and lacks."""
    try:
        granted = vault.capabilities([rule.path for rule in rules])
    except VaultRefused:
        return
    except VaultError as error:
        yield Finding(Level.ERROR, "vault", str(error), Exit.UNREACHABLE)
        return
    for rule in rules:
        if not rule.is_granted_by(granted[rule.path]):
            message = f"the bridge's token may not {rule.why}"
            yield Finding(Level.ERROR, where, message + missing_rules_suffix(rule), Exit.HELD)


_ROUND_TO_MINUTES_ABOVE = 120.0
"""Seconds from which durations are written in whole minutes."""

MIN_OUTAGE_TOLERANCE = 900.0
"""Seconds of an outage of Vault or the bridge that a credential must survive."""


def rounded_up_duration(seconds: float) -> str:
    """Format a duration in the configuration's notation, rounded up."""
    return duration_text(
        float(ceil(seconds / 60) * 60 if seconds > _ROUND_TO_MINUTES_ABOVE else ceil(seconds))
    )
