"""Engines behind ``ssh://``: everything works there, nothing hangs, and every failure is named."""

import itertools
import socket
import threading
from collections.abc import Callable, Iterator

import pytest

from bridge.errors import BridgeError, SwarmUnreachable
from bridge.model.configuration.settings import DockerSettings
from bridge.model.content.payload import Concealed
from bridge.servers.swarm import Swarm, connection, ssh
from tests.support.lab import Lab
from tests.support.processes import eventually, free_port
from tests.support.ssh import SshServer
from tests.support.swarm import Engine

pytestmark = pytest.mark.delivery

Connect = Callable[..., Swarm]


@pytest.fixture
def connect(
    ssh_server: SshServer, swarm: Engine, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Connect]:
    """Return a factory of ssh clients for the private engine."""
    clients: list[Swarm] = []

    def new(host: str = "", **client: str) -> Swarm:
        monkeypatch.setenv("PATH", ssh_server.client(**client))
        clients.append(Swarm(DockerSettings(host or _address(ssh_server, swarm))))
        return clients[-1]

    yield new
    for connected in clients:
        connected.close()


def _address(server: SshServer, swarm: Engine) -> str:
    return server.address(swarm.host.removeprefix("unix://"))


def test_operator_rotates_and_rolls_back_over_ssh(lab: Lab, ssh_server: SshServer) -> None:
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    first = lab.rotate("db")
    lab.docker_host = _address(ssh_server, lab.swarm)
    path = ssh_server.client()
    bridge = lab.start(PATH=path)  # a full bridge, with its event stream
    bridge.wait_for("good", docker_secret=lab.name("db_v1"))
    lab.rotate("db")
    bridge.wait_for("good", docker_secret=lab.name("db_v2"))
    lab.cli("rollback", lab.name("db"), PATH=path)
    eventually(lambda: lab.swarm.references(lab.name("api")) == {"db": lab.name("db_v1")})
    assert lab.name("db") in lab.cli("status", PATH=path, code=None)
    assert "is a swarm manager" in lab.cli("check", PATH=path, code=None)
    assert bridge.stop() == 0
    eventually(lambda: lab.swarm.read(lab.name("api"), "db") == [first])
    eventually(lambda: not ssh_server.sessions())


def test_a_secret_of_any_size_passes(connect: Connect, lab: Lab) -> None:
    swarm = connect()
    data = Concealed(bytes(range(256)) * 1999)
    secret_id = swarm.create_secret(lab.name("big"), data, {})
    assert swarm.holds(secret_id, lab.name("big"), data)
    swarm.remove_secret(secret_id)


def test_a_connection_serves_many_calls_and_leaves_no_process(
    connect: Connect, ssh_server: SshServer
) -> None:
    swarm = connect()
    for _ in range(5):
        swarm.services()
    log = ssh_server.folder / "log"
    assert log.read_text().count("Accepted publickey") == 1
    swarm.close()
    eventually(lambda: not ssh_server.sessions())


def test_events_arrive_over_ssh(connect: Connect, lab: Lab) -> None:
    """The engine opens the stream just before it subscribes, so the first events may be lost."""
    names = (lab.name(f"new{number}") for number in itertools.count())
    received: list[str] = []

    def listen() -> None:
        for event in connect().events():
            if event.get("Type") == "secret":  # the node may report a change at any time
                received.append(event["Actor"]["Attributes"]["name"])
                return

    thread = threading.Thread(target=listen)
    thread.start()
    eventually(lambda: bool(lab.swarm.create_secret(next(names), b"x") and received))
    thread.join()
    assert received[0].startswith(lab.name("new"))


def test_key_restricted_to_the_engine_is_enough(
    connect: Connect, ssh_server: SshServer, swarm: Engine
) -> None:
    """The restriction is the one that the page for operators shows."""
    ssh_server.allow(f'restrict,command="docker --host {swarm.host} system dial-stdio"')
    assert connect(ssh_server.address()).info()["Swarm"]["ControlAvailable"]


# --- nothing hangs -------------------------------------------------------------------------------


