"""Rules between keys, which a schema of single keys cannot express.

They tolerate malformed raw data, so that they can run alongside the schema and the user sees every
error at once.
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from pydantic import TypeAdapter, ValidationError

from bridge.config.kv_mounts import default_mount_warnings
from bridge.config.schema import Requests, Status
from bridge.config.secrets import conflicting_service_keys, probe_key_errors
from bridge.config.yaml_file import YamlDocument
from bridge.config.yaml_parser import Key
from bridge.errors import ConfigProblem
from bridge.keys.base import Model
from bridge.keys.durations import duration
from bridge.keys.values import VaultFolder, docker_host
from bridge.model.configuration.desired import Content, Desired
from bridge.model.configuration.settings import HttpSettings, Settings, is_loopback
from bridge.model.swarm.service import mount_path_of, short_target
from bridge.model.text.times import duration_text
from bridge.model.versions.names import MAX_NAME, docker_base_name_of_file
from bridge.sources import kinds
from bridge.sources.kind import AnyKind
from bridge.sources.kv.kind import Kv
from bridge.sources.validation import ValidationErrors, as_mapping, template_config_errors

_CONTENT_KEYS = ("format", "template", "decode")
_PER_FILE_KEYS = (*_CONTENT_KEYS, "password_file", "stack_keys", "adopt_names")


def cross_key_errors(source: YamlDocument) -> list[ConfigProblem]:
    """Return the errors between keys."""
    return [source.problem(key, message) for rule in _RULES for key, message in rule(source.data)]


def config_warnings(source: YamlDocument, desired: Desired, settings: Settings) -> tuple[str, ...]:
    """Return warnings about settings that are allowed but probably unintended."""
    warnings: list[tuple[Key, str]] = []
    url = urlsplit(settings.vault.address)
    if url.scheme == "http" and not is_loopback(url.hostname or ""):
        message = "tokens and values cross the network in clear text: use https://"
        warnings.append((("vault", "address"), message))
    if not (desired.secrets or desired.trees):
        warnings.append((("secrets",), "no secret is configured, so there is nothing to do"))
    warnings += [(key, "no file matches this pattern") for key in source.unmatched]
    warnings += _differing_file_mode_warnings(desired)
    warnings += _exposed_http_port_warnings(settings.http)
    warnings += default_mount_warnings(source.data, desired, settings.vault)
    return tuple(str(source.problem(key, message)) for key, message in warnings)


def _differing_file_mode_warnings(desired: Desired) -> ValidationErrors:
    for secret in desired.secrets:
        for mapping in secret.services:
            settings = {(file.file, file.uid, file.gid, file.mode) for file in mapping.files}
            if len(settings) > len({file.file for file in mapping.files}):
                message = (
                    "Docker gives all files of one secret in a service the uid, gid and mode of the"
                    " last one: set the same values for all"
                )
                yield ("secrets", secret.name, "services", mapping.service), message


def _exposed_http_port_warnings(http: HttpSettings | None) -> ValidationErrors:
    if http is None or http.local:
        return
    if not http.token_file:
        message = (
            "anyone who can reach this port sees the names of secrets and services, though no"
            " values: set `http.token_file`, or listen on localhost only, as in :9180"
        )
        yield ("http", "listen"), message
    elif not http.cert_file:
        message = "the token crosses the network in clear text: set `http.cert_file` and `key_file`"
        yield ("http", "listen"), message


def _tls_errors(data: dict[str, Any]) -> ValidationErrors:
    for section in ("vault", "http"):
        yield from _key_pair_errors(section, as_mapping(data.get(section)))
    docker = as_mapping(data.get("docker"))
    try:
        host = docker_host(str(docker.get("host", "")))
    except ValueError:
        return  # the key is absent, or the schema reports it
    has_tls = "ca_file" in docker or "cert_file" in docker
    if host.startswith("tcp://") and not has_tls and docker.get("plaintext") is not True:
        message = (
            "tcp:// needs `ca_file`, `cert_file` and `key_file`, or `plaintext: true` if anyone"
            " who can reach the port may have root access"
        )
        yield ("docker", "host"), message
    yield from _key_pair_errors("docker", docker)


def _key_pair_errors(section: str, settings: Mapping[str, Any]) -> ValidationErrors:
    for key, partner in (("cert_file", "key_file"), ("key_file", "cert_file")):
        if key in settings and partner not in settings:
            yield (section, key), f"it needs `{partner}` beside it"


def _name_clashes(data: dict[str, Any]) -> ValidationErrors:
    spellings: dict[str, str] = {}
    for name in as_mapping(data.get("secrets")):
        first = spellings.setdefault(name.lower(), name)
        if first != name:
            message = f"it differs from `{first}` only in case, and Docker ignores case in names"
            yield ("secrets", name), message


def _source_errors(data: dict[str, Any]) -> ValidationErrors:
    """Yield the errors in the choice of each source, and those that its kind finds."""
    keys = [f"`{kind.key}`" for kind in kinds.KINDS]
    needed = f"exactly one of {', '.join(keys[:-1])} or {keys[-1]} is needed"
    by_kind: dict[str, dict[str, dict[str, Any]]] = {kind.key: {} for kind in kinds.KINDS}
    for name, secret in as_mapping(data.get("secrets")).items():
        # An empty section counts as absent.
        given = [kind for kind in kinds.KINDS if as_mapping(secret).get(kind.key) is not None]
        if not given:
            yield ("secrets", name), f"{needed}; none is given"
            continue
        if given[1:]:
            yield ("secrets", name), f"{needed}; found {' and '.join(k.key for k in given)}"
        kind = given[0]  # the errors of several kinds would contradict each other
        by_kind[kind.key][name] = secret
        yield from kind.config_errors(name, secret_for_kind_checks(secret), data)
        if not any(each.source_type.leased for each in given):
            yield from _misplaced_lease_errors(name, secret, kind)
    for kind in kinds.KINDS:
        yield from kind.conflicts(by_kind[kind.key])


def _misplaced_lease_errors(name: str, secret: dict[str, Any], kind: AnyKind) -> ValidationErrors:
    leased = ", ".join(f"`{each.key}`" for each in kinds.KINDS if each.source_type.leased)
    for key, supported in (("lease", leased), ("precheck", "`database` and `static`")):
        if key in secret:
            message = f"a version from `{kind.key}` has no lease: this is for {supported}"
            yield ("secrets", name, key), message


def _tree_errors(data: dict[str, Any]) -> ValidationErrors:
    """Yield the errors of each tree, by checking it as if it were one KV secret."""
    for index, tree in enumerate(_as_list(data.get("trees"))):
        field = as_mapping(tree).get("field")
        kv = {"field": field} if field else {}
        secret = {**as_mapping(tree), "kv": kv}
        errors = Kv().config_errors("", secret_for_kind_checks(secret), data)
        for key, message in (*errors, *_all_files_errors("", secret)):
            subkey = key[2:]  # without ``secrets`` and the name
            if subkey[0] == "kv":
                subkey = subkey[1:]  # a tree has ``field`` at its top level
            yield ("trees", index, *subkey), message


def _max_age_errors(data: dict[str, Any]) -> ValidationErrors:
    """Compare ``max_age`` with ``rotate_every``, which says when a credential is replaced."""
    for name, secret in as_mapping(data.get("secrets")).items():
        setting = as_mapping(secret).get("max_age")
        if setting is None:
            setting = data.get("max_age")
        lease = as_mapping(as_mapping(secret).get("lease"))
        try:
            max_age = duration(setting)
            rotate_every = duration(lease.get("rotate_every"))
        except ValueError:
            continue  # one is absent or `never`, or the schema reports it
        if max_age < rotate_every:
            message = (
                f"longer than `max_age: {duration_text(max_age)}`, so each generation would be"
                " overdue before it is replaced: shorten this, or give the secret a longer"
                " `max_age`"
            )
            yield ("secrets", name, "lease", "rotate_every"), message


class _ServiceFile(NamedTuple):
    """A file of a service. Files sort by their order in the configuration."""

    order: int
    secret: str
    target: str


def _parent_folders(path: str) -> Iterator[str]:
    while path := path.rpartition("/")[0]:
        yield path


def _target_clashes(data: dict[str, Any]) -> ValidationErrors:
    """Yield an error for each file at the path of another file, below one, or above one."""
    # The first file at, or below, each path of each service.
    files: dict[tuple[str, str], _ServiceFile] = {}
    folders: dict[tuple[str, str], _ServiceFile] = {}
    for name, secret in as_mapping(data.get("secrets")).items():
        for service, entries in as_mapping(as_mapping(secret).get("services")).items():
            for subkey, target in _file_targets_of_service(name, secret, entries):
                path = service, mount_path_of(target)
                parents = [(service, folder) for folder in _parent_folders(path[1])]
                clashes = (files.get(path), folders.get(path), *map(files.get, parents))
                if other := min(filter(None, clashes), default=None):
                    key = ("secrets", name, "services", service, *subkey, "target")
                    yield key, _clash_message(name, service, target, other)
                file = _ServiceFile(len(files), name, target)
                files.setdefault(path, file)
                for parent in parents:
                    folders.setdefault(parent, file)


def _file_targets_of_service(
    name: str, secret: object, entries: object
) -> Iterator[tuple[Key, str]]:
    """Yield the targets of a service's entry or list of entries, each with its entry's subkey."""
    entry = as_mapping(entries)
    if isinstance(entries, list):
        for index, each in enumerate(entries):
            for _, target in _file_targets_of_service(name, secret, as_mapping(each)):
                yield (index,), target
    elif "target" in entry:
        if isinstance(entry["target"], str):  # otherwise the schema reports it
            yield (), entry["target"]
    elif "file" in entry:
        yield (), docker_base_name_of_file(name, str(entry["file"]))
    else:
        for stem in sorted({stem for _, stem, _ in _file_sections(name, secret)}):
            yield (), stem


def _clash_message(name: str, service: str, target: str, other: _ServiceFile) -> str:
    if short_target(target) != short_target(other.target):
        problem = "a file cannot be a folder too"
        return f"`{other.secret}` has the target {other.target} in {service}, and {problem}"
    if other.secret == name:
        return "this target is given twice: change one; without `target` it is the secret's name"
    return f"`{other.secret}` has this target in {service} too; give one of them another `target`"


_SOURCE_PATHS = (("secrets", "*", "kv", "path"), ("secrets", "*", "lease", "rotate_on", "path"))
_TRIGGER_PATH = ("poll", "trigger", "path")
_OWN_FOLDERS: tuple[tuple[str, type[Status | Requests], str], ...] = (
    ("status", Status, "the bridge writes and deletes its status"),
    ("requests", Requests, "people write requests to the bridge"),
)


def _trigger_errors(data: dict[str, Any]) -> ValidationErrors:
    for _, trigger in _kv_paths(data, _TRIGGER_PATH):
        for key, path in _kv_paths(data, *_SOURCE_PATHS):
            if path == trigger:
                message = f"each write here would rotate `{key[1]}`: choose an unused path"
                yield ("poll", "trigger"), message


def _reserved_path_errors(data: dict[str, Any]) -> ValidationErrors:
    """Yield an error for each configured path within the folder of the status or the requests."""
    folders: dict[str, tuple[str, str]] = {}
    for name, model, purpose in _OWN_FOLDERS:
        with suppress(ValidationError):  # it is absent, or the schema reports it
            section = model.model_validate(as_mapping(data.get("vault")).get(name))
            folders[name] = f"{section.mount}/{section.prefix}/", purpose
    for name, (folder, purpose) in folders.items():
        paths = _kv_paths(data, *_SOURCE_PATHS, ("trees", "*", "kv", "prefix"), _TRIGGER_PATH)
        others = {("vault", n): f.rstrip("/") for n, (f, _) in folders.items() if n != name}
        for key, path in (*paths, *others.items()):
            if f"{path}/".startswith(folder):
                problem = f"{path} overlaps {folder}, where {purpose}"
                yield key, f"{problem}: choose another `vault.{name}.prefix`"


def _kv_paths(data: dict[str, Any], *patterns: tuple[str, ...]) -> Iterator[tuple[Key, str]]:
    """Yield each matching key that has a valid KV path or prefix, and its ``MOUNT/PATH``."""
    normalize = TypeAdapter(VaultFolder).validate_python
    for *parents, last in patterns:
        for key, section in _find_keys_matching(data, tuple(parents)):
            with suppress(ValidationError):
                parts = [normalize(as_mapping(section).get(part)) for part in ("mount", last)]
                yield (*key, last), "/".join(parts)


def _find_keys_matching(
    data: object, pattern: tuple[str, ...], prefix: Key = ()
) -> Iterator[tuple[Key, Any]]:
    """Yield the keys that match a pattern, with their values. ``*`` is any name or index."""
    if not pattern:
        yield prefix, data
        return
    first, rest = pattern[0], pattern[1:]
    section = as_mapping(data)
    if first == "*":
        children = enumerate(data) if isinstance(data, list) else section.items()
        for name, value in children:
            yield from _find_keys_matching(value, rest, (*prefix, name))
    elif first in section:
        yield from _find_keys_matching(section[first], rest, (*prefix, first))


def _as_list(value: object) -> list[Any]:
    """Return a value if it is a list, and otherwise an empty one."""
    return value if isinstance(value, list) else []


def files_section_of(secret: object) -> Mapping[str, Any]:
    """Return the raw ``files`` of a secret."""
    return as_mapping(as_mapping(secret).get("files"))


def secret_for_kind_checks(secret: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a secret as its kind should check it: one with ``files`` takes all fields."""
    if not secret.get("files"):
        return secret
    checked = {key: value for key, value in secret.items() if key not in _CONTENT_KEYS}
    checked["format"] = "json"
    if kv := as_mapping(secret.get("kv")):
        checked["kv"] = {key: value for key, value in kv.items() if key != "field"}
    return checked


