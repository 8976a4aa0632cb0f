"""Imports dominate the cost of a short command, so each imports only what it needs.

The tests count modules instead of seconds: each one named here takes longer than click itself.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.lab import ROOT

_SDKS = {"docker", "hvac", "requests", "urllib3"}
_READING = {"pydantic", "yaml", "jinja2"}
_WRITING = {"rich", "structlog", "asyncio"}
_FILE = """\
vault: {address: "https://vault.example.net:8200", auth: {method: token, token_file: token}}
secrets:
  db: {kv: {mount: secret, path: db, field: password}, services: {api: {mode: "0400"}}}
"""


def imported_by(*arguments: str) -> set[str]:
    """Return the packages that a command imports in a process of its own."""
    return {name.split(".", 1)[0] for name in _modules_of(*arguments)}


def _modules_of(*arguments: str) -> set[str]:
    return _modules_of_python("-m", "bridge", *arguments)


def _modules_of_wait() -> set[str]:
    """Without a Vault, the command would end before it uses most of its lazy imports."""
    return _modules_of_python("-c", "from bridge.cli.wait import *")


def _modules_of_python(*arguments: str) -> set[str]:
    result = subprocess.run(
        [sys.executable, "-X", "importtime", *arguments],
        capture_output=True,
        text=True,
        cwd=ROOT,
        env={"PATH": os.environ["PATH"], "HOME": "/nonexistent"},
        check=False,
    )
    lines = [line for line in result.stderr.splitlines() if line.startswith("import time:")]
    modules = {line.rsplit("|", 1)[1].strip() for line in lines}
    assert "click" in modules, result.stderr[-2000:]
    return modules


@pytest.fixture
def config(tmp_path: Path) -> str:
    file = tmp_path / "bridge.yaml"
    file.write_text(f"docker: {{host: unix://{tmp_path}/none.sock}}\n{_FILE}")
    return str(file)


@pytest.mark.parametrize("arguments", [["--help"], ["status", "-h"], ["rollback"], ["--version"]])
def test_help_and_wrong_usage_import_nothing_but_the_command_line(arguments: list[str]) -> None:
    assert imported_by(*arguments) & (_SDKS | _READING | _WRITING) == set()


def test_help_imports_nothing_that_reads_stored_data() -> None:
    assert _modules_of("--help") & {"bridge.model.stored", "bridge.model.versions"} == set()


def test_status_imports_no_sdk_of_vault_and_no_log(config: str) -> None:
    imported = imported_by("-c", config, "status", "--json")
    assert {"requests", "pydantic"} <= imported
    assert imported & {"hvac", "jinja2", "structlog", "asyncio"} == set()


def test_a_health_check_imports_no_server_and_nothing_that_decides(config: str) -> None:
    """The health check runs every few seconds in each container."""
    imported = imported_by("-c", config, "health")
    assert imported & (_SDKS | _READING | _WRITING) == set()


def test_policy_needs_no_server_and_imports_none(config: str) -> None:
    imported = imported_by("-c", config, "policy")
    assert "pydantic" in imported
    assert imported & (_SDKS | _WRITING) == set()


def test_init_imports_no_server_where_it_writes_a_file_only(tmp_path: Path) -> None:
    imported = imported_by("-c", str(tmp_path / "new.yaml"), "init", "--address=https://vault:8200")
    assert "pydantic" in imported
    assert imported & (_SDKS | _WRITING) == set()


def test_wait_imports_nothing_that_reads_a_configuration() -> None:
    modules = _modules_of_wait()
    assert "bridge.cli.wait.reader" in modules
    assert modules & {"bridge.config", "bridge.sources.kind", "docker", *_READING} == set()


def test_wait_imports_nothing_that_derives_a_status() -> None:
    assert _modules_of_wait() & {"bridge.decide", "cryptography", *_WRITING} == set()


def test_sync_imports_nothing_for_plans_and_no_library_of_an_unused_feature(config: str) -> None:
    modules = _modules_of("-c", config, "sync")
    assert "bridge.loop.reconcile" in modules
    for_plans = {"bridge.decide.preview", "bridge.model.cycle.changes"}
    libraries = {"jinja2", "cryptography", "apprise", "uvicorn", "prometheus_client"}
    assert modules & {*for_plans, *libraries, "bridge.publish.vault_status.writer"} == set()


def test_plan_imports_the_sdks(config: str) -> None:
    assert imported_by("-c", config, "plan") >= _SDKS - {"docker"}  # only `deploy` needs that


_CONFIGURE_SINKS = """\
import sys
from bridge.config import load
from bridge.publish.notifications import NotificationSink
from bridge.publish.web import HttpSink
from bridge.health.heartbeat import Heartbeat
for sink in (HttpSink(Heartbeat(), None), NotificationSink(None)):
    sink.configure(load(sys.argv[1], {}))
print(*sorted({name.partition(".")[0] for name in sys.modules}))
"""


def test_unconfigured_sinks_are_not_imported(config: str) -> None:
    """A bridge without `http` must not pay for the web server's memory."""
    result = subprocess.run(
        [sys.executable, "-c", _CONFIGURE_SINKS, config],
        capture_output=True,
        text=True,
        cwd=ROOT,
        check=True,
    )
    imported = set(result.stdout.split())
    assert "bridge" in imported
    assert imported & {"uvicorn", "h11", "asyncio", "ssl", "prometheus_client"} == set()
