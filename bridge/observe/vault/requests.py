"""Polls the metadata of the request path in the background, and wakes the loop on a change."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from bridge.errors import PARSE_ERRORS, Cancelled, VaultError, VaultRefused, VaultUnreachable
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.source import Source
from bridge.runtime.clock import boot_clock
from bridge.runtime.logs import describe_traceback, logger
from bridge.servers.vault import Vault
from bridge.sources.kv.metadata import parse_kv_metadata

PERIOD = 2.0
"""Seconds between two reads."""

REQUEST_READ_RETRY_SECONDS = 10.0
"""Seconds until a read that failed is repeated."""

FRESH_READ_TIMEOUT = 2.0
"""Most seconds that a cycle waits for a fresh read."""

NO_VERSIONS = KvDocument("", 0, {})


def read_kv_version_metadata(vault: Vault, path: Source) -> KvDocument:
    """Read a path's metadata once; a missing path has no versions. Raises ``VaultError``."""
    try:
        return parse_kv_metadata(vault.kv.metadata(path, with_retries=False))
    except VaultRefused as error:
        if error.reason != Reason.PATH_MISSING:
            raise
        return NO_VERSIONS
    except PARSE_ERRORS:
        raise VaultUnreachable(f"Vault's answer for {path} is not understood") from None


class RequestPathWatcher:
    """Keeps the latest metadata of the request path; without ``watching`` it reads on demand.

    Args:
        vault: The session of the cycle.
        session_for_thread: Returns a session for another thread.
    """

    def __init__(self, path: Source, vault: Vault, session_for_thread: Callable[[], Vault]) -> None:
        self._path = path
        self._vault = vault
        self._session_for_thread = session_for_thread
        self._changed = threading.Condition()
        self._latest: KvDocument | VaultError | None = None
        self._latest_began = self._due = 0.0
        self._reading_since: float | None = None
        self._has_thread = self._active = False

    def latest(self, *, fresh: bool) -> KvDocument | VaultError | None:
        """Return the metadata, or the error of its read; None if nothing was read yet.

        Args:
            fresh: Wait for a read that begins now, unless Vault hangs, refuses or asks to wait.
        """
        if not self._has_thread:
            return self._read(self._vault)
        with self._changed:
            now = boot_clock()
            if not self._active:
                self._active, self._due, fresh = True, now, True
            hangs = (
                self._reading_since is not None and now - self._reading_since > FRESH_READ_TIMEOUT
            )
            # After an outage, the retry is not awaited: a new version of a secret might be rolled
            # out before it finds the request to pause it.
            is_outage = isinstance(self._latest, VaultUnreachable) and not self._latest.retry_after
            may_read_now = is_outage or not isinstance(self._latest, VaultError)
            if fresh and not hangs and may_read_now:
                self._due = now
                self._changed.notify_all()
                self._changed.wait_for(lambda: self._latest_began >= now, FRESH_READ_TIMEOUT)
            return self._latest

    def pause(self) -> None:
        """Send no requests until ``latest`` is called, since another bridge leads."""
        with self._changed:
            self._active, self._latest = False, None

    @contextmanager
    def watching(self, wake: Callable[[], object]) -> Iterator[None]:
        """Poll in a thread until the block exits."""
        finished = threading.Event()
        self._has_thread = True
        threading.Thread(target=self._poll, args=(finished, wake), daemon=True).start()
        try:
            yield
        finally:
            with self._changed:
                finished.set()
                self._has_thread = False
                self._changed.notify_all()

    def _poll(self, finished: threading.Event, wake: Callable[[], object]) -> None:
        vault = self._session_for_thread()
        while (began := self._wait_until_read_is_due(finished)) is not None:
            try:
                answer = self._read(vault)
            except Cancelled:
                break
            except Exception as error:  # noqa: BLE001 - polling must survive any error
                logger().error(Event.VAULT_WATCH_FAILED, error=describe_traceback(error))
                answer = VaultUnreachable("the read has failed")
            with self._changed:
                is_news = repr(answer) != repr(self._latest)
                self._latest, self._latest_began, self._reading_since = answer, began, None
                if isinstance(answer, VaultError):
                    retry_after = getattr(answer, "retry_after", 0.0)
                    self._due = boot_clock() + max(REQUEST_READ_RETRY_SECONDS, retry_after)
                self._changed.notify_all()
            if is_news:
                wake()
        vault.close()

    def _wait_until_read_is_due(self, finished: threading.Event) -> float | None:
        """Wait until a read is due, and return the time; None once ``finished`` is set."""
        with self._changed:
            while not finished.is_set():
                now = boot_clock()
                if self._active and now >= self._due:
                    self._reading_since, self._due = now, now + PERIOD
                    return now
                self._changed.wait(self._due - now if self._active else None)
        return None

    def _read(self, vault: Vault) -> KvDocument | VaultError:
        try:
            return read_kv_version_metadata(vault, self._path)
        except VaultError as error:
            return error
