"""The deployment that the operator's files describe, compared with the running stack."""

import hashlib
import os
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from difflib import unified_diff
from functools import cached_property
from pathlib import Path

from bridge import encode
from bridge.config import Configuration, load
from bridge.config.one_file import merged_configuration, to_yaml
from bridge.config.yaml_file import parse_yaml_text, read_with_includes
from bridge.encode.yaml import dump_compose
from bridge.errors import ConfigError, ConfigProblem
from bridge.model.stored.docker_secret import SECRET, is_extra_file_of_version
from bridge.model.swarm.service import GUARD_LABEL, STACK_LABEL, mount_path_of
from bridge.model.versions.labels import INSTANCE, origin_of
from bridge.runtime.text_files import decode, read_bytes
from bridge.setup.first_config import MOUNTED_SECRETS_FOLDER
from bridge.sidecar import publishing
from bridge.sidecar.engine import Json, OperatorEngine, container_spec, mounted_secrets
from bridge.sidecar.launcher import Launcher
from bridge.sidecar.stack_file import GUARD_SERVICE, BridgeStackSecret, read_stack

CONFIG_PATH_IN_TASK = "/etc/vault-bridge/bridge.yaml"
"""The configuration's path in a task."""

IMAGE_ID = "vault-bridge-image-id"
"""Container label with the image's id, so that a rebuild under the same tag replaces tasks."""


GENERATED_MARKER = "change nothing by hand"
"""Marks the rules of the service ``status`` as generated, so that a deploy updates them."""


def config_content(file: str) -> bytes:
    """Return a configuration as the single file that a task gets. Raises ``ConfigError``."""
    if read_with_includes(file).data.get("include"):
        return to_yaml(merged_configuration(file, None)).encode()
    return read_bytes(file)


def config_and_secret_name_prefix(stack: str) -> str:
    """Return how the names of the Docker configs and secrets that `deploy` creates begin."""
    return f"{stack[:40]}_"


def export_stack_environment(variables: Mapping[str, str]) -> None:
    """Give this command the bridge's variables, such as ``VAULT_ADDR`` or ``HTTPS_PROXY``."""
    os.environ.update({k: v for k, v in variables.items() if not k.startswith("BRIDGE_")})


def write_secret_files(contents: Mapping[str, bytes]) -> None:
    """Write secrets to their paths in a task. The launcher mounts a private tmpfs there."""
    for path, content in contents.items():
        if Path(os.path.normpath(path)).is_relative_to(MOUNTED_SECRETS_FOLDER):
            Path(path).parent.mkdir(parents=True, exist_ok=True)
            Path(path).touch(0o600)
            Path(path).write_bytes(content)


