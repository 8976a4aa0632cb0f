"""Converts the configuration to the model's values, and reports all its errors at once."""

import os
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any, cast

from pydantic import ValidationError

from bridge.config import schema
from bridge.config.docker_context import docker_settings_from_environment
from bridge.config.editor_schema import key_as_written, problems_from_pydantic
from bridge.config.prechecks import prechecks_of
from bridge.config.rules import config_warnings, conflicts
from bridge.config.schema import apply_defaults, reserved_path_excludes
from bridge.config.secret_keys import missing_field_error
from bridge.config.secrets import (
    File,
    Lease,
    ListedKey,
    Order,
    Secret,
    Service,
    Tree,
    conflicting_service_keys,
    listed_service_keys,
    probes_of,
    service_rules,
    source_section_of,
)
from bridge.config.yaml_file import YamlDocument, read_with_includes
from bridge.decide.inputs.shared_prechecks import with_shared_prechecks
from bridge.errors import ConfigError, ConfigProblem
from bridge.keys.base import Model, default_of
from bridge.keys.locations import resolve_path_in_folder
from bridge.keys.vault_variables import TOKEN, VaultVariables
from bridge.model.configuration.auth import METHODS, Auth
from bridge.model.configuration.desired import (
    Content,
    Decode,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    Grant,
    LeaseRules,
    Retain,
    Rollout,
    TrailingNewline,
    Waves,
)
from bridge.model.configuration.desired import Mapping as ServiceMapping
from bridge.model.configuration.desired import Tree as DesiredTree
from bridge.model.configuration.notification import Receiver, Topic
from bridge.model.configuration.settings import (
    AuditSettings,
    Custody,
    DockerSettings,
    HttpSettings,
    RequestSettings,
    Settings,
    StatusSettings,
    TransitKey,
    Trigger,
    VaultSettings,
    listen_address,
    vault_policy_and_role_name,
)
from bridge.model.configuration.window import Window
from bridge.model.versions.names import docker_base_name_of_file
from bridge.sources import kinds
from bridge.sources.kv.source import KvPath
from bridge.sources.validation import as_mapping


@dataclass(frozen=True, slots=True)
class Configuration:
    """A valid configuration.

    Attributes:
        warnings: Settings that are allowed but probably unintended, each with its location.
        ignored_variables: A message for each variable of ``vault`` or ``bao`` without effect.
    """

    desired: Desired
    settings: Settings
    warnings: tuple[str, ...] = ()
    ignored_variables: tuple[str, ...] = ()


def load(file: str, environ: Mapping[str, str]) -> Configuration:
    """Read and check a configuration file.

    Args:
        file: The path of the main file.
        environ: Fills absent keys, with the variables that select the server for the ``vault``,
            ``bao`` and ``docker`` commands.

    Raises:
        ConfigError: The configuration is invalid. Every error is listed, and none quotes a value.
    """
    return configuration_of(read_with_includes(file), environ)


def configuration_of(source: YamlDocument, environ: Mapping[str, str]) -> Configuration:
    """Validate and convert a file that was already read; otherwise like ``load``."""
    folder = Path(source.file).absolute().parent
    apply_defaults(source.data)
    answered = {key for key, value in as_mapping(source.data.get("vault")).items() if value}
    # The bridge has a login of its own, so nobody expects it to take the operator's token.
    ignored = tuple(
        vault_variables_for_configuration(source.data, environ).ignored_variable_warnings(
            {*answered, TOKEN}
        )
    )
    from_environment = fill_from_environment(source.data, environ)
    problems = list(source.problems)
    secrets: list[DesiredSecret] = []
    listed_keys: list[ListedKey] = []
    for batch in _split_into_secret_batches(source.data):
        document = _valid_part(batch, source, problems)
        secrets += (
            _build_desired_secret(*named, document, folder) for named in document.secrets.items()
        )
        listed_keys += listed_service_keys(document.secrets)
    settings = _build_settings(document, folder)
    desired = _build_desired_state(document, tuple(secrets), listed_keys, folder)
    names = as_mapping(source.data.get("secrets"))
    for key, message in (
        *conflicts(desired, settings, names),
        *conflicting_service_keys(listed_keys),
    ):
        problems.append(source.problem(key_as_written(source.data, key), message))
    if problems:
        raise ConfigError(
            tuple({_blame_environment_variable(p, from_environment) for p in problems})
        )
    return Configuration(desired, settings, config_warnings(source, desired, settings), ignored)


