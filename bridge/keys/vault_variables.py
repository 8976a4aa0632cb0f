"""The variables by which the ``vault`` and ``bao`` commands find their server, for every command.

Each one is either followed or named as ignored. ``vault`` reads only ``VAULT_X``. ``bao`` reads
``BAO_X``, and ``VAULT_X`` if that is unset. A shell may be set up for two servers, so the variable
with the address decides which of the two commands is imitated.
"""

import json
import os
import re
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from bridge.errors import PARSE_ERRORS, ConfigError, ConfigProblem
from bridge.keys.locations import (
    proxy_url,
    resolve_path_in_folder,
    server_name,
    vault_address,
    vault_path,
)
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings, is_loopback

_SETTINGS = {
    "address": ("ADDR", "AGENT_ADDR"),
    "namespace": ("NAMESPACE",),
    "ca_file": ("CACERT", "CAPATH"),
    "cert_file": ("CLIENT_CERT",),
    "key_file": ("CLIENT_KEY",),
    "tls_server_name": ("TLS_SERVER_NAME",),
    "proxy": ("PROXY_ADDR", "HTTP_PROXY"),
}
"""The variables for each key below ``vault``, without their prefix; the first that is set wins."""

TOKEN = "token"  # noqa: S105 - a name
"""Stands for the operator's token among the keys."""

_SUPPORTED = _SETTINGS | {TOKEN: ("TOKEN", "TOKEN_PATH", "CONFIG_PATH")}

_UNSUPPORTED = {
    "SKIP_VERIFY": ("ca_file", "Vault's certificate is always verified, so name its CA's file"),
    "CACERT_BYTES": ("ca_file", "put the CA into a file, and name that"),
    "CLIENT_CERT_BYTES": ("cert_file", "put the certificate into a file, and name that"),
    "CLIENT_KEY_BYTES": ("key_file", "put the key into a file, and name that"),
    "SRV_LOOKUP": ("", "give the host and port in the address"),
    "HEADERS": (
        "",
        "only `wait`, `list` and `adopt --copy` send it, and only where its token would go",
    ),
    "MFA": ("", "no MFA credential is sent"),
}
"""Variables that the bridge does not follow, each with the key that replaces it and the remedy."""

_OFF = frozenset(("", "0", "f", "false"))


