"""The servers that `precheck` asks in tests, and one rotation with a typo and its correction."""

import threading
from collections.abc import Callable
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import redis

from tests.integration.vault_status import enable, wait
from tests.support.clients import HOST
from tests.support.lab import Lab
from tests.support.processes import eventually

HEADERS = {"Authorization": "Bearer {{ password }}"}


class Api(BaseHTTPRequestHandler):
    """`/me` and `/picky` need a key, `/open` needs none, `/moved` redirects, and `/hangs` waits."""

    def do_GET(self):
        key = self.headers["Authorization"].encode("latin-1").decode().removeprefix("Bearer ")
        self.server.paths.append(self.path)
        if self.path == "/hangs":
            self.server.release.wait()
        usual = 200 if key in self.server.keys else 400 if self.path == "/picky" else 401
        self.send_response({"/open": 200, "/moved": 302}.get(self.path, usual))
        self.send_header("Location", "/open")
        self.end_headers()
        self.wfile.write(key.encode())  # providers quote a wrong key

    def log_message(self, *_):
        pass


@contextmanager
def serving_api():
    with ThreadingHTTPServer(("127.0.0.1", 0), Api) as server:
        server.keys, server.paths, server.release = set(), [], threading.Event()
        server.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.release.set()
        server.shutdown()


def set_user(cache, *rules):
    with redis.Redis(HOST, cache.port, username="vault", password=cache.password) as admin:
        admin.execute_command("ACL", "SETUSER", *rules)


def rotate_past_a_typo(lab: Lab, precheck: Any, accept: Callable[[str], object]) -> None:
    """Rotate behind the guard; ``accept`` makes the server accept a password."""
    api, name = lab.name("api"), lab.name("key")
    lab.behind_guard()
    accept(first := lab.rotate("key"))
    lab.secret("key", {"api": {"target": "key"}}, alias=True, precheck=precheck)
    lab.service("api", replicas=1)
    enable(lab, lab.mount)
    lab.start()
    wait(lab, "--instance", lab.name("bridge"))
    # MySQL would count a wrong value against the user.
    found = "accepts connections" if str(precheck).startswith("mysql") else "refuses a wrong value"
    assert found in lab.cli("check", code=None)

    def tasks_and_alias() -> tuple[set[str], str]:
        return {task["ID"] for task in lab.swarm.tasks(api)}, lab.swarm.secret(name)["ID"]

    eventually(lambda: name in lab.swarm.secret_names(name))
    before = tasks_and_alias()
    lab.rotate("key")
    said = wait(lab, "--until", "unused", code=3)
    assert "PrecheckFailed" in said
    assert "refuses it" in said
    assert "Do not revoke" in said
    assert lab.status(code=3)["key"]["reason"] == "PrecheckFailed"
    assert (tasks_and_alias(), lab.versions("key")) == (before, {1})
    assert lab.swarm.read(api, "key") == [first]

    accept(corrected := f"{lab.canary()}é")
    lab.vault.write(lab.mount, "key", password=corrected)
    assert "may be revoked" in wait(lab, "--until", "unused")
    assert lab.swarm.read(api, "key") == [corrected]
