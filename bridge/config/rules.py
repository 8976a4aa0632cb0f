"""Conflicts between the sections of a configuration, and warnings about it.

These rules read the converted values. The rules within one section belong to its model.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple, cast
from urllib.parse import urlsplit

from bridge.config.kv_mounts import default_mount_warnings
from bridge.config.yaml_file import YamlDocument
from bridge.config.yaml_parser import Key
from bridge.keys.base import KeyErrors
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.settings import (
    DockerSettings,
    HttpSettings,
    Settings,
    VaultSettings,
    is_loopback,
)
from bridge.model.swarm.service import mount_path_of
from bridge.model.text.times import duration_text
from bridge.model.versions.names import MAX_NAME, docker_base_name_of_file
from bridge.sources import kinds
from bridge.sources.kv.source import KvPath, KvPrefix


def conflicts(desired: Desired, settings: Settings, names: Iterable[str]) -> KeyErrors:
    """Yield the conflicts between the valid parts of a configuration.

    Args:
        names: The names of all its secrets, including those with errors.
    """
    yield from _unprotected_engine_errors(settings.docker)
    yield from _docker_name_clashes(desired, names)
    yield from _alias_clashes(desired)
    yield from _adopt_name_clashes(desired)
    yield from _target_clashes(desired)
    yield from _max_age_errors(desired)
    yield from _reserved_path_errors(desired, settings.vault)
    for kind in kinds.KINDS:
        own = [secret for secret in desired.secrets if secret.source.key == kind.key]
        yield from kind.conflicts(own, settings.vault)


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


def _differing_file_mode_warnings(desired: Desired) -> KeyErrors:
    for secret in desired.secrets:
        for mapping in secret.services:
            settings = {(file.file, file.uid, file.gid, file.mode) for file in mapping.files}
            if len(settings) > len({file.file for file in mapping.files}):
                message = (
                    "Docker gives all files of one secret in a service the uid, gid and mode of the"
                    " last one: set the same values for all"
                )
                yield ("secrets", secret.name, "services", mapping.service), message


def _exposed_http_port_warnings(http: HttpSettings | None) -> KeyErrors:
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


def _unprotected_engine_errors(docker: DockerSettings) -> KeyErrors:
    has_tls = docker.ca_file or docker.cert_file
    if docker.host.startswith("tcp://") and not has_tls and not docker.plaintext:
        message = (
            "tcp:// needs `ca_file`, `cert_file` and `key_file`, or `plaintext: true` if anyone"
            " who can reach the port may have root access"
        )
        yield ("docker", "host"), message


def _key_of_file(secret: DesiredSecret, file: str) -> Key:
    return ("secrets", secret.name, "files", file) if file else ("secrets", secret.name)


def _docker_name_clashes(desired: Desired, names: Iterable[str]) -> KeyErrors:
    """Yield an error for each secret and file whose Docker secrets cannot have their name."""
    spellings: dict[str, str] = {}
    for name in names:
        first = spellings.setdefault(name.lower(), name)
        if first != name:
            message = f"it differs from `{first}` only in case, and Docker ignores case in names"
            yield ("secrets", name), message

    owners = {lower: f"the secret `{name}`" for lower, name in spellings.items()}
    files = ((s, file, stem) for s in desired.secrets for file, stem in s.names.items() if file)
    for secret, file, stem in files:
        key = _key_of_file(secret, file)
        if len(stem) > MAX_NAME:
            yield key, f"`{stem}` has more than {MAX_NAME} characters: shorten one of the names"
        if other := owners.get(stem.lower()):
            yield key, f"its Docker secrets are called {stem}_vN, as those of {other}: rename one"
        owners[stem.lower()] = f"the file `{file}` of `{secret.name}`"


def _alias_clashes(desired: Desired) -> KeyErrors:
    """Yield an error for each alias name that does not identify one file of one secret."""
    owners = {stem.lower(): stem for s in desired.secrets for stem in s.names.values()}
    for secret in desired.secrets:
        for file, alias in secret.aliases:
            stem = docker_base_name_of_file(secret.name, file)
            owner = owners.setdefault(alias.lower(), stem)
            # If the alias has the file's own name, the clash is one of Docker names.
            if stem not in (owner, alias):
                key = (*_key_of_file(secret, file), "alias")
                yield key, f"`{alias}` stands for `{owner}`: choose another"


def _adopt_name_clashes(desired: Desired) -> KeyErrors:
    """Yield an error for each ``adopt_names`` entry with two owners: a stack's key needs one."""
    owners: dict[str, str] = {}
    for secret in desired.secrets:
        owners |= {stem: stem for stem in secret.names.values()}
        owners |= dict.fromkeys(secret.adopt_names, secret.name)
    for secret in desired.secrets:
        for file, former in secret.file_adopt_names:
            stem = docker_base_name_of_file(secret.name, file)
            owner = owners.setdefault(former, stem)
            if owner != stem:
                message = f"`{former}` stands for `{owner}` already: keep it in one place"
                yield (*_key_of_file(secret, file), "adopt_names"), message


