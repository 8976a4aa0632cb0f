"""Reads the secrets and variables of a stack's files, merged as by ``docker stack deploy``."""

import re
import shlex
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from bridge.errors import ConfigError, ConfigProblem
from bridge.runtime.text_files import MIB
from bridge.setup.credential_variables import Variable

Key = tuple[str | int, ...]
Locate = Callable[[str], ConfigProblem]
"""Turns a message into a problem with the file, line and key of one entry."""

_UNSET = re.compile(r"\$\{(\w+)\}")
_UNSET_VERSION = re.compile(r"[_.-](?:v\$\{\w+\}|\$\{(?:\w*_)?(?i:v|ver|rev|\w*version)\})\Z")
_FILE_FIELDS = ("target", "uid", "gid", "mode")
_ENV_FILE_NOTE = "it is not read: to find its credentials, convert the running stack"
_NOT_FOLLOWED_NOTE = (
    "left out, since `docker stack deploy` does not support it. Name the output of"
    " `docker compose config` instead, as from `docker compose -p STACK config > merged.yml`"
)


@dataclass(frozen=True, slots=True)
class StackSecret:
    """An entry of the top-level ``secrets``.

    Attributes:
        name: The Docker secret; empty if the deploy creates it as ``STACK_KEY``. A variable without
            a value stays in it as ``${NAME}``.
        stack, template_driver: Known only for a secret of running services.
        older: The names of its older versions that running services still have.
    """

    name: str
    external: bool
    locate: Locate
    stack: str | None = field(default=None, kw_only=True)
    template_driver: str | None = field(default=None, kw_only=True)
    older: tuple[str, ...] = field(default=(), kw_only=True)

    def name_without_unset_version(self) -> str:
        """Return the name, less a version that is an unset variable. Raises ``ConfigError``."""
        return require_resolved(_UNSET_VERSION.sub("", self.name), self.locate)


@dataclass(frozen=True, slots=True)
class StackReference:
    """An entry of a service's ``secrets``.

    Attributes:
        file: Its ``target``, and ``uid``, ``gid`` and an octal ``mode`` where given.
    """

    key: str
    file: Mapping[str, str]
    locate: Locate


def require_resolved(text: str, locate: Locate) -> str:
    """Return a text if all its variables had a value. Raises ``ConfigError``."""
    if names := _UNSET.findall(text):
        message = (
            f"no value for {', '.join(f'${name}' for name in names)}: export the variables as for"
            " `docker stack deploy`, which reads no .env file either"
        )
        raise ConfigError((locate(message),))
    return text


@dataclass(slots=True)
class Stack:
    """The secrets and references of all files that were added.

    Attributes:
        name, version: The top-level keys; empty where absent.
        notes: Warnings about entries that Docker reads differently than they appear.
        unfollowed: The notes about ``include`` and ``extends``, whose files are not read.
        variables: By service and name.
        specs: Each service's spec; from a file, only what tells how it uses its variables.
        is_running: Whether it was read from the swarm, so that its keys are Docker's own names.
    """

    name: str = ""
    version: str = ""
    secrets: dict[str, StackSecret] = field(default_factory=dict)
    services: dict[str, list[StackReference]] = field(default_factory=dict)
    notes: list[ConfigProblem] = field(default_factory=list)
    unfollowed: list[ConfigProblem] = field(default_factory=list, kw_only=True)
    variables: dict[tuple[str, str], Variable] = field(default_factory=dict, kw_only=True)
    specs: dict[str, dict[str, Any]] = field(default_factory=dict, kw_only=True, repr=False)
    is_running: bool = field(default=False, kw_only=True)

    def add(
        self,
        data: Mapping[str, Any],
        problem: Callable[[Key, str], ConfigProblem],
        environ: Mapping[str, str],
    ) -> None:
        """Merge in the next file, whose scalars are as written. Raises ``ConfigError``."""
        file = _ComposeFileParser(problem, environ, self.notes)
        file.mapping(data, ())
        self.name = file.text(data.get("name"), ("name",)) or self.name
        self.version = self.version or file.text(data.get("version"), ("version",))
        if "include" in data:
            self.unfollowed.append(problem(("include",), _NOT_FOLLOWED_NOTE))
        for key, definition in file.mapping(data.get("secrets"), ("secrets",)).items():
            self.secrets[key] = file.secret(key, definition)
        for service, definition in file.mapping(data.get("services"), ("services",)).items():
            at = ("services", service)
            settings = file.mapping(definition, at)
            if "extends" in settings:
                self.unfollowed.append(problem((*at, "extends"), _NOT_FOLLOWED_NOTE))
            if "env_file" in settings:
                self.notes.append(problem((*at, "env_file"), _ENV_FILE_NOTE))
            for name, value in file.environment(settings, at).items():
                self.variables[service, name] = Variable(service, name, value)
            file.add_to_spec(self.specs.setdefault(service, {"TaskTemplate": {}}), settings)
            references = file.references(settings, at)
            earlier = self.services.get(service)
            self.services[service] = (
                self._merge_secret_references(earlier, references) if earlier else references
            )

    def _merge_secret_references(
        self, earlier: list[StackReference], later: list[StackReference]
    ) -> list[StackReference]:
        kept = {reference.key: reference for reference in (*earlier, *later)}
        message = (
            "left out: of a service in several files, Docker keeps a secret's last target only"
        )
        self.notes += (
            entry.locate(message)
            for entry in (*earlier, *later)
            if entry.file["target"] != kept[entry.key].file["target"]
        )
        return list(kept.values())

    def used_secrets(self) -> dict[str, StackSecret]:
        """Return the secrets that services refer to, by key. Raises ``ConfigError``."""
        references = [reference for listed in self.services.values() for reference in listed]
        missing = tuple(
            reference.locate(
                f"{reference.key!r} is not declared below the top-level `secrets`: name all files"
                " of the stack, in the order of their -c"
            )
            for reference in references
            if reference.key not in self.secrets
        )
        if missing:
            # The files that were not followed may declare them.
            raise ConfigError(tuple(self.unfollowed) or missing)
        return {reference.key: self.secrets[reference.key] for reference in references}


