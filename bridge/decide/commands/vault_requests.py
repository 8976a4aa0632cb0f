"""Find, parse and check the requests that operators write to the request path in Vault.

Each version of that KV path is one request, such as `command=pause secret=db`.

Somebody may write a secret value there by mistake, above all into the field ``secret``. So no
message quotes what was written; it names only commands, fields and secrets that exist.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from bridge.errors import BridgeError
from bridge.model.stored.history import VersionHistory
from bridge.model.stored.requests import RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.stored.vault_requests import RequestLog
from bridge.model.swarm.view import SwarmView
from bridge.model.text.suggestions import closest_name
from bridge.model.text.times import parse_nanoseconds, parse_seconds
from bridge.model.versions.documents import KvDocument

VAULT_OPERATOR_PREFIX = "vault:"
"""The start of an operator's name if the request came through Vault."""

_COMMON_FIELDS = ("command", "secret", "reason")
FIELDS_BY_COMMAND = {
    "approve": (*_COMMON_FIELDS, "version", "all_waves", "outside_windows"),
    "pause": _COMMON_FIELDS,
    "resume": _COMMON_FIELDS,
    "retry": _COMMON_FIELDS,
}
"""The commands, each with its fields."""

_LONGEST_NAME = 200
_LEAKED_VALUE_ADVICE = (
    "If you wrote a secret value there, destroy that version and rotate the value"
)


class BadRequest(BridgeError):
    """An operator's request in Vault is invalid, out of date, or cannot be carried out as meant."""


@dataclass(frozen=True, kw_only=True, slots=True)
class VaultRequest:
    """An operator's request, parsed from one version of the request path in Vault.

    Attributes:
        secret: The name of the secret; empty for all secrets.
        other_secrets: For ``retry``: further secrets, which are retried in the same service update.
        version: For ``approve``: the only version that the request may approve.
    """

    command: str
    secret: str = ""
    reason: str = ""
    version: int | None = None
    all_waves: bool = False
    outside_windows: bool = False
    other_secrets: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """The request as text for messages, such as `retry db,tls`."""
        return f"{self.command} {','.join((self.secret, *self.other_secrets))}".rstrip()


def unanswered_request_numbers(log: RequestLog, document: KvDocument) -> list[int]:
    """Return the KV version numbers of the requests that are not answered yet, oldest first.

    Operators write each request as a new version of one KV path in Vault.

    Args:
        log: The bridge's record of the requests that it has answered.
        document: The metadata of that path.
    """
    numbers = sorted(document.versions)
    if log.answers:
        last = log.answers[-1]
        anchor = document.versions.get(last.version)
        if anchor and anchor.created == last.created:
            # Numbers are exact, even if Vault's clock has gone back since.
            return [number for number in numbers if number > last.version]
    # A restore, or the deletion of the path, makes Vault use numbers again.
    after = parse_nanoseconds(log.after)
    return [
        number for number in numbers if parse_nanoseconds(document.versions[number].created) > after
    ]


def request_numbers_dropped_by_vault(log: RequestLog, document: KvDocument) -> range:
    """Return the KV version numbers of the requests that Vault dropped before they were read.

    Each request is a version of one KV path, and Vault keeps only ``max_versions`` of those.
    """
    numbers = unanswered_request_numbers(log, document)
    if not numbers or numbers[0] != min(document.versions):
        return range(0)
    if log.answers and log.path_created == document.path_created:
        return range(log.answers[-1].version + 1, numbers[0])
    return range(1, numbers[0])


def parse_request(fields: Mapping[str, object], secrets: Collection[str]) -> VaultRequest:
    """Parse the fields of a request written to Vault, such as `command=pause secret=db`.

    Args:
        secrets: The secret names that a request may use.

    Raises:
        BadRequest: The command, a field or a secret's name is invalid.
    """
    command = fields.get("command")
    if not isinstance(command, str) or command not in FIELDS_BY_COMMAND:
        raise BadRequest(
            "`command` must be one of "
            f"{', '.join(FIELDS_BY_COMMAND)}{_typo_suggestion(command, FIELDS_BY_COMMAND)}"
        )
    allowed_fields = FIELDS_BY_COMMAND[command]
    if unknown := sorted(fields.keys() - set(allowed_fields)):
        message = f"`{command}` has only the fields {', '.join(allowed_fields)}"
        raise BadRequest(
            f"{message}{_typo_suggestion(unknown[0], allowed_fields)}. {_LEAKED_VALUE_ADVICE}"
        )
    reason = fields.get("reason", "")
    if not isinstance(reason, str):
        raise BadRequest("`reason` must be text")
    first, *more = _parse_secret_names(fields, secrets)
    request = VaultRequest(
        command=command,
        secret=first,
        other_secrets=tuple(more),
        reason=reason,
        version=_parse_version(fields),
        all_waves=_parse_flag(fields, "all_waves"),
        outside_windows=_parse_flag(fields, "outside_windows"),
    )
    if not request.secret and (command == "retry" or request.version or request.outside_windows):
        raise BadRequest("this request is for one secret", hint="add `secret=NAME`")
    return request


