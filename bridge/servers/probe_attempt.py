"""Runs one attempt of a probe. Its response body or output is never read, kept or logged (I6)."""

import contextlib
import os
import signal
import subprocess
import threading
from collections.abc import Mapping

import requests

from bridge.model.configuration.probe import Probe
from bridge.servers.tls import TlsAdapter, UnusablePem, client_context, tls_failure_reason


class ProbeAttempt:
    """One attempt of a probe, which another thread may abort."""

    def __init__(self, probe: Probe, service: str) -> None:
        self._probe = probe
        self._url, self._command = probe.for_service(service)
        self._process: subprocess.Popen[bytes] | None = None
        self._lock = threading.Lock()
        self._aborted = False

    def run(self) -> str:
        """Run the probe and return the cause of failure, without its output; empty if it passed."""
        return self._run_command() if self._command else self._request_url()

    def abort(self) -> None:
        """Abort the command and all processes that it has started."""
        with self._lock:
            self._aborted = True
            process = self._process
        if process and process.poll() is None:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)

    def _run_command(self) -> str:
        timeout = self._probe.timeout
        try:
            with self._lock:
                if self._aborted:
                    return "it was given up"
                self._process = subprocess.Popen(  # noqa: S603 - the configuration's own command
                    self._command,
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL,
                    start_new_session=True,
                )
        except (OSError, ValueError) as error:
            cause = os.strerror(error.errno) if isinstance(error, OSError) and error.errno else ""
            return f"the command cannot be run ({cause or type(error).__name__})"
        try:
            code = self._process.wait(timeout)
        except subprocess.TimeoutExpired:
            self.abort()
            self._process.wait()
            return f"the command did not exit within {timeout:g} s"
        return f"the command exited with code {code}" if code else ""

    def _request_url(self) -> str:
        probe = self._probe
        status = request_status(self._url, ca_file=probe.ca_file, timeout=probe.timeout)
        if isinstance(status, str):
            return status
        return "" if status == probe.expect else f"its URL answered with status {status}"


def request_status(
    url: str, *, ca_file: str, timeout: float, headers: Mapping[str, bytes] | None = None
) -> int | str:
    """Send a GET without proxies, ``~/.netrc`` and redirects; return the status or an error."""
    with requests.Session() as session:
        session.trust_env = False
        try:
            if url.lower().startswith("https:"):
                session.mount("https://", TlsAdapter(client_context(ca_file)))
            with session.get(
                url, headers=headers, timeout=timeout, allow_redirects=False, stream=True
            ) as answer:
                return answer.status_code
        except UnusablePem as error:
            return str(error.strerror)
        except requests.exceptions.SSLError as error:
            return f"the certificate of its URL is not accepted ({tls_failure_reason(error)})"
        except requests.exceptions.Timeout:
            return f"its URL did not answer within {timeout:g} s"
        except (requests.exceptions.RequestException, OSError, ValueError) as error:
            cause = tls_failure_reason(error) or type(error).__name__
            return f"its URL cannot be reached ({cause})"
