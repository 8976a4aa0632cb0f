"""Sends a notification with Apprise, a library for mail, chats, pagers and webhooks.

A receiver's URL is a credential, and Apprise quotes parts of it. So nothing that Apprise logs is
printed, and errors contain only a scheme, a status and a kind of failure. Apprise is imported with
the first message, since it takes a second and some 50 MB.
"""

import ipaddress
import logging
import re
import socket
import sys
import threading
from contextlib import suppress
from fnmatch import fnmatchcase
from typing import Any

lazy import apprise

from bridge.errors import MessageRefused, NotDelivered
from bridge.model.configuration.notification import Message, Receiver, Topic
from bridge.model.configuration.settings import is_loopback
from bridge.runtime.text_files import read_text

_COMMON_SCHEMES = """
    discord form forms gchat goalert goalerts gotify gotifys hassio hassios ilert incidentio
    jira json jsons lark mailgun mailto mailtos matrix matrixs mmost mmosts ncloud nclouds
    nctalk nctalks ntfy ntfys o365 opsgenie pagerduty pagertree postmark pover rocket rockets
    sendgrid ses signl4 slack smtp2go sns sparkpost spike splunk squadcast synology synologys
    tgram twilio victorops webex workflow workflows wxteams xml xmls zulip
"""
SCHEMES = tuple(_COMMON_SCHEMES.split())
"""Schemes that are allowed if the configuration names none.

It leaves out schemes that act on the machine itself (``syslog``, ``dbus``, ``windows``) or on the
local network, and rare ones. ``schemes`` allows them.
"""

_PAGERS = frozenset((
    "goalert", "goalerts", "ilert", "incidentio", "jira", "opsgenie", "pagerduty", "pagertree",
    "signl4", "spike", "splunk", "squadcast", "victorops",
))  # fmt: skip
"""Schemes on which every message opens or resolves an incident."""

_CONTENT_REJECTED = (400, 413, 414, 422)
"""Statuses that reject one message. Others concern the URL or the server, and so all messages."""

_SHORT_BODY_BYTES = 500
"""Body size for a second try, since a webhook does not declare its limit."""

_NOTIFY_TYPES = {
    Topic.FAILED: "failure",
    Topic.RECOVERED: "success",
    Topic.ROTATED: "info",
}


def send(receiver: Receiver, message: Message) -> None:
    """Send a message, shortened to the receiver's limit, and wait until it is accepted.

    A pager gets only messages that should open or resolve an incident.

    Raises:
        MessageRefused: The receiver rejected the content.
        NotDelivered: The message was not accepted, or the URL points to a forbidden address.
    """
    service = apprise_service_for(receiver)
    if service.schema in _PAGERS and not message.for_pagers:
        return
    with suppress(OSError):  # a proxy may know the host
        _raise_if_host_is_link_local(service, receiver)
    notify_type = _NOTIFY_TYPES.get(message.event, "warning")
    name = f"{receiver.url_file} ({service.schema}://)"
    # Some receivers have one field for both title and body.
    max_bytes = service.body_maxlen - len(f"{message.title}\r\n".encode())
    if service.overflow_mode == "split":
        max_bytes = sys.maxsize
    for body in dict.fromkeys(
        message.body_within(limit) for limit in (max_bytes, min(max_bytes, _SHORT_BODY_BYTES))
    ):
        _captured.messages = []
        try:
            if service.notify(
                title=message.title, body=body, notify_type=notify_type, body_format="text"
            ):
                return
        except Exception as error:  # noqa: BLE001 - its message may hold the URL
            raise NotDelivered(f"{name}: {type(error).__name__}") from None
        if _http_status(_captured.messages) not in _CONTENT_REJECTED:
            raise NotDelivered(f"{name}: {_failure_cause(_captured.messages)}")
    raise MessageRefused(f"{name}: {_failure_cause(_captured.messages)}")


def url_warnings(receiver: Receiver) -> tuple[str, ...]:
    """Return warnings about a receiver's URL: allowed but probably unintended. Sends nothing.

    Raises:
        NotDelivered: The URL cannot be used at all.
    """
    service = apprise_service_for(receiver)
    warnings = []
    try:
        _raise_if_host_is_link_local(service, receiver)
    except OSError:
        warnings.append("the host in its URL cannot be resolved from here")
    secure = service.secure_protocol
    has_secure = secure and service.schema not in ((secure,) if isinstance(secure, str) else secure)
    if has_secure and not service.secure and not is_loopback(_host_of_apprise_service(service)):
        warnings.append(f"{service.schema}:// crosses the network in clear text")
    if not service.verify_certificate:
        warnings.append(
            "`verify=no` in its URL: anyone on the network path can read and change messages"
        )
    if (
        service.schema == "pagerduty"
        and Topic.RECOVERED in receiver.events
        and not (service.action == "map" and service.dedup)
    ):
        warnings.append("`recovered` resolves no incident: add `action=map&dedup=NAME` to its URL")
    return tuple(warnings)