def _parse_secret_names(fields: Mapping[str, object], secrets: Collection[str]) -> list[str]:
    if "secret" not in fields:
        return [""]
    written = fields["secret"]
    if fields["command"] != "retry" or not isinstance(written, str):
        return [_parse_secret_name(written, secrets)]
    names = dict.fromkeys(re.split(r" *, *| +", written))
    return [_parse_secret_name(name, secrets) for name in names]


def _parse_secret_name(name: object, secrets: Collection[str]) -> str:
    if name == "":  # an unset shell variable must not widen a request to all secrets
        raise BadRequest("`secret` is empty", hint="name one, or leave the field out for all")
    if not isinstance(name, str) or name not in secrets:
        message = f"`secret` must be the name of a secret{_typo_suggestion(name, secrets)}"
        raise BadRequest(f"{message}, as `vault-bridge list` shows it. {_LEAKED_VALUE_ADVICE}")
    return name


def _parse_version(fields: Mapping[str, object]) -> int | None:
    if "version" not in fields:
        return None
    digits = str(fields["version"]).removeprefix("v")
    if not (digits.isascii() and digits.isdigit() and len(digits) < 10 and int(digits)):  # noqa: PLR2004
        raise BadRequest("`version` must be the number of a version")
    return int(digits)


def _parse_flag(fields: Mapping[str, object], key: str) -> bool:
    text = str(fields.get(key, False)).lower()
    if text not in ("true", "false"):
        raise BadRequest(f"`{key}` must be true or false")
    return text == "true"


def _typo_suggestion(written: object, names: Collection[str]) -> str:
    similar = closest_name(written[:_LONGEST_NAME], names) if isinstance(written, str) else ""
    return f" (did you mean {similar}?)" if similar else ""


def require_no_later_command(
    request: VaultRequest, written: str, versions: Sequence[SecretVersion], swarm: SwarmView
) -> None:
    """Raise ``BadRequest`` if a request from Vault would undo a later pause or rollback.

    Say that somebody writes `resume` to Vault while no bridge runs, and an operator then runs
    `pause`. The next bridge must not lift that pause.

    Only pauses and rollbacks from the command line are checked, since requests in Vault are carried
    out in the order in which they were written.

    Args:
        written: Vault's ``created_time`` of the request.
        versions: The mirrored versions of the secrets that the request is for.
    """
    for command, at in _pauses_and_rollbacks_undone_by(request, versions, swarm):
        if parse_seconds(at) > parse_seconds(written):
            raise BadRequest(
                f"an operator's `{command}` of {at} came after this request",
                hint="write it again if it still applies",
            )


def is_paused_since(name: str, written: str, swarm: SwarmView) -> bool:
    """Return whether an operator ran `pause` on the command line after the time ``written``.

    Args:
        name: The secret whose own pause is checked; "" to check the pause of all secrets instead.
    """
    pause = swarm.pauses.get(name)
    if pause is None or pause.by.startswith(VAULT_OPERATOR_PREFIX):
        return False
    return parse_seconds(pause.at) > parse_seconds(written)


def _pauses_and_rollbacks_undone_by(
    request: VaultRequest, versions: Sequence[SecretVersion], swarm: SwarmView
) -> Iterator[tuple[str, str]]:
    """Yield (command, time) for each `pause` or `rollback` that a request from Vault may undo.

    Only commands that an operator ran on the command line count.
    """
    if request.command not in ("resume", "retry"):
        return
    names = {request.secret, *(version.secret for version in versions)}
    for name, pause in swarm.pauses.items():
        lifts = request.command == "resume" and (name in names or not request.secret)
        if lifts and not pause.by.startswith(VAULT_OPERATOR_PREFIX):
            yield "pause", pause.at
    for name, pending in swarm.operator_requests.items():
        if (
            (name in names or not request.secret)
            and pending.do == RequestCommand.ROLLBACK
            and not pending.refused
        ):
            yield "rollback", pending.at
    for version in versions:
        if rollback := VersionHistory(version).operator_rollback:
            yield "rollback", rollback.at