def file_errors(data: Mapping[str, Any]) -> ValidationErrors:
    """Yield the errors in the ``files`` of all secrets."""
    secrets = as_mapping(data.get("secrets"))
    owners = {name.lower(): f"the secret `{name}`" for name in secrets}
    for name, secret in secrets.items():
        if files_section_of(secret):
            message = "each of the `files` has its own: move this there"
            for key in _keys_beside_files(name, secret, _PER_FILE_KEYS):
                yield key, message
        yield from _all_files_errors(name, as_mapping(secret))
        for file, section in files_section_of(secret).items():
            key = ("secrets", name, "files", file)
            for subkey, message in _file_content_errors(as_mapping(section)):
                yield (*key, *subkey), message

            stem = docker_base_name_of_file(name, str(file))
            if len(stem) > MAX_NAME:
                yield key, f"`{stem}` has more than {MAX_NAME} characters: shorten one of the names"
            if other := owners.get(stem.lower()):
                message = (
                    f"its Docker secrets are called {stem}_vN, as those of {other}: rename one"
                )
                yield key, message
            owners[stem.lower()] = f"the file `{file}` of `{name}`"


def _keys_beside_files(name: str, secret: Mapping[str, Any], keys: Iterable[str]) -> Iterator[Key]:
    """Yield those of some keys that a secret has, and ``kv.field``."""
    yield from (("secrets", name, key) for key in keys if key in secret)
    if "field" in as_mapping(secret.get("kv")):
        yield "secrets", name, "kv", "field"


