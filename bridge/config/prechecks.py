"""The key ``precheck`` of a secret or a tree."""

import math
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any, Literal
from urllib.parse import unquote, urlsplit

from pydantic import AfterValidator, BeforeValidator, Field

from bridge.keys.base import KeyErrors, ModelWithRules, Text, default_of
from bridge.keys.locations import resolve_path_in_folder, split_url, url_error
from bridge.keys.values import NEVER, Interval, IntervalOrNever
from bridge.model.configuration.probe import Engine, Precheck, Tls
lazy from bridge.model.content.template import fields_read_by_template, template_error

_SCHEMES = {
    "postgresql": (Engine.POSTGRESQL, 5432),
    "postgres": (Engine.POSTGRESQL, 5432),
    "mysql": (Engine.MYSQL, 3306),
    "mariadb": (Engine.MYSQL, 3306),
    "redis": (Engine.REDIS, 6379),
    "rediss": (Engine.REDIS, 6379),
    "https": (Engine.HTTP, 443),
    "http": (Engine.HTTP, 80),
}
"""The type of server and the default port for each scheme."""

_SQL = tuple(
    s for s, (engine, _) in _SCHEMES.items() if engine in (Engine.POSTGRESQL, Engine.MYSQL)
)
_DATABASES = (*_SQL, "redis", "rediss")

_SSLMODE_OPTIONS = {f"sslmode={mode}": mode for mode in Tls}
"""The only queries that the URL of a database may have."""

_HEADER_NAME = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)

_SCHEMES_BY_KEY = {
    "sslmode": _SQL,
    "ca_file": (*_SQL, "rediss", "https"),
    "user_field": _DATABASES,
    "password_field": _DATABASES,
    "headers": ("https", "http"),
}
"""The keys that only some servers take."""


def _scheme_and_user(section: Mapping[str, Any]) -> tuple[str, str]:
    """Return these parts of a section's URL; both are empty if it has a password or is invalid."""
    with suppress(ValueError):
        parts = urlsplit(str(section.get("url")))
        if parts.password is None:
            return parts.scheme, parts.username or ""
    return "", ""


def _validate_url(value: str) -> str:
    scheme, user = _scheme_and_user({"url": value})
    example = "postgresql://db.example.net:5432/shop"
    if "{{" in value:
        raise url_error(example, "no field may be part of it, since servers log URLs")
    if scheme not in _DATABASES:
        split_url(value, example, tuple(_SCHEMES), "since the credential comes from Vault")
        return value
    parts = urlsplit(value)
    server = parts._replace(netloc=parts.netloc.rpartition("@")[2]) if user else parts
    split_url(server.geturl(), example, _DATABASES, "or name one")
    modes = _SSLMODE_OPTIONS if scheme in _SQL else ()
    if parts.fragment or parts.query not in ("", *modes):
        but = f", except for one `sslmode` of {', '.join(Tls)}" if modes else ""
        raise url_error(example, f"leave out the options{but}")
    if "," in server.netloc:
        raise url_error(example, "name one host, the primary")
    if scheme not in _SQL and not (parts.path.strip("/") or "0").isdecimal():
        raise url_error("redis://cache:6379/0", "a database of Redis has a number")
    return value


def _validate_header(template: str) -> str:
    if error := template_error(template):
        raise ValueError(error)
    if fields_read_by_template(template) is None:
        raise ValueError("name each field, as in `Bearer {{ key }}`")
    return template


def _fields_read_by(headers: Mapping[str, str]) -> tuple[str, ...]:
    named = (fields_read_by_template(template) or () for template in headers.values())
    return tuple(sorted(set().union(*named)))


def _validate_headers(headers: dict[str, str]) -> dict[str, str]:
    if not all(map(_HEADER_NAME.fullmatch, headers)):
        raise ValueError("the name of a header has no space or colon, as in `X-Api-Key`")
    if not _fields_read_by(headers):
        raise ValueError("a header must have a field to test, as in `Bearer {{ key }}`")
    return headers


class Login(ModelWithRules):
    """A server that must accept each new value before a service gets it."""

    url: Annotated[str, AfterValidator(_validate_url)]
    """`postgresql://USER@HOST:PORT/DATABASE`, or the same with `mysql` (also for MariaDB), `redis`
    or `rediss`. Leave out the user if Vault has it. For `kv`, it may also be the URL of an API.
    """
    user_field: Text | None = None
    """For `kv`: the field with the user, if the URL has none. Default: `username`, and for Redis
    its default user.
    """
    password_field: Text | None = None
    """For `kv`: the field with the password. Default: the secret's `field`, or else `password`."""
    headers: (
        Annotated[
            dict[Text, Annotated[Text, AfterValidator(_validate_header)]],
            AfterValidator(_validate_headers),
        ]
        | None
    ) = None
    """For an API: the headers of the GET request. Each is a template, as in
    `{Authorization: "Bearer {{ key }}"}`.
    """
    sslmode: Literal["disable", "prefer", "require", "verify-ca", "verify-full"] | None = None
    """For PostgreSQL and MySQL: TLS mode of the connection, as in libpq. The URL may have it
    instead, as `?sslmode=require`. Default: `verify-full` with a `ca_file`, else `prefer`. Only
    `disable` allows a password in clear text.
    """
    ca_file: Text | None = None
    """PEM file of a private CA."""
    interval: Interval = default_of(Precheck, "every")
    """For `database` and `static`: how often each valid credential is tested again. One that the
    database refuses is replaced.
    """
    every: IntervalOrNever = 300.0
    """For `kv`: how often the value in use is tried again. `never` ends all tries that no write or
    person has asked for.
    """

    @classmethod
    def key_errors(cls, given: Mapping[str, Any]) -> KeyErrors:
        """Yield an error for each key that does not fit the URL."""
        scheme, user = _scheme_and_user(given)
        if scheme not in _SCHEMES:
            return
        for key, schemes in _SCHEMES_BY_KEY.items():
            if key in given and scheme not in schemes:
                yield (key,), f"it is not for {scheme}://: leave this out"
        if user and "user_field" in given:
            yield ("user_field",), "the URL has a user already: keep one of the two"
        if scheme not in _DATABASES and not given.get("headers"):
            yield (), 'an API needs `headers`, as in `{Authorization: "Bearer {{ key }}"}`'
        if scheme in _SQL:
            yield from _tls_errors(given)