class Deployment:
    """One configuration file with the launcher's stack file. Raises ``ConfigError``.

    Attributes:
        services: The stack's services in the swarm, by name.
        service: The bridges' service; None before the first deploy.
    """

    def __init__(self, engine: OperatorEngine, launcher: Launcher, config: str) -> None:
        self.engine = engine
        self.launcher = launcher
        self.stack = read_stack(launcher.stack_file, os.environ)
        export_stack_environment(self.stack.environment)
        self.content = config_content(config)
        self.configuration: Configuration = load(config, os.environ)
        self.services = engine.services(launcher.stack)
        self.service = self.services.get(launcher.service)
        self.image_id: str = engine.api.inspect_image(launcher.image)["Id"]
        self.deployed_content = engine.config(self.service, CONFIG_PATH_IN_TASK)

    @property
    def has_other_proxy_than_guard(self) -> bool:
        """Whether the stack file or the swarm has a service ``proxy`` that is not the guard."""
        running = self.services.get(f"{self.launcher.stack}_{GUARD_SERVICE}")
        if running and GUARD_LABEL not in (running["Spec"].get("Labels") or {}):
            return True
        return self.stack.has_guard and GUARD_LABEL not in self.stack.proxy_labels

    @cached_property
    def rotated_references(self) -> dict[str, Json]:
        """References that the bridge gave its own service, by path. A deploy must keep them."""
        docker_secrets, desired = self.engine.secrets(), self.configuration.desired
        names = {secret.name for secret in desired.secrets}
        references = {}
        for reference in container_spec(self.service).get("Secrets") or ():
            labels = docker_secrets[reference["SecretName"]]["Spec"].get("Labels") or {}
            is_mirrored = origin_of(labels) or is_extra_file_of_version(labels)
            if is_mirrored and (
                labels[SECRET] in names or labels.get(INSTANCE) != desired.instance
            ):
                references[mount_path_of(reference["File"]["Name"])] = reference
        return references

    def read_secrets(self) -> dict[str, bytes]:
        """Return the secrets that a new task would have, by their paths."""
        secrets, launcher = self.stack.secrets, self.launcher
        names = {path: secret.name for path, secret in secrets.items() if secret.name}
        names |= mounted_secrets({"Secrets": self.rotated_references.values()})
        deployed, files = mounted_secrets(container_spec(self.service)), {}
        for path, file in ((path, secret.file) for path, secret in secrets.items() if secret.file):
            if path in deployed and not os.access(file, os.R_OK):  # only root reads the token
                names[path] = deployed[path]
            else:
                files[path] = _read_file(file)
        return files | self.engine.read_secrets(names, self.service, launcher.stack, launcher.image)

    @cached_property
    def haproxy_rules(self) -> dict[str, tuple[Path, str, str]]:
        """The rules of the service ``status``, if any: file, present content and new content."""
        http = self.configuration.settings.http
        if not (http and self.stack.publishes_status_page):
            return {}
        file = self.launcher.stack_file.with_name(publishing.RULES)
        present = decode(_read_file(file)) if file.exists() else ""
        if present and GENERATED_MARKER not in present:
            text = present  # the operator's own
        else:
            text = publishing.status_haproxy_config(http.port, tls=bool(http.cert_file))
        return {publishing.SERVICE: (file, present, text)}

    @cached_property
    def origin(self) -> DeployOrigin:
        """The files that a deploy would apply, and their folder."""
        files = [
            self.launcher.stack_file,
            *(secret.file for secret in self._status_page_token_secrets()),
        ]
        contents = [self.content, *(text.encode() for _, _, text in self.haproxy_rules.values())]
        contents += [_read_file(file) for file in files if file and os.access(file, os.R_OK)]
        stack_file = digest_of_file_contents(_read_file(self.launcher.stack_file))
        return DeployOrigin(
            digest_of_file_contents(*contents), self.launcher.host_and_folder, stack_file
        )

    def stale_folder_warning(self) -> str | None:
        """Return a warning if another folder changed the stack since this one was copied."""
        deployed = DeployOrigin.of(self.service)
        if deployed is None or not self.origin.would_undo_deployed_edit(
            deployed, self.launcher.read_deployed_digest()
        ):
            return None
        return stale_copy_warning(deployed)

    def _status_page_token_secrets(self) -> list[BridgeStackSecret]:
        return [secret for secret in self.stack.secrets.values() if secret.key == publishing.TOKEN]

    def deployed_image(self, key: str) -> str:
        """Return the image of one of the stack's services; empty if it is not deployed."""
        service = self.services.get(f"{self.launcher.stack}_{key}")
        return str(container_spec(service).get("Image", ""))

    def write(self, folder: Path, images: Mapping[str, str], *, registry_auth: bool) -> None:
        """Write ``deploy.sh``, which the launcher runs, and the files that it needs.

        Args:
            images: For the services ``bridge`` and ``status``.
        """
        override = folder / "override.yml"
        override.write_text(dump_compose(self._build_compose_override(folder)), "utf-8")
        command = [
            *("env", f"BRIDGE_IMAGE={images['bridge']}", f"HAPROXY_IMAGE={images['status']}"),
            *("docker", "stack", "deploy", "--resolve-image", "changed"),
            *(["--with-registry-auth"] if registry_auth else []),
            *("-c", str(self.launcher.stack_file), "-c", str(override)),
        ]
        script = f'{encode.shell(*command)} "$@" {encode.shell(self.launcher.stack)}\n'
        (folder / "deploy.sh").write_text(script, "utf-8")

    def _build_compose_override(self, folder: Path) -> Json:
        """Return a Compose file that names Docker configs by content, since they are immutable."""
        contents = {key: text.encode() for key, (_, _, text) in self.haproxy_rules.items()}
        configs = {}
        for key, content in (contents | {"bridge": self.content}).items():
            (folder / key).write_bytes(content)
            configs[key] = self._definition_named_by_content_hash(key, folder / key)
        secrets, added = self._secret_overrides()
        bridge = {
            "labels": {IMAGE_ID: self.image_id},
            "deploy": {"labels": self.origin.labels()},
            "secrets": added,
        }
        services: Json = {"bridge": bridge}
        if self.stack.has_guard:
            services[GUARD_SERVICE] = {"labels": {IMAGE_ID: self.image_id}}
        return {
            **({"version": self.stack.version} if self.stack.version else {}),
            "services": services,
            "configs": configs,
            "secrets": secrets,
        }

    def _secret_overrides(self) -> tuple[Json, list[Json]]:
        """Return definitions of secrets, and the references that the stack file lacks."""
        secrets: Json = {
            secret.key: self._definition_named_by_content_hash(secret.key, secret.file)
            for secret in self._status_page_token_secrets()
            if secret.file
        }
        added = []
        for path, reference in self.rotated_references.items():
            key = name = reference["SecretName"]
            if path in self.stack.secrets:
                key = self.stack.secrets[path].key
            else:
                file = reference["File"]
                owner = {"uid": file["UID"], "gid": file["GID"], "mode": file["Mode"]}
                added.append({"source": key, "target": file["Name"], **owner})
            secrets[key] = {"external": True, "name": name}
        return secrets, added

    def _definition_named_by_content_hash(self, key: str, file: Path) -> Json:
        digest = hashlib.sha256(self.launcher.stack.encode() + _read_file(file)).hexdigest()[:12]
        return {
            "file": str(file),
            "name": f"{config_and_secret_name_prefix(self.launcher.stack)}{key}_{digest}",
        }


