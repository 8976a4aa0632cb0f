"""The benchmark's figures for a bridge at rest hold only if its stubs leave the bridge at rest."""

import subprocess
import sys
from contextlib import closing

from tests.bench.stubs import EngineStub, VaultStub, configuration


def test_sync_over_the_stubs_has_nothing_to_do(tmp_path):
    socket = tmp_path / "e.sock"
    with closing(VaultStub(4)) as vault, closing(EngineStub(socket, 4, 2)):
        servers = {"vault": {"address": vault.address}, "docker": {"host": f"unix://{socket}"}}
        file = configuration(tmp_path, 4, 2, **servers)
        command = [sys.executable, "-m", "bridge", "-c", str(file), "sync"]
        result = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
