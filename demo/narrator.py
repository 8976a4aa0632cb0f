"""The demo's output: headlines, timed steps, and commands as a user would run them."""

import subprocess
import threading
import time

from rich.console import Console
from rich.markup import escape

from demo.scene import MOUNT, Scene

ROTATION_TIMEOUT = 120.0
"""Timeout of one rotation, in seconds."""


class Narrator:
    """Prints for the demo's own thread, and for the one that follows the bridge's log."""

    def __init__(self, scene: Scene, console: Console) -> None:
        self._scene = scene
        self._console = console
        self._begin = time.monotonic()
        self._lock = threading.Lock()

    def headline(self, text: str) -> None:
        """Begin a part; its steps are timed from here."""
        self._console.print(f"\n[bold]{text}[/]", soft_wrap=True)
        self._begin = time.monotonic()

    def step(self, text: str, style: str = "") -> None:
        """Print a line with the seconds since the headline."""
        with self._lock:
            seconds = time.monotonic() - self._begin
            markup = f"[{style}]{escape(text)}[/]" if style else escape(text)
            self._console.print(f"  [dim]+{seconds:4.1f} s[/]  {markup}", soft_wrap=True)

    def waiting(self, purpose: str) -> None:
        """Say what the demo waits for, such as "until the tasks are replaced"."""
        self.step(f"waiting {purpose} ...", "dim")

    def run(self, *command: str) -> int:
        """Run a command, print it with its output, and return its exit code."""
        more = {"COLUMNS": str(self._console.width), "BRIDGE_CONFIG": str(self._scene.config)}
        result = subprocess.run(
            command,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env=self._scene.environ() | more,
            check=False,
        )
        with self._lock:
            self._console.print(f"\n[bold]$ {' '.join(command)}[/]", soft_wrap=True)
            self._console.print(result.stdout.rstrip(), markup=False, emoji=False, soft_wrap=True)
        return result.returncode

    def show_status_in_vault(self, secret: str) -> None:
        """Print a secret's summary and next step, as somebody without Docker reads them."""
        document = f"{MOUNT}/bridge-status/{self._scene.stack}/secrets/{secret}"
        for field in ("summary", "next_step"):
            self.run("vault", "kv", "get", f"-field={field}", document)
