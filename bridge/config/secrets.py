"""The parts of the configuration about secrets: their sources, services, checks and trees."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Annotated, Any, Literal, cast

from pydantic import AfterValidator, BeforeValidator, Field, WrapValidator, create_model

from bridge.config.prechecks import Prechecks
from bridge.config.secret_keys import file_key_errors, secret_key_errors, tree_key_errors
from bridge.keys.base import KeyErrors, Model, ModelWithRules, Text, default_of
from bridge.keys.locations import resolve_path_in_folder
from bridge.keys.values import (
    Count,
    Digits,
    Duration,
    FileTarget,
    Interval,
    MaxAge,
    Mode,
    Name,
    Percent,
    ProbeUrl,
    ServiceName,
    ServicePattern,
    VaultPath,
)
from bridge.model.configuration.desired import (
    MAX_FILES,
    PATH_PLACEHOLDER,
    LeaseRules,
    ServiceKind,
    ServiceRule,
)
from bridge.model.configuration.desired import Tree as DesiredTree
from bridge.model.configuration.probe import Probe
from bridge.model.versions.names import is_valid_alias, is_valid_name
from bridge.sources.kind import AnyKind
from bridge.sources.kv.kind import KvTreeSection

OnFinishedJob = Literal["hold", "scale_to_zero"]

_KEYS = ("kind", "on_finished_job")


class ServiceKeys(Model):
    """How the bridge treats a service."""

    kind: Literal["server", "worker", "job"] | None = None
    """A `server` stays up. A `worker`, such as a timer, exits with 0 and is restarted. A `job` runs
    to its end, and must not be run again. Default: by its mode, restart policy and tasks.
    """
    on_finished_job: OnFinishedJob | None = None
    """Overrides `rollout.on_finished_job`, and applies whatever starts the job."""


class RolloutServiceKeys(ServiceKeys):
    """How the bridge treats the services that a name or pattern matches."""

    restart: Literal["safe"] | None = None
    """With `safe`, the service is updated although its spec suggests that a restart may harm it,
    and takes no turns with services of its image. Default: it is held as `RestartUnsafe`.
    """


ListedKey = tuple[str, str, str, object]
"""A secret, a service that it lists, and one of the ``ServiceKeys`` there with its value."""


def listed_service_keys(secrets: Mapping[str, Secret]) -> Iterator[ListedKey]:
    """Yield each of the ``ServiceKeys`` that is set below a secret."""
    for name, secret in secrets.items():
        for service, entries in secret.services.items():
            pairs = ((key, getattr(entry, key)) for entry in entries for key in _KEYS)
            yield from ((name, service, key, value) for key, value in pairs if value)


def service_rules(
    listed_keys: Iterable[ListedKey], by_pattern: Mapping[str, RolloutServiceKeys]
) -> tuple[ServiceRule, ...]:
    """Return the rules below the secrets, and then those for patterns."""
    by_name: dict[str, dict[str, Any]] = {}
    for _, service, key, value in listed_keys:
        by_name.setdefault(service, {})[key] = value
    listed = [(service, RolloutServiceKeys(**keys)) for service, keys in by_name.items()]
    return tuple(
        ServiceRule(
            pattern,
            kind=ServiceKind(keys.kind) if keys.kind else None,
            scales_to_zero=keys.on_finished_job == "scale_to_zero"
            if keys.on_finished_job
            else None,
            is_restart_safe=keys.restart == "safe",
        )
        for pattern, keys in (*listed, *by_pattern.items())
    )


def conflicting_service_keys(listed_keys: Iterable[ListedKey]) -> KeyErrors:
    """Yield the key and the error for each entry that describes a service unlike an earlier one."""
    first: dict[tuple[str, str], tuple[str, object]] = {}
    for secret, service, key, value in listed_keys:
        other_secret, other_value = first.setdefault((service, key), (secret, value))
        if value != other_value:
            message = (
                f"`{key}` applies to the whole service, and {other_secret} gives {service} another"
                " one: keep one of the two"
            )
            yield ("secrets", secret, "services", service), message


class Verify(ModelWithRules):
    """A check that a service must pass before a new version counts as good on it.

    Set either `http` or `exec`. The bridge runs the check from its own container or host, once the
    tasks have stayed up for `rollout.bake`.
    """

    http: ProbeUrl | None = None
    """URL to request; `{service}` in it is the service's name, as in `http://{service}:8080/healthz`."""
    expect: Annotated[int, Field(ge=100, le=599)] | None = None
    """Expected HTTP status; 200 by default. Redirects are not followed."""
    ca_file: Text | None = None
    """PEM file of a private CA for an `https` URL."""
    exec: Annotated[list[Text], Field(min_length=1)] | None = None
    """Program and arguments, run without a shell; it must exit with 0. `{service}` is replaced by
    the service's name.
    """
    interval: Interval = default_of(Probe, "interval")
    """Time between two attempts."""
    timeout: Interval = default_of(Probe, "timeout")
    """Timeout of one attempt."""
    retries: Count = default_of(Probe, "retries")
    """Number of consecutive failures after which the rollout fails."""

    @classmethod
    def key_errors(cls, given: Mapping[str, Any]) -> KeyErrors:
        """Yield the errors in the choice between ``http`` and ``exec``."""
        if ("http" in given) == ("exec" in given):
            yield (), "exactly one of `http` and `exec` is needed"
        for key in ("expect", "ca_file"):
            if key in given and "http" not in given:
                yield (key,), "this is for `http`"