def _valid_part(
    data: dict[str, Any], source: YamlDocument, problems: list[ConfigProblem]
) -> schema.Document:
    """Return the data without the secrets and sections that have errors; add those to ``problems``.

    The rest is still checked for conflicts, so that one error does not hide an unrelated one.
    """
    model = schema.document_model(kinds.KINDS)
    try:
        return model.model_validate(data)
    except ValidationError as error:
        problems += problems_from_pydantic(source, error)
        locations = [each["loc"] for each in error.errors()]
    invalid = {key[:2] if key[:1] == ("secrets",) else key[:1] for key in locations}
    valid = {key: section for key, section in data.items() if (key,) not in invalid}
    secrets = as_mapping(valid.get("secrets")).items()
    valid["secrets"] = {name: each for name, each in secrets if ("secrets", name) not in invalid}
    with suppress(ValidationError):  # pydantic cannot locate an error in a key that is no Unicode
        return model.model_validate({"vault": _NO_VAULT} | valid)
    return model.model_validate({"vault": _NO_VAULT})


def load_instance_and_docker_settings(
    file: str, environ: Mapping[str, str], errors: ConfigError
) -> tuple[str, DockerSettings]:
    """Read the instance name and the engine from a file that has errors elsewhere.

    An incident must not wait for a half-edited file. An unknown top-level key may be a misspelling
    of one of these two sections, so it is not tolerated.

    Args:
        errors: The error that ``load`` raised.

    Raises:
        ConfigError: That same error, if it concerns or may concern these two sections.
    """
    other_sections = schema.Document.model_fields.keys() - {"instance", "docker"}
    if any(re.split(r"[.\[]", problem.key)[0] not in other_sections for problem in errors.problems):
        raise errors
    data = read_with_includes(file).data
    fill_from_environment(data, environ)
    instance = data.get("instance") or schema.Document.model_fields["instance"].default
    docker = schema.Docker.model_validate(data.get("docker") or {})
    folder = Path(file).absolute().parent
    return str(instance), DockerSettings(**_keys_with_full_paths(docker, folder))


_BATCH_SIZE = 200
"""Number of secrets that are validated at once."""


