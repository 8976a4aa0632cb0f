"""The application in each task: it logs in to PostgreSQL with each of its secrets in turn.

``client.py PORT DATABASE REQUIRED...`` reads the files in ``/run/secrets/logins`` once. It exits
with 1 when a required one is refused, and goes on after any other failure. With ``$RUNS``, a list
of seconds, the tasks of ``$SERVICE`` take these in turn, and exit with 0 after that time.

The results are those of ``tests.support.application``, in a file ``TASK.SECRET`` for each secret.
A run that is stopped before its time leaves a file ``TASK.stopped`` in ``/runs``, and one that
is not ``TASK.ended``.
No server here checks a certificate, so each use of one is written as a success, and compared with
the time of its revocation later.
"""

import base64
import hashlib
import itertools
import math
import os
import signal
import sys
import time
from pathlib import Path

from tests.support.application import READY, LoginFailed, Results, credential_in, is_refusal, log_in

FOLDER = "logins"
RUNS = Path("/runs")
PAUSE = 0.5


def fingerprint(user: str, password: str) -> str:
    """Name a credential without its password. A static role's user has several over time."""
    return f"{user}#{hashlib.sha256(password.encode()).hexdigest()[:6]}"


def serial_number(certificate: str) -> str:
    """Return the serial number as Vault writes it. In DER it follows the field for version 3."""
    der = base64.b64decode(certificate.split("-----")[2])
    rest = der.partition(bytes.fromhex("a00302010202"))[2]
    return rest[1 : 1 + rest[0]].lstrip(b"\0").hex(":")


class Secret:
    def __init__(self, file: Path) -> None:
        self.name = file.name
        self._results = Results(Path("/results", f"{os.environ['TASK']}.{self.name}"))
        text = file.read_text()
        self._credential = credential_in(text) if text.startswith("{") else None
        name = fingerprint(*self._credential) if self._credential else serial_number(text)
        self._results.add("user", name)

    def is_refused(self, port: str, database: str) -> bool:
        """Log in, and write down the result."""
        try:
            if self._credential:
                log_in("/sockets", port, database, *self._credential)
        except LoginFailed as error:
            refused = is_refusal(error.code)
            self._results.add("refused" if refused else "other", error.code)
            return refused
        self._results.add("ok")
        return False


def length_of_run() -> float:
    lengths = os.environ.get("RUNS", "").split()
    if not lengths:
        return math.inf
    with (RUNS / os.environ["SERVICE"]).open("ab") as tally:
        earlier_runs = tally.tell()
        tally.write(b"|")
    return float(lengths[earlier_runs % len(lengths)])


def main(port: str, database: str, *required: str) -> int:
    # The first process of a container gets no signal that it neither handles nor blocks.
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    end = time.monotonic() + length_of_run()
    secrets = [Secret(file) for file in sorted(Path("/run/secrets", FOLDER).iterdir())]
    refused = {secret.name for secret in secrets if secret.is_refused(port, database)}
    if refused.intersection(required):
        return 1
    READY.touch()
    for secret in itertools.cycle(secrets):
        if signal.sigtimedwait({signal.SIGTERM}, PAUSE):
            if end < math.inf:
                (RUNS / f"{os.environ['TASK']}.stopped").touch()
            break
        if time.monotonic() > end:
            (RUNS / f"{os.environ['TASK']}.ended").touch()
            break
        if secret.is_refused(port, database) and secret.name in required:
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