@dataclass(frozen=True, slots=True)
class VaultVariables:
    """An environment, and the variables in it that count.

    Attributes:
        tool: ``vault`` or ``bao``: the command whose settings apply.
        names: The whole name of each variable that counts, by its name without the prefix.
    """

    environ: Mapping[str, str]
    tool: str
    names: Mapping[str, str]

    @classmethod
    def of_operator(cls, environ: Mapping[str, str], *, prefer_agent: bool) -> VaultVariables:
        """Return the variables for a command that acts with the operator's own access.

        Args:
            prefer_agent: Whether an agent's address wins, as for ``vault``. It should not if the
                address is stored, since the agent runs only on this machine.
        """
        tool = _choose_vault_or_bao(environ)
        names = _variable_names_read_by_tool(tool, environ)
        if tool == "vault" and _bao_reaches_the_same_server(environ):
            names |= _bao_variables_without_vault_counterpart(environ)
        if prefer_agent and environ.get(names.get("AGENT_ADDR", "")):
            names.pop("ADDR", None)
        return cls(environ, tool, names)

    @classmethod
    def of_bridge(cls, environ: Mapping[str, str], *, has_address: bool) -> VaultVariables:
        """Return the variables that fill the absent keys of a configuration.

        ``BAO_`` variables count only if one of them gives the address. Otherwise a stray one would
        move a working configuration to another namespace, and so to other secrets.
        """
        tool = (
            "vault"
            if has_address or environ.get("VAULT_AGENT_ADDR")
            else _choose_vault_or_bao(environ)
        )
        return cls(environ, tool, _variable_names_read_by_tool(tool, environ))

    @property
    def unused_address(self) -> str | None:
        """The address variable that lost against the other one, if both are set."""
        server, agent = (self.names.get(name, "") for name in _SETTINGS["address"])
        return agent if self.environ.get(server) and self.environ.get(agent) else None

    def variable_for(self, key: str) -> str | None:
        """Return the name of the variable that sets a key below ``vault``."""
        candidates = (self.names.get(name, "") for name in _SETTINGS[key])
        return next((variable for variable in candidates if self.environ.get(variable)), None)

    @property
    def headers_variable(self) -> str:
        """The name of the variable with further headers, such as those for an access proxy."""
        is_of_bao = self.tool == "bao" and "BAO_HEADERS" in self.environ
        return "BAO_HEADERS" if is_of_bao else "VAULT_HEADERS"

    @property
    def settings(self) -> dict[str, str]:
        """The values of the keys below ``vault`` that a variable sets."""
        variables = {key: self.variable_for(key) for key in _SETTINGS}
        return {key: self.environ[variable] for key, variable in variables.items() if variable}

    @property
    def environment_under_vault_names(self) -> dict[str, str]:
        """The environment in which each ``VAULT_`` variable has the value that counts."""
        supported_names = {f"VAULT_{name}" for names in _SUPPORTED.values() for name in names}
        others = {name: text for name, text in self.environ.items() if name not in supported_names}
        return others | {f"VAULT_{n}": self.environ[whole] for n, whole in self.names.items()}

    def ignored_variable_warnings(self, answered: Collection[str] = ()) -> Iterator[str]:
        """Yield a message for each variable that ``vault`` or ``bao`` would follow, and we do not.

        Args:
            answered: The keys that an option or the configuration sets, which overrides a variable.
                Also the name of a variable that only this command follows.
        """
        if self.unused_address and "address" not in answered:
            yield f"${self.unused_address} is ignored: ${self.variable_for('address')} is set"
        for key, names in _SUPPORTED.items():
            if key not in answered:
                yield from self._warnings_for_other_cli_variables(names)
        for name, (key, remedy) in _UNSUPPORTED.items():
            for variable in (f"VAULT_{name}", f"BAO_{name}"):
                is_on = self.environ.get(variable, "").lower() not in _OFF
                if is_on and key not in answered and variable not in answered:
                    yield f"${variable} is ignored: {remedy}"

    def _warnings_for_other_cli_variables(self, names: tuple[str, ...]) -> Iterator[str]:
        for name in names:
            if self.tool == "vault":
                variable = f"BAO_{name}"
                why = f"no `BAO_` variable gives the address, so $VAULT_{name} counts instead"
            elif name == "AGENT_ADDR":
                variable, why = "VAULT_AGENT_ADDR", "it may be the agent of another server"
            else:
                continue  # `bao` itself prefers its own variable
            value = self.environ.get(variable)
            if value and value != self.environ.get(self.names.get(name, "")):
                yield f"${variable} is ignored: {why}"


def vault_from_environment(environ: Mapping[str, str]) -> VaultSettings:
    """Return the settings that ``vault`` or ``bao`` would use; their ``auth`` is a placeholder.

    Raises:
        ConfigError: A variable cannot be used.
    """
    variables = VaultVariables.of_operator(environ, prefer_agent=True)
    values: dict[str, Any] = {}
    problems = []
    # An absent address gets the same advice as an invalid one.
    for key, text in ({"address": ""} | variables.settings).items():
        try:
            values[key] = _READERS.get(key, _absolute_file_path)(_require_utf8(text))
        except ValueError as error:
            variable = variables.variable_for(key) or "VAULT_ADDR"
            problems.append(ConfigProblem(f"${variable}", 0, "", str(error)))
    if problems:
        raise ConfigError(tuple(problems))
    return VaultSettings(auth=TokenFile(os.devnull), **values)


def headers_from_environment(variables: VaultVariables) -> tuple[tuple[str, str], ...]:
    """Return the further headers that ``vault`` or ``bao`` would send. Raises ``ConfigError``."""
    variable = variables.headers_variable
    with suppress(*PARSE_ERRORS):
        headers = json.loads(variables.environ.get(variable) or "{}").items()
        if all(_HEADER_NAME.fullmatch(name) and _ASCII.fullmatch(text) for name, text in headers):
            return tuple((name, text.strip()) for name, text in headers)
    # The values are credentials, so the message quotes none.
    message = (
        'a JSON object is needed, such as {"Access-Key": "..."}, with printable ASCII strings as'
        " values, and no name that begins with X-Vault-"
    )
    raise ConfigError((ConfigProblem(f"${variable}", 0, "", message),))


