"""Finds the user and the server that go with a password: in its URL, or in variables beside it."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any
from urllib.parse import quote

from bridge.model.swarm.service import STACK_LABEL
from bridge.setup.credential_variables import Variable

Spec = Mapping[str, Any]

# Names are compared in lower case and without separators, so that `PGUSER` goes with `PGPASSWORD`.
_PASSWORD_NAME = re.compile(r"(.*?)(?:user)?(?:password|passwd|pass|pwd)")
_SECRET_NAME = re.compile(r"(.*?)(?:secretaccesskey|accesskeysecret|keysecret|secretkey|secret)")
_USERS = ("user", "username", "login")
_IDS = ("accesskeyid", "accesskey", "keyid", "id")
_ADDRESSES = ("host", "hostname", "server", "addr", "endpoint", "url", "uri", "jdbcurl")
_DATABASES = ("database", "db", "dbname", "name")

_ADDRESS = re.compile(
    r"(?:(?:jdbc:)?(?P<scheme>\w+)[\w+]*://(?:.*@)?|.*@(?P<go>tcp)\()?"
    r"(?P<host>[\w.-]+)(?::(?P<port>\d+))?\)?(?:/(?P<database>[\w.-]*))?(?:\?.*)?"
)
_SETTING = re.compile(r"([a-zA-Z][a-zA-Z ]*)=([\w.-]+)(?=[;& ]|$)")
_SCHEMES = {
    "postgresql": r"postg|pgvector|timescale|pgsql|^pg$|^5432$",
    "mysql": r"mysql|mariadb|percona|^tcp$|^3306$",
    "rediss": r"^rediss$",
    "redis": r"redis|valkey|^6379$",
}
"""For each scheme of a precheck, the schemes, images, ports and names that stand for it."""

_TLS_SETTING = re.compile(r"(?i)(?:ssl|tls)[\w .-]*=([^;& ]*)")
_NO_TLS = re.compile(r"(?i)|0|false|no|none|off|allow|disabled?|prefer(red)?")
_SSLMODES = ("", "require", "verify-full")
"""From the weakest, a precheck's default, to the strongest."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Login:
    """Where a password is used, and as whom. Each part is empty if it is unknown.

    Attributes:
        scheme: That of a precheck, or else that of its URL.
        sslmode: One of ``_SSLMODES``, also for Redis.
        service: The name of the service that ``host`` stands for.
    """

    scheme: str = ""
    host: str = ""
    port: str = ""
    database: str = ""
    sslmode: str = ""
    user: str = field(default="", repr=False)
    service: str = ""

    @property
    def address(self) -> str:
        """Its host and port. Another stack on the bridge's networks may have a `db` too."""
        return ":".join(filter(None, (self.service or self.host, self.port)))

    @property
    def verifies_server(self) -> bool:
        """Whether its precheck sends a password only to a server with a valid certificate."""
        return self._precheck_scheme == "rediss" or self.sslmode == "verify-full"

    @property
    def _precheck_scheme(self) -> str:
        return "rediss" if self.scheme == "redis" and self.sslmode else self.scheme

    def precheck(self, user_field: str | None, password_field: str) -> dict[str, str] | None:
        """Return the section of a precheck; None if too little is known for one.

        Args:
            user_field: The field in which Vault has the user, if any.
        """
        is_sql = not self.scheme.startswith("redis")
        if not (self.scheme in _SCHEMES and self.host) or (is_sql and not self.user):
            return None
        user = f"{quote(self.user, safe='')}@" if self.user and not user_field else ""
        database = f"/{self.database}" if is_sql and self.database else ""
        section = {"url": f"{self._precheck_scheme}://{user}{self.address}{database}"}
        if user_field and not (is_sql and user_field == "username"):
            section["user_field"] = user_field
        if is_sql and self.sslmode:
            section["sslmode"] = self.sslmode
        return section | {"password_field": password_field}


def _plain(name: str) -> str:
    return re.sub(r"[^a-z0-9]", "", name.lower())


def _prefix_and_user_names(name: str) -> tuple[str, Sequence[str]] | None:
    if match := _PASSWORD_NAME.fullmatch(_plain(name)):
        return match[1], _USERS
    if match := _SECRET_NAME.fullmatch(_plain(name)):
        # Beside `APP_SECRET`, an `APP_KEY` is a credential of its own.
        return match[1], (*_IDS, "key") if match[1].endswith(("api", "consumer")) else _IDS
    return None


