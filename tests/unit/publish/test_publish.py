"""Each cycle is passed to all sinks, and a failing one affects neither the others nor the cycle."""

from pathlib import Path
from typing import Any

import pytest

from bridge.config import Configuration, load
from bridge.model.cycle.plan import CycleReport
from bridge.publish import SinkDispatcher

CANARY = "canary-of-an-outlet"
REPORT = CycleReport(at=1.0, took=0.1)


class _Log:
    def __init__(self) -> None:
        self.lines: list[tuple[str, dict[str, Any]]] = []

    def error(self, event: str, **fields: Any) -> None:
        self.lines.append((event, fields))


class _Sink:
    def __init__(self, name: str, *, fails: bool = False) -> None:
        self.name = name
        self.fails = fails
        self.called: list[str] = []

    def configure(self, configuration: Configuration) -> None:
        self._call("configure")

    def publish(self, report: CycleReport) -> None:
        assert report is REPORT
        self._call("publish")

    def close(self) -> None:
        self._call("close")

    def _call(self, method: str) -> None:
        self.called.append(method)
        if self.fails:
            raise ValueError(CANARY)


@pytest.fixture
def configuration(tmp_path: Path) -> Configuration:
    """Return the smallest configuration."""
    file = tmp_path / "bridge.yaml"
    file.write_text(
        "vault: {address: 'http://127.0.0.1:1', auth: {method: token, token_file: t}}\n"
    )
    return load(str(file), {})


def test_failing_sink_does_not_affect_the_others(configuration: Configuration) -> None:
    log, broken, working = _Log(), _Sink("broken", fails=True), _Sink("whole")
    publishing = SinkDispatcher((broken, working), log)
    publishing.configure(configuration)
    publishing.publish(REPORT)
    publishing.close()
    assert working.called == ["configure", "publish", "close"] == broken.called


def test_failure_is_logged_once_until_the_sink_works_again() -> None:
    log, sink = _Log(), _Sink("page", fails=True)
    publishing = SinkDispatcher((sink,), log)
    publishing.publish(REPORT)
    publishing.publish(REPORT)
    assert [(event, fields["outlet"]) for event, fields in log.lines] == [("outlet_failed", "page")]
    assert CANARY not in str(log.lines)
    sink.fails = False
    publishing.publish(REPORT)
    sink.fails = True
    publishing.publish(REPORT)
    assert len(log.lines) == 2


def test_report_without_a_world_does_not_lead() -> None:
    assert not REPORT.leads  # it has read nothing: it stands by, or the cycle failed