_HEADER_NAME = re.compile(r"(?!x-vault-)[\w!#$%&'*+.^`|~-]+", re.ASCII | re.IGNORECASE)
_ASCII = re.compile(r"[ -~]*")

_READERS: dict[str, Callable[[str], str]] = {
    "address": vault_address,
    "namespace": vault_path,
    "tls_server_name": server_name,
    "proxy": proxy_url,
}
"""The validators of the keys that name no file, as in the configuration."""


def _absolute_file_path(path: str) -> str:
    return resolve_path_in_folder(Path.cwd(), path)


def _require_utf8(text: str) -> str:
    try:
        text.encode()
    except UnicodeError:
        raise ValueError("a text in UTF-8 is needed") from None
    return text


def has_bao_token(environ: Mapping[str, str]) -> bool:
    """Return whether a variable gives a token that only ``bao`` would find."""
    return bool(environ.get("BAO_TOKEN") or environ.get("BAO_TOKEN_PATH"))


def _choose_vault_or_bao(environ: Mapping[str, str]) -> str:
    """Return the command whose settings apply, so that no token goes to the other one's server."""
    if environ.get("VAULT_ADDR"):
        return "vault"
    if not (environ.get("BAO_ADDR") or environ.get("BAO_AGENT_ADDR")):
        return "vault"
    if environ.get("VAULT_AGENT_ADDR") and not has_bao_token(environ):
        return "vault"  # the token that would be found may be meant for that agent
    return "bao"


def _variable_names_read_by_tool(tool: str, environ: Mapping[str, str]) -> dict[str, str]:
    names = {}
    for name in (name for each in _SUPPORTED.values() for name in each):
        if tool == "bao" and f"BAO_{name}" in environ:  # even an empty one
            names[name] = f"BAO_{name}"
        elif tool == "bao" and name == "AGENT_ADDR":
            continue  # `VAULT_AGENT_ADDR` may be the agent of another server
        elif f"VAULT_{name}" in environ:
            names[name] = f"VAULT_{name}"
    return names


def _bao_reaches_the_same_server(environ: Mapping[str, str]) -> bool:
    for name in _SETTINGS["address"]:
        own = environ.get(f"BAO_{name}", "").rstrip("/")
        if own and own != environ.get(f"VAULT_{name}", "").rstrip("/"):
            return False
    return True


def _bao_variables_without_vault_counterpart(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the ``BAO_`` variables that a user of ``bao`` has set beside ``VAULT_ADDR``."""
    names: dict[str, str] = {}
    for key, candidates in _SETTINGS.items():
        if key != "address" and not any(environ.get(f"VAULT_{name}") for name in candidates):
            names |= {name: f"BAO_{name}" for name in candidates if environ.get(f"BAO_{name}")}
    return names


def warning_if_http_proxy_is_ignored(variables: VaultVariables, address: str) -> str | None:
    """Return a message if ``vault`` would reach an address through the system's HTTP proxy."""
    environ = variables.environ
    try:
        url = urlsplit(address)
    except ValueError:
        return None  # the configuration's check reports it
    names = (f"{url.scheme.upper()}_PROXY", f"{url.scheme}_proxy")
    variable = next((name for name in names if environ.get(name)), None)
    if not variable or variables.variable_for("proxy") or is_loopback(url.hostname or ""):
        return None
    exceptions = environ.get("NO_PROXY") or environ.get("no_proxy") or ""
    domains = (entry.strip().lstrip(".") for entry in exceptions.split(","))
    if any(domain == "*" or f".{url.hostname}".endswith(f".{domain}") for domain in domains):
        return None
    return f"${variable} is ignored: if Vault is behind that proxy, set $VAULT_PROXY_ADDR"
