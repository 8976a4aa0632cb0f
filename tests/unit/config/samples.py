"""A small configuration, and the values that tests of loading share."""

from pathlib import Path

import pytest

from bridge.config import Configuration, load
from bridge.errors import ConfigError

ROOT = Path(__file__).parents[3]
CANARY = "c4n4ry-0f-a-credential"

BASE = """\
vault: {address: "https://vault:8200", auth: {method: token, token_file: /t}}
"""


class Read:
    """Writes a file and loads it."""

    def __init__(self, folder: Path) -> None:
        self.file = folder / "bridge.yaml"

    def __call__(self, text: str, **environ: str) -> Configuration:
        self.file.write_text(text)
        return load(str(self.file), environ)

    def refused(self, text: str, **environ: str) -> list[str]:
        """Return the problems as ``line key: message``, without the file."""
        with pytest.raises(ConfigError) as raised:
            self(text, **environ)
        assert CANARY not in str(raised.value) + repr(raised.value)
        assert raised.value.__cause__ is None
        assert raised.value.__suppress_context__ or raised.value.__context__ is None
        return [str(p).removeprefix(f"{self.file}:") for p in raised.value.problems]
