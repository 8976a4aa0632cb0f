"""Formats Vault's one-time setup: policies as HCL, split if too large, and other writes."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from bridge import encode
from bridge.errors import BridgeError, Exit
from bridge.keys.durations import duration
from bridge.model.vault.policy_rule import Rule

MAX_POLICY_BYTES = 1024 * 1024 - 4096
"""Vault's default limit for a string in a request and for a Raft entry, less room for a header."""

_COMMENT_COLUMN = 120
"""Comments are aligned up to this column, so that one long path does not pad every line."""

_TOKEN = re.compile(r'"(?:\\.|[^"\\])*"|#.*|\S')
"""A string, a comment or any other character of HCL."""


class InexpressiblePolicy(BridgeError):
    """The configuration has a name that a policy or a role in Vault cannot express."""

    exit_code = Exit.USAGE


def policy_text(header: Iterable[str], rules: Iterable[Rule]) -> str:
    """Return a Vault policy in HCL, with the lines of ``header`` as comments at the top.

    Raises ``InexpressiblePolicy`` if no policy can grant exactly the path of a rule.
    """
    lines = (*map(encode.comment, header), *_hcl_lines(tuple(rules)))
    return "".join(f"{line}\n" for line in lines)


def split_into_policies(rules: tuple[Rule, ...]) -> list[list[Rule]]:
    """Split the rules into groups that are each small enough for one Vault policy, in order.

    Raises ``InexpressiblePolicy``.
    """
    parts: list[list[Rule]] = [[]]
    used = 0
    for rule, line in zip(rules, _hcl_lines(rules), strict=True):
        # Vault stores the text in JSON, where Go writes these three as `\u003c` and so on.
        size = len(json.dumps(line)) + 5 * sum(map(line.count, "<>&"))
        if used + size > MAX_POLICY_BYTES:
            parts.append([])
            used = 0
        parts[-1].append(rule)
        used += size
    return parts


def _hcl_lines(rules: tuple[Rule, ...]) -> Iterator[str]:
    stanzas = [rule.hcl for rule in rules]
    width = min(max(map(len, stanzas), default=0), _COMMENT_COLUMN)
    for rule, stanza in zip(rules, stanzas, strict=True):
        if rule.problem:
            hint = "use another name in Vault, or `trees` if you mean all paths of a folder"
            raise InexpressiblePolicy(rule.problem, hint=hint)
        yield f"{stanza:<{width}}  {encode.comment(rule.why)}"


@dataclass(frozen=True, slots=True)
class VaultWrite:
    """The path and fields of one ``vault write`` command.

    All values are text, which Vault parses.

    Attributes:
        path: The API path.
    """

    path: str
    fields: tuple[tuple[str, str], ...]

    @classmethod
    def of(cls, path: str, **fields: str) -> VaultWrite:
        """Build a ``vault write`` to ``path`` from keyword arguments, keeping their order."""
        return cls(path, tuple(fields.items()))

    @property
    def command(self) -> str:
        """The write as a ``vault write`` command."""
        return encode.shell("vault", "write", self.path, *(f"{k}={v}" for k, v in self.fields))

    def differing_fields(self, stored: Mapping[str, Any]) -> tuple[str, ...]:
        """Return the names of the fields whose value in Vault differs from this write's."""
        return tuple(
            key
            for key, value in self.fields
            if not _equals_stored_value(key, value, stored.get(key))
        )


def _hcl_tokens(hcl: str) -> list[str]:
    """Split HCL into quoted strings and other characters, dropping comments and white space."""
    return [token for token in _TOKEN.findall(hcl) if not token.startswith("#")]


def _equals_stored_value(key: str, wanted: str, stored: object) -> bool:
    """Return whether a field's value in Vault equals the text that would be written.

    Vault may store the text as a list, a number or a boolean. Policies are compared without their
    comments and white space.
    """
    if key == "policy" and isinstance(stored, str):
        return _hcl_tokens(wanted) == _hcl_tokens(stored)  # comments may differ between releases
    if isinstance(stored, bool):
        return wanted == str(stored).lower()
    if isinstance(stored, list):
        return sorted(wanted.split(",")) == sorted(map(str, stored))
    if isinstance(stored, int):
        return duration(wanted) == stored
    return wanted == stored
