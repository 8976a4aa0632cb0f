"""An answer that repeats a value is masked by the client that gets it (I6)."""

import base64
import io
import json

import pymysql
import pytest
import requests

from bridge.errors import SwarmError
from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.configuration.settings import DockerSettings
from bridge.model.content.payload import Concealed
from bridge.servers.database_login import log_in
from bridge.servers.swarm import Swarm
from bridge.servers.swarm.connection import Connection
from bridge.servers.vault.answers import HttpError
from bridge.sidecar.progress import DeployFailed, why_not_converged

VALUE = "Hunter2  and more"
TEMPLATE_ERROR = 'template: expansion:1: function "Hunter2" not defined'


def response(status: int, body: object, url: str = "") -> requests.Response:
    answer = requests.Response()
    answer.headers["Content-Type"] = "application/json"
    answer.status_code, answer.url = status, url
    answer.raw = io.BytesIO(json.dumps(body).encode())
    return answer


def engine(monkeypatch, tmp_path, status: int, message: str) -> Swarm:
    answer = response(status, {"message": message})
    monkeypatch.setattr(Connection, "_send", lambda *_, **__: answer)
    return Swarm(DockerSettings(f"unix://{tmp_path}/none"))


@pytest.mark.parametrize("status", [400, 403, 500])
def test_refusal_that_repeats_the_body_is_masked(monkeypatch, tmp_path, status):
    data, encoded = Concealed(VALUE.encode()), base64.b64encode(VALUE.encode()).decode()
    swarm = engine(monkeypatch, tmp_path, status, f"denied by policy: {encoded[:16]} is {VALUE}")
    with pytest.raises(SwarmError, match=r"denied by policy: \.\.\. is \.\.\."):
        swarm.create_secret("a", data, {})
    with pytest.raises(SwarmError, match=r"denied by policy: \.\.\. is \.\.\."):
        swarm.holds("a" * 25, "a", data)


def test_value_equal_to_the_engines_message_is_still_compared(monkeypatch, tmp_path):
    message = "only updates to Labels are allowed"
    swarm = engine(monkeypatch, tmp_path, 400, message)
    assert not swarm.holds("a" * 25, "a", Concealed(message.encode()))


def test_refused_service_update_is_masked(monkeypatch, tmp_path):
    message = f'expanding env failed: expanding env "PW=Hunter2": {TEMPLATE_ERROR}'
    with pytest.raises(SwarmError, match="expanding env failed") as raised:
        engine(monkeypatch, tmp_path, 400, message).update_service("a" * 25, 1, {})
    assert "Hunter2" not in str(raised.value)


def test_task_error_in_a_deploy_is_masked():
    service = {"Spec": {"Name": "api"}, "UpdateStatus": {"State": "paused"}}
    task = {"ID": "t", "Status": {"State": "failed", "Err": TEMPLATE_ERROR}}
    with pytest.raises(DeployFailed, match="an unknown function") as raised:
        why_not_converged(service, [task], ())
    assert "Hunter2" not in str(raised.value)


@pytest.mark.parametrize("place", ["redis/creds/app", "redis/rotate-role/app"])
@pytest.mark.parametrize(
    "message",
    [
        "ERR Error in ACL SETUSER modifier 'Hunter': Syntax error",
        "line 1:40 no viable alternative at input\nHunter2-Hunter2",
    ],
)
def test_error_of_any_plugin_is_masked(place, message):
    body = {"errors": [message]}
    error = HttpError(response(500, body, f"http://vault/v1/{place}"), body)
    assert "Hunter" not in error.text
    assert message[:20] in error.text


def test_vaults_own_refusal_keeps_its_names():
    body = {"errors": ['"app" is not an allowed role']}
    error = HttpError(response(500, body, "http://vault/v1/db/creds/app"), body)
    assert error.text == '500 "app" is not an allowed role'


def test_password_with_spaces_is_masked_in_a_refused_login(monkeypatch):
    def connect(**_):
        raise pymysql.err.OperationalError(1044, f"Access denied with '{VALUE}'")

    monkeypatch.setattr(pymysql, "connect", connect)
    precheck = Precheck(engine=Engine.MYSQL, host="db.invalid", port=3306)
    assert log_in(precheck, {"username": "v-api", "password": VALUE}).endswith("with '...'")