@dataclass(frozen=True, slots=True)
class _ComposeFileParser:
    problem: Callable[[Key, str], ConfigProblem]
    environ: Mapping[str, str]
    notes: list[ConfigProblem]

    def _error(self, at: Key, message: str) -> ConfigError:
        return ConfigError((self.problem(at, message),))

    def mapping(self, value: object, at: Key) -> Mapping[str, Any]:
        if not isinstance(value, Mapping | None):
            raise self._error(at, "a mapping is needed")
        for key in value or ():
            if not re.fullmatch(r"x-.*|[\w.-]+", key, re.ASCII):
                raise self._error((*at, key), "Docker takes only letters, digits, `_`, `-` and `.`")
        return value or {}

    def text(self, value: object, at: Key) -> str:
        if isinstance(value, dict | list):
            raise self._error(at, "text is needed")
        try:
            text = "" if value is None else str(value)
            return interpolate(text, self.environ, lambda name: f"${{{name}}}")
        except ValueError as error:
            raise self._error(at, str(error)) from None

    def _resolved_text(self, value: object, at: Key) -> str:
        return require_resolved(self.text(value, at), partial(self.problem, at))

    def secret(self, key: str, value: object) -> StackSecret:
        at = ("secrets", key)
        definition = self.mapping(value, at)
        name, external = definition.get("name"), definition.get("external")
        if isinstance(external, dict):
            name, external = name or self.mapping(external, (*at, "external")).get("name"), "true"
        external = self._resolved_text(external, (*at, "external")).lower() in _TRUE
        name = self.text(name, (*at, "name")) or (key if external else "")
        return StackSecret(name, external, partial(self.problem, at))

    def environment(self, service: Mapping[str, Any], at: Key) -> dict[str, str]:
        written = service.get("environment") or {}
        if isinstance(written, list):
            entries = (str(entry).partition("=") for entry in written)
            written = {name: value if sign else None for name, sign, value in entries}
        if not isinstance(written, Mapping):
            self.notes.append(self.problem((*at, "environment"), "left out: it lists no variables"))
            return {}
        variables = {}
        for name, value in written.items():
            # A variable without a value gets that of the shell.
            variables[name] = f"${{{name}}}" if value is None else str(value)
            with suppress(ConfigError):  # only the deploy needs the value, so it stays as written
                variables[name] = self.text(variables[name], at)
        return variables

    def add_to_spec(self, spec: dict[str, Any], service: Mapping[str, Any]) -> None:
        """Merge a service's keys into a spec. What Docker would refuse is left out."""
        container = spec["TaskTemplate"].setdefault("ContainerSpec", {})
        check, deploy = (_mapping_or_empty(service.get(key)) for key in ("healthcheck", "deploy"))
        test = check.get("test")
        given = {
            "Image": "".join(self._words([service.get("image")])),
            "Command": self._words(service.get("entrypoint")),
            "Args": self._words(service.get("command")),
            "Healthcheck": test
            and {"Test": self._words(["CMD-SHELL", test] if isinstance(test, str) else test)},
        }
        container |= {key: value for key, value in given.items() if value}
        volumes = service.get("volumes")
        for volume in volumes if isinstance(volumes, list) else ():
            container.setdefault("Mounts", []).append(self._mount(volume))
        if str(deploy.get("mode")).endswith("job"):
            spec["Mode"] = {"ReplicatedJob": {}}
        if condition := _mapping_or_empty(deploy.get("restart_policy")).get("condition"):
            spec["TaskTemplate"]["RestartPolicy"] = {"Condition": condition}

    def _words(self, value: object) -> list[str]:
        with suppress(ConfigError, ValueError):
            if isinstance(value, list):
                return [self.text(word, ()) for word in value]
            return shlex.split(self.text(value, ()))
        return []

    def _mount(self, volume: object) -> dict[str, Any]:
        if isinstance(volume, Mapping):
            mode = "ro" if str(volume.get("read_only")).lower() in _TRUE else ""
            parts = self._words([volume.get("source"), volume.get("target"), mode])
        else:
            parts = "".join(self._words([volume])).split(":")
        source, target, mode, *_ = [*parts, "", ""] if parts[1:] else ["", *parts, "", ""]
        return {"Source": source, "Target": target, "ReadOnly": "ro" in mode.split(",")}

    def references(self, service: Mapping[str, Any], at: Key) -> list[StackReference]:
        listed = service.get("secrets") or []
        if not isinstance(listed, list):
            raise self._error((*at, "secrets"), "a list is needed")
        return [
            self._parse_secret_reference(entry, (*at, "secrets", i))
            for i, entry in enumerate(listed)
        ]

    def _parse_secret_reference(self, value: object, at: Key) -> StackReference:
        definition = self.mapping(value, at) if isinstance(value, dict) else {"source": value}
        for name in definition:
            if name not in {"source", *_FILE_FIELDS} and not name.startswith("x-"):
                message = f"unknown key; known here: source, {', '.join(_FILE_FIELDS)}"
                raise self._error((*at, name), message)
        key = self._resolved_text(definition.get("source"), at)
        texts = {name: self.text(definition.get(name), (*at, name)) for name in _FILE_FIELDS}
        file = {"target": key} | {name: text for name, text in texts.items() if text}
        if "mode" in file:
            file["mode"] = self._parse_file_mode(
                str(definition["mode"]), file["mode"], (*at, "mode")
            )
        return StackReference(key, file, partial(self.problem, at))

    def _parse_file_mode(self, written: str, text: str, at: Key) -> str:
        """Return a mode in octal. Docker reads a variable's value as decimal, even ``0440``."""
        try:
            bits = int(re.sub(r"^0(?=\d)", "0o", text), 0) if written == text else int(text)
        except ValueError:
            return text
        if re.fullmatch("0?[4-7][0-7]{2}", text) and bits != int(text, 8):
            message = f"Docker reads {text} as a decimal number here, which is the mode 0{bits:o}"
            self.notes.append(self.problem(at, message))
        return f"0{bits:03o}"


