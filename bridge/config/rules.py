"""Rules between keys, which a schema of single keys cannot express.

They tolerate malformed raw data, so that they can run alongside the schema and the user sees every
error at once.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any

from bridge.config.schema import overlaps
from bridge.config.secrets import contradictions_of
from bridge.config.service_rules import disagreements
from bridge.config.yaml_file import Source
from bridge.config.yaml_parser import Key
from bridge.errors import Problem
from bridge.keys.base import Model
from bridge.keys.durations import duration, duration_text
from bridge.keys.values import docker_host, is_plain_and_remote
from bridge.model.configuration.desired import Content
from bridge.model.configuration.settings import is_loopback, listen_address
from bridge.model.configuration.window import Window
from bridge.model.swarm.service import place_of, short_target
from bridge.model.versions.names import MAX_NAME, name_of_file
from bridge.sources import kinds
from bridge.sources.kind import AnyKind
from bridge.sources.validation import Mistakes, mapping, of_template


def contradictions(source: Source) -> list[Problem]:
    """Return the errors between keys."""
    return [source.problem(key, message) for rule in _RULES for key, message in rule(source.data)]


def doubts(source: Source, address: str) -> tuple[str, ...]:
    """Return warnings about settings that are allowed but probably unintended."""
    warnings: list[tuple[Key, str]] = []
    if is_plain_and_remote(address):
        message = "tokens and values cross the network in clear text: use https://"
        warnings.append((("vault", "address"), message))
    if not (mapping(source.data.get("secrets")) or source.data.get("trees")):
        warnings.append((("secrets",), "no secret is named, so there is nothing to do"))
    warnings += [(key, "no file matches this pattern") for key in source.unmatched]
    warnings += _differing_file_modes(source.data)
    warnings += _http_exposure(source.data)
    return tuple(str(source.problem(key, message)) for key, message in warnings)


Found = Iterator[tuple[Key, str]]

_OWNER_KEYS = ("file", "uid", "gid", "mode")


def _differing_file_modes(data: dict[str, Any]) -> Found:
    for key, files in _matches(data, ("secrets", "*", "services", "*")):
        if not isinstance(files, list):
            continue
        fields = [{key: mapping(file).get(key) for key in _OWNER_KEYS} for file in files]
        last = {str(entry.get("file")): entry for entry in fields}
        if any(entry != last[str(entry.get("file"))] for entry in fields):
            message = (
                "Docker gives all files of one secret in a service the uid, gid and mode of the"
                " last one: give all the same"
            )
            yield key, message


def _http_exposure(data: dict[str, Any]) -> Found:
    http = mapping(data.get("http"))
    try:
        host, _ = listen_address(str(http.get("listen", "")))
    except ValueError:
        return
    if is_loopback(host):
        return
    if "token_file" not in http:
        message = (
            "whoever reaches this port sees the names of secrets and services, and no value:"
            " set `http.token_file`, or listen on this machine alone, as in :9180"
        )
        yield ("http", "listen"), message
    elif "cert_file" not in http:
        message = "the token crosses the network in clear text: set `http.cert_file` and `key_file`"
        yield ("http", "listen"), message


def _docker_errors(data: dict[str, Any]) -> Found:
    docker = mapping(data.get("docker"))
    try:
        host = docker_host(str(docker.get("host", "")))
    except ValueError:
        return
    has_tls = "ca_file" in docker or "cert_file" in docker
    if host.startswith("tcp://") and not has_tls and docker.get("plaintext") is not True:
        message = (
            "tcp:// needs `ca_file`, `cert_file` and `key_file`, or `plaintext: true` where"
            " everybody who reaches the port may do what root may"
        )
        yield ("docker", "host"), message
    yield from _key_pair_errors("docker", docker)


def _certificate_errors(data: dict[str, Any]) -> Found:
    for section in ("vault", "http"):
        yield from _key_pair_errors(section, mapping(data.get(section)))


def _key_pair_errors(section: str, given: Mapping[str, Any]) -> Found:
    for key, partner in (("cert_file", "key_file"), ("key_file", "cert_file")):
        if key in given and partner not in given:
            yield (section, key), f"it needs `{partner}` beside it"


def _window_errors(data: dict[str, Any]) -> Found:
    windows = mapping(data.get("rollout")).get("windows")
    for index, window in enumerate(windows if isinstance(windows, list) else ()):
        allow, zone = mapping(window).get("allow"), mapping(window).get("tz", "UTC")
        if isinstance(allow, str) and isinstance(zone, str):
            try:
                Window.read(allow, zone)
            except ValueError as error:
                yield ("rollout", "windows", index), str(error)


def _name_clashes(data: dict[str, Any]) -> Found:
    spellings: dict[str, str] = {}
    for name in mapping(data.get("secrets")):
        first = spellings.setdefault(name.lower(), name)
        if first != name:
            message = f"it differs from `{first}` only in case, which Docker takes for one name"
            yield ("secrets", name), message


def _configured_kinds(secret: object) -> list[AnyKind]:
    """Return the kinds of sources that a secret names; an empty section counts as absent."""
    return [kind for kind in kinds.KINDS if mapping(secret).get(kind.key) is not None]


def _source_count_errors(data: dict[str, Any]) -> Found:
    keys = [f"`{kind.key}`" for kind in kinds.KINDS]
    # The message starts as in earlier releases, since scripts may match it.
    needed = f"exactly one of {', '.join(keys[:3])} is needed, or else {' or '.join(keys[3:])}"
    for name, secret in mapping(data.get("secrets")).items():
        given = [kind.key for kind in _configured_kinds(secret)]
        if len(given) != 1:
            detail = f"found {' and '.join(given)}" if given else "none is given"
            yield ("secrets", name), f"{needed}; {detail}"


def _kind_errors(data: dict[str, Any]) -> Found:
    """Yield the errors that each kind finds within and between its secrets.

    A secret that names several kinds is checked by the first, since their errors would contradict.
    """
    by_kind: dict[str, dict[str, dict[str, Any]]] = {kind.key: {} for kind in kinds.KINDS}
    for name, secret in mapping(data.get("secrets")).items():
        for kind in _configured_kinds(secret)[:1]:
            by_kind[kind.key][name] = secret
            yield from kind.mistakes(name, for_its_kind(secret), data)
    for kind in kinds.KINDS:
        yield from kind.conflicts(by_kind[kind.key])


def _tree_errors(data: dict[str, Any]) -> Found:
    """Yield the errors of each tree, by checking it as if it were one KV secret."""
    trees = data.get("trees")
    for number, tree in enumerate(trees if isinstance(trees, list) else ()):
        kv = {"field": field} if (field := mapping(tree).get("field")) else {}
        secret = {**mapping(tree), "kv": kv}
        for (_, _, *key), message in kinds.KINDS[0].mistakes("", secret, data):
            yield ("trees", number, *key[key[0] == "kv" :]), message


def _lease_errors(data: dict[str, Any]) -> Found:
    leased = ", ".join(f"`{kind.key}`" for kind in kinds.KINDS if kind.noun.leased)
    supported_by = {"lease": leased, "precheck": "`database` and `static`"}
    for name, secret in mapping(data.get("secrets")).items():
        given = _configured_kinds(secret)
        if not given or any(kind.noun.leased for kind in given):
            continue
        for key, supported in supported_by.items():
            if key in mapping(secret):
                message = f"a version from `{given[0].key}` has no lease: this is for {supported}"
                yield ("secrets", name, key), message


def _max_age_errors(data: dict[str, Any]) -> Found:
    """Compare ``max_age`` with ``rotate_every``, which says when a credential is replaced."""
    default = data.get("max_age")
    for name, secret in mapping(data.get("secrets")).items():
        own = mapping(secret).get("max_age")
        every = _seconds_or_none(mapping(mapping(secret).get("lease")).get("rotate_every"))
        allowed = _seconds_or_none(default if own is None else own)
        if every is not None and allowed is not None and allowed < every:
            message = (
                f"longer than `max_age: {duration_text(allowed)}`, so each generation would be"
                " overdue before it is replaced: shorten this, or give the secret a longer"
                " `max_age`"
            )
            yield ("secrets", name, "lease", "rotate_every"), message


def _seconds_or_none(value: object) -> float | None:
    try:
        return duration(value)
    except ValueError:
        return None


class _Files:
    """The files of one service, indexed by path and by each parent folder."""

    def __init__(self) -> None:
        self._by_path: dict[str, tuple[int, str, str]] = {}
        self._by_folder: dict[str, tuple[int, str, str]] = {}
        self._count = 0

    def in_the_way(self, target: str) -> tuple[str, str] | None:
        """Return secret and target of the first file that clashes with a target; None if none."""
        path = place_of(target)
        folders = (self._by_path.get(folder) for folder in _parent_folders(path))
        clashes = (self._by_path.get(path), self._by_folder.get(path), *folders)
        first = min(filter(None, clashes), default=None)
        return first and first[1:]

    def add(self, secret: str, target: str) -> None:
        path, file = place_of(target), (self._count, secret, target)
        self._count += 1
        self._by_path.setdefault(path, file)
        for folder in _parent_folders(path):
            self._by_folder.setdefault(folder, file)


def _parent_folders(path: str) -> Iterator[str]:
    while path := path.rpartition("/")[0]:
        yield path


def _target_clashes(data: dict[str, Any]) -> Found:
    taken: dict[str, _Files] = {}
    for name, secret in mapping(data.get("secrets")).items():
        for service, files in mapping(mapping(secret).get("services")).items():
            for index, target in _service_targets(name, secret, files):
                subkey = (index, "target") if isinstance(files, list) else ("target",)
                others = taken.setdefault(service, _Files())
                if other := others.in_the_way(target):
                    message = _clash_message(service, target, *other, name)
                    yield ("secrets", name, "services", service, *subkey), message
                others.add(name, target)


def _service_targets(name: str, secret: object, files: object) -> Iterator[tuple[int, str]]:
    """Yield the targets of one service's entries, each with its entry's place in the list."""
    for index, entry in enumerate(map(mapping, files if isinstance(files, list) else [files])):
        named = [entry["file"]] if "file" in entry else files_in(secret) or [""]
        targets = {entry["target"]} if isinstance(entry.get("target"), str) else set()
        if "target" not in entry:
            targets = {name_of_file(name, str(file)) for file in named}
        yield from ((index, target) for target in sorted(targets))


def _clash_message(service: str, target: str, other: str, other_target: str, name: str) -> str:
    if short_target(target) != short_target(other_target):
        problem = "a file cannot be a folder too"
        return f"`{other}` has the target {other_target} in {service}, and {problem}"
    if other == name:
        return "this target is given twice: change one; without `target` it is the secret's name"
    return f"`{other}` has this target in {service} too; give one of them another `target`"


def _trigger_errors(data: dict[str, Any]) -> Found:
    def mount_and_path(section: object) -> list[str]:
        return [str(mapping(section).get(key, "")).strip("/") for key in ("mount", "path")]

    trigger = mount_and_path(mapping(data.get("poll")).get("trigger"))
    if not all(trigger):
        return
    for pattern in (("kv",), ("lease", "rotate_on")):
        for key, section in _matches(data, ("secrets", "*", *pattern)):
            if mount_and_path(section) == trigger:
                message = f"each write here would rotate `{key[1]}`: choose an unused path"
                yield ("poll", "trigger"), message


def _matches(data: object, pattern: tuple[str, ...], prefix: Key = ()) -> Iterator[tuple[Key, Any]]:
    if not pattern:
        yield prefix, data
        return
    section = mapping(data)
    for key in section if pattern[0] == "*" else [pattern[0]] if pattern[0] in section else []:
        yield from _matches(section[key], pattern[1:], (*prefix, key))


_PER_FILE = ("format", "template", "decode")


def files_in(secret: object) -> Mapping[str, Any]:
    """Return the raw ``files`` of a secret."""
    return mapping(mapping(secret).get("files"))


def for_its_kind(secret: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a secret as its kind should check it: one with ``files`` takes all fields."""
    if not files_in(secret):
        return secret
    plain = {key: value for key, value in secret.items() if key not in _PER_FILE}
    kv = {key: value for key, value in mapping(secret.get("kv")).items() if key != "field"}
    return plain | {"format": "json"} | ({"kv": kv} if kv else {})


