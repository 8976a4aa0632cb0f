"""Real web servers stay up on a bad value, are stopped as unhealthy, and exit with 0.

The bad value passes the first probe, so Swarm calls its update completed.
"""

import re

import pytest

from bridge.errors import Exit
from tests.support.as_a_user import (
    create_service,
    mount,
    system_mounts,
    tasks_in_state,
    use_defaults,
    wait,
)
from tests.support.images import import_django
from tests.support.processes import eventually
from tests.support.requirements import static_busybox
from tests.support.swarm import IMAGE

pytestmark = pytest.mark.delivery

APPLICATION = """\
import itertools, pathlib
key = pathlib.Path("/run/secrets/key").read_text()
requests = itertools.count()

def application(environ, respond):
    fails = next(requests) > 0 and "poison" in key
    respond("503 Service Unavailable" if fails else "200 OK", [])
    return []
"""
NGINX = """\
daemon off;
user root;
pid /tmp/pid;
events {}
http {
  access_log off;
  client_body_temp_path /tmp; proxy_temp_path /tmp; fastcgi_temp_path /tmp;
  uwsgi_temp_path /tmp; scgi_temp_path /tmp;
  server {
    listen 127.0.0.1:8000;
    include /run/secrets/key;
    if ($connection = 1) { return 200; }
    if ($key = poison) { return 503; }
    return 200;
  }
}
"""
PROBE = "--health-cmd=/bin/busybox wget -q -O /dev/null http://127.0.0.1:8000/"
SHORT = ("--health-interval=4s", "--health-timeout=3s", "--stop-grace-period=10s")


def gunicorn(lab):
    (project := lab.folder / "web").mkdir()
    (project / "wsgi.py").write_text(APPLICATION)
    import_django(lab.swarm, "gunicorn:local", project)
    shell = [mount(static_busybox(), target) for target in ("/bin/sh", "/bin/busybox")]
    return [*shell, "gunicorn:local", "python", "-m", "gunicorn", "web.wsgi"]


def nginx(lab):
    (config := lab.folder / "nginx.conf").write_text(NGINX)
    command = ["/usr/sbin/nginx", "-e", "stderr", "-c", "/nginx.conf"]
    return [*system_mounts(), mount(config, "/nginx.conf"), IMAGE, *command]


def write(lab, key):
    """Write a key, as the line that nginx includes; return that line."""
    line = f"set $key {key};"
    lab.vault.write(lab.mount, "key", password=line)
    return line


def start(lab, server, *options):
    """Start the server and a bridge; return the bridge, and the value that it has confirmed."""
    use_defaults(lab)
    lab.secret("key", {})
    value = write(lab, lab.canary())
    lab.sync()
    create_service(lab, "web", "key_v1", PROBE, *options, *server(lab))
    lab.swarm.wait_running(lab.name("web"), 1)
    bridge = lab.start()
    bridge.wait_for("good", version=1)
    return bridge, value


@pytest.mark.acceptance
@pytest.mark.parametrize("server", [gunicorn, nginx])
def test_a_good_value_is_confirmed_once_the_check_could_have_failed(lab, server):
    bridge, _ = start(lab, server)
    value = write(lab, lab.canary())
    eventually(lambda: lab.swarm.read(lab.name("web"), "key") == [value])
    eventually(lambda: lab.status(code=None)["key"]["reason"] == "Baking")
    status = " ".join(lab.cli("status", code=None).split())
    assert "health check" in status
    assert re.search(r"until .*\d\d:\d\d", status)

    wait(lab, "--until", "unused", "--assume-tested")

    (task,) = lab.swarm.tasks(lab.name("web"))
    container = lab.swarm.api.inspect_container(task["Status"]["ContainerStatus"]["ContainerID"])
    assert len(container["State"]["Health"]["Log"]) > 3  # the first probe, and three retries
    assert not bridge.lines("rolling_back")


@pytest.mark.parametrize(
    ("server", "options"),
    [
        pytest.param(gunicorn, SHORT, id="gunicorn-short"),
        pytest.param(gunicorn, (), id="gunicorn", marks=pytest.mark.acceptance),
        pytest.param(nginx, (), id="nginx", marks=pytest.mark.acceptance),
    ],
)
def test_a_value_that_passes_only_the_first_probe_is_rolled_back(lab, server, options):
    bridge, former = start(lab, server, *options)
    write(lab, "poison")

    wait(lab, "--timeout", "8m", code=Exit.ROLL_FAILED)

    eventually(lambda: lab.swarm.read(lab.name("web"), "key") == [former])
    assert tasks_in_state(lab, "web", "complete")
    assert not tasks_in_state(lab, "web", "failed")
    assert {line["version"] for line in bridge.lines("good")} == {1}
    assert not bridge.lines("unused")
    assert lab.status(code=Exit.ROLL_FAILED)["key"]["reason"] == "RollFailed"
