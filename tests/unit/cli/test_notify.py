"""`check` validates receivers without sending; `notify --test` sends one message to each."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner

from bridge.check.outputs import check_notification_urls
from bridge.cli import cli
from bridge.errors import Exit
from bridge.model.configuration.notification import Receiver
from bridge.model.reporting.findings import Level
from bridge.runtime import logs
from tests.support.inbox import WebInbox

CANARY = "canary-of-a-token"
VAULT = "vault: {address: 'http://127.0.0.1:1', auth: {method: token, token_file: t}}\n"


@pytest.fixture
def inbox() -> Iterator[WebInbox]:
    receiver = WebInbox()
    yield receiver
    receiver.close()


@pytest.fixture(autouse=True)
def nameless(monkeypatch: pytest.MonkeyPatch) -> None:
    # commands set the log's process-wide identity
    monkeypatch.setattr(logs, "_identity_fields", {})


def _config(folder: Path, *urls: str) -> str:
    entries = ""
    for number, url in enumerate(urls):
        (folder / f"url-{number}").write_text(url)
        entries += f"  - {{url_file: url-{number}}}\n"
    file = folder / "bridge.yaml"
    file.write_text(VAULT + (f"notify:\n{entries}" if urls else ""))
    return str(file)


def test_each_receiver_is_tried_and_no_url_is_printed(tmp_path: Path, inbox: WebInbox) -> None:
    good, bad = f"json://{inbox.address}/{CANARY}", f"nonsense://{CANARY}"
    file = _config(tmp_path, good, bad)
    result = CliRunner().invoke(cli, ["-c", file, "notify", "--test", "--json"])
    findings = json.loads(result.stdout)["findings"]
    assert [(finding["level"], finding["where"]) for finding in findings] == [
        ("ok", "notify[0]"),
        ("error", "notify[1]"),
    ]
    assert "does not understand" in findings[1]["message"]
    assert inbox.titles == ["Test [vault-bridge default]"]
    assert result.exit_code == Exit.UNREACHABLE
    assert CANARY not in result.output
    result = CliRunner().invoke(cli, ["-c", _config(tmp_path, good), "notify", "--test"])
    assert result.exit_code == Exit.DONE
    assert "notify[0]" in result.output
    assert "accepted" in result.output


@pytest.mark.parametrize(
    ("arguments", "urls", "why"),
    [(["notify"], ("x://",), "`--test` is needed"), (["notify", "--test"], (), "no `notify`")],
)
def test_notify_needs_the_test_flag_and_a_receiver(
    tmp_path: Path, arguments: list[str], urls: tuple[str, ...], why: str
) -> None:
    result = CliRunner().invoke(cli, ["-c", _config(tmp_path, *urls), *arguments])
    assert result.exit_code == Exit.USAGE
    assert why in result.output


def test_check_validates_file_and_url_and_sends_nothing(tmp_path: Path, inbox: WebInbox) -> None:
    receivers = []
    urls = (f"json://192.0.2.7/{CANARY}", f"json://{inbox.address}/{CANARY}", "syslog://")
    for number, url in enumerate(urls):
        file = tmp_path / f"url-{number}"
        file.write_text(url)
        receivers.append(Receiver(url_file=str(file)))
    findings = list(
        check_notification_urls([*receivers, Receiver(url_file=str(tmp_path / "none"))])
    )
    assert [finding.level for finding in findings] == [
        Level.WARNING,
        Level.OK,
        Level.ERROR,
        Level.ERROR,
    ]
    assert [finding.where for finding in findings] == [f"notify[{number}]" for number in range(4)]
    assert max(finding.code for finding in findings) == Exit.USAGE
    assert "clear text" in findings[0].message
    assert "is not allowed" in findings[2].message
    assert "cannot be read" in findings[3].message
    assert CANARY not in repr(findings)
    assert inbox.paths == []