def _write(swarm: Swarm) -> None:
    swarm.create_config("never", b"x", {})


@pytest.mark.parametrize("call", [Swarm.services, _write])
def test_unanswered_call_times_out(
    connect: Connect,
    ssh_server: SshServer,
    monkeypatch: pytest.MonkeyPatch,
    call: Callable[[Swarm], object],
) -> None:
    """The call's own deadline applies, long before ssh's keepalive would."""
    monkeypatch.setattr(ssh, "KEEPALIVE_INTERVAL", 600)
    swarm = connect()
    swarm.services()
    ssh_server.hang()
    monkeypatch.setattr(connection, "TIMEOUT", 0.5)
    with pytest.raises(BridgeError, match="no answer in time"):
        call(swarm)


def test_event_stream_of_a_hung_host_times_out(
    connect: Connect, ssh_server: SshServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ssh, "KEEPALIVE_INTERVAL", 1)
    stream = connect().events()
    assert next(stream) == {}
    ssh_server.hang()
    with pytest.raises(SwarmUnreachable, match="no answer in time"):
        next(stream)


def test_silent_event_stream_times_out(connect: Connect, monkeypatch: pytest.MonkeyPatch) -> None:
    """The host answers keepalives, but its engine has gone silent."""
    monkeypatch.setattr(connection, "EVENT_STREAM_IDLE_TIMEOUT", 0.5)
    stream = connect().events()
    assert next(stream) == {}
    with pytest.raises(SwarmUnreachable, match="no answer in time"):
        for _ in stream:
            pass


def test_host_that_accepts_and_stays_silent_times_out(
    connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ssh, "CONNECT_TIMEOUT", 1)
    monkeypatch.setattr(connection, "TIMEOUT", 600.0)  # so that only the connect timeout applies
    with socket.create_server(("127.0.0.1", 0)) as silent:
        swarm = connect(f"ssh://127.0.0.1:{silent.getsockname()[1]}")
        with pytest.raises(SwarmUnreachable, match="no answer in time"):
            swarm.info()


# --- every failure is named ----------------------------------------------------------------------


def _error_message(swarm: Swarm) -> str:
    with pytest.raises(SwarmUnreachable) as raised:
        swarm.info()
    return str(raised.value)


@pytest.mark.parametrize(
    ("client", "words"),
    [
        ({"known": "nobody"}, "(its ssh host key is not known): compare its fingerprint"),
        ({"known": "changed"}, "(its ssh host key is not the one in known_hosts)"),
        ({"key": "stranger"}, "(ssh: permission denied): see `ssh -o BatchMode=yes`"),
    ],
    ids=["unknown", "changed", "denied"],
)
def test_failed_login_is_named(connect: Connect, client: dict[str, str], words: str) -> None:
    assert words in _error_message(connect(**client))


def test_missing_remote_docker_command_is_named(connect: Connect, ssh_server: SshServer) -> None:
    ssh_server.start("SetEnv PATH=/nowhere")
    assert "(there is no `docker` command on the other side)" in _error_message(connect())


def test_missing_remote_engine_is_named(connect: Connect, ssh_server: SshServer) -> None:
    message = _error_message(connect(ssh_server.address("/nowhere/docker.sock")))
    assert "(no engine answers at the socket there)" in message


def test_refused_connection_is_named(connect: Connect) -> None:
    assert "(connection refused)" in _error_message(connect(f"ssh://127.0.0.1:{free_port()}"))


def test_missing_ssh_command_is_named(connect: Connect, monkeypatch: pytest.MonkeyPatch) -> None:
    swarm = connect()
    monkeypatch.setenv("PATH", "/nowhere")
    assert "(there is no `ssh` command here): install the OpenSSH client" in _error_message(swarm)


def test_client_reconnects_when_the_server_is_back(connect: Connect, ssh_server: SshServer) -> None:
    swarm = connect()
    swarm.info()
    ssh_server.close()
    _error_message(swarm)  # the first error may be the closed connection
    assert "(connection refused)" in _error_message(swarm)
    ssh_server.start()
    assert swarm.info()["Swarm"]["ControlAvailable"]