def _sslmode_in(url: str) -> Tls | None:
    return _SSLMODE_OPTIONS.get(urlsplit(url).query)


def _tls_errors(section: Mapping[str, Any]) -> KeyErrors:
    """Yield the errors of settings that would seem to verify a server, but would not."""
    in_url, mode = _sslmode_in(str(section["url"])), section.get("sslmode")
    if in_url and mode not in (None, in_url):
        yield ("sslmode",), "the URL has another `sslmode`: keep one of the two"
    mode = mode or in_url
    if mode == Tls.VERIFY_CA and not section.get("ca_file"):
        yield (), "`verify-ca` needs a `ca_file`, since anybody gets a certificate of a public CA"
    if mode in (Tls.DISABLE, Tls.PREFER) and section.get("ca_file"):
        yield ("ca_file",), f"`{mode}` verifies no certificate: leave out `sslmode`, or this key"


def _as_sections(value: object) -> list[Any]:
    listed = value if isinstance(value, list) else [value]
    return [{"url": each} if isinstance(each, str) else each for each in listed]


Prechecks = Annotated[
    list[Login],
    BeforeValidator(_as_sections, json_schema_input_type=str | Login | list[str | Login]),
    Field(min_length=1),
]
"""A section, just its URL, or a list of those."""


def precheck_key_errors(written: object, *, is_issued: bool) -> KeyErrors:
    """Yield the errors of a ``precheck`` that is meant for another kind of source."""
    sections = [each for each in _as_sections(written) if isinstance(each, dict)]
    if not is_issued:
        if any("interval" in section for section in sections):
            yield ("precheck",), "`interval` is for `database` and `static`: write `every`"
        return
    if any("every" in section for section in sections):
        yield ("precheck",), "`every` is for `kv`: write `interval`"
    if len(sections) > 1:
        yield ("precheck",), "a credential that Vault issues has one database: name only that"
    for section in sections[:1]:
        scheme, user = _scheme_and_user(section)
        if scheme in _SCHEMES_BY_KEY["headers"]:
            yield ("precheck",), "an API is for `kv`: name the database"
        elif user or section.keys() & {"user_field", "password_field"}:
            yield ("precheck",), "Vault makes the user and the password: name neither"


def prechecks_of(
    logins: Sequence[Login] | None, folder: Path, *, field: str | None, is_issued: bool = False
) -> tuple[Precheck, ...]:
    """Convert ``precheck``; a relative path is resolved against ``folder``.

    Args:
        field: The secret's only field, if it has just one.
    """
    return tuple(_precheck_of(login, folder, field, is_issued=is_issued) for login in logins or ())


def _tls_of(login: Login) -> Tls:
    scheme = urlsplit(login.url).scheme
    if login.sslmode:
        return Tls(login.sslmode)
    if scheme in _SQL and (in_url := _sslmode_in(login.url)):
        return in_url
    return Tls.VERIFY_FULL if login.ca_file or scheme == "rediss" else Tls.PREFER


def _precheck_of(login: Login, folder: Path, field: str | None, *, is_issued: bool) -> Precheck:
    parts = urlsplit(login.url)
    engine, port = _SCHEMES[parts.scheme]
    every = login.interval if is_issued else login.every
    server = Precheck(
        engine=engine,
        host=parts.hostname or "",
        port=parts.port or port,
        tls=_tls_of(login),
        ca_file=resolve_path_in_folder(folder, login.ca_file),
        every=math.inf if every == NEVER else float(every),
    )
    if login.headers:
        return replace(
            server,
            user_field="",
            password_field="",
            url=login.url,
            headers=tuple(login.headers.items()),
            header_fields=_fields_read_by(login.headers),
        )
    needs_user = not parts.username and (is_issued or engine != Engine.REDIS)
    return replace(
        server,
        database=unquote(parts.path.strip("/")),
        user=unquote(parts.username or ""),
        user_field=login.user_field or (server.user_field if needs_user else ""),
        password_field=login.password_field or field or server.password_field,
    )
