"""Spells the commands and options in a reply as the sender of the request would type them."""

from __future__ import annotations

from collections.abc import Collection
from enum import Enum, auto
from typing import Literal


class RequestChannel(Enum):
    """The way by which a request came, which is also the way for the next one."""

    SHELL = auto()
    VAULT = auto()

    def command(self, command: Literal["approve", "resume", "retry"], secret: str = "") -> str:
        """Return a command in backticks; without a secret, it is for all."""
        if self is RequestChannel.VAULT:
            return f"`command={command} secret={secret}`" if secret else f"`command={command}`"
        return f"`vault-bridge {command} {secret}`" if secret else f"`vault-bridge {command}`"

    def resume(self, secret: str, paused: Collection[str]) -> str:
        """Return the command that resumes a secret. A global pause can only be lifted for all."""
        return self.command("resume", "" if "" in paused else secret)

    def flag(self, flag: Literal["all-waves", "outside-windows"]) -> str:
        """Return a flag in backticks."""
        if self is RequestChannel.VAULT:
            return f"`{flag.replace('-', '_')}=true`"
        return f"`--{flag}`"

    @property
    def reason(self) -> str:
        """The name of the option that says why."""
        return "`reason`" if self is RequestChannel.VAULT else "--reason"
