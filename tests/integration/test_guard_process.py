"""What the process with the engine's socket has loaded, after it has worked and reloaded."""

import ast
import json
import re
import signal
import sys
from contextlib import closing
from pathlib import Path

import docker
import pytest

from bridge.errors import SwarmUnreachable
from bridge.model.configuration.settings import DockerSettings
from bridge.model.swarm.engine_rights import GUARD_VERSION_KEY
from bridge.servers.swarm import Swarm
from tests.support.lab import Lab
from tests.support.processes import WAIT_TIMEOUT, eventually
from tests.support.proxy import Proxy, pass_through

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs/design/guard.md"
MAX_STATEMENTS = 6000

_WRITE_MODULES = """
import json, os, sys
files = {{name: vars(module).get("__file__") for name, module in dict(sys.modules).items()}}
with open({file!r} + ".new", "w") as file:
    json.dump(files, file)
os.replace(file.name, {file!r})
"""


def _modules_in(pid: int, folder: Path) -> dict[str, str]:
    """Return the file of each module that a running Python has loaded, by the module's name."""
    script, answer = folder / "write_modules.py", folder / "modules.json"
    script.write_text(_WRITE_MODULES.format(file=str(answer)))
    sys.remote_exec(pid, script)
    eventually(answer.exists)
    return json.loads(answer.read_text())


def _statements_in(file: Path) -> int:
    """Count all but docstrings."""
    statements = [n for n in ast.walk(ast.parse(file.read_text())) if isinstance(n, ast.stmt)]
    return sum(
        not (isinstance(each, ast.Expr) and isinstance(each.value, ast.Constant))
        for each in statements
    )


def _files_on_page() -> set[str]:
    rows = re.findall(r"^\| `(bridge/.*?)` \| (.*?) \|", PAGE.read_text(), re.MULTILINE)
    return {
        f"{folder}{name}.py" for folder, names in rows for name in re.findall(r"`(\w+)`", names)
    }


def test_it_loads_what_the_page_lists_and_no_parser_of_the_configuration(lab: Lab) -> None:
    guard = lab.behind_guard()
    lab.service("api", replicas=0)
    lab.secret("db", {"api": {"target": "db"}})
    lab.rotate("db")
    lab.sync()
    lab.secret("key", {"api": {"target": "key"}})
    lab.rotate("key")
    lab.sync()
    assert guard.lines("configuration_reloaded")
    assert lab.versions("key") == {1}

    (process,) = guard.processes
    modules = _modules_in(process.pid, lab.folder)
    assert not {"pydantic", "yaml", "jinja2", "bridge.config", "bridge.decide"} & modules.keys()
    files = {Path(file) for file in modules.values() if file and f"{ROOT}/bridge/" in file}
    counts = {str(file.relative_to(ROOT)): _statements_in(file) for file in files}
    assert {file for file, count in counts.items() if count} == _files_on_page()
    assert sum(counts.values()) <= MAX_STATEMENTS
    assert "NoNewPrivs:\t1" in Path(f"/proc/{process.pid}/status").read_text()


def test_a_rejected_reload_keeps_the_rules_and_a_stop_is_clean(lab: Lab) -> None:
    guard = lab.behind_guard()
    lab.secret("db", {})
    lab.rotate("db")
    with lab.loop() as loop:
        guard.configure("retian: {}\npol: {}\n")
        loop.sync(WAIT_TIMEOUT)
    first, second = (line["message"] for line in guard.lines("configuration_rejected"))
    assert (": retian: " in first, ": pol: " in second) == (True, True)
    assert lab.versions("db") == {1}
    (process,) = guard.processes
    process.send_signal(signal.SIGTERM)
    assert process.wait(WAIT_TIMEOUT) == 0
    (stopped,) = guard.lines("stopped")
    assert stopped["instance"] == lab.name("bridge")


def test_no_answer_counts_once_the_guard_is_of_another_release(lab: Lab) -> None:
    guard = lab.behind_guard()
    lab.secret("db", {})
    lab.write_config()
    with (
        closing(Proxy(guard.address, lab.folder)) as proxy,
        closing(Swarm(DockerSettings(host=proxy.address))) as swarm,
    ):
        assert swarm.nodes()
        proxy.hook = lambda exchange, _: exchange.headers.update({GUARD_VERSION_KEY: "0.1.0"})
        with pytest.raises(SwarmUnreachable, match="is not of this release"):
            swarm.nodes()
        proxy.hook = pass_through
        assert swarm.nodes()


def test_a_bridge_that_does_not_check_the_guards_release_sees_no_specs(lab: Lab) -> None:
    """Up to release 0.12.0, the bridge asked with Docker's SDK."""
    guard = lab.behind_guard()
    lab.secret("db", {})
    lab.write_config()
    with closing(docker.APIClient(guard.address, version="auto")) as earlier:
        assert earlier.nodes()
        for read in (earlier.services, earlier.tasks):
            with pytest.raises(docker.errors.APIError, match="upgrade the bridge"):
                read()
    with closing(Swarm(DockerSettings(host=guard.address))) as swarm:
        swarm.services()