def apprise_service_for(receiver: Receiver) -> Any:
    """Return Apprise's service for a receiver, after checking that it is allowed.

    Raises:
        NotDelivered: The file cannot be read, or its URL is not understood or not allowed.
    """
    url = _read_url(receiver.url_file)

    # Apprise's log may quote the URL, so it is captured and never printed.
    log = logging.getLogger("apprise")
    log.propagate = False
    log.handlers = [_CaptureHandler()]
    log.setLevel(logging.WARNING)
    asset = apprise.AppriseAsset(
        app_id="vault-swarm-bridge",
        app_desc="vault-swarm-bridge",
        app_url="",
        image_url_mask="",  # pictures would be loaded from somebody else's server
        image_url_logo="",
        http_redirects=False,
        storage_mode="memory",
        secure_logging=True,
        plugin_paths=[],
    )
    service = apprise.Apprise.instantiate(url, asset=asset)
    if service is None:
        raise NotDelivered(
            f"Apprise does not understand the URL in {receiver.url_file}",
            hint="its scheme says what kind of receiver it is, as in slack:// or mailtos://",
        )
    service.redirects = False  # an allowed host must not redirect to another one
    _require_allowed_url(service, receiver)
    return service


def _read_url(file: str) -> str:
    try:
        text = read_text(file)
    except OSError as error:
        raise NotDelivered(f"{file} cannot be read: {error.strerror}") from None
    lines = [
        line for raw_line in text.splitlines() if (line := raw_line.strip()) and line[0] != "#"
    ]
    if len(lines) != 1:
        raise NotDelivered(f"{file} has {len(lines)} URLs", hint="one is needed, in a line")
    return lines[0]


def _require_allowed_url(service: Any, receiver: Receiver) -> None:
    schemes = receiver.schemes or SCHEMES
    if service.schema not in schemes:
        raise NotDelivered(
            f"{receiver.url_file}: {service.schema}:// is not allowed",
            hint="name it in `schemes` of the entry, if it is meant",
        )
    host = _host_of_apprise_service(service)
    is_listed = any(fnmatchcase(host, pattern.lower()) for pattern in receiver.hosts)
    if receiver.hosts and host and not is_listed:
        raise NotDelivered(f"{receiver.url_file}: the host in its URL is none of `hosts`")
    if getattr(service, "template", None):
        raise NotDelivered(f"{receiver.url_file}: `template` in its URL would read another file")


def _host_of_apprise_service(service: Any) -> str:
    """Return the host that a URL names; empty if the service has a fixed one, like Slack."""
    host = getattr(service, "smtp_host", None)
    if not host and "host" in service.template_tokens:
        host = service.host
    return str(host or "").lower().strip("[]")


def _raise_if_host_is_link_local(service: Any, receiver: Receiver) -> None:
    """Refuse link-local hosts, such as a cloud's metadata service, unless `hosts` names them.

    Raises:
        NotDelivered: The host is link-local, multicast or unspecified.
        OSError: The host cannot be resolved.
    """
    host = _host_of_apprise_service(service)
    if not host or receiver.hosts:
        return
    for *_, address in socket.getaddrinfo(host, None):
        ip = ipaddress.ip_address(str(address[0]).partition("%")[0])
        ip = getattr(ip, "ipv4_mapped", None) or ip
        if ip.is_link_local or ip.is_multicast or ip.is_unspecified:
            raise NotDelivered(
                f"{receiver.url_file}: the host in its URL is link-local",
                hint="name it in `hosts` of the entry, if it is meant",
            )


# --- Apprise's log --------------------------------------------------------------------------------


_captured = threading.local()
"""Its ``messages`` are Apprise's log of this thread's delivery. They may contain tokens."""


class _CaptureHandler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        getattr(_captured, "messages", []).append(record.getMessage())


def _http_status(messages: list[str]) -> int | None:
    match = re.search(r"error=(\d{3})\b", " ".join(messages))
    return int(match[1]) if match else None


def _failure_cause(messages: list[str]) -> str:
    """Describe a failed delivery, quoting nothing from the log but an HTTP status."""
    if status := _http_status(messages):
        return f"answered with {status}"
    if re.search(r"connection error|socket", " ".join(messages), re.IGNORECASE):
        return "no connection, or no answer in time"
    return "not accepted"
