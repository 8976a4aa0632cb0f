"""Messages arrive at a real SMTP server and a real webhook, and no URL is disclosed."""

import io
import re
import traceback
from collections.abc import Callable, Iterator
from email import message_from_bytes
from email.policy import default
from pathlib import Path
from typing import Any

import pytest
from apprise.manager_plugins import NotificationManager

from bridge.errors import NotDelivered
from bridge.model.configuration.notification import Message, Receiver, Topic
from bridge.runtime import logs
from bridge.servers.receiver import SCHEMES, apprise_service_for, send, url_warnings
from tests.support.inbox import HangingInbox, MailInbox, WebInbox
from tests.support.lab import ROOT

CANARY = "canary-of-a-token"
MESSAGE = Message(
    Topic.FAILED, "Roll failed: db_password [vault-bridge b]", "v2 of *db* <x> failed"
)

At = Callable[[str], Receiver]


@pytest.fixture
def at(tmp_path: Path) -> At:
    """Return a factory for a receiver whose file holds the given URL."""

    def receiver_for(url: str) -> Receiver:
        file = tmp_path / "url"
        file.write_text(f"# the channel of the team\n{url}\n")
        return Receiver(url_file=str(file))

    return receiver_for


@pytest.fixture
def web() -> Iterator[WebInbox]:
    inbox = WebInbox()
    yield inbox
    inbox.close()


@pytest.fixture
def mail() -> Iterator[MailInbox]:
    inbox = MailInbox()
    yield inbox
    inbox.close()


def test_a_webhook_gets_title_and_body_as_they_are(web: WebInbox, at: At) -> None:
    send(at(f"json://{web.address}/{CANARY}"), MESSAGE)
    (got,) = web.got
    assert (got["title"], got["message"], got["type"]) == (MESSAGE.title, MESSAGE.body, "failure")
    assert "attachments" not in {key for key, value in got.items() if value}


def test_a_mail_names_the_bridge_and_links_no_remote_image(mail: MailInbox, at: At) -> None:
    send(at(f"mailto://{mail.address}?from=bridge@example.net&to=team@example.net"), MESSAGE)
    (got,) = mail.got
    assert got.rcpt_tos == ["team@example.net"]
    assert isinstance(got.content, bytes)
    parsed = message_from_bytes(got.content, policy=default)
    assert parsed["Subject"] == MESSAGE.title
    text = got.content.decode()
    assert "http" not in text.replace("http-equiv", "")
    assert "db" in text


@pytest.mark.parametrize("status", [404, 302])
def test_a_rejection_is_reported_without_the_url(
    web: WebInbox,
    at: At,
    status: int,
) -> None:
    """Redirects are not followed either, since they would bypass `hosts`."""
    web.status, web.location = status, "/elsewhere" if status == 302 else ""
    with pytest.raises(NotDelivered) as refused:
        send(at(f"json://user:{CANARY}@{web.address}/{CANARY}"), MESSAGE)
    assert f"answered with {status}" in str(refused.value)
    assert web.paths == [f"/{CANARY}"]
    assert CANARY not in "".join(traceback.format_exception(refused.value))


def test_nothing_that_apprise_logs_is_printed(at: At) -> None:
    """Apprise's log quotes parts of URLs, and whole answers."""
    stream = io.StringIO()
    logs.configure(stream, level="debug")
    for url in (
        f"https://example.net/{CANARY}",
        f"json://127.0.0.1:1/{CANARY}",
        f"slack://{CANARY}",
    ):
        with pytest.raises(NotDelivered):
            send(at(url), MESSAGE)
    assert stream.getvalue() == ""


def test_a_hung_or_absent_receiver_is_reported(at: At) -> None:
    hanging = HangingInbox()
    url = f"json://{hanging.address}/{CANARY}?rto=0.2"
    with pytest.raises(NotDelivered, match="no connection, or no answer in time"):
        send(at(url), MESSAGE)
    hanging.close()
    with pytest.raises(NotDelivered, match="no connection, or no answer in time"):
        send(at(url), MESSAGE)


@pytest.mark.parametrize(
    ("url", "why"),
    [
        (f"https://example.net/{CANARY}", "does not understand"),
        (CANARY, "does not understand"),
        ("", "0 URLs"),
        (f"json://one/{CANARY}\njson://two/{CANARY}", "2 URLs"),
        ("syslog://", "syslog:// is not allowed"),
        ("json://169.254.169.254/latest", "link-local"),
        ("json://[::ffff:169.254.169.254]/latest", "link-local"),
        ("json://0.0.0.0/x", "link-local"),
        (
            f"slack://T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7FQ?template=/etc/{CANARY}",
            "template",
        ),
    ],
)
def test_an_invalid_or_forbidden_url_is_refused(
    at: At, url: str, why: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def connect(_socket: object, address: object) -> None:
        pytest.fail(f"a connection to {address} was attempted")

    monkeypatch.setattr("socket.socket.connect", connect)
    for call in (url_warnings, lambda receiver: send(receiver, MESSAGE)):
        with pytest.raises(NotDelivered, match=why) as refused:
            call(at(url))
        assert CANARY not in "".join(traceback.format_exception(refused.value))


def test_schemes_and_hosts_restrict_the_url(web: WebInbox, at: At, tmp_path: Path) -> None:
    receiver = at(f"json://{web.address}/x")
    file = receiver.url_file
    for refused in (
        Receiver(url_file=file, schemes=("slack",)),
        Receiver(url_file=file, hosts=("*.example.net",)),
    ):
        with pytest.raises(NotDelivered):
            send(refused, MESSAGE)
    assert web.got == []
    send(Receiver(url_file=file, schemes=("json",), hosts=("127.0.0.*",)), MESSAGE)
    assert len(web.got) == 1
    mailto = at("mailto://user:x@example.net?smtp=127.0.0.1&to=a@example.net").url_file
    with pytest.raises(NotDelivered, match="none of `hosts`"):
        apprise_service_for(Receiver(url_file=mailto, hosts=("*example.net",)))
    with pytest.raises(NotDelivered, match="cannot be read: No such file"):
        send(Receiver(url_file=str(tmp_path / "none")), MESSAGE)


def test_insecure_urls_give_warnings(at: At) -> None:
    assert url_warnings(at("slack://T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7FQ")) == ()
    assert url_warnings(at("jsons://127.0.0.1/x")) == ()
    assert url_warnings(at("json://127.0.0.1/x")) == ()
    (plain,) = url_warnings(at(f"json://10.0.0.1/{CANARY}"))
    assert plain == "json:// crosses the network in clear text"
    (unverified,) = url_warnings(at(f"jsons://127.0.0.1/{CANARY}?verify=no"))
    assert "verify=no" in unverified


def test_the_urls_of_the_how_to_are_understood(at: At) -> None:
    page = (ROOT / "docs/how-to/get-notified.md").read_text()
    urls = [
        url for block in re.findall(r"```text\n(.*?)```", page, re.DOTALL) for url in block.split()
    ]
    assert [apprise_service_for(at(url)).schema for url in urls] == [
        "slack",
        "workflow",
        "mailtos",
        "mailto",
        "pagerduty",
        "jsons",
    ]


def test_apprise_knows_all_default_schemes(at: At) -> None:
    apprise_service_for(at("json://127.0.0.1/x"))
    manager: Any = NotificationManager
    assert set(SCHEMES) <= set(manager().schemas())