def _read_file(file: Path) -> bytes:
    try:
        return read_bytes(file)
    except OSError as error:
        problem = ConfigProblem(str(file), 0, "", f"cannot be read ({error.strerror})")
        raise ConfigError((problem,)) from None


def ids_of_configs_created_by_deploy(engine: OperatorEngine, stack: str) -> list[str]:
    """Return the ids of the Docker configs that `deploy` has created for a stack."""
    own_name = re.compile(
        re.escape(config_and_secret_name_prefix(stack)) + "(bridge|proxy|status)_[0-9a-f]{12}"
    )
    configs = engine.api.configs(filters={"label": f"{STACK_LABEL}={stack}"})
    return [config["ID"] for config in configs if own_name.fullmatch(config["Spec"]["Name"])]


def remove_unused_configs(engine: OperatorEngine, config_ids: Iterable[str]) -> None:
    """Remove those of the Docker configs that no service has, or could be rolled back to."""
    unused = set(config_ids)
    for service in engine.api.services():
        # The engine itself protects only the configs of a present spec.
        for spec in filter(None, (service["Spec"], service.get("PreviousSpec"))):
            container = spec["TaskTemplate"].get("ContainerSpec") or {}
            unused -= {reference["ConfigID"] for reference in container.get("Configs") or ()}
    for config_id in sorted(unused):
        engine.remove_config(config_id)


_FILES = "vault-bridge-deployed-files"
_FOLDER = "vault-bridge-deployed-from"
_STACK_FILE = "vault-bridge-deployed-stack-file"


