"""Queries a running bridge over HTTP, and keeps its answers to search them for secret values."""

import json
import urllib.error
import urllib.request
from typing import Any

from tests.support.processes import eventually, free_port


class Scrapes:
    """One port on which bridges of a test answer.

    Attributes:
        heard: The bodies of all answers.
    """

    def __init__(self) -> None:
        self.port = free_port()
        self.heard: list[str] = []

    @property
    def address(self) -> str:
        """The base URL."""
        return f"http://127.0.0.1:{self.port}"

    def get(self, path: str) -> tuple[int, str]:
        """Return status and body; 0 if nobody listens."""
        try:
            with urllib.request.urlopen(f"{self.address}{path}", timeout=30) as answer:
                status, body = int(answer.status), answer.read().decode()
        except urllib.error.HTTPError as error:
            with error:
                status, body = error.code, error.read().decode()
        except OSError:
            return 0, ""
        self.heard.append(body)
        return status, body

    def json(self, path: str) -> Any:
        """Return an answer, parsed as JSON."""
        return json.loads(self.get(path)[1])

    def wait_for(self, path: str, status: int, words: str = "") -> str:
        """Wait for an answer with a status whose body contains ``words``; return the body."""
        answers: list[str] = []

        def answered() -> bool:
            actual_status, body = self.get(path)
            answers.append(body)
            return actual_status == status and words in body

        eventually(answered)
        return answers[-1]