def probes_of(verify: Mapping[str, Verify], folder: Path) -> tuple[Probe, ...]:
    """Convert ``verify`` in file order; relative paths are resolved against ``folder``."""
    return tuple(
        Probe(
            services=services,
            http=section.http or "",
            expect=section.expect or default_of(Probe, "expect"),
            ca_file=resolve_path_in_folder(folder, section.ca_file),
            command=tuple(section.exec or ()),
            interval=section.interval,
            timeout=section.timeout,
            retries=section.retries,
        )
        for services, section in verify.items()
    )


class RotateOn(Model):
    """A KV path. Each write to it starts a rotation."""

    mount: VaultPath
    """Mount of the KV v2 engine."""
    path: VaultPath
    """Path below it."""


class Lease(Model):
    """When a leased credential is replaced and the former one revoked."""

    rotate_before: Percent | None = None
    """A new credential is issued when this share of the present one's maximum lifetime is left, as
    in `25%`. Default: a third.
    """
    rotate_every: Duration | None = None
    """Age at which a credential is replaced."""
    rotate_on: RotateOn | None = None
    """A KV path. Each write to it starts a rotation."""
    grace: Duration = default_of(LeaseRules, "grace")
    """How long the former credential stays valid once nothing uses it any more."""
    overlap_max: Duration = default_of(LeaseRules, "overlap_max")
    """How long the former credential stays valid for tasks on nodes that are down."""


class Order(Model):
    """The order of one secret's services, instead of the top-level `canary` and `waves`."""

    canary: list[ServicePattern] = []
    """Services that get a new version first."""
    waves: list[list[ServicePattern]] = []
    """Lists of services that are updated one list after the other."""


class Service(ServiceKeys):
    """The file in the containers of one service. Omitted fields stay as they are."""

    file: Text | None = None
    """Which of the secret's `files` this is. Default: all of them, and a new one gets the target
    `NAME_FILE`.
    """
    target: FileTarget | None = None
    """A file name or a relative path below `/run/secrets`, or an absolute path. If the service has
    the secret under several targets, this selects one. Default: the service's only target for the
    secret, or else the secret's name.
    """
    uid: Digits | None = None
    """Owner, as digits in quotes. A new file has `"0"`."""
    gid: Digits | None = None
    """Group, as digits in quotes. A new file has `"0"`."""
    mode: Mode | None = None
    """Octal permission bits with their leading zero. A new file has `"0444"`."""


def _as_list(value: object) -> list[object]:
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


