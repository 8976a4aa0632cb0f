"""Spells the commands and options in a reply as the sender of the request would type them."""

from enum import Enum, auto
from typing import Literal


class RequestChannel(Enum):
    """How an operator sent a request: from a shell, or by a write to Vault.

    A reply suggests commands in the form that the operator used: shell commands, or writes to
    Vault.
    """

    SHELL = auto()
    VAULT = auto()

    def command(self, command: Literal["approve", "resume", "retry"], secret: str = "") -> str:
        """Return a command in backticks. Without ``secret``, the command applies to all secrets."""
        if self is RequestChannel.VAULT:
            return f"`command={command} secret={secret}`" if secret else f"`command={command}`"
        return f"`vault-bridge {command} {secret}`" if secret else f"`vault-bridge {command}`"

    def flag(self, flag: Literal["all-waves", "outside-windows"]) -> str:
        """Return a flag in backticks: ``--all-waves`` in a shell, ``all_waves=true`` in Vault."""
        if self is RequestChannel.VAULT:
            return f"`{flag.replace('-', '_')}=true`"
        return f"`--{flag}`"

    @property
    def reason(self) -> str:
        """The name of the option with which an operator gives the reason for a request."""
        return "`reason`" if self is RequestChannel.VAULT else "--reason"
