"""Fixtures for the real servers: one Vault and one swarm per run, and a lab for each test."""

import gc
import os
import re
import tempfile
from collections import Counter
from collections.abc import Callable, Generator, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

try:
    from hypothesis import settings
except ModuleNotFoundError:
    raise pytest.UsageError(
        "The tests need more packages than the bridge: run `pip install -r requirements/dev.txt`."
        " Or run `make quick`, which installs them in .venv."
    ) from None

from tests.selections import marks_of, share_of
from tests.support.database import Database
from tests.support.exchange import ExchangeableSwarm
from tests.support.isolation import forget_host_settings
from tests.support.lab import Lab
from tests.support.nodes import MultiNodeSwarm
from tests.support.postgres import Postgres
from tests.support.processes import RunDirectory
from tests.support.prometheus import Prometheus
from tests.support.requirements import missing
from tests.support.ssh import SshServer
from tests.support.swarm import Engine, PrivateSwarm
from tests.support.vault import VaultServer

_TESTS = Path(__file__).parent
_ENGINE_CRASH = "engine crash"

forget_host_settings()

# Show the values of a failed assertion in the support modules beside the tests, too.
pytest.register_assert_rewrite(
    "tests.backends", "tests.docs", "tests.host", "tests.integration", "tests.model", "tests.unit"
)

settings.register_profile("noisy machines", deadline=None)
settings.load_profile("noisy machines")

# With the default of 700, garbage collection takes a fifth of the time to collect the tests.
gc.set_threshold(20_000)

_LONGEST_FIRST = (
    "host",
    "docs",
    "compatibility",
    "model",
    "integration",
    "cli",
    "contract",
    "bench",
    "page",
    "unit",
)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--share", type=_share, help="such as 3/7: run only the third of seven shares")


def _share(text: str) -> tuple[int, int]:
    match = re.fullmatch(r"(\d+)/(\d+)", text)
    if not (match and 1 <= int(match[1]) <= int(match[2])):
        raise pytest.UsageError(f"There is no share {text!r}. Write 3/7 for the third of seven.")
    return int(match[1]), int(match[2])


def pytest_itemcollected(item: pytest.Function) -> None:
    """Add the marks by which the targets of `make` select."""
    for mark in marks_of(item):
        item.add_marker(mark)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Keep any share of the selected tests, and run the short ones last.

    Then no process is left alone with a long one at the end. Within a folder the shuffled order is
    kept. The batches of the models follow the tests on real servers: they never block, so they use
    the processors while the last server tests wait.
    """
    if config.option.share:
        share = share_of([item.nodeid for item in items], *config.option.share)
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid not in share])
        items[:] = [item for item in items if item.nodeid in share]

    def rank(item: pytest.Item) -> int:
        folder = item.path.relative_to(_TESTS).parts[0]
        if folder == "model" and item.get_closest_marker("acceptance"):
            folder = "bench"
        return _LONGEST_FIRST.index(folder) if folder in _LONGEST_FIRST else -1

    items.sort(key=rank)
    gc.freeze()  # modules and tests live until the run ends


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, Any]:
    """Attach to a failure the last logs of its bridges, its tasks, and any engine crash."""
    report = yield
    fixtures = getattr(item, "funcargs", {})
    lab, engine = fixtures.get("lab"), fixtures.get("swarm")
    if report.failed and isinstance(engine, PrivateSwarm) and (crash := engine.crash()):
        report.sections.append(("dockerd has ended", crash))
    elif report.failed and isinstance(lab, Lab):
        report.sections += lab.last_lines()
    return report


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print the engine crashes after which a test got a new engine, and what was skipped."""
    for reports in terminalreporter.stats.values():
        for report in reports:
            crash = dict(getattr(report, "user_properties", ())).get(_ENGINE_CRASH)
            if crash and report.when == "setup":
                terminalreporter.section(f"dockerd had ended before {report.nodeid}", yellow=True)
                terminalreporter.line(crash)
    skipped = terminalreporter.stats.get("skipped", ())
    for reason, number in Counter(report.longrepr[2] for report in skipped).items():
        features = sum("main_feature" in r.keywords for r in skipped if r.longrepr[2] == reason)
        why = reason.removeprefix("Skipped: ")
        line = f"NOT RUN: {number} of the tests, with {features} of the main features: {why}"
        terminalreporter.line(line, yellow=True)


def _require(
    *,
    engine: bool = False,
    postgres: bool = False,
    ssh: bool = False,
    haproxy: bool = False,
    prometheus: bool = False,
) -> None:
    """Skip a test whose servers cannot run here; with ``CI=true``, fail it."""
    problems = missing(
        engine=engine, postgres=postgres, ssh=ssh, haproxy=haproxy, prometheus=prometheus
    )
    if problems:
        reason = f"the servers cannot run here: {'; '.join(problems)}"
        if os.environ.get("CI") == "true":
            pytest.fail(reason)
        pytest.skip(reason)