class File(ModelWithRules):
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
    """Default: the secret's setting."""
    rotates: bool | None = None
    """Whether the file counts for the secret's age, which is that of its oldest file. Default:
    `true`, unless the last word of its `field` is `user`, `username`, `host`, `port` or `ca`.
    Without a `field`, the file's name is used for this test.
    """
    stack_keys: dict[Text, list[Text]] = {}
    """As for a secret."""
    adopt_names: list[Text] = []
    """The hand-made Docker secrets that this file replaces, as in `[site.crt]`."""
    alias: Alias | None = None
    """As for a secret; `true` uses the name `NAME_FILE`. Default: the secret's `alias`."""

    @classmethod
    def key_errors(cls, given: Mapping[str, Any]) -> KeyErrors:
        """Yield the errors between the keys of a file."""
        return file_key_errors(given)


def _validate_files(value: object, validate_mapping: Callable[[object], object]) -> object:
    if isinstance(value, str | list) and value != "all":
        raise ValueError("`all` or a mapping is needed, as in `password: {field: password}`")
    return {} if value == "all" else validate_mapping(value)


_ListedFiles = Annotated[dict[Name, File], Field(min_length=1, max_length=MAX_FILES)]
Files = Annotated[
    _ListedFiles,
    WrapValidator(_validate_files, json_schema_input_type=_ListedFiles | Literal["all"]),
]
"""The listed files. `files: all` gives an empty mapping, which cannot be written otherwise."""


class Secret(ModelWithRules):
    """One secret, besides where it comes from: see ``secret_model``."""

    lease: Lease | None = None
    """When a new credential is issued and the former one revoked. Not for `kv`."""
    precheck: Prechecks | None = None
    """For `kv`, `database` and `static`: the server that must accept each new value before a
    service gets it, as in `postgresql://shop@db:5432/shop`. For `kv`, a list names several.
    """
    format: Literal["raw", "json", "dotenv", "pkcs12"] | None = None
    """`raw` takes one field as it is and is the default; `json` and `dotenv` take all fields;
    `pkcs12` makes a keystore of a certificate from `pki`."""
    password_file: Text | None = None
    """For `pkcs12`: a file with the keystore's password, which is read for each certificate."""
    template: Text | None = None
    """A Jinja2 template, instead of a format. Each field is a variable, and is also available as
    `fields["tls.crt"]`. Use the filter `urlencode` for URLs, and `b64encode` or `b64decode` for
    base64.
    """
    decode: Literal["base64", "base64url"] | None = None
    """Decode the field from standard or URL-safe base64, with or without padding. Only for the
    format `raw`.
    """
    trailing_newline: Literal["keep", "strip", "add"] | None = None
    """Newlines at the end of the content are kept (the default), stripped, or one is added."""
    template_driver: Literal["golang"] | None = None
    """Docker expands the content for each task, as with `docker secret create --template-driver`:
    `{{ env "NAME" }}`, `{{ secret "target" }}`, `{{ .Task.Slot }}`."""
    files: Files | None = None
    """Several files for each version, by name. Each is a Docker secret `NAME_FILE_vN`; they are
    rolled out, rolled back and pruned together. For `kv`, `all` instead makes each field a separate
    secret `NAME_FIELD`.
    """
    services: dict[ServiceName, Services] = {}
    """The services that get the secret, by full name, such as `shop_api` for `api` in the stack
    `shop`. Each has one file, or a list of files for several targets.
    """
    rollout: Order | None = None
    """The order of this secret's services. It overrides the top-level `rollout.canary` and
    `rollout.waves`.
    """
    max_age: MaxAge | None = None
    """The age at which the value in use is reported as overdue for rotation. The bridge only
    reports it, and neither starts nor holds a rollout. A version that repeats a value does not
    reset the age. A secret with several fields is as old as the oldest. `never` sets no limit.
    Default: the top-level `max_age`.
    """
    alias: Alias | None = None
    """`true` keeps a Docker secret `NAME` on the newest proven version, so that a stack file never
    has to change. A string sets another name, as in `tls-key`. With `files`, each file gets an
    alias. Default: `defaults.alias`.
    """
    stack_keys: dict[Text, list[Text]] = {}
    """For `render`: this secret's keys under `secrets` in each stack file, if they differ from its
    name, as in `{blog: [token]}`. `config convert` writes this.
    """
    adopt_names: list[Text] = []
    """Existing hand-made Docker secrets of this secret that are not called `NAME` or `NAME_vN`, as
    in `[tls-key.7]`. `adopt` takes them over, or a rollout replaces them. `config convert` writes
    this.
    """
    adopt_variables: dict[Text, list[Text]] = {}
    """The variables in which services have this value now, as in `{shop_web: [API_KEY]}`.
    `adopt --copy` copies the value from there. `config convert` writes this.
    """

    @classmethod
    def key_errors(cls, given: Mapping[str, Any]) -> KeyErrors:
        """Yield the errors between the keys of a secret."""
        return secret_key_errors(given)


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
        "One secret: its source, its format, and the services that get it.\n\n"
        f"Exactly one of {keys} sets the source."
    )
    # Fields are collected from the last base first, so the kinds' keys lead, as people write them.
    bases: Any = (Secret, origins)
    model: Any = create_model("Secret", __base__=bases, __doc__=doc)
    return cast("type[Secret]", model)


