"""Writes the commit that a wheel is built from into it, for ``vault-bridge --version``."""

import subprocess
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


def revision_of(root: Path) -> str | None:
    """Return the commit of a checkout, with ``-dirty`` after edits; None if git cannot say."""
    if not (root / ".git").exists():
        return None  # git would name the commit of a repository around an unpacked archive
    command = ["git", "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*"]
    try:
        described = subprocess.run(command, cwd=root, capture_output=True, text=True, check=True)  # noqa: S603
    except OSError, subprocess.CalledProcessError:
        return None
    return described.stdout.strip()


class RevisionHook(BuildHookInterface[Any]):
    """Adds ``bridge/revision.txt`` to the wheel, and leaves the checkout as it is."""

    _folder: tempfile.TemporaryDirectory[str] | None = None

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Add the file if the revision is known."""
        if version == "editable":
            return  # its code changes after the build
        revision = revision_of(Path(self.root))
        if revision is None:
            return
        self._folder = tempfile.TemporaryDirectory()
        file = Path(self._folder.name, "revision.txt")
        file.write_text(f"{revision}\n")
        build_data["force_include"][str(file)] = "bridge/revision.txt"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:  # noqa: ARG002
        """Remove the temporary file."""
        if self._folder:
            self._folder.cleanup()
