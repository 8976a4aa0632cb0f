"""A root shell on the first manager of a private swarm, with its own /etc and /usr/local/bin."""

import os
import shlex
import shutil
import subprocess
from pathlib import Path

from playwright.sync_api import sync_playwright

from tests.support.browser import CHROMIUM
from tests.support.nodes import MultiNodeSwarm
from tests.support.requirements import vault_binary

_PRIVATE = """
for place in /etc /usr/local/bin; do
  mkdir -p /run/upper$place /run/work$place
  mount -t overlay own -o lowerdir=$place,upperdir=/run/upper$place,workdir=/run/work$place $place
done
rm -f /etc/resolv.conf  # no registry can be reached: let the engine find that out at once
echo nameserver 127.0.0.1 >/etc/resolv.conf
"""


class Manager:
    """Its ``PATH`` has `docker` and `vault`, and no installed bridge."""

    def __init__(self, nodes: MultiNodeSwarm, node: str, home: Path, **environ: str) -> None:
        self.home = home
        self._process = nodes.namespace(node)
        tools = home / "tools"
        tools.mkdir(parents=True)
        (tools / "vault").symlink_to(vault_binary())
        (tools / "docker").symlink_to(str(shutil.which("docker")))
        path = f"{tools}:/usr/local/bin:{os.defpath}"
        self.environ = {"PATH": path, "HOME": str(home), "SUDO_USER": "ops", **environ}
        self.sh(_PRIVATE)

    def sh(self, script: str, code: int = 0) -> str:
        """Run commands; return stdout and stderr."""
        enter = ["nsenter", f"--target={self._process}", "--net", "--mount", "--uts"]
        enter.append(f"--pid=/proc/{self._process}/ns/pid_for_children")
        result = subprocess.run(
            [*enter, "bash", "-e", "-o", "pipefail", "-c", f"cd\n{script}"],
            env=self.environ,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        print(f"$ {script}\n{result.stdout}")
        assert result.returncode == code, result.stdout
        return result.stdout

    def file(self, name: str) -> Path:
        """Return where the tests see a file of the manager's /etc/vault-bridge."""
        return Path(f"/proc/{self._process}/root/etc/vault-bridge", name)

    def edit(self, name: str, old: str, new: str) -> None:
        """Replace text in such a file."""
        text = self.file(name).read_text()
        assert old in text
        self.file(name).write_text(text.replace(old, new))

    def browse(self, addresses: list[str], password: str) -> list[str]:
        """Open pages in a chromium in the manager's network; return their text."""
        program = self.home / "tools/chromium"
        command = shlex.join(["nsenter", f"--target={self._process}", "--net", CHROMIUM])
        program.write_text(f'#!/bin/sh\nexec {command} --no-proxy-server "$@"\n')
        program.chmod(0o755)
        texts = []
        with sync_playwright() as playwright:
            browser = playwright.chromium.launch(executable_path=program)
            page = browser.new_page(http_credentials={"username": "any", "password": password})
            for address in addresses:
                page.goto(address)
                texts.append(page.inner_text("body"))
            browser.close()
        return texts
