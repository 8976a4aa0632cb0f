"""The findings of a check, and their severity."""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from bridge.errors import Exit
from bridge.model.vault.policy_rule import Rule


class Level(StrEnum):
    """The severity of a finding."""

    OK = "ok"
    NOTE = "note"
    WARNING = "warning"
    ERROR = "error"


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of one check of the configuration, a server or a service.

    Attributes:
        where: The configuration key, server or service that was checked.
        code: The exit code that this finding implies.
        location: The configuration file and its line, counted from 1; None if the finding is not
            about the configuration.
        missing: The rules that Vault's policy lacks; by default those that the message lists.
        cause: A key that findings share if one fault causes them, although their messages differ.
        unreachable: The host that gave no answer, if that is the finding.
        gist: For a warning about a service, its kind in a few words, which `deploy` prints once.
    """

    level: Level
    where: str
    message: str
    code: Exit = Exit.DONE
    location: tuple[str, int] | None = None
    missing: tuple[Rule, ...] = field(default=(), kw_only=True, compare=False)
    cause: str | None = field(default=None, kw_only=True, compare=False)
    unreachable: str | None = field(default=None, kw_only=True, compare=False)
    gist: str | None = field(default=None, kw_only=True, compare=False)

    def __post_init__(self) -> None:
        if isinstance(self.message, _MessageWithRules):
            object.__setattr__(self, "missing", self.message.rules)
            object.__setattr__(self, "message", str(self.message))

    def json(self) -> dict[str, Any]:
        """Return the finding as ``--json`` prints it."""
        file, line = self.location or (None, None)
        document = {"level": self.level, "where": self.where, "message": self.message}
        return {**document, "file": file, "line": line}


class _MessageWithRules(str):
    """A message that lists missing Vault policy rules, and has them as objects in ``rules``.

    ``"some text" + message`` keeps the attribute ``rules``.
    """

    __slots__ = ("rules",)
    rules: tuple[Rule, ...]

    def __radd__(self, start: str) -> _MessageWithRules:
        return _message_with_policy_rules(f"{start}{self}", self.rules)


def _message_with_policy_rules(text: str, rules: tuple[Rule, ...]) -> _MessageWithRules:
    message = _MessageWithRules(text)
    message.rules = rules
    return message


def missing_rules_suffix(*rules: Rule) -> str:
    """Return a message suffix that lists the rules missing from a policy.

    The suffix is a ``str`` that also carries the rules as objects. Append it with ``+``, so that a
    ``Finding`` with that message gets them as its ``missing``. An f-string drops them.
    """
    if problem := next((rule.problem for rule in rules if rule.problem), ""):
        return f"; {problem}: use another name in Vault"
    return _message_with_policy_rules(
        "; its policy lacks:" + "".join(f"\n  {rule.hcl}" for rule in rules), rules
    )


def lacks_rights(finding: Finding) -> bool:
    """Return whether a check has found that the Vault policy lacks a right."""
    return bool(finding.missing) and finding.level in {Level.WARNING, Level.ERROR}
