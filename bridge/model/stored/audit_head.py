"""The head of the evidence chain, stored in the swarm so that it outlives files and bridges.

The head is the number and hash of the last evidence record, in a label of the state config. An
evidence file that ends before the head was truncated or restored from a copy. A starting bridge
continues the chain from the head.
"""

import json
from dataclasses import dataclass

from bridge.model.versions.labels import PREFIX, none_if_damaged, only_set

AUDIT = f"{PREFIX}audit"

FIRST_PREVIOUS_HASH = "0" * 64
"""The previous-record hash of the first record in a chain."""


@dataclass(frozen=True, kw_only=True, slots=True)
class AuditHead:
    """The number and hash of the latest record in the evidence log, stored in the state config.

    Attributes:
        seq: The record's number, counted from 1; 0 if there is no record.
        hash: Its hash, 64 hexadecimal digits.
        at: When it was written, RFC 3339.
        bridge: The host of the bridge that wrote it.
        signed: The number of the last record that a signature covers; 0 for none.
        error: The error that prevents writing records; empty if there is none.
        holds: Whether that error holds all changes (``audit.on_failure: hold``).
        lost: Whether a command has recreated the state config, and no leader has written this label
            since. The log may then have records, although ``seq`` is 0.
    """

    seq: int = 0
    hash: str = FIRST_PREVIOUS_HASH
    at: str = ""
    bridge: str = ""
    signed: int = 0
    error: str = ""
    holds: bool = False
    lost: bool = False

    def write(self) -> str:
        """Serialise this record for the state config's label ``audit``."""
        raw = {"seq": self.seq, "hash": self.hash, "at": self.at, "bridge": self.bridge}
        optional = only_set(
            signed=self.signed, trouble=self.error, holds=self.holds, lost=self.lost
        )
        return json.dumps(raw | optional)

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> AuditHead:
        """Parse the state config's label ``audit``; return None if it is damaged."""
        raw = json.loads(text)
        return cls(
            seq=int(raw["seq"]),
            hash=str(raw["hash"]),
            at=str(raw.get("at", "")),
            bridge=str(raw.get("bridge", "")),
            signed=int(raw.get("signed", 0)),
            error=str(raw.get("trouble", "")),
            holds=bool(raw.get("holds")),
            lost=bool(raw.get("lost")),
        )