def _all_files_errors(name: str, secret: Mapping[str, Any]) -> ValidationErrors:
    """Yield the errors of an entry or tree with ``files: all``."""
    if secret.get("files") != "all":
        return
    if "kv" not in secret:
        yield ("secrets", name, "files"), "`all` is for `kv`: list the files"
    message = "`files: all` makes a file of each field, named after it: leave this out"
    for key in _keys_beside_files(
        name, secret, ("format", "template", "stack_keys", "adopt_names")
    ):
        yield key, message
    if isinstance(secret.get("alias"), str):
        yield ("secrets", name, "alias"), "each field's alias is called `NAME_FIELD`: write `true`"


def _file_sections(name: str, secret: object) -> Iterator[tuple[Key, str, Mapping[str, Any]]]:
    """Yield the key, stem and section of each file. A secret without ``files`` is one file."""
    files = files_section_of(secret)
    if not files:
        yield ("secrets", name), docker_base_name_of_file(str(name), ""), as_mapping(secret)
    for file, section in files.items():
        yield (
            ("secrets", name, "files", file),
            docker_base_name_of_file(str(name), str(file)),
            as_mapping(section),
        )


def _keystore_errors(data: Mapping[str, Any]) -> ValidationErrors:
    for name, secret in as_mapping(data.get("secrets")).items():
        for key, _, file in _file_sections(name, secret):
            if file.get("format") != "pkcs12":
                if "password_file" in file:
                    yield (*key, "password_file"), "it is for `format: pkcs12`: leave this out"
                continue
            at = (*key, "format")
            if "pki" not in secret:
                yield at, "`pkcs12` is for `pki`; a keystore in KV takes `decode: base64`"
            elif "password_file" not in file:
                yield at, "`pkcs12` needs `password_file` beside it"
            if "template_driver" in secret:
                yield at, "Docker cannot expand a keystore: leave `template_driver` out"
            if "trailing_newline" in file:
                yield (*key, "trailing_newline"), "a keystore is not text: leave this out"


