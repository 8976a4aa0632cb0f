"""A forked bridge behaves like a newly started one, except that it starts sooner."""

import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from tests.support.forks import ForkCommand, ForkServer
from tests.support.processes import eventually


@pytest.fixture(scope="module")
def server() -> Iterator[ForkServer]:
    fork_server = ForkServer()
    yield fork_server
    fork_server.close()


def _output(server: ForkServer, *arguments: str, **environ: str) -> tuple[int, str, str]:
    with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
        code = server.fork(arguments, environ, out, err).wait(60)
        for file in (out, err):
            file.seek(0)
        return code, out.read().decode(), err.read().decode()


@pytest.mark.parametrize("arguments", [["--help"], ["plan", "--nothing"], ["plan"]])
def test_fork_prints_and_exits_like_a_started_process(
    server: ForkServer, tmp_path: Path, arguments: list[str]
) -> None:
    config = tmp_path / "bridge.yaml"
    config.write_text("secrets: 1\nümlaut: 2\n")
    environ = {"BRIDGE_CONFIG": str(config), "COLUMNS": "50"}
    program = [sys.executable, "-m", "bridge", *arguments]
    result = subprocess.run(program, env=environ, capture_output=True, text=True, check=False)
    forked = _output(server, *arguments, **environ)
    assert forked == (result.returncode, result.stdout, result.stderr)
    assert result.stdout + result.stderr


def test_fork_has_its_own_pid_and_signals(server: ForkServer, tmp_path: Path) -> None:
    """Both forks block on a pipe that has no writer."""
    pipe = tmp_path / "bridge.yaml"
    os.mkfifo(pipe)
    with tempfile.TemporaryFile() as output:
        killed, ended = (
            server.fork(["-c", str(pipe), "plan"], {}, output, output) for _ in range(2)
        )
        assert len({killed.pid, ended.pid, os.getpid()}) == 3
        for fork in (killed, ended):
            eventually(lambda fork=fork: _handles_sigterm(fork.pid))  # type: ignore[misc]
            assert fork.poll() is None
            with pytest.raises(subprocess.TimeoutExpired):
                fork.wait(0.01)
        killed.kill()
        assert killed.wait(60) == -signal.SIGKILL
        assert killed.poll() == -signal.SIGKILL
        assert not Path(f"/proc/{killed.pid}").exists()
        assert ended.poll() is None
        ended.send_signal(signal.SIGTERM)
        assert ended.wait(60) == 1


def _handles_sigterm(pid: int) -> bool:
    status = Path(f"/proc/{pid}/status").read_text()
    (caught,) = (line.split()[1] for line in status.splitlines() if line.startswith("SigCgt:"))
    return bool(int(caught, 16) & 1 << (signal.SIGTERM - 1))


def test_forks_die_with_the_server(tmp_path: Path) -> None:
    server = ForkServer()
    pipe = tmp_path / "bridge.yaml"
    os.mkfifo(pipe)
    with tempfile.TemporaryFile() as output:
        left = server.fork(["-c", str(pipe), "plan"], {}, output, output)
    server.close()
    eventually(lambda: not Path(f"/proc/{left.pid}").exists())
    with pytest.raises(RuntimeError, match="the server of the forks has ended"):
        left.wait(60)


_ORPHAN = """
import os, time
from tests.support.forks import die_with
parent = os.getpid()
if os.fork():
    os._exit(0)
while os.getppid() == parent:
    time.sleep(0.001)
die_with(parent)
print("it lives on")
"""


def test_fork_dies_if_the_server_exited_before_pdeathsig_was_set() -> None:
    root = Path(__file__).parents[2]
    result = subprocess.run(
        [sys.executable, "-c", _ORPHAN], capture_output=True, text=True, cwd=root, check=True
    )
    assert (result.stdout, result.stderr) == ("", "")


def test_script_runs_a_fork_as_a_command(server: ForkServer, tmp_path: Path) -> None:
    """The fork gets the script's folder, environment and output, and dies with the call."""
    command = ForkCommand(server, tmp_path / "vault-bridge")
    (tmp_path / "bridge.yaml").write_text("secrets: 1\n")
    script = "./vault-bridge -c bridge.yaml plan | cat; ./vault-bridge -c bridge.yaml plan"
    result = subprocess.run(
        ["sh", "-c", script], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert result.returncode == 2
    first, second = (
        result.stderr[: len(result.stderr) // 2],
        result.stderr[len(result.stderr) // 2 :],
    )
    assert first == second
    assert "bridge.yaml:1: secrets: " in first
    os.mkfifo(tmp_path / "pipe")
    hangs = subprocess.Popen([tmp_path / "vault-bridge", "-c", "pipe", "plan"], cwd=tmp_path)
    eventually(lambda: bool(_other_processes_in(hangs, tmp_path)))
    hangs.kill()
    hangs.wait(60)
    eventually(lambda: not _other_processes_in(hangs, tmp_path))
    command.close()


def _other_processes_in(process: subprocess.Popen[bytes], folder: Path) -> list[str]:
    """Return the pids of the other processes with this working directory."""
    pids = []
    for cwd_link in Path("/proc").glob("[0-9]*/cwd"):
        with suppress(OSError):
            if cwd_link.readlink() == folder and cwd_link.parent.name != str(process.pid):
                pids.append(cwd_link.parent.name)
    return pids
