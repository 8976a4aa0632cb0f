"""A bridge's host name, and its refusal of new privileges."""

import socket
import subprocess
import sys

import pytest

from bridge.runtime.processes import this_host


def test_bridge_host_variable_overrides_the_host_name(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("BRIDGE_HOST", " manager-1/bridge_bridge.2.x \n")
    assert this_host() == "manager-1/bridge_bridge.2.x"
    for nothing in ("", " "):
        monkeypatch.setenv("BRIDGE_HOST", nothing)
        assert this_host() == socket.gethostname()


def test_child_processes_inherit_no_new_privs() -> None:
    program = (
        "import subprocess, bridge.runtime.processes as p; p.refuse_new_privileges();"
        "subprocess.run(['grep', 'NoNewPrivs', '/proc/self/status'])"
    )
    process = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=True
    )
    assert process.stdout.split() == ["NoNewPrivs:", "1"]