def mistakes_in_files(data: Mapping[str, Any]) -> Mistakes:
    """Yield the errors in the ``files`` of all secrets."""
    secrets = mapping(data.get("secrets"))
    taken = {name.lower(): f"the secret `{name}`" for name in secrets}
    for name, secret in secrets.items():
        if files_in(secret):
            yield from _misplaced_file_keys(name, secret)
        for file, section in files_in(secret).items():
            file_key, stem = ("secrets", name, "files", file), name_of_file(name, str(file))
            yield from (
                ((*file_key, *key), text) for key, text in _file_content_errors(mapping(section))
            )
            if len(stem) > MAX_NAME:
                yield (
                    file_key,
                    f"`{stem}` has more than {MAX_NAME} characters: shorten one of the names",
                )
            if other := taken.get(stem.lower()):
                yield (
                    file_key,
                    f"its Docker secrets are called {stem}_vN, as those of {other}: rename one",
                )
            taken[stem.lower()] = f"the file `{file}` of `{name}`"


def _misplaced_file_keys(name: str, secret: Mapping[str, Any]) -> Mistakes:
    per_file = (*_PER_FILE, "password_file", "stack_keys", "adopt_names")
    keys: list[tuple[str, ...]] = [(key,) for key in per_file if key in secret]
    keys += [("kv", "field")] if "field" in mapping(secret.get("kv")) else []
    for key in keys:
        yield ("secrets", name, *key), "each of the `files` has its own: move this there"


