"""An nginx that serves a rotated certificate, and a client's check of it."""

import socket
import ssl
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from tests.support.holders import GATE, Holders, Task
from tests.support.processes import WAIT_TIMEOUT
from tests.support.swarm import SLEEP

NGINX = """\
daemon off;
master_process off;
user root;
pid /tmp/pid;
events {}
http {
  access_log off;
  client_body_temp_path /tmp; proxy_temp_path /tmp; fastcgi_temp_path /tmp;
  uwsgi_temp_path /tmp; scgi_temp_path /tmp;
  server {
    listen unix:/tmp/https ssl;
    ssl_certificate /run/secrets/cert;
    ssl_certificate_key /run/secrets/key;
    return 204;
  }
}
"""
MACHINE = ("/usr", "/lib", "/lib64", "/etc/ld.so.cache", "/etc/passwd", "/etc/group")
_HAS_FILES = "[ -e /run/secrets/cert ]"
_START = f"if {_HAS_FILES}; then exec /usr/sbin/nginx -e stderr -c {GATE}/nginx.conf; fi; {SLEEP}"
_HEALTH = {
    "Test": ["CMD", "sh", "-c", f"! {_HAS_FILES} || [ -S /tmp/https ]"],
    "Interval": 10**9,
    "Retries": 300,
}


def start_nginx(lab, replicas: int) -> Holders:
    """Create a service that runs nginx once it has the files ``cert`` and ``key``."""
    mounts = [
        {"Type": "bind", "Source": path, "Target": path, "ReadOnly": True}
        for path in MACHINE
        if Path(path).exists()
    ]
    holders = Holders(
        lab, replicas, command=["sh", "-c", _START], Mounts=mounts, Healthcheck=_HEALTH
    )
    (holders.gate / "nginx.conf").write_text(NGINX)
    return holders


def _get(task: Task, context: ssl.SSLContext, name: str) -> None:
    with socket.socket(socket.AF_UNIX) as plain:
        plain.settimeout(WAIT_TIMEOUT)
        plain.connect(str(task.folder.parents[1] / "tmp/https"))
        with context.wrap_socket(plain, server_hostname=name) as secure:
            served = secure.getpeercert(binary_form=True)
            leaf = x509.load_pem_x509_certificate(task.files["cert"].encode())
            assert served == leaf.public_bytes(Encoding.DER)
            secure.sendall(b"GET / HTTP/1.0\r\n\r\n")
            if not secure.recv(100).startswith(b"HTTP/1.1 204"):
                raise ConnectionError("no answer")


def accepts(lab, holders: Holders, task: Task, context: ssl.SSLContext, name: str) -> bool | None:
    """Return whether a client accepts a task under a name."""
    try:
        _get(task, context, name)
    except ssl.SSLCertVerificationError:
        return False
    except OSError:
        if task.id in {running_task["ID"] for running_task in lab.swarm.tasks(holders.name)}:
            raise
        return None  # Swarm is stopping the task, and sends it no more clients
    return True
