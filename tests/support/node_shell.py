"""A stand-in for `ssh root@NODE sh` between the nodes of a private swarm.

One node cannot see the processes of another, so the test's own process runs the script.
"""

import os
import socketserver
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.nodes import MultiNodeSwarm

_CLIENT = """\
#!{python} -IS
import socket, sys
login, program = sys.argv[1:]
assert login.startswith("root@") and program == "sh"
with socket.socket(socket.AF_UNIX) as server:
    server.connect({address!r})
    server.sendall(login[5:].encode() + b"\\n" + sys.stdin.buffer.read())
    server.shutdown(socket.SHUT_WR)
    answer = server.makefile("rb").read()
sys.stdout.buffer.write(answer[1:])
sys.exit(answer[0])
"""


@contextmanager
def ssh_to_nodes(nodes: MultiNodeSwarm, program: Path) -> Iterator[None]:
    """Write the program, and serve it."""

    class Shell(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            node = self.rfile.readline().decode().strip()
            process = nodes.namespace(node)
            enter = ["nsenter", f"--target={process}", "--net", "--mount", "--uts"]
            result = subprocess.run(
                [*enter, f"--pid=/proc/{process}/ns/pid_for_children", "sh"],
                input=self.rfile.read(),
                env={"PATH": os.environ["PATH"], "DOCKER_HOST": nodes.engine(node).host},
                stdout=subprocess.PIPE,
                check=False,
            )
            self.wfile.write(bytes([result.returncode]) + result.stdout)

    address = str(nodes.folder / "ssh.sock")
    program.write_text(_CLIENT.format(python=Path(sys.executable).resolve(), address=address))
    program.chmod(0o755)
    with socketserver.UnixStreamServer(address, Shell) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()
