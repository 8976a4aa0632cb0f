"""The scalar types of the configuration: durations, file modes, targets, names, paths, addresses.

Each is a pydantic type that parses user input. A validation error shows the expected form and never
quotes the input.
"""

import re
from functools import partial
from posixpath import normpath
from typing import Annotated, Any, Self

from pydantic import AfterValidator, BeforeValidator, Field, WithJsonSchema

from bridge.keys.durations import duration
from bridge.keys.locations import (
    HTTP,
    http_address,
    proxy_url,
    server_name,
    split_url,
    vault_address,
    vault_path,
)
from bridge.model.configuration.settings import SshAddress, listen_address
from bridge.model.swarm.file_fields import read_mode, read_owner, read_target
from bridge.model.versions.names import MAX_INSTANCE, NAME_RULE, is_valid_name


class IntWithYamlText(int):
    """An integer with its source text, needed because YAML parses ``0400`` as 256."""

    text: str

    def __new__(cls, value: int, text: str) -> Self:
        """Create the integer and attach its source text."""
        number = super().__new__(cls, value)
        number.text = text
        return number


_SOCKET = re.compile(r"(?:unix:)?(/(?!/).+)", re.IGNORECASE)


AUTO = "auto"
NEVER = "never"


def _matching(pattern: str, rule: str) -> AfterValidator:
    """Return a validator for a text that must match a pattern; ``rule`` is its error."""

    def validate(value: str) -> str:
        if not re.fullmatch(pattern, value, re.ASCII):
            raise ValueError(rule)
        return value

    return AfterValidator(validate)


def _parse_node_folder(value: str) -> str:
    folder = normpath("/" + value.lstrip("/"))
    if not value.startswith("/") or folder == "/" or "*" in value:
        raise ValueError("the absolute path of a folder on the nodes is needed, as in /mnt/nfs")
    return folder


def _parse_duration_or_word(word: str, shortest: str, value: object) -> float | str:
    if isinstance(value, str) and value.strip() == word:
        return word
    try:
        return _at_least(shortest, duration(value))
    except ValueError as error:
        raise ValueError(f"{error}; or `{word}`") from None


def _unquote_int(value: object) -> object:
    """Convert a quoted integer to an int, and return any other value unchanged."""
    text = value.strip() if isinstance(value, str) else ""
    return int(text) if text.isascii() and text.isdigit() else value


def _at_least(shortest: str, seconds: float) -> float:
    if seconds < duration(shortest):
        raise ValueError(f"{shortest} at least")
    return seconds


def _parse_file_mode(value: object) -> int:
    text = value.text if isinstance(value, IntWithYamlText) else value
    return read_mode(text if isinstance(text, str) else "")


def _parse_uid_or_gid(value: object) -> str:
    return read_owner(value if isinstance(value, str) else "")


def _validate_secret_or_file_name(value: str) -> str:
    if not is_valid_name(value):
        raise ValueError(f"{NAME_RULE}: Docker allows 64, and the version's number needs the rest")
    return value


def _validate_instance_name(value: str) -> str:
    if len(value) > MAX_INSTANCE or not is_valid_name(value):
        raise ValueError(
            f"a name has at most {MAX_INSTANCE} letters, digits, `_`, `-` and `.`, and begins and"
            " ends with a letter or digit"
        )
    return value


def _parse_vault_folder(value: str) -> str:
    """Validate a folder path. ``/`` means the whole mount and becomes the empty path."""
    return "" if value.strip() == "/" else vault_path(value)


def _parse_auth_mount(value: str) -> str:
    """Accept both ``approle/``, as ``vault auth list`` shows it, and ``auth/approle``."""
    return vault_path(vault_path(value).removeprefix("auth/"))


def _parse_role_name(value: str) -> str:
    role = value.strip()
    if not role or "/" in role:
        raise ValueError("the role's name alone is needed, without its API path")
    return role


def _validate_probe_url(value: str) -> str:
    split_url(value, "https://shop.example.net/healthz", HTTP, "since no credential is sent")
    return value


def docker_host(value: str) -> str:
    """Normalise an engine address to the form that Docker's clients accept.

    Raises:
        ValueError: The address is invalid.
    """
    text = value.strip()
    socket = _SOCKET.fullmatch(text)
    scheme, _, rest = f"unix://{socket[1]}".partition("://") if socket else text.partition("://")
    scheme = scheme.lower()
    rest = rest if scheme == "unix" else rest.rstrip("/")
    if scheme not in {"unix", "tcp", "ssh"} or not rest:
        raise ValueError("a host is needed as in unix:///var/run/docker.sock, tcp:// or ssh://")
    if scheme == "ssh":
        SshAddress.read(f"ssh://{rest}")
    return f"{scheme}://{rest}"


def _parse_listen_address(value: object) -> str:
    if not isinstance(value, str):
        raise ValueError('an address in quotes is needed, as in ":9180"')  # noqa: TRY004 - for users
    listen_address(value)
    return value.strip()


def _parse_percentage(value: object) -> float:
    if isinstance(value, str) and (match := re.fullmatch(r"\s*(\d{1,2})\s*%\s*", value)):
        return int(match[1]) / 100
    raise ValueError("a percentage of the lease's lifetime is needed, as in 33%")


