"""How services are verified, and new credentials before them: `verify` and `precheck`."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, Literal
from urllib.parse import unquote, urlsplit

from pydantic import BeforeValidator, Field

from bridge.keys.base import Model, Text
from bridge.keys.values import Count, DatabaseUrl, Interval, ProbeUrl, in_folder
from bridge.model.configuration.precheck import Engine, Precheck, Tls
from bridge.model.configuration.probe import Probe
from bridge.sources.validation import Mistakes, mapping


class Verify(Model):
    """What a service must do on a new version before that is good there. One of `http` and `exec`.

    The bridge does it from where it runs, once the tasks have stayed up for `rollout.bake`.
    """

    http: ProbeUrl | None = None
    """URL to request; `{service}` in it is the service's name, as in `http://{service}:8080/healthz`."""
    expect: Annotated[int, Field(ge=100, le=599)] | None = None
    """Status that it has to answer; 200 by default. Redirects are not followed."""
    ca_file: Text | None = None
    """PEM file of a private CA for an `https` URL."""
    exec: Annotated[list[Text], Field(min_length=1)] | None = None
    """Program and arguments, run without a shell; it has to exit with 0. `{service}` as above."""
    interval: Interval = 5.0
    """Time from one try to the next."""
    timeout: Interval = 10.0
    """Longest time for one try."""
    retries: Count = 3
    """Failures in a row after which the roll has failed."""


class Login(Model):
    """The database that each new credential has to log in to before any service has it."""

    url: DatabaseUrl
    """`postgresql://HOST:PORT/DATABASE`, or `mysql://HOST:PORT/DATABASE`, also for MariaDB. Vault
    makes the user."""
    sslmode: Literal["disable", "prefer", "require", "verify-full"] | None = None
    """How the login is encrypted, in libpq's words. Absent: `verify-full` with a `ca_file`, else
    `prefer`."""
    ca_file: Text | None = None
    """PEM file of a private CA."""


def _url_alone(value: object) -> object:
    return {"url": value} if isinstance(value, str) else value


Precheckable = Annotated[Login, BeforeValidator(_url_alone, json_schema_input_type=str | Login)]
"""Mostly no more than a URL."""


def precheck_of(login: Login, folder: Path) -> Precheck:
    """Return the database; a relative path is meant from the file's folder."""
    parts = urlsplit(login.url)
    engine = Engine.POSTGRESQL if parts.scheme.startswith("postgres") else Engine.MYSQL
    default = Tls.VERIFY_FULL if login.ca_file else Tls.PREFER
    return Precheck(
        engine=engine,
        host=parts.hostname or "",
        port=parts.port or PORTS[engine],
        database=unquote(parts.path.strip("/")),
        tls=Tls(login.sslmode) if login.sslmode else default,
        ca_file=in_folder(folder, login.ca_file),
    )


PORTS = {Engine.POSTGRESQL: 5432, Engine.MYSQL: 3306}


def probes_of(verify: Mapping[str, Verify], folder: Path) -> tuple[Probe, ...]:
    """Return the probes in the order of the file; relative paths are meant from its folder."""
    return tuple(
        Probe(
            services=services,
            http=one.http or "",
            expect=one.expect or 200,
            ca_file=in_folder(folder, one.ca_file),
            command=tuple(one.exec or ()),
            interval=one.interval,
            timeout=one.timeout,
            retries=one.retries,
        )
        for services, one in verify.items()
    )


def contradictions_of(data: dict[str, Any]) -> Mistakes:
    """Yield the mistakes that lie between the keys of one probe."""
    for services, one in mapping(data.get("verify")).items():
        given = mapping(one)
        if ("http" in given) == ("exec" in given):
            yield ("verify", services), "exactly one of `http` and `exec` is needed"
        for key in ("expect", "ca_file"):
            if key in given and "http" not in given:
                yield ("verify", services, key), "this is for `http`"