def _max_age_errors(desired: Desired) -> KeyErrors:
    """Compare ``max_age`` with ``rotate_every``, which says when a credential is replaced."""
    for secret in desired.secrets:
        if secret.max_age and secret.max_age < (secret.lease.rotate_every or 0):
            message = (
                f"longer than `max_age: {duration_text(secret.max_age)}`, so each credential would"
                " be overdue before it is replaced: shorten this, or give the secret a longer"
                " `max_age`"
            )
            yield ("secrets", secret.name, "lease", "rotate_every"), message


class _ServiceFile(NamedTuple):
    """A file of a service. Files sort by their order in the configuration."""

    order: int
    secret: str
    target: str


def _parent_folders(path: str) -> Iterator[str]:
    while path := path.rpartition("/")[0]:
        yield path


def _target_clashes(desired: Desired) -> KeyErrors:
    """Yield an error for each file at the path of another file, below one, or above one."""
    # The first file at, or below, each path of each service.
    files: dict[tuple[str, str], _ServiceFile] = {}
    folders: dict[tuple[str, str], _ServiceFile] = {}
    for secret in desired.secrets:
        for service, index, target in _targets_of(secret):
            path = service, mount_path_of(target)
            parents = [(service, folder) for folder in _parent_folders(path[1])]
            clashes = (files.get(path), folders.get(path), *map(files.get, parents))
            if other := min(filter(None, clashes), default=None):
                key = ("secrets", secret.name, "services", service, index, "target")
                yield key, _clash_message(secret.name, service, target, other)
            file = _ServiceFile(len(files), secret.name, target)
            files.setdefault(path, file)
            for parent in parents:
                folders.setdefault(parent, file)


def _targets_of(secret: DesiredSecret) -> Iterator[tuple[str, int, str]]:
    """Yield each listed service's targets, with the service and the index of its entry."""
    for mapping in secret.services:
        for index, entry in enumerate(mapping.files):
            if entry.target or entry.file:
                targets = [entry.target or docker_base_name_of_file(secret.name, entry.file)]
            else:
                targets = sorted(secret.names.values())
            yield from ((mapping.service, index, target) for target in targets)


def _clash_message(name: str, service: str, target: str, other: _ServiceFile) -> str:
    if target != other.target:
        problem = "a file cannot be a folder too"
        return f"`{other.secret}` has the target {other.target} in {service}, and {problem}"
    if other.secret == name:
        return "this target is given twice: change one; without `target` it is the secret's name"
    return f"`{other.secret}` has this target in {service} too; give one of them another `target`"


def _reserved_path_errors(desired: Desired, vault: VaultSettings) -> KeyErrors:
    """Yield an error for each KV path that the trigger, the status or the requests have too."""
    paths = dict(_kv_paths_of_secrets(desired))
    if vault.trigger:
        trigger = f"{vault.trigger.mount}/{vault.trigger.path}"
        for name in (key[1] for key, path in paths.items() if path == trigger):
            message = f"each write here would rotate `{name}`: choose an unused path"
            yield ("poll", "trigger"), message
        paths["poll", "trigger", "path"] = trigger
    for index, tree in enumerate(desired.trees):
        prefix = cast("KvPrefix", tree.folder).prefix
        paths["trees", index, "kv", "prefix"] = f"{tree.folder.mount}/{prefix}"

    sections = {"status": vault.status, "requests": vault.requests}
    folders = {name: f"{each.mount}/{each.prefix}" for name, each in sections.items() if each}
    paths |= {("vault", name): folder for name, folder in folders.items()}
    for name, folder in folders.items():
        for key, path in paths.items():
            if key != ("vault", name) and f"{path}/".startswith(f"{folder}/"):
                problem = f"{path} overlaps {folder}/, where {_PURPOSES[name]}"
                yield key, f"{problem}: choose another `vault.{name}.prefix`"


_PURPOSES = {
    "status": "the bridge writes and deletes its status",
    "requests": "people write requests to the bridge",
}


def _kv_paths_of_secrets(desired: Desired) -> Iterator[tuple[Key, str]]:
    """Yield the key and ``MOUNT/PATH`` of each KV path that rotates a secret."""
    for secret in desired.secrets:
        sources = {("kv",): secret.source, ("lease", "rotate_on"): secret.lease.rotate_on}
        for key, source in sources.items():
            if isinstance(source, KvPath):
                yield ("secrets", secret.name, *key, "path"), f"{source.mount}/{source.path}"