def _clashes_in_adopt_names(data: Mapping[str, Any]) -> ValidationErrors:
    """Yield an error for each ``adopt_names`` entry with two owners: a stack's key needs one."""
    owners: dict[str, str] = {}
    for name, secret in as_mapping(data.get("secrets")).items():
        owners |= {stem: stem for _, stem, _ in _file_sections(name, secret)}
        owners |= dict.fromkeys(_adopt_names_listed_in(secret), name)
    for key, file in _find_keys_matching(data, ("secrets", "*", "files", "*")):
        _, secret_name, _, file_name = key
        stem = docker_base_name_of_file(str(secret_name), str(file_name))
        for former in _adopt_names_listed_in(file):
            owner = owners.setdefault(former, stem)
            if owner != stem:
                message = f"`{former}` stands for `{owner}` already: keep it in one place"
                yield (*key, "adopt_names"), message


def _alias_errors(data: Mapping[str, Any]) -> ValidationErrors:
    """Yield an error for each alias name that does not identify one file of one secret."""
    owners: dict[str, str] = {}
    aliases: list[tuple[Key, str, str]] = []
    for name, secret in as_mapping(data.get("secrets")).items():
        if files_section_of(secret) and isinstance(as_mapping(secret).get("alias"), str):
            message = "each of the `files` has its own name: move this there"
            yield ("secrets", name, "alias"), message
        for key, stem, section in _file_sections(name, secret):
            owners[stem.lower()] = stem
            if isinstance(section.get("alias"), str):
                aliases.append((key, stem, section["alias"]))

    # Only now are all stems known, and an alias may clash with that of a later secret.
    for key, stem, alias in aliases:
        owner = owners.setdefault(alias.lower(), stem)
        if owner != stem:
            yield (*key, "alias"), f"`{alias}` stands for `{owner}`: choose another"


