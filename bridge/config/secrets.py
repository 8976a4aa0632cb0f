"""The parts of the configuration about secrets: their sources, services, checks and trees."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Annotated, Any, Literal, cast
from urllib.parse import unquote, urlsplit

from pydantic import AfterValidator, BeforeValidator, Field, create_model

from bridge.config.service_rules import ServiceKeys
from bridge.keys.base import Model, Text
from bridge.keys.values import (
    Count,
    DatabaseUrl,
    Digits,
    Duration,
    Interval,
    MaxAge,
    Mode,
    Name,
    Percent,
    ProbeUrl,
    ServiceName,
    ServicePattern,
    Target,
    VaultPath,
    in_folder,
)
from bridge.model.configuration.desired import PATH
from bridge.model.configuration.probe import Engine, Precheck, Probe, Tls
from bridge.model.versions.names import is_valid_alias, is_valid_name
from bridge.sources.kind import AnyKind
from bridge.sources.kv.kind import KvTreeSection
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
    interval: Interval = 60.0
    """Time between further logins with each valid credential; one that is refused is replaced."""


def _expand_url(value: object) -> object:
    return {"url": value} if isinstance(value, str) else value


Precheckable = Annotated[Login, BeforeValidator(_expand_url, json_schema_input_type=str | Login)]
"""A ``precheck`` section, or just its URL."""


def precheck_of(login: Login, folder: Path) -> Precheck:
    """Convert a ``precheck`` section; a relative path is resolved against ``folder``."""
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
        every=login.interval,
    )


PORTS = {Engine.POSTGRESQL: 5432, Engine.MYSQL: 3306}


def probes_of(verify: Mapping[str, Verify], folder: Path) -> tuple[Probe, ...]:
    """Convert ``verify`` in file order; relative paths are resolved against ``folder``."""
    return tuple(
        Probe(
            services=services,
            http=section.http or "",
            expect=section.expect or 200,
            ca_file=in_folder(folder, section.ca_file),
            command=tuple(section.exec or ()),
            interval=section.interval,
            timeout=section.timeout,
            retries=section.retries,
        )
        for services, section in verify.items()
    )


def contradictions_of(data: dict[str, Any]) -> Mistakes:
    """Yield the errors between the keys of each probe."""
    for services, section in mapping(data.get("verify")).items():
        given = mapping(section)
        if ("http" in given) == ("exec" in given):
            yield ("verify", services), "exactly one of `http` and `exec` is needed"
        for key in ("expect", "ca_file"):
            if key in given and "http" not in given:
                yield ("verify", services, key), "this is for `http`"


MAX_FILES = 32


class RotateOn(Model):
    """A KV path whose new version asks for a new generation."""

    mount: VaultPath
    """Mount of the KV v2 engine."""
    path: VaultPath
    """Path below it."""


class Lease(Model):
    """When a leased credential is replaced and the former one revoked."""

    rotate_before: Percent | None = None
    """Part of the lease's longest time that must be left when a new generation is made. Absent: a
    third."""
    rotate_every: Duration | None = None
    """Age at which a generation is replaced."""
    rotate_on: RotateOn | None = None
    """A KV path; each new version there asks for a new generation."""
    grace: Duration = 30.0
    """How long the former credential stays valid once nothing uses it any more."""
    overlap_max: Duration = 86400.0
    """How long tasks on nodes that are down keep the former credential alive."""


class Order(Model):
    """The order of one secret's services, in place of `canary` and `waves` of the top."""

    canary: list[ServicePattern] = []
    """Services that get a new version first."""
    waves: list[list[ServicePattern]] = []
    """Lists of services that follow one after the other."""


class Service(ServiceKeys):
    """The file in the containers of one service. Omitted fields stay as they are."""

    file: Text | None = None
    """Which of the secret's `files` this is. Absent: all of them, each as `NAME_FILE` if new."""
    target: Target | None = None
    """A file name or a relative path below `/run/secrets`, or an absolute path. It says which file
    is meant where the service has several; without it, the only one, or that of the secret's name.
    A new file has the secret's name."""
    uid: Digits | None = None
    """Owner, as digits in quotes. A new file has `"0"`."""
    gid: Digits | None = None
    """Group, as digits in quotes. A new file has `"0"`."""
    mode: Mode | None = None
    """Octal permission bits with their leading zero. A new file has `"0444"`."""


def _as_list(value: object) -> object:
    return value if isinstance(value, list) else [value]


