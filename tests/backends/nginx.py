"""An nginx that serves a rotated certificate, and a client's check of it."""

from __future__ import annotations

import socket
import ssl

from tests.support.holders import Holders, Task
from tests.support.processes import WAIT_TIMEOUT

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


def _get(task: Task, context: ssl.SSLContext, name: str) -> None:
    with socket.socket(socket.AF_UNIX) as plain:
        plain.settimeout(WAIT_TIMEOUT)
        plain.connect(str(task.folder.parents[1] / "tmp/https"))
        with context.wrap_socket(plain, server_hostname=name) as secure:
            served = secure.getpeercert(binary_form=True)
            assert served == ssl.PEM_cert_to_DER_cert(task.files["cert"])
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
