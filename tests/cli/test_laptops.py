"""The commands in a Python that lacks what only Linux has, as that of macOS does."""

import subprocess
import sys

import pytest
from click.testing import CliRunner

from bridge.cli import cli
from bridge.errors import Exit, NeedsLinux
from tests.integration.vault_status import first

_WITHOUT_LINUX = """
import os, select, signal, socket, sys, time
for module, names in {
    time: "CLOCK_BOOTTIME",
    socket: "SO_PEERCRED TCP_KEEPIDLE TCP_USER_TIMEOUT SOCK_CLOEXEC SOCK_NONBLOCK",
    signal: "sigtimedwait sigwaitinfo pidfd_send_signal",
    select: "epoll",
    os: "O_PATH O_TMPFILE eventfd fdatasync memfd_create pidfd_open pipe2 sched_getaffinity",
}.items():
    for name in names.split():
        vars(module).pop(name, None)

def hide_proc(event, arguments):
    if event == "open" and str(arguments[0]).startswith(("/proc/", "/dev/shm")):
        raise FileNotFoundError(arguments[0])

sys.addaudithook(hide_proc)
from bridge.cli import main
main()
"""


def on_a_laptop(lab, *arguments, code=0):
    environ = lab.environ(VAULT_ADDR=lab.vault.address, VAULT_TOKEN="")
    result = subprocess.run(
        [sys.executable, "-c", _WITHOUT_LINUX, *map(str, arguments)],
        env=environ,
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == code, result.stdout + result.stderr
    return result.stdout + result.stderr


def test_commands_that_need_only_vault_or_a_file_work(lab):
    first(lab)
    lab.rotate("key", "key")
    answer = on_a_laptop(lab, "wait", f"{lab.mount}/key", "--until", "unused", "--assume-tested")
    assert "Its value of version 1 may be revoked" in answer
    for command in (["list"], ["policy"], ["config", "show"]):
        assert lab.mount in on_a_laptop(lab, "-c", lab.config, *command)

    written = lab.folder / "new/bridge.yaml"
    written.parent.mkdir()
    on_a_laptop(lab, "-c", written, "init", "--secret", "db=shop/db:password")
    assert "shop/db" in written.read_text()

    (refusal,) = on_a_laptop(lab, "status", code=Exit.USAGE).splitlines()
    assert "Linux" in refusal


@pytest.mark.parametrize(
    "command", ["run", "sync", "health", "deploy", "check", "plan", "pause", "rotate db"]
)
def test_commands_for_a_manager_refuse(monkeypatch, command):
    monkeypatch.delattr("time.CLOCK_BOOTTIME")
    result = CliRunner().invoke(cli, ["-c", "/nonexistent", *command.split()])
    assert isinstance(result.exception, NeedsLinux)