def _beside(prefix: str, endings: Iterable[str], others: Iterable[Variable]) -> Variable | None:
    by_name = {_plain(each.name): each for each in others if each.value}
    return next((by_name[prefix + end] for end in endings if prefix + end in by_name), None)


def user_variable_of(password: Variable, others: Sequence[Variable]) -> Variable | None:
    """Return the variable of the same service with the user or id that goes with a password."""
    names = _prefix_and_user_names(password.name)
    return _beside(*names, others) if names else None


def login_in(address: str) -> Login:
    """Return the server in a URL, a DSN, or `HOST:PORT`."""
    settings = {key.strip().lower(): value for key, value in _SETTING.findall(address)}
    sslmode = _sslmode_for(_TLS_SETTING.findall(address))
    if match := _ADDRESS.fullmatch(address):
        parts = match.groupdict("")
        named = parts["scheme"] or parts["go"]
        return Login(
            scheme=_scheme_of(named or parts["port"]) or named,
            host=parts["host"],
            port=parts["port"],
            database=parts["database"],
            sslmode=sslmode,
        )
    return Login(
        scheme=_scheme_of(settings.get("port", "")),
        host=settings.get("host") or settings.get("server", ""),
        port=settings.get("port", ""),
        database=settings.get("database") or settings.get("dbname", ""),
        sslmode=sslmode,
    )


def login_beside(password: Variable, others: Sequence[Variable]) -> Login:
    """Return the server and the user that variables such as `DB_HOST` name for `DB_PASSWORD`."""
    prefix, _ = _prefix_and_user_names(password.name) or ("", ())

    def value_of(endings: Iterable[str], pattern: str) -> str:
        variable = _beside(prefix, endings, others) if prefix else None
        return variable.value if variable and re.fullmatch(pattern, variable.value) else ""

    login = login_in(value_of(_ADDRESSES, ".*"))
    port = login.port or value_of(["port"], r"\d+")
    user = user_variable_of(password, others)
    return replace(
        login,
        user=user.value if user else "",
        scheme=login.scheme or _scheme_of(port) or _scheme_of(prefix),
        port=port,
        database=login.database or value_of(_DATABASES, r"[\w.-]+"),
    )


def with_tls_beside(login: Login, holder: Variable, others: Iterable[Variable]) -> Login:
    """Return a login with no less TLS than variables such as `REDIS_TLS` or `PGSSLMODE` ask for."""
    own = re.sub(r"(?:password|passwd|pass|pwd|url|uri|dsn)$", "", _plain(holder.name))
    kind = "redis|valkey" if "redis" in login.scheme else "^pg|postg|sql|maria|db|database"
    name = re.compile(rf"(?:{kind}|^{own or '(?=ssl|tls)'}).*(?:ssl|tls)")
    values = (each.value for each in others if name.search(_plain(each.name)))
    return replace(login, sslmode=_sslmode_for((login.sslmode, *values)))


def _sslmode_for(settings: Iterable[str]) -> str:
    """Each driver has its own words, so an unknown one counts as the strongest."""
    modes = (
        "require" if value.lower() in ("require", "required") else "verify-full"
        for value in settings
        if not _NO_TLS.fullmatch(value)
    )
    return max(modes, key=_SSLMODES.index, default="")


def _scheme_of(text: str) -> str:
    return next((name for name, words in _SCHEMES.items() if re.search(words, text.lower())), "")


def at_service(login: Login, spec: Spec) -> Login:
    """Return a login whose server is this service."""
    image = (spec["TaskTemplate"].get("ContainerSpec") or {}).get("Image", "")
    scheme = login.scheme or _scheme_of(image)
    return replace(login, scheme=scheme, host=login.host or spec["Name"], service=spec["Name"])


def service_at(host: str, client: Spec, specs: Iterable[Spec]) -> Spec | None:
    """Return the service that a host name means to a client, if that is clear.

    Another stack's `db` counts only on a network of the client: it must not get a foreign password.
    """
    name, stack = host.removeprefix("tasks."), (client.get("Labels") or {}).get(STACK_LABEL)
    own = {network["Target"] for network in client["TaskTemplate"].get("Networks") or ()}
    meant = []
    for spec in specs:
        if spec["Name"] in (name, f"{stack}_{name}"):
            return spec
        shared = (n for n in spec["TaskTemplate"].get("Networks") or () if n["Target"] in own)
        if any(name in (network.get("Aliases") or ()) for network in shared):
            meant.append(spec)
    return meant[0] if len(meant) == 1 else None
