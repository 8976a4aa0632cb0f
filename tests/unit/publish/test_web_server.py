"""The HTTP server leaves no socket open when it stops."""

import gc
import socket
from contextlib import ExitStack
from unittest.mock import Mock

from bridge.publish.web_server import WebServer
from bridge.report.http.answers import HttpResponse


def test_a_connection_that_arrives_with_the_stop_is_closed(recwarn):
    listener = socket.create_server(("127.0.0.1", 0))
    address = listener.getsockname()
    with ExitStack() as clients:

        def respond(*_):
            server.stop()
            clients.enter_context(socket.create_connection(address))
            return HttpResponse.of_text("the last answer", 200)

        server = WebServer(respond, None, Mock())
        first = clients.enter_context(socket.create_connection(address))
        first.sendall(b"GET / HTTP/1.1\r\nHost: bridge\r\n\r\n")
        server.run(listener)
        gc.collect()
    assert not [warning for warning in recwarn if f"{address[1]})" in str(warning.message)]