def _adopt_names_listed_in(section: object) -> list[str]:
    return [str(name) for name in _as_list(as_mapping(section).get("adopt_names"))]


def _file_content_errors(file: Mapping[str, Any]) -> ValidationErrors:
    """Yield the errors in the content keys of one file, with keys relative to that file."""
    takes_all_fields = file.get("format", "raw") != "raw"
    choices = ["field" in file, "template" in file, takes_all_fields]
    if choices.count(True) != 1:
        yield (), "exactly one of `field`, `template` and `format: json` or `dotenv` is needed"
    elif "template" in file:
        for key, message in template_config_errors("", file):
            yield key[2:], message  # without ``secrets`` and the name
    elif takes_all_fields and "decode" in file:
        yield ("decode",), "it is for one `field`: leave this out"


def missing_field_error(kind: AnyKind, section: Model, content: Content) -> str:
    """Return an error if a file uses a field that this kind's credentials lack; else empty.

    The error holds up only this secret, like a field that is missing from a KV version.
    """
    if not kind.source_type.leased:
        return ""  # the fields of a KV version are not known before it is read
    for name, file in content.files:
        template = file.template
        if file.field:
            # A kind checks fields only in templates, so write the field as one.
            template = "{{ fields[" + json.dumps(file.field) + "] }}"
        if not template:
            continue
        secret = {kind.key: section.model_dump(), "template": template}
        for key, message in kind.config_errors("", secret, {}):
            if key[-1] == "template":
                return f"file {name}: {message}"
    return ""


_RULES = (
    _trigger_errors,
    _tls_errors,
    probe_key_errors,
    _name_clashes,
    _source_errors,
    file_errors,
    _alias_errors,
    _clashes_in_adopt_names,
    _keystore_errors,
    _tree_errors,
    _max_age_errors,
    _target_clashes,
    conflicting_service_keys,
    _reserved_path_errors,
)
