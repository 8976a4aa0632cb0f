"""The demo and the tests find a PostgreSQL server outside Debian's folder too."""

import os
import subprocess
import tempfile
from pathlib import Path

import pytest

from tests.support.lab import ROOT


@pytest.fixture
def folder():
    with tempfile.TemporaryDirectory(dir="/tmp") as name:  # pytest's folders are private
        Path(name).chmod(0o755)
        yield Path(name).resolve()


def install(programs):
    programs.mkdir(parents=True)
    for name in ("initdb", "postgres"):
        (programs / name).touch(0o755)
    return programs


def found(folder):
    command = ["/bin/sh", ROOT / "tests/support/postgres_folder.sh", folder / "debian"]
    environ = {"PATH": f"{folder}/bin:{os.defpath}"}
    return subprocess.run(command, env=environ, capture_output=True, text=True, check=False).stdout


def test_a_server_in_the_path_is_found_behind_its_link(folder):
    programs = install(folder / "opt")
    (folder / "bin").mkdir()
    (folder / "bin/initdb").symlink_to(programs / "initdb")
    assert found(folder) == f"{programs}\n"


def test_debians_newest_server_comes_first(folder):
    for place in ("bin", "debian/9.6/bin", "debian/15/bin"):
        install(folder / place)
    (folder / "debian/16/bin").mkdir(parents=True)  # only its client is installed
    assert found(folder) == f"{folder}/debian/15/bin\n"


def test_a_server_that_only_its_owner_can_reach_is_not_used(folder):
    install(folder / "bin")
    folder.chmod(0o700)
    assert not found(folder)