def _parse_service_count_or_percentage(value: object) -> int | float:
    """Return a number of services as an int, or a percentage of them as a fraction."""
    if isinstance(value, str) and (match := re.fullmatch(r"\s*(\d{1,3})\s*%\s*", value)):
        fraction = int(match[1]) / 100
        if 0 < fraction <= 1:
            return fraction
    number = _unquote_int(value)
    if isinstance(number, int) and not isinstance(number, bool) and number >= 1:
        return int(number)
    raise ValueError(
        "a whole number of at least 1 is needed, or a percentage of the services, as in 25%"
    )


def _parse_url_scheme(value: str) -> str:
    scheme = value.strip().removesuffix("://").lower()
    if not re.fullmatch(r"[a-z0-9][a-z0-9.+-]*", scheme):
        raise ValueError("a scheme is needed, as in slack or mailtos")
    return scheme


def _string_schema_with_pattern(pattern: str, **keywords: Any) -> WithJsonSchema:
    return WithJsonSchema({"type": "string", "pattern": pattern, **keywords})


Duration = Annotated[
    float,
    BeforeValidator(duration),
    _string_schema_with_pattern(r"^ *([0-9]+(\.[0-9]+)? *(ms|s|m|h|d) *)+$"),
]
Interval = Annotated[Duration, AfterValidator(partial(_at_least, "100ms"))]
PollInterval = Annotated[
    float | str,
    BeforeValidator(partial(_parse_duration_or_word, AUTO, "100ms")),
    _string_schema_with_pattern(
        rf"^ *({AUTO}|([0-9]+(\.[0-9]+)? *(ms|s|m|h|d) *)+) *$", examples=["10s"]
    ),
]
MaxAge = Annotated[
    float | str,
    BeforeValidator(partial(_parse_duration_or_word, NEVER, "1s")),
    _string_schema_with_pattern(
        rf"^ *({NEVER}|([0-9]+(\.[0-9]+)? *(ms|s|m|h|d) *)+) *$", examples=["90d"]
    ),
]
IntervalOrNever = Annotated[
    float | str,
    BeforeValidator(partial(_parse_duration_or_word, NEVER, "100ms")),
    _string_schema_with_pattern(
        rf"^ *({NEVER}|([0-9]+(\.[0-9]+)? *(ms|s|m|h|d) *)+) *$", examples=["1h"]
    ),
]
Mode = Annotated[
    int,
    BeforeValidator(_parse_file_mode),
    _string_schema_with_pattern(r"^0o?[0-7]{1,4}$", examples=["0400"]),
]
Digits = Annotated[
    str,
    BeforeValidator(_parse_uid_or_gid),
    _string_schema_with_pattern(r"^[0-9]+$", examples=["1000"]),
]
Percent = Annotated[
    float, BeforeValidator(_parse_percentage), _string_schema_with_pattern(r"^ *[0-9]{1,2} *% *$")
]
Count = Annotated[int, Field(ge=1), BeforeValidator(_unquote_int)]
InFlight = Annotated[
    int | float,
    BeforeValidator(_parse_service_count_or_percentage),
    WithJsonSchema(
        {
            "anyOf": [
                {"type": "integer", "minimum": 1},
                {"type": "string", "pattern": "^ *[0-9]{1,3} *% *$"},
            ],
            "examples": [1, "25%"],
        }
    ),
]
FileTarget = Annotated[str, AfterValidator(read_target)]
"""A secret's file name in the container; unrelated to ``decide.versions.target.SecretTarget``."""
Name = Annotated[str, AfterValidator(_validate_secret_or_file_name)]
Instance = Annotated[str, AfterValidator(_validate_instance_name)]
ServiceName = Annotated[
    str,
    _matching(r"[a-zA-Z0-9]([\w.-]*[a-zA-Z0-9])?", "this cannot be the name of a Swarm service"),
]
ServicePattern = Annotated[
    str, _matching(r"[\w.*?\[\]!-]+", "the name of a service is needed, or a pattern as in shop_*")
]
NodeFolder = Annotated[str, AfterValidator(_parse_node_folder)]
VaultPath = Annotated[str, AfterValidator(vault_path)]
VaultFolder = Annotated[str, AfterValidator(_parse_vault_folder)]
AuthMount = Annotated[str, AfterValidator(_parse_auth_mount)]
Scheme = Annotated[str, AfterValidator(_parse_url_scheme)]
Role = Annotated[str, Field(min_length=1), AfterValidator(_parse_role_name)]
Policy = Annotated[
    str,
    _matching(
        r"\w(?:[\w.-]*\w)?",
        "a name has letters, digits, `_`, `-` and `.`, and begins and ends with a letter or digit",
    ),
    AfterValidator(str.lower),  # as Vault stores it
]
Address = Annotated[str, AfterValidator(http_address)]
VaultAddress = Annotated[str, AfterValidator(vault_address)]
ProxyUrl = Annotated[str, AfterValidator(proxy_url)]
ServerName = Annotated[str, AfterValidator(server_name)]
ProbeUrl = Annotated[str, AfterValidator(_validate_probe_url)]
Listen = Annotated[str, BeforeValidator(_parse_listen_address)]
DockerHost = Annotated[str, AfterValidator(docker_host)]