def _keystore_errors(data: Mapping[str, Any]) -> Mistakes:
    for name, secret in mapping(data.get("secrets")).items():
        files = {("files", file): section for file, section in files_in(secret).items()}
        for subkey, section in files.items() or [((), secret)]:
            for key, message in _file_keystore_errors(mapping(section), mapping(secret)):
                yield ("secrets", name, *subkey, key), message


def _file_keystore_errors(
    file: Mapping[str, Any], secret: Mapping[str, Any]
) -> Iterator[tuple[str, str]]:
    if file.get("format") != "pkcs12":
        if "password_file" in file:
            yield "password_file", "it is for `format: pkcs12`: leave this out"
        return
    if "pki" not in secret:
        yield "format", "`pkcs12` is for `pki`; a keystore in KV takes `decode: base64`"
    elif "password_file" not in file:
        yield "format", "`pkcs12` needs `password_file` beside it"
    if "template_driver" in secret:
        yield "format", "Docker cannot expand a keystore: leave `template_driver` out"
    if "trailing_newline" in file:
        yield "trailing_newline", "a keystore is not text: leave this out"


def _former_name_clashes(data: Mapping[str, Any]) -> Mistakes:
    """Yield an error for each ``adopt_names`` entry with two owners: a stack's key needs one."""
    owners: dict[str, str] = {}
    for name, secret in mapping(data.get("secrets")).items():
        own = [name_of_file(name, str(file)) for file in files_in(secret) or [""]]
        owners |= {stem: stem for stem in own}
        owners |= dict.fromkeys(_adopt_names(secret), name)
    for key, file in _matches(data, ("secrets", "*", "files", "*")):
        stem = name_of_file(str(key[1]), str(key[3]))
        for former in _adopt_names(file):
            if owners.setdefault(former, stem) != stem:
                message = f"`{former}` stands for `{owners[former]}` already: keep it in one place"
                yield (*key, "adopt_names"), message


