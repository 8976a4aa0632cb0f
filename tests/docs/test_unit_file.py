"""The systemd unit lets the bridge do what it needs, and little else."""

import configparser
import re
import shutil
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.lab import ROOT, Lab
from tests.support.machine import Machine, why_machine_cannot_run
from tests.support.processes import eventually

UNIT = ROOT / "config/vault-bridge.service"
GUARD_UNIT = ROOT / "config/vault-bridge-guard.service"


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="needs systemd's own judge")
@pytest.mark.parametrize("unit", [UNIT, GUARD_UNIT], ids=lambda unit: unit.stem)
def test_unit_has_a_low_exposure_level(unit: Path) -> None:
    result = subprocess.run(
        ["systemd-analyze", "security", "--offline=true", "--no-pager", str(unit)],
        capture_output=True,
        text=True,
        check=False,
    )
    match = re.search(r"Overall exposure level for \S+: ([\d.]+)", result.stdout)
    assert match, result.stderr
    assert float(match[1]) <= 2.0


def test_unit_can_see_the_process_of_a_former_leader() -> None:
    """If processes are hidden, a crashed leader is replaced only after its lease expires."""
    unit = configparser.ConfigParser(strict=False, interpolation=None)
    unit.optionxform = str  # type: ignore[assignment, method-assign]
    unit.read_string(UNIT.read_text())
    service = unit["Service"]
    assert service["ProtectProc"] == "default"
    assert service["ProcSubset"] == "all"
    assert service["ExecStart"] == "/opt/vault-bridge/bin/vault-bridge run"


@pytest.mark.acceptance
@pytest.mark.skipif(bool(why_machine_cannot_run()), reason=why_machine_cannot_run())
def test_bridge_runs_under_systemd(lab: Lab, run_directory: Path) -> None:
    """The bridge rotates, reloads, is restarted after a crash, and stops."""
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    values = [lab.rotate("db")]
    socket = lab.swarm.host.removeprefix("unix://")
    lab.docker_host = "unix:///run/docker.sock"
    lab.settings(vault={"address": lab.vault.address, "auth": _AUTH})
    files = {
        "/etc/systemd/system/vault-bridge.service": UNIT.read_text(),
        "/etc/vault-bridge/bridge.yaml": lab.write_config().read_text(),
        "/etc/vault-bridge/token": lab.vault.token,
    }

    def has_newest() -> bool:
        return lab.swarm.read(lab.name("api"), "db") == values[-1:]

    def logged(event: str) -> bool:
        return f'"event": "{event}"' in machine.run("journalctl -u vault-bridge -o cat")

    with closing(Machine(run_directory / "machine", socket, files)) as machine:
        machine.run(_page_commands())
        eventually(has_newest)
        process = machine.run("systemctl show -p MainPID --value vault-bridge")
        status = dict(
            line.split(":\t", 1) for line in machine.run(f"cat /proc/{process}/status").splitlines()
        )
        assert status["Uid"].split()[0] != "0"
        assert int(status["CapBnd"], 16) == 0
        assert (status["NoNewPrivs"], status["Seccomp"]) == ("1", "2")

        machine.run("systemctl reload vault-bridge")
        eventually(lambda: logged("configuration_reloaded"))
        machine.run(f"kill -KILL {process}")
        values.append(lab.rotate("db"))
        eventually(has_newest)
        assert machine.run("systemctl show -p NRestarts --value vault-bridge") == "1"
        machine.run("systemctl stop vault-bridge")
        assert machine.run("systemctl show -p Result --value vault-bridge") == "success"
        assert logged("stopped")
        output = machine.run("journalctl -o cat")
        assert not [canary for canary in lab.canaries if canary in output]


@pytest.mark.acceptance
@pytest.mark.skipif(bool(why_machine_cannot_run()), reason=why_machine_cannot_run())
def test_the_guard_takes_the_socket_from_a_running_bridge(lab: Lab, run_directory: Path) -> None:
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    lab.docker_host = "unix:///run/vault-bridge-guard/engine.sock"
    lab.settings(vault={"address": lab.vault.address, "auth": _AUTH})
    files = {
        **{f"/etc/systemd/system/{unit.name}": unit.read_text() for unit in (UNIT, GUARD_UNIT)},
        "/etc/vault-bridge/bridge.yaml": lab.write_config().read_text(),
        "/etc/vault-bridge/token": lab.vault.token,
    }
    socket = lab.swarm.host.removeprefix("unix://")
    with closing(Machine(run_directory / "guarded", socket, files)) as machine:
        machine.run(_page_commands())
        machine.run(_page_commands("useradd --system --no-user-group"))
        value = lab.rotate("db")
        eventually(lambda: lab.swarm.read(lab.name("api"), "db") == [value])
        bridge, guard = (
            machine.run(f"systemctl show -p MainPID --value {unit.stem}")
            for unit in (UNIT, GUARD_UNIT)
        )
        docker_group = machine.run("getent group docker").split(":")[2]
        assert docker_group not in machine.run(f"grep Groups /proc/{bridge}/status").split()
        assert lab.vault.token not in machine.run(
            f"cat /proc/{guard}/root/etc/vault-bridge/token", code=None
        )
        machine.run("systemctl reload vault-bridge")
        journal = "journalctl -u vault-bridge-guard -o cat"
        eventually(lambda: "configuration_reloaded" in machine.run(journal))
        assert "guard_refused" not in machine.run(journal)


_AUTH = {"method": "token", "token_file": "/etc/vault-bridge/token"}


def _page_commands(start: str = "useradd") -> str:
    """Return the page's installation commands, without copying the unit or following the log."""
    page = (ROOT / "docs/how-to/run-with-systemd.md").read_text()
    block = next(b for b in page.split("```sh\n")[1:] if b.startswith(start)).split("```")[0]
    lines = [line for line in block.splitlines() if not line.startswith(("cp ", "journalctl"))]
    return "\n".join(lines)