Services = Annotated[
    list[Service],
    BeforeValidator(_as_list, json_schema_input_type=Service | list[Service]),
    Field(min_length=1),
]
"""The files of one service: a list, or a single mapping."""


def _validate_alias(value: object) -> object:
    if isinstance(value, bool) or (isinstance(value, str) and is_valid_alias(value)):
        return value
    raise ValueError(
        "true, false or the name of a Docker secret is needed: up to 64 letters, digits, `-`, `_`"
        " and `.`, which does not end like a version (`_v7`)"
    )


Alias = Annotated[bool | str, BeforeValidator(_validate_alias, json_schema_input_type=bool | str)]


class File(Model):
    """One of several files of a secret: a `field`, a `template`, or all fields in a `format`."""

    field: Text | None = None
    """The one field to take."""
    template: Text | None = None
    """As for a secret."""
    format: Literal["raw", "json", "dotenv", "pkcs12"] | None = None
    """As for a secret."""
    password_file: Text | None = None
    """As for a secret."""
    decode: Literal["base64", "base64url"] | None = None
    """As for a secret."""
    trailing_newline: Literal["keep", "strip", "add"] | None = None
    """Absent: that of the secret."""
    rotates: bool | None = None
    """Whether the file counts for the secret's age, which is that of its oldest file. Absent: it
    does, unless the last word of its `field`, or without one of its name, is `user`, `username`,
    `host`, `port` or `ca`."""
    stack_keys: dict[Text, list[Text]] = {}
    """As for a secret."""
    adopt_names: list[Text] = []
    """The hand-made Docker secrets that this file replaces, as in `[site.crt]`."""
    alias: Alias | None = None
    """As for a secret; `true` is the name `NAME_FILE`. Absent: as the secret's own `alias` says."""


class Secret(Model):
    """One secret, besides where it comes from: see ``secret_model``."""

    lease: Lease | None = None
    """For all but `kv`: when a new generation is made and the former one revoked."""
    precheck: Precheckable | None = None
    """For `database` and `static`: the database that each new credential has to log in to before a
    service gets it, and every minute afterwards, as in `postgresql://db.example.net:5432/shop`."""
    format: Literal["raw", "json", "dotenv", "pkcs12"] | None = None
    """`raw` takes one field as it is and is the default; `json` and `dotenv` take all fields;
    `pkcs12` makes a keystore of a certificate from `pki`."""
    password_file: Text | None = None
    """For `pkcs12`: a file with the keystore's password, which is read for each certificate."""
    template: Text | None = None
    """A jinja2 template in place of a format: every field by its name, or as `fields["tls.crt"]`;
    `urlencode` for URLs, `b64encode` and `b64decode` for base64."""
    decode: Literal["base64", "base64url"] | None = None
    """The field holds base64 of the bytes that are meant, in the standard or in the url-safe
    alphabet, padded or not; for the format `raw`."""
    trailing_newline: Literal["keep", "strip", "add"] | None = None
    """Newlines at the end of the content are kept (the default), stripped, or one is added."""
    template_driver: Literal["golang"] | None = None
    """Docker expands the content for each task, as with `docker secret create --template-driver`:
    `{{ env "NAME" }}`, `{{ secret "target" }}`, `{{ .Task.Slot }}`."""
    files: Annotated[dict[Name, File], Field(min_length=1, max_length=MAX_FILES)] | None = None
    """Several files of each version, by name, in place of one. Each is a Docker secret
    `NAME_FILE_vN`; they are rolled out, rolled back and pruned together."""
    services: dict[ServiceName, Services] = {}
    """Services that get it, by their full names (`shop_api` where a stack deployed it); each with
    its file, or with a list of files where it has the secret under several targets."""
    rollout: Order | None = None
    """The order of its services, in place of `rollout.canary` and `rollout.waves` of the top."""
    max_age: MaxAge | None = None
    """How old the content in use may become, counted from the earliest version known to have had
    it: a version that repeats a value does not restart the age. With `json` or `dotenv`, a change
    of any field does. The bridge reports older content as overdue for rotation, and neither rolls
    nor holds anything for it. `never`: no limit. Absent: the `max_age` of the top."""
    alias: Alias | None = None
    """`true` keeps a Docker secret `NAME` on the newest proven version, so that a stack file can
    name it for good; a text gives it another name, as in `tls-key`. With `files`, each file gets
    one. Absent: the `alias` of `defaults`, else none."""
    stack_keys: dict[Text, list[Text]] = {}
    """For `render`: the keys that stacks have for it below their `secrets`, where these are not its
    name, as in `{blog: [token]}`. `config convert` writes this."""
    adopt_names: list[Text] = []
    """Its hand-made Docker secrets that are not called `NAME` or `NAME_vN`, as in `[tls-key.7]`.
    `adopt` takes them over, or a rollout replaces them. `config convert` writes this."""