def _alias_errors(data: Mapping[str, Any]) -> Mistakes:
    """Yield an error for each alias name that does not identify one file of one secret."""
    owners: dict[str, str] = {}
    sections: list[tuple[Key, str, object]] = []
    for name, secret in mapping(data.get("secrets")).items():
        secret_key, files = ("secrets", name), files_in(secret)
        if files and isinstance(mapping(secret).get("alias"), str):
            yield (*secret_key, "alias"), "each of the `files` has its own name: move this there"
        for file, section in (files or {"": secret}).items():
            stem = name_of_file(str(name), str(file))
            owners[stem.lower()] = stem
            sections.append(((*secret_key, "files", file) if files else secret_key, stem, section))
    for key, stem, section in sections:
        alias = mapping(section).get("alias")
        if isinstance(alias, str) and owners.setdefault(alias.lower(), stem) != stem:
            yield (*key, "alias"), f"`{alias}` stands for `{owners[alias.lower()]}`: choose another"


def _adopt_names(section: object) -> list[str]:
    names = mapping(section).get("adopt_names")
    return [str(name) for name in names] if isinstance(names, list) else []


def _file_content_errors(file: Mapping[str, Any]) -> Iterator[tuple[tuple[str | int, ...], str]]:
    takes_all = file.get("format", "raw") != "raw"
    if ("field" in file) + ("template" in file) + takes_all != 1:
        yield (), "exactly one of `field`, `template` and `format: json` or `dotenv` is needed"
    elif "template" in file:
        yield from ((key[2:], message) for key, message in of_template("", file))
    elif takes_all and "decode" in file:
        yield ("decode",), "it is for one `field`: leave this out"


def lacking_field(kind: AnyKind, section: Model, content: Content) -> str:
    """Return an error if a file uses a field that this kind's credentials lack; else empty.

    This holds only the one secret, like a field that is missing from a KV version.
    """
    for name, file in content.files if kind.noun.leased else ():
        template = f"{{{{ fields[{json.dumps(file.field)}] }}}}" if file.field else file.template
        secret = {kind.key: section.model_dump(), "template": template}
        for key, message in kind.mistakes("", secret, {}) if template else ():
            if key[-1] == "template":
                return f"file {name}: {message}"
    return ""


_RULES = (
    _trigger_errors,
    _docker_errors,
    _certificate_errors,
    _window_errors,
    contradictions_of,
    _name_clashes,
    _source_count_errors,
    _kind_errors,
    mistakes_in_files,
    _alias_errors,
    _former_name_clashes,
    _keystore_errors,
    _tree_errors,
    _lease_errors,
    _max_age_errors,
    _target_clashes,
    disagreements,
    overlaps,
)
