"""Guesses which environment variables hold credentials, and finds the passwords inside them."""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import unquote

from bridge.model.swarm.service import STACK_LABEL
from bridge.model.swarm.variables import variables_of

_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
_CREDENTIAL_WORD = re.compile(
    r"\w*(password|passwd|passphrase|secret|token)|(api|access|secret|private|master|license)?keys?"
    r"|(db|my|root|admin|require)?(pass|pwd|pw)|salt|pepper|credentials?|secrets|tokens|passwords"
)
_QUALIFIER = re.compile(r"base|hash|b|value|data|json|pem|hex|current|previous|old|new|prod|test")
"""Words that may follow the credential's own, as in SECRET_KEY_BASE; not so TOKEN_TTL."""

_PUBLIC_WORDS = frozenset(("public", "publishable", "pub", "site"))
_SETTING = re.compile(
    r"(?i:true|false|yes|no|on|off|none|null)|\d{1,3}|\.?/[\w./-]*|\w+://[^@]*|.*\.(pem|key|json)"
)
_TOKEN = re.compile(r"(?!/)[^\s:]{12,}")
_DIGIT_IN_WORD = re.compile(r"[a-z]\d+[a-z]{2}|\d[a-z]+\d", re.IGNORECASE)
_COMMON_WORD = re.compile(r"(?s).{0,7}|[a-z]{8,11}")

_LABEL = r"(?i:(?<!by)pass|password|passwd|pwd|secret|token|key|sig)"
_URL_PASSWORD = re.compile(r"://[^:/@\s]*:(?!\d+/)(\S+?)@(?![^/\s,]*@)")
_OTHER_PASSWORD = re.compile(
    r"^[^:/@\s]+:(\S+)@(?:tcp|unix)\("  # Go's MySQL driver
    r"|://([\w-]{20,})@"  # a token in place of the user, as in Sentry's DSN
    rf"""|{_LABEL}(?:=|["']\s*:\s*)(?:"([^"]+)"|'([^']+)')"""
    rf"""|(?:{_LABEL}=|--[\w-]{{0,40}}{_LABEL} +(?!-)|Bearer )["']?"""
    r"""([^\s;&"']\S*?)(?=[\s;]|["'](?!\w)|[,&][\w.-]+=|$)"""
)


@dataclass(frozen=True, slots=True)
class Password:
    """A credential inside a longer value, such as a URL.

    Attributes:
        written: As it stands in the longer value.
        value: Without the percent-encoding of a URL.
    """

    written: str = field(repr=False)
    value: str = field(repr=False)
    start: int


@dataclass(frozen=True, slots=True)
class Variable:
    """An environment variable of a service.

    Attributes:
        value: In a stack file, a variable of the shell without a value stays in it as ``${NAME}``.
    """

    service: str
    name: str
    value: str = field(repr=False)
    stack: str | None = None

    @property
    def passwords(self) -> list[Password]:
        """The credentials inside the value."""
        return list(_passwords_in(self.value))

    @property
    def texts(self) -> set[str]:
        """The value and its passwords, in each spelling."""
        return {
            self.value,
            *(text for each in self.passwords for text in (each.value, each.written)),
        }

    @property
    def seems_credential(self) -> bool:
        """Whether it is named like a credential, or has a password inside."""
        return bool(self.passwords) or (
            _is_credential_name(self.name) and not is_setting(self.value)
        )

    @property
    def seems_generated(self) -> bool:
        """Whether it is a long token with digits amid letters, unlike `eu-central-1`."""
        return bool(_TOKEN.fullmatch(self.value) and _DIGIT_IN_WORD.search(self.value))

    @property
    def possible_secrets(self) -> list[str]:
        """The value and its passwords, if an equal secret would be no coincidence.

        `POSTGRES_USER=postgres` is no copy of the password `postgres`.
        """
        if not self.value or not (self.seems_credential or _TOKEN.fullmatch(self.value)):
            return []
        return sorted(self.texts)

    def secrets_among(self, known: Collection[str]) -> set[str]:
        """Return those of some known credentials that it has, wherever they stand in its value."""
        spellings = f"{self.value}\0{unquote(self.value)}"
        inside = {value for value in known if value in spellings and is_distinctive(value)}
        return inside.union(value for value in self.possible_secrets if value in known)


def is_setting(value: str) -> bool:
    """Return whether a value is a switch, a small number, a path or an address."""
    return _SETTING.fullmatch(value) is not None


def is_distinctive(credential: str) -> bool:
    """Return whether a text that contains a credential does not do so by chance.

    A password such as `postgres` or `wordpress` is the name of a host, a user or a program too.
    """
    return not _COMMON_WORD.fullmatch(credential)


def variables_in_spec(spec: Mapping[str, Any]) -> list[Variable]:
    """Return the variables in a service's spec."""
    stack = (spec.get("Labels") or {}).get(STACK_LABEL)
    variables = variables_of(spec["TaskTemplate"].get("ContainerSpec") or {})
    return [Variable(spec["Name"], name, value, stack) for name, value in variables.items()]


def _is_credential_name(name: str) -> bool:
    words = [word.lower() for word in _WORD.findall(name)]
    while words and _QUALIFIER.fullmatch(words[-1]):
        words.pop()
    if not words or not _PUBLIC_WORDS.isdisjoint(words):
        return False
    return bool(_CREDENTIAL_WORD.fullmatch(words[-1]))


def _passwords_in(value: str) -> Iterator[Password]:
    for match in (*_URL_PASSWORD.finditer(value), *_OTHER_PASSWORD.finditer(value)):
        group = match.lastindex or 0
        written, start = match[group], match.start(group)
        yield Password(written, unquote(written) if "://" in value[:start] else written, start)