@pytest.fixture(scope="session")
def run_directory() -> Iterator[Path]:
    """A directory that is removed after any exit."""
    directory = RunDirectory()
    yield directory.path
    directory.close()


@pytest.fixture(scope="session")
def swarm(request: pytest.FixtureRequest, run_directory: Path) -> Iterator[Engine]:
    """The engine that ``$BRIDGE_TEST_DOCKER_HOST`` names, else a private one.

    If the bridge's image is tested, containers get the default seccomp filter, as in production.
    """
    host = os.environ.get("BRIDGE_TEST_DOCKER_HOST")
    _require(engine=not host)
    filters = any(item.get_closest_marker("delivery") for item in request.session.items)
    engine = Engine(host) if host else PrivateSwarm(run_directory / "swarm", filters=filters)
    if host:
        engine.import_busybox()
    yield engine
    engine.close()


@pytest.fixture
def running_swarm(request: pytest.FixtureRequest, swarm: Engine) -> Engine:
    """That engine; a new one if it has crashed, so that one crash does not fail all later tests."""
    if isinstance(swarm, PrivateSwarm) and (crash := swarm.crash()):
        request.node.user_properties.append((_ENGINE_CRASH, crash))
        swarm.start_anew()
    return swarm


@pytest.fixture
def own_swarm(run_directory: Path) -> Iterator[ExchangeableSwarm]:
    """A private engine for one test, which may restart it."""
    _require(engine=True)
    engine = ExchangeableSwarm(Path(tempfile.mkdtemp(dir=run_directory)) / "swarm")
    yield engine
    engine.close()


@pytest.fixture
def nodes(run_directory: Path) -> Iterator[MultiNodeSwarm]:
    """A private swarm of three managers and two workers for one test, which may kill any."""
    _require(engine=True)
    cluster = MultiNodeSwarm(Path(tempfile.mkdtemp(dir=run_directory)) / "nodes")
    yield cluster
    cluster.close()


@pytest.fixture
def two_node_lab(tmp_path: Path, run_directory: Path, vault: VaultServer) -> Iterator[Lab]:
    """A lab on a private swarm of the manager `m1` and the worker `w1`."""
    _require(engine=True)
    folder = Path(tempfile.mkdtemp(dir=run_directory)) / "nodes"
    with (
        closing(MultiNodeSwarm(folder, managers=1, workers=1)) as cluster,
        closing(Lab(tmp_path, cluster.engine("m1"), vault)) as lab,
    ):
        yield lab


@pytest.fixture(scope="session")
def vault(run_directory: Path) -> Iterator[VaultServer]:
    """A private server with Vault's API."""
    _require()
    server = VaultServer(run_directory / "vault")
    server.start()
    yield server
    server.close()


@pytest.fixture(scope="session")
def postgres(run_directory: Path) -> Iterator[Postgres]:
    """A private PostgreSQL."""
    _require(postgres=True)
    server = Postgres(run_directory / "postgres")
    server.start()
    yield server
    server.close()


@pytest.fixture
def ssh_server(run_directory: Path) -> Iterator[SshServer]:
    """A private SSH server, with clients that trust it and ignore the user's configuration."""
    _require(ssh=True)
    server = SshServer(Path(tempfile.mkdtemp(dir=run_directory)) / "ssh")
    yield server
    server.close()


@pytest.fixture
def prometheus_of(run_directory: Path) -> Iterator[Callable[[int], Prometheus]]:
    """Start a private Prometheus that scrapes a port."""
    _require(prometheus=True)
    servers: list[Prometheus] = []

    def new(target: int) -> Prometheus:
        folder = Path(tempfile.mkdtemp(dir=run_directory)) / "prometheus"
        servers.append(Prometheus(folder, target))
        return servers[-1]

    yield new
    for server in servers:
        server.close()


@pytest.fixture
def promtool_is_there() -> None:
    """Skip a test if promtool is not installed."""
    _require(prometheus=True)


@pytest.fixture
def stack_can_run() -> None:
    """Skip a test without private engines, or without HAProxy for a published status page."""
    _require(engine=True, haproxy=True)


@pytest.fixture
def lab(
    request: pytest.FixtureRequest,
    tmp_path: Path,
    running_swarm: Engine,
    vault: VaultServer,
) -> Iterator[Lab]:
    """One test's own mount and name prefix on both servers.

    With ``$BRIDGE_TEST_GUARD`` its bridges are behind a guard, and any refusal fails the test.
    """
    test_lab = Lab(tmp_path, running_swarm, vault)
    if os.environ.get("BRIDGE_TEST_GUARD") and not request.node.get_closest_marker("unguarded"):
        test_lab.behind_guard()
    yield test_lab
    test_lab.close()


@pytest.fixture
def database(lab: Lab, postgres: Postgres) -> Iterator[Database]:
    """One test's own database, with a Vault database engine for its users."""
    test_database = Database(lab.vault, postgres, lab.prefix)
    yield test_database
    test_database.close()
