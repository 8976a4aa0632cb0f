"""Each error answer of the engine, or of a proxy before it, gets the right diagnosis."""

import io
import json

import pytest
import requests

from bridge.errors import AnswerLost, NotFound, SwarmError, SwarmRefused, SwarmUnreachable
from bridge.model.configuration.settings import DockerSettings
from bridge.servers.swarm import Swarm
from bridge.servers.swarm.connection import Connection


@pytest.mark.parametrize(
    ("status", "body", "kind", "words"),
    [
        (503, "Swarm is encrypted and needs to be unlocked", SwarmUnreachable, "swarm unlock"),
        (503, "Swarm certificates have expired.", SwarmUnreachable, "another manager"),
        (503, "not a swarm manager. Manager is being prepared", SwarmUnreachable, "not connected"),
        (503, "rpc error: code = Unavailable desc = closing", AnswerLost, "no leader"),
        (400, "secret 'a' is in use by the service: Unavailable", SwarmRefused, "in use"),
        (500, "raft: raft message is too large and can't be sent", SwarmRefused, "too large"),
        (501, "rpc error: code = Unimplemented", SwarmRefused, "Unimplemented"),
        (404, "secret a not found", NotFound, "not found"),
        (404, b"404 page not found", AnswerLost, "a proxy"),
        (503, b"<h1>503 Service Unavailable</h1>", AnswerLost, "a proxy"),
    ],
)
def test_an_error_is_diagnosed(monkeypatch, tmp_path, status, body, kind, words):
    answer = requests.Response()
    if isinstance(body, str):
        answer.headers["Content-Type"] = "application/json"
        body = json.dumps({"message": body}).encode()
    answer.status_code, answer.raw = status, io.BytesIO(body)
    monkeypatch.setattr(Connection, "_send", lambda *_, **__: answer)
    with pytest.raises(SwarmError, match=words) as raised:
        Swarm(DockerSettings(f"unix://{tmp_path}/none")).remove_secret("a" * 25)
    assert raised.type is kind