@cache
def secret_model(kinds: tuple[AnyKind, ...]) -> type[Secret]:
    """Return the model of a secret, with one key for each kind of source."""
    sources: dict[str, Any] = {
        kind.key: (kind.section | None, Field(default=None, description=kind.describes))
        for kind in kinds
    }
    origins = create_model("Origins", __base__=Model, **sources)
    keys = " and ".join((", ".join(f"`{kind.key}`" for kind in kinds[:-1]), f"`{kinds[-1].key}`"))
    doc = (
        "One secret: where it comes from, what it looks like, and where it goes.\n\n"
        f"Exactly one of {keys} says where it comes from."
    )
    # Fields are collected from the last base first, so the kinds' keys lead, as people write them.
    bases: Any = (Secret, origins)
    model: Any = create_model("Secret", __base__=bases, __doc__=doc)
    return cast("type[Secret]", model)


def origin_of(secret: Secret, kinds: tuple[AnyKind, ...]) -> tuple[AnyKind, Model]:
    """Return a secret's kind of source and its section.

    Raises:
        LookupError: The secret names no source, which the rules between keys report.
    """
    for kind in kinds:
        section = getattr(secret, kind.key)
        if section is not None:
            return kind, section
    raise LookupError("no kind")


def _expand_grants(value: object) -> object:
    """Expand the short forms: a list of services grants each of them every secret."""
    if isinstance(value, list):
        value = dict.fromkeys(value, "*") if all(isinstance(s, str) for s in value) else value
    if isinstance(value, dict):
        return {
            name: [patterns] if isinstance(patterns, str) else patterns
            for name, patterns in value.items()
        }
    return value


AllowServices = Annotated[
    dict[Text, list[Text]],
    BeforeValidator(
        _expand_grants, json_schema_input_type=list[Text] | dict[Text, Text | list[Text]]
    ),
]


class Discovery(Model):
    """Which services may ask for a secret by label."""

    allow_services: AllowServices
    """Patterns of services' names, as in `shop_*`: these may ask for every secret of this bridge.
    Or a mapping of such patterns to patterns of secrets' names, as in `shop_*: [shop_*, smtp]`:
    then these may ask for those alone."""


def _validate_name_pattern(value: str) -> str:
    if value.count(PATH) != 1 or not is_valid_name(value.replace(PATH, "x")):
        raise ValueError(
            f"a name with `{PATH}` in it once is needed, as in shop_{PATH}, and else with letters,"
            " digits, `_`, `-` and `.` alone"
        )
    return value


class Tree(Model):
    """Many secrets: each path below one prefix is one, without a line of its own.

    They go to the services that ask for them by label, or that refer to a version.
    """

    kv: KvTreeSection
    """Where they are."""
    name: Annotated[Text, AfterValidator(_validate_name_pattern)]
    """Their names, as in `shop_{path}`. `{path}` stands for the path below the prefix, with `_` for
    `/`."""
    format: Literal["raw", "json", "dotenv"] | None = None
    """`raw` takes one `field` of each and is the default; `json` and `dotenv` take all fields."""
    field: Text | None = None
    """The one field to take, for the format `raw`."""
    template: Text | None = None
    """A jinja2 template in place of a format, as for one secret."""
    decode: Literal["base64", "base64url"] | None = None
    """As for one secret."""
    trailing_newline: Literal["keep", "strip", "add"] | None = None
    """As for one secret."""
    template_driver: Literal["golang"] | None = None
    """As for one secret."""
    include: list[Text] = []
    """Patterns of paths below the prefix, as in `*/db`; all others are left out. `*` stands for any
    characters, `/` too."""
    exclude: list[Text] = []
    """Patterns of paths below the prefix that are left out."""
    mirror: Literal["used", "always"] = "used"
    """Whether a path is only mirrored once a service needs it, or always."""
    max_secrets: Count = 500
    """Most paths that it may have. Where there are more, nothing new is mirrored."""
    max_age: MaxAge | None = None
    """As for one secret."""
    alias: bool | None = None
    """As for one secret; each has its own name. For a stack's first deploy the alias must exist
    already, so set `mirror: always`."""
