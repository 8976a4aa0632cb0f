"""Writes the status page as one self-contained HTML document, with its content security policy."""

import hashlib
import re
from base64 import b64encode
from collections.abc import Mapping
from functools import cache
from importlib import resources
from urllib.parse import quote

from jinja2 import Environment, FunctionLoader, StrictUndefined
from markupsafe import Markup, escape

from bridge.model.text.times import rounded_duration_text, timestamp, two_unit_duration
from bridge.model.versions.version_name import short_name
from bridge.report.http.answers import BridgeState, HttpResponse
from bridge.report.page import page_of, read_query
from bridge.report.page.summary import UNKNOWN
from bridge.report.page.times import (
    ago,
    exact_time,
    relative_time,
)
from bridge.report.page.view import (
    PLAIN_REASONS,
    PageView,
    service_symbol,
    state_in_plain_words,
)
from bridge.report.status.table import max_ttl_and_custody_expiries, why_next_lease_action_is_due

REFRESH_SECONDS = 5
"""Seconds after which the page refreshes itself."""


def status_page(bridge_state: BridgeState) -> HttpResponse:
    """Return the page for a bridge's state, filtered by the request's query."""
    text = render_page(page_of(bridge_state, read_query(bridge_state.query)))
    page_headers = tuple(security_headers().items())
    return HttpResponse(200, "text/html; charset=utf-8", text.encode(), page_headers)


def render_page(view: PageView) -> str:
    """Return the status page as HTML, with every text of the view escaped."""
    return (
        _environment()
        .get_template("page.html.j2")
        .render(
            page=view,
            style=Markup(_read_package_file("page.css")),  # noqa: S704 - our own file
            script=Markup(_read_package_file("page.js")),  # noqa: S704 - our own file
            unknown=UNKNOWN,
            every=REFRESH_SECONDS,
            plain_reasons=PLAIN_REASONS,
        )
    )


@cache
def security_headers() -> Mapping[str, str]:
    """Return the page's security headers, which allow only the page's own style and script."""
    policy = (
        "default-src 'none'",
        f"style-src '{_csp_hash(_read_package_file('page.css'))}'",
        f"script-src '{_csp_hash(_read_package_file('page.js'))}'",
        "connect-src 'self'",
        "img-src data:",
        "form-action 'self'",
        "base-uri 'none'",
        "frame-ancestors 'none'",
    )
    return {
        "content-security-policy": "; ".join(policy),
        "cross-origin-opener-policy": "same-origin",
        "referrer-policy": "no-referrer",
        "x-frame-options": "DENY",
    }


def _csp_hash(text: str) -> str:
    return f"sha256-{b64encode(hashlib.sha256(text.encode()).digest()).decode()}"


@cache
def _read_package_file(name: str) -> str:
    """Return the text of a file in this package, without leading and trailing white space."""
    text = resources.files("bridge.report.page").joinpath(name).read_text(encoding="utf-8")
    return text.strip()


def _read_unindented_template(name: str) -> str:
    """Read a template and remove its indentation, which would otherwise enlarge every row."""
    return re.sub(r"^ +", "", _read_package_file(name), flags=re.MULTILINE)


@cache
def _environment() -> Environment:
    environment = Environment(
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        loader=FunctionLoader(_read_unindented_template),
    )
    environment.filters |= {
        "ago": ago,
        "cause_of_step": why_next_lease_action_is_due,
        "code": _backticks_to_code_tags,
        "data_url": _quote_for_data_url,
        "exact": exact_time,
        "iso": timestamp,
        "other_limits": max_ttl_and_custody_expiries,
        "plain_state": state_in_plain_words,
        "service_look": service_symbol,
        "short": rounded_duration_text,
        "short_name": short_name,
        "span": two_unit_duration,
        "thousands": "{:,}".format,
        "until": relative_time,
    }
    return environment


def _quote_for_data_url(markup: str) -> str:
    return quote(" ".join(markup.split()), safe=" '/:=")


def _backticks_to_code_tags(text: str) -> Markup:
    """Escape a text, and mark the parts between backticks as code."""
    return Markup(re.sub(r"`([^`]+)`", r"<code>\1</code>", str(escape(text))))  # noqa: S704
