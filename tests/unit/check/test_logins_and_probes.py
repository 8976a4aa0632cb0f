"""`check` connects to the server of each ``precheck``."""

import socket
from dataclasses import replace

from bridge.check.logins_and_probes import check_prechecks
from bridge.errors import Exit
from bridge.model.configuration.probe import Engine, Precheck
from tests.support.builders import desired_of, leased


def test_a_database_that_takes_no_connection_is_an_error():
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        host, port = server.getsockname()
        precheck = Precheck(engine=Engine.POSTGRESQL, host=host, port=port)
        desired = desired_of(secrets=[replace(leased(), prechecks=(precheck,))])
        assert [(f.code, f.unreachable) for f in check_prechecks(desired, None, None, 0)] == [
            (Exit.HELD, host)
        ]
        server.listen()
        assert [finding.code for finding in check_prechecks(desired, None, None, 0)] == [Exit.DONE]