_TRUE = frozenset(("true", "yes", "y", "on"))


def _mapping_or_empty(value: object) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}


_NAME = r"[_a-zA-Z][_a-zA-Z0-9]*(?::?[-?][^}]*)?"
_VARIABLE = re.compile(rf"\$(?:(\$)|({_NAME})|\{{({_NAME})\}}|)")


def interpolate(
    text: str, environ: Mapping[str, str], unset: Callable[[str], str] | None = None
) -> str:
    """Return a text with its variables replaced.

    Args:
        unset: Gives the text for a variable that has no value and no default. Without it, that is
            empty, or an error for ``${NAME:?}``.

    Raises:
        ValueError: The syntax is invalid, or a required variable has no value.
    """
    length = 0

    def replace(match: re.Match[str]) -> str:
        nonlocal length
        if not match.lastindex:
            raise ValueError("Docker cannot read this `$`: write `${NAME}`, or `$$` for the sign")
        value = match[1] or _expand_variable_expression(match[match.lastindex], environ, unset)
        length += len(value)
        if length > MIB:
            raise ValueError("its variables exceed the limit of 1 MiB")
        return value

    return _VARIABLE.sub(replace, text)


def _expand_variable_expression(
    expression: str, environ: Mapping[str, str], unset: Callable[[str], str] | None
) -> str:
    # Docker looks for the operators in this order, so `${NAME:?a-b}` is the default `b`.
    operator = next(
        (candidate for candidate in (":-", "-", ":?", "?") if candidate in expression), ""
    )
    name, _, default = expression.partition(operator) if operator else (expression, "", "")
    value = environ.get(name)
    if value or (value is not None and ":" not in operator):
        return value
    if "-" in operator:
        if unset and "${" in default:
            raise ValueError(
                f"Docker replaces no variable inside the default of ${name}: export it"
            )
        return default
    if operator and not unset:
        raise ValueError(f"the required variable {name} has no value")
    return unset(name) if unset else ""
