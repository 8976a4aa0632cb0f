"""Services are verified in the background, and their output is never kept."""

import threading
from collections.abc import Iterator
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from bridge.check.logins_and_probes import check_probes
from bridge.model.configuration.probe import Probe, Verification, VerificationResult
from bridge.model.reporting.findings import Level
from bridge.observe.verifier import MAX_PARALLEL_ATTEMPTS, Verifier
from bridge.servers.probe_attempt import ProbeAttempt
from tests.support.builders import desired_of

CANARY = "c4n4ry"


class _Service(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response_only(int(self.path.rpartition("/")[2]))
        self.send_header("Location", "/200")
        self.end_headers()
        self.wfile.write(CANARY.encode())

    def log_message(self, *_: object) -> None:
        """Print nothing."""


@pytest.fixture(scope="module")
def address() -> Iterator[str]:
    server = HTTPServer(("127.0.0.1", 0), _Service)
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    yield f"http://127.0.0.1:{server.server_port}"
    server.shutdown()
    server.server_close()


def test_a_url_has_to_answer_as_expected(address: str) -> None:
    def ask(path: str, expect: int = 200) -> str:
        return ProbeAttempt(Probe(services="*", http=address + path, expect=expect), "204").run()

    assert ask("/200") == ask("/{service}", 204) == ask("/302", 302) == ""
    assert ask("/503") == "its URL answered with status 503"
    assert ask("/302") == "its URL answered with status 302"
    gone = ProbeAttempt(Probe(services="*", http="http://127.0.0.1:1/"), "api").run()
    assert gone == "its URL cannot be reached (ConnectionError)"


@pytest.mark.parametrize(
    ("script", "failure"),
    [
        (f'test "$0" = api && echo {CANARY}', ""),
        (f"echo {CANARY} >&2; exit 3", "the command exited with code 3"),
        ("sleep 60 & sleep 60", "the command did not exit within 0.1 s"),
    ],
)
def test_a_command_has_to_exit_with_0(script: str, failure: str) -> None:
    """The command gets the service's name, and its output is discarded."""
    timeout = 0.1 if "within" in failure else 10.0
    probe = Probe(services="*", command=("sh", "-c", script, "{service}"), timeout=timeout)
    assert ProbeAttempt(probe, "api").run() == failure


def test_missing_command_fails_the_attempt() -> None:
    probe = Probe(services="*", command=("/no/such/program",))
    message = "the command cannot be run (No such file or directory)"
    assert ProbeAttempt(probe, "api").run() == message


class _Scene:
    """A verifier whose results are awaited."""

    def __init__(self) -> None:
        self.now = 0.0
        self.wakeups = threading.Semaphore(0)
        self.verifier = Verifier(lambda: self.now)

    def after(self, *wanted: Verification, results: int = 1) -> list[VerificationResult]:
        """Request verifications, wait for that many results, and return the known ones."""
        self.verifier.set_requested(wanted)
        for _ in range(results):
            assert self.wakeups.acquire(timeout=30)
        by_verification = self.verifier.results()
        return [by_verification[verification] for verification in wanted]


def test_verification_retries_and_continues_after_failing(tmp_path: Path) -> None:
    healthy = tmp_path / "well"
    probe = Probe(services="*", command=("test", "-e", str(healthy)), retries=2, interval=5.0)
    wanted, scene = Verification("api", frozenset("a"), probe), _Scene()
    message = "the command exited with code 1"
    with scene.verifier.watching(scene.wakeups.release):
        assert scene.after(wanted) == [VerificationResult(None, message)]
        scene.now = 4.0
        assert scene.after(wanted, results=0) == [VerificationResult(None, message)]  # not yet due
        scene.now = 5.0
        assert scene.after(wanted) == [VerificationResult(False, f"{message}, 2 times in a row")]
        healthy.touch()
        scene.now = 10.0
        assert scene.after(wanted) == [VerificationResult(True)]
        healthy.unlink()
        scene.now = 99.0
        assert scene.after(wanted, results=0) == [VerificationResult(True)]
    assert scene.verifier.results() == {}


def test_hanging_attempts_time_out_and_concurrency_is_limited() -> None:
    probe = Probe(services="*", command=("sleep", "600"), timeout=600.0, retries=1)
    many = [Verification(f"s{n}", frozenset("a"), probe) for n in range(MAX_PARALLEL_ATTEMPTS + 1)]
    scene = _Scene()
    with scene.verifier.watching(scene.wakeups.release):
        scene.after(*many, results=0)
        scene.now = 700.0  # past their timeout on this clock
        results = scene.after(*many, results=MAX_PARALLEL_ATTEMPTS)
        assert [result.passed for result in results] == [False] * MAX_PARALLEL_ATTEMPTS + [None]
        assert "timed out" in results[0].message
    assert scene.wakeups.acquire(timeout=30)  # the last attempt is abandoned, and so ends too


def test_services_that_never_pass_keep_no_other_waiting(tmp_path: Path) -> None:
    """Their second attempts hang, so no place becomes free, and only one result can come."""
    script = f"test -e {tmp_path}/$0 && sleep 600; touch {tmp_path}/$0; false"
    fails = Probe(
        services="s*", command=("sh", "-c", script, "{service}"), interval=1.0, timeout=600.0
    )
    many = [Verification(f"s{n}", frozenset("a"), fails) for n in range(MAX_PARALLEL_ATTEMPTS)]
    healthy = Verification("well", frozenset("a"), Probe(services="well", command=("true",)))
    scene = _Scene()
    with scene.verifier.watching(scene.wakeups.release):
        scene.after(*many, results=MAX_PARALLEL_ATTEMPTS)
        scene.now = 2.0
        assert scene.after(*many, healthy)[-1] == VerificationResult(True)


def test_a_check_verifies_each_service_once_as_it_is_now() -> None:
    """A probe that never passes would fail each rotation."""
    probe = Probe(services="*", command=("test", "{service}", "=", "api"))
    desired = replace(desired_of("api", "web", "gone"), verify=(probe,))
    findings = [
        (finding.level, finding.message) for finding in check_probes(desired, ["web", "api", "x"])
    ]
    failure = "web does not pass: the command exited with code 1"
    assert findings == [(Level.OK, "api passes"), (Level.ERROR, failure)]
