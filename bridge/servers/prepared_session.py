"""The session of ``requests`` for Vault and the engine, which get thousands of requests."""

from collections.abc import Iterable
from typing import Any

import requests
from requests.cookies import extract_cookies_to_jar


class PreparedSession(requests.Session):
    """Prepares the common part of all requests once, which saves much of the CPU of a read.

    It ignores the environment. It follows no redirect, which would forward a token or a value.
    """

    def __init__(self, base: str, headers: Iterable[tuple[str, str]] = ()) -> None:
        super().__init__()
        self.headers.update(headers)
        self.trust_env = False
        self._base = f"{base.rstrip('/')}/"
        self._template = self.prepare_request(requests.Request("GET", self._base))

    def request(self, method: Any, url: Any, *_: Any, **options: Any) -> requests.Response:
        """Send ``headers`` and ``json`` to a quoted URL. Read the answer, unless ``stream``."""
        request = self._template.copy()
        request.method, request.url = method.upper(), f"{request.url}{url.removeprefix(self._base)}"
        request.headers.update(options.get("headers", {}))
        if options.get("json") is not None:
            request.prepare_body(None, None, options["json"])
        if self.cookies:  # of a sticky load balancer
            request.prepare_cookies(self.cookies)
        adapter = self.get_adapter(url)
        answer = adapter.send(request, timeout=options["timeout"], proxies=self.proxies)
        if "Set-Cookie" in answer.headers:
            extract_cookies_to_jar(self.cookies, request, answer.raw)  # type: ignore[no-untyped-call]
        if not options.get("stream"):
            answer.content  # noqa: B018 - read here, where the caller can stop waiting
        return answer