def source_section_of(secret: Secret, kinds: tuple[AnyKind, ...]) -> tuple[AnyKind, Model]:
    """Return the kind of source of a valid secret, and its section."""
    kind = next(kind for kind in kinds if getattr(secret, kind.key) is not None)
    return kind, getattr(secret, kind.key)


def _expand_allow_services_short_forms(value: object) -> object:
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
        _expand_allow_services_short_forms,
        json_schema_input_type=list[Text] | dict[Text, Text | list[Text]],
    ),
]


class Discovery(Model):
    """Which services may ask for a secret by label."""

    allow_services: AllowServices
    """Patterns of service names, as in `shop_*`. Matching services may ask for any secret of this
    bridge. To limit that, map each pattern to patterns of secret names, as in `shop_*: [shop_*,
    smtp]`.
    """


def _validate_name_pattern(value: str) -> str:
    if value.count(PATH_PLACEHOLDER) != 1 or not is_valid_name(
        value.replace(PATH_PLACEHOLDER, "x")
    ):
        raise ValueError(
            f"a name with `{PATH_PLACEHOLDER}` in it once is needed, "
            f"as in shop_{PATH_PLACEHOLDER}, and else with letters,"
            " digits, `_`, `-` and `.` alone"
        )
    return value


class Tree(ModelWithRules):
    """A KV folder in which each path becomes a secret, without an entry under `secrets`.

    They go to the services that ask for them by label, or that refer to a version.
    """

    kv: KvTreeSection
    """The KV folder."""
    name: Annotated[Text, AfterValidator(_validate_name_pattern)]
    """The pattern for the secrets' names, as in `shop_{path}`. `{path}` stands for the path below
    the prefix, with `_` for `/`.
    """
    format: Literal["raw", "json", "dotenv"] | None = None
    """`raw` takes one `field` of each and is the default; `json` and `dotenv` take all fields."""
    field: Text | None = None
    """The one field to take, for the format `raw`."""
    files: Literal["all"] | None = None
    """`all` makes a file of each field, instead of a format."""
    template: Text | None = None
    """A Jinja2 template instead of a format, as for one secret."""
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
    mirror: Literal["used", "always"] = (
        "always" if default_of(DesiredTree, "mirror_all") else "used"
    )
    """Whether a path is only mirrored once a service needs it, or always."""
    max_secrets: Count = default_of(DesiredTree, "max_secrets")
    """Maximum number of paths. Above it, nothing new is mirrored."""
    max_age: MaxAge | None = None
    """As for one secret."""
    precheck: Prechecks | None = None
    """As for one secret. It applies to each path."""
    alias: bool | None = None
    """As for one secret; each has its own name. For a stack's first deploy the alias must exist
    already, so set `mirror: always`."""

    @classmethod
    def key_errors(cls, given: Mapping[str, Any]) -> KeyErrors:
        """Yield the errors between the keys of a tree."""
        return tree_key_errors(given)