def _split_into_secret_batches(data: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """Yield copies of the file's data, each with one batch of the secrets and all other keys.

    A secret's pydantic models take five times the memory of the values built from them.
    """
    secrets = data.get("secrets")
    if not isinstance(secrets, dict) or not secrets:
        yield data
        return
    names = iter(secrets)
    while batch := list(islice(names, _BATCH_SIZE)):
        yield data | {"secrets": {name: secrets[name] for name in batch}}


def fill_from_environment(data: dict[str, Any], environ: Mapping[str, str]) -> dict[str, str]:
    """Fill absent keys from the environment; return the variable behind each dotted key."""
    filled = {}
    variables = vault_variables_for_configuration(data, environ)
    for key, value in variables.settings.items():
        vault = data.setdefault("vault", {})
        if isinstance(vault, dict) and vault.get(key) is None:
            vault[key] = value
            filled[f"vault.{key}"] = f"${variables.variable_for(key)}"

    docker = data.get("docker") or {}
    if isinstance(docker, dict) and docker.get("host") is None:
        keys, origin = docker_settings_from_environment(environ)
        has_own_tls = any(map(docker.get, ("ca_file", "cert_file", "key_file")))
        for key, value in keys.items():
            if key == "host" or not has_own_tls:
                docker[key] = value
                data["docker"] = docker
                filled[f"docker.{key}"] = origin
    return filled


def vault_variables_for_configuration(
    data: dict[str, Any], environ: Mapping[str, str]
) -> VaultVariables:
    """Return the variables that count for a configuration's absent keys below ``vault``."""
    has_address = as_mapping(data.get("vault")).get("address") is not None
    return VaultVariables.of_bridge(environ, has_address=has_address)


def _blame_environment_variable(
    problem: ConfigProblem, from_environment: Mapping[str, str]
) -> ConfigProblem:
    variable = from_environment.get(problem.key)
    return ConfigProblem(variable, 0, problem.key, problem.message) if variable else problem


def _build_desired_state(
    document: schema.Document,
    secrets: tuple[DesiredSecret, ...],
    listed_keys: list[ListedKey],
    folder: Path,
) -> Desired:
    rollout = document.rollout
    match in_flight := rollout.max_in_flight:
        case None:
            count, share = Rollout().max_in_flight, Rollout().part_in_flight
        case int():
            count, share = in_flight, 0.0
        case _:
            count, share = 1, in_flight
    allowed = document.discovery.allow_services if document.discovery else {}
    return Desired(
        instance=document.instance,
        secrets=with_shared_prechecks(secrets),
        rollout=Rollout(
            max_in_flight=count,
            part_in_flight=share,
            starts_with_one=rollout.start_with_one,
            waves=_build_waves(rollout),
            settle=rollout.settle,
            settle_max=rollout.settle_max,
            bake=rollout.bake,
            timeout=rollout.timeout,
            rolls_back_all=rollout.on_failure == "all",
            holds_drift=rollout.on_drift == "hold",
            skips_unchanged=rollout.on_unchanged == "skip",
            guesses_workers=rollout.guess_workers,
            scales_finished_jobs=rollout.on_finished_job == "scale_to_zero",
            services=service_rules(listed_keys, rollout.services),
            shared_folders=tuple(rollout.shared_folders),
            windows=tuple(Window.read(window.allow, window.tz) for window in rollout.windows),
        ),
        retain=Retain(document.retain.versions, document.retain.min_age),
        max_services=document.limits.max_services if document.limits else None,
        discovery=tuple(Grant(services, tuple(names)) for services, names in allowed.items()),
        trees=tuple(_build_desired_tree(tree, document, folder) for tree in document.trees),
        verify=probes_of(document.verify, folder),
        vault_address=document.vault.address,
    )


def _build_waves(order: schema.Rollout | Order) -> Waves:
    named = (order.canary, *order.waves)
    return tuple(tuple(patterns) for patterns in named if patterns)


_NO_LEASE = LeaseRules()


def _build_desired_secret(
    name: str, secret: Secret, document: schema.Document, folder: Path
) -> DesiredSecret:
    namespace = document.vault.namespace or ""
    kind, section = source_section_of(secret, kinds.KINDS)
    resolve_path, parts = partial(resolve_path_in_folder, folder), kind.parts(section, namespace)
    content = _build_secret_content(secret, resolve_path, parts)
    listed = (secret.files or {}).items()
    return DesiredSecret(
        name=name,
        source=kind.source(section, namespace),
        content=content,
        services=tuple(_build_service_mapping(*each) for each in secret.services.items()),
        lease=_build_lease_rules(secret.lease, namespace) if secret.lease else _NO_LEASE,
        max_age=_effective_max_age(secret, document),
        waves=_build_waves(secret.rollout) if secret.rollout else None,
        prechecks=prechecks_of(
            secret.precheck, folder, field=content.field, is_issued=kind.source_type.leased
        ),
        aliases=tuple(_file_and_alias_pairs(name, secret, document)),
        stack_keys=_pairs_of(secret.stack_keys),
        adopt_names=tuple(secret.adopt_names),
        adopt_variables=_pairs_of(secret.adopt_variables),
        file_stack_keys=tuple(
            (file, *pair) for file, f in listed for pair in _pairs_of(f.stack_keys)
        ),
        file_adopt_names=tuple((file, former) for file, f in listed for former in f.adopt_names),
        config_error=missing_field_error(kind, content),
        rotates=tuple((file, f.rotates) for file, f in listed if f.rotates is not None),
    )


def _build_secret_content(
    secret: Secret, resolve_path: Callable[[str | None], str], parts: Mapping[str, Any]
) -> Content:
    password_file = resolve_path(secret.password_file)
    content = _build_content_settings(secret, secret, password_file=password_file, **parts)
    if secret.files is None:
        return content
    files = {
        name: _build_content_settings(
            file, secret, field=file.field, password_file=resolve_path(file.password_file)
        )
        for name, file in secret.files.items()
    }
    # `files: all` is an empty mapping.
    return replace(content, format=Format.FILES, files=tuple(files.items()), every_field=not files)


def _pairs_of(lists: Mapping[str, list[str]]) -> tuple[tuple[str, str], ...]:
    return tuple((key, item) for key, items in lists.items() for item in items)


def _build_service_mapping(service: str, files: list[Service]) -> ServiceMapping:
    fields = (FileFields(f.target, f.uid, f.gid, f.mode, f.file or "") for f in files)
    return ServiceMapping(service, tuple(fields))


def _file_and_alias_pairs(
    name: str, secret: Secret, document: schema.Document
) -> Iterator[tuple[str, str]]:
    inherited = document.defaults.alias if secret.alias is None else secret.alias
    by_file = (
        {key: file.alias for key, file in secret.files.items()} if secret.files else {"": None}
    )
    for file, alias in by_file.items():
        wanted = inherited if alias is None else alias
        if wanted:
            yield file, docker_base_name_of_file(name, file) if wanted is True else wanted


def _build_desired_tree(tree: Tree, document: schema.Document, folder: Path) -> DesiredTree:
    (kind,) = kinds.TREES
    own_patterns = reserved_path_excludes(f"{tree.kv.mount}/{tree.kv.prefix}", document)
    content = _build_content_settings(tree, tree, field=tree.field)
    if tree.files:
        content = replace(content, format=Format.FILES, every_field=True)
    return DesiredTree(
        folder=kind.source(tree.kv, document.vault.namespace or ""),
        name=tree.name,
        content=content,
        max_secrets=tree.max_secrets,
        include=tuple(tree.include),
        exclude=(*tree.exclude, *own_patterns),
        mirror_all=tree.mirror == "always",
        max_age=_effective_max_age(tree, document),
        alias=document.defaults.alias if tree.alias is None else tree.alias,
        prechecks=prechecks_of(tree.precheck, folder, field=tree.field),
    )


def _build_content_settings(
    section: Secret | Tree | File, parent: Secret | Tree, **parts: Any
) -> Content:
    return Content(
        format=Format.TEMPLATE if section.template else Format(section.format or "raw"),
        template=section.template,
        decode=Decode(section.decode) if section.decode else None,
        trailing_newline=TrailingNewline(
            section.trailing_newline
            or parent.trailing_newline
            or default_of(Content, "trailing_newline")
        ),
        template_driver=parent.template_driver or "",
        **parts,
    )


def _effective_max_age(section: Secret | Tree, document: schema.Document) -> float | None:
    max_age = section.max_age or document.max_age
    return max_age if isinstance(max_age, float) else None


def _build_lease_rules(lease: Lease, namespace: str) -> LeaseRules:
    rotate_on = lease.rotate_on
    rotate_before = (
        LeaseRules().rotate_before if lease.rotate_before is None else lease.rotate_before
    )
    return LeaseRules(
        rotate_before,
        lease.rotate_every,
        KvPath(namespace, rotate_on.mount, rotate_on.path) if rotate_on else None,
        lease.grace,
        lease.overlap_max,
    )


def _build_settings(document: schema.Document, folder: Path) -> Settings:
    """Build the settings; relative paths are resolved against the configuration's folder."""
    vault, resolve_path = document.vault, partial(resolve_path_in_folder, folder)
    audit = _build_audit_settings(document.audit, resolve_path) if document.audit else None
    policy = vault.policy or vault_policy_and_role_name(document.instance)
    trigger = document.poll.trigger
    return Settings(
        vault=VaultSettings(
            address=vault.address,
            auth=_build_login_method(vault.auth, folder, policy),
            namespace=vault.namespace or "",
            ca_file=resolve_path(vault.ca_file),
            cert_file=resolve_path(vault.cert_file),
            key_file=resolve_path(vault.key_file),
            tls_server_name=vault.tls_server_name or "",
            proxy=vault.proxy or "",
            write_timeout=vault.write_timeout,
            max_rps=vault.max_rps,
            max_connections=vault.max_connections,
            trigger=Trigger(trigger.mount, trigger.path) if trigger else None,
            ui_address=vault.ui_address or "",
            custody=_build_custody_settings(vault.custody, policy),
            transit=audit.transit if audit else None,
            policy=policy,
            status=StatusSettings(**dict(vault.status)) if vault.status else None,
            requests=RequestSettings(**dict(vault.requests)) if vault.requests else None,
        ),
        docker=DockerSettings(**_keys_with_full_paths(document.docker, folder)),
        poll_interval=document.poll.interval if isinstance(document.poll.interval, float) else None,
        poll_at_rest=document.poll.at_rest,
        http=_build_http_settings(document.http, folder) if document.http else None,
        audit=audit,
        notify=tuple(
            _build_notification_receiver(notify, resolve_path) for notify in document.notify
        ),
    )


def _build_custody_settings(custody: schema.Custody | None, policy: str) -> Custody | None:
    return Custody(custody.token_role or policy, custody.provisional_ttl) if custody else None


def _keys_with_full_paths(section: Model, folder: Path) -> dict[str, Any]:
    """Return a section's keys and values, with each file resolved against ``folder``."""
    return {
        key: resolve_path_in_folder(folder, value) if key.endswith("_file") else value
        for key, value in section
    }


def _build_login_method(section: Model, folder: Path, default_role: str) -> Auth:
    """Convert the section ``auth``, whose keys are named like the fields of its method."""
    keys = _keys_with_full_paths(section, folder)
    method = METHODS[keys.pop("method")]
    if method.takes_role:
        keys["role"] = keys["role"] or default_role
    return cast("Auth", method(**keys))


def _build_audit_settings(
    audit: schema.Audit, resolve_path: Callable[[str | None], str]
) -> AuditSettings:
    transit = TransitKey(**dict(audit.transit)) if audit.transit else None
    return AuditSettings(resolve_path(audit.file), audit.on_failure == "hold", transit)


def _build_http_settings(http: schema.Http, folder: Path) -> HttpSettings:
    keys = _keys_with_full_paths(http, folder)
    host, port = listen_address(keys.pop("listen"))
    return HttpSettings(host=host, port=port, **keys)


def _build_notification_receiver(
    notify: schema.Notify, resolve_path: Callable[[str], str]
) -> Receiver:
    return Receiver(
        url_file=resolve_path(notify.url_file),
        events=tuple(Topic(event) for event in notify.events) or tuple(Topic),
        held_after=notify.held_after,
        min_interval=notify.min_interval,
        secrets=tuple(notify.secrets),
        schemes=tuple(notify.schemes),
        hosts=tuple(notify.hosts),
    )


_NO_VAULT = {
    "address": "https://vault.invalid",
    "auth": {"method": "token", "token_file": os.devnull},
    "custody": {},
}
"""Placeholders for the ``vault`` keys that the schema requires."""

_KEYS_THAT_SELECT_SOURCES = ("namespace", "status", "requests")
"""The keys of ``vault`` that decide which sources and trees are meant."""


def load_without_vault(file: str | None, environ: Mapping[str, str]) -> Configuration:
    """Read a configuration whose ``vault`` may be absent; ``settings.vault`` is a placeholder.

    Args:
        file: None if there is no file, so that only the environment names the engine.

    Raises:
        ConfigError: The configuration is invalid.
    """
    source = YamlDocument(file="the environment") if file is None else read_with_includes(file)
    given = as_mapping(source.data.get("vault"))
    namespace = vault_variables_for_configuration(source.data, environ).variable_for("namespace")
    source.data["vault"] = _NO_VAULT | {
        key: given[key] for key in _KEYS_THAT_SELECT_SOURCES if key in given
    }
    # A pipeline may have these variables for a Vault of its own.
    relevant = {
        name: value for name, value in environ.items() if not name.startswith(("VAULT_", "BAO_"))
    }
    if namespace:
        relevant["VAULT_NAMESPACE"] = environ[namespace]
    configuration = configuration_of(source, relevant)
    if configuration.desired.secrets or configuration.desired.trees:
        return configuration
    return replace(configuration, warnings=())  # a file without secrets is intended here