@dataclass(frozen=True, slots=True)
class DeployOrigin:
    """The source of a deploy, which tells a stale copy of the operator's folder from the original.

    The bridges' service records which files it was deployed with, and from where. Each folder
    records the files that it deployed last, and a copy of the folder inherits that record.

    Attributes:
        files: Digest of the files.
        folder: As in ``manager-1:/etc/vault-bridge``.
        stack_file: Digest of the stack file alone.
    """

    files: str
    folder: str
    stack_file: str = ""

    @classmethod
    def of(cls, service: Json | None) -> DeployOrigin | None:
        """Return a service's origin; None unless `vault-bridge deploy` deployed it last."""
        labels = (service["Spec"].get("Labels") or {}) if service else {}
        if _FILES not in labels:
            return None
        return cls(
            labels[_FILES], labels.get(_FOLDER, "another folder"), labels.get(_STACK_FILE, "")
        )

    def labels(self) -> dict[str, str]:
        """Return labels for the service. Unlike a container's, they replace no task."""
        return {_FILES: self.files, _FOLDER: self.folder, _STACK_FILE: self.stack_file}

    def would_undo_deployed_edit(self, deployed: DeployOrigin, base: str) -> bool:
        """Return whether these files may lack an edit that is deployed.

        Args:
            base: Digest of the files that this folder, or its original, deployed last.
        """
        if deployed.folder == self.folder:
            return False  # its record is missing after a timeout, or in a fresh checkout
        return deployed.files not in (self.files, base)


def digest_of_file_contents(*contents: bytes) -> str:
    """Return the digest of files, as an origin records it."""
    return hashlib.sha256(b"\0".join(contents)).hexdigest()[:16]


def stale_copy_warning(deployed: DeployOrigin) -> str:
    """Return the warning for a folder whose deploy would undo the change from another."""
    return (
        f"this folder is a stale copy: the stack was changed from {deployed.folder} since,"
        " and a deploy from here would undo that. Copy that folder here, and repeat your edit"
    )


def describe_undeployed_edit(
    engine: OperatorEngine, launcher: Launcher, config: Path
) -> str | None:
    """Return what differs between the files and the running stack, with the next step.

    Every command of the launcher asks, so this validates nothing: an unfinished edit must not stop
    it.
    """
    if not os.access(config, os.R_OK):
        return None  # a remote manager has no copy of the folder
    service = engine.services(launcher.stack).get(launcher.service)
    if service is None:
        return f"the stack {launcher.stack} is not deployed; `vault-bridge deploy` starts it"
    deployed = DeployOrigin.of(service)
    if _is_config_edited(config, engine.config(service, CONFIG_PATH_IN_TASK)):
        difference = f"the running bridge has another configuration than {config}"
    elif deployed and _is_stack_file_edited(launcher.stack_file, deployed):
        difference = f"the running bridge has another stack file than {launcher.stack_file}"
    else:
        return None
    edited = DeployOrigin("other than the deployed files", launcher.host_and_folder)
    if deployed and edited.would_undo_deployed_edit(deployed, launcher.read_deployed_digest()):
        return stale_copy_warning(deployed)
    return f"{difference}. `vault-bridge deploy` applies it"


def _is_config_edited(config: Path, deployed_content: bytes | None) -> bool:
    if deployed_content is None:
        return False
    try:
        return config_content(str(config)) != deployed_content
    except ConfigError:
        return True  # the deployed one is valid


def _is_stack_file_edited(stack_file: Path, deployed: DeployOrigin) -> bool:
    try:
        return digest_of_file_contents(read_bytes(stack_file)) != deployed.stack_file
    except OSError:
        return False


def text_diff(name: str, old: str, new: str) -> list[str]:
    """Return the lines of a unified diff."""
    names = f"{name} before", f"{name} after"
    return list(unified_diff(old.splitlines(), new.splitlines(), *names, n=1, lineterm=""))


def configuration_diff(old: str, new: str) -> list[str]:
    """Return the diff of two configurations, as written or by their keys, whichever is shorter.

    A file with ``include`` is deployed as generated text, which has no comments and another layout.
    """
    name = "configuration"
    as_written = text_diff(name, old, new)
    try:
        texts = [to_yaml(parse_yaml_text(name, text).data, sort_keys=True) for text in (old, new)]
    except ConfigError:
        return as_written  # a stack that was deployed by hand may have any text
    return min(as_written, text_diff(name, *texts), key=len)
