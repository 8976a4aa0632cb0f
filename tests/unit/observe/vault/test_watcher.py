"""The background watcher of Vault: the views that it provides, and when it wakes the loop."""

import threading
from collections.abc import Callable, Iterable, Iterator
from queue import Empty, SimpleQueue
from typing import Any, cast

import pytest

from bridge.errors import Cancelled, VaultUnreachable
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import DockerSettings, Settings, VaultSettings
from bridge.model.vault.folder import ReadUnit, UnbatchedReason
from bridge.model.vault.view import NOT_READ_YET, VaultView
from bridge.model.versions.documents import KvDocument, Unreadable
from bridge.observe.vault.watcher import VaultWatcher
from bridge.runtime.clock import Clock
from bridge.servers.vault import Vault
from bridge.sources.kv.source import KvPath
from tests.support.builders import created, desired_of, wanted
from tests.support.fakes import NoFolders
from tests.support.processes import WAIT_TIMEOUT

COUNT = 6
PATHS = [KvPath("", "kv", f"p{n}") for n in range(COUNT)]


class _Vault:
    """Answers each request only once it is let through, from any thread."""

    login_count = 1

    def __init__(self) -> None:
        self.version = 1
        self.folders: NoFolders | _Lists = NoFolders()
        self.error: Exception | None = None
        self.asked: SimpleQueue[str] = SimpleQueue()
        self.let_through = threading.Event()
        self.let_through.set()
        self.sessions = 0
        self.urgent: list[KvPath] = []
        self._session = threading.local()

    def take_rate_limited(self) -> list[str]:
        return []

    @property
    def is_urgent(self) -> bool:
        return getattr(self._session, "is_urgent", False)

    @is_urgent.setter
    def is_urgent(self, value: bool) -> None:
        self._session.is_urgent = value

    @property
    def kv(self) -> _Vault:
        return self

    def new_session(self) -> Vault:
        self.sessions += 1
        return cast("Vault", self)

    def close(self) -> None:
        pass

    def is_up(self) -> bool:
        return self.error is None

    def metadata(self, path: KvPath, *, with_retries: bool = True) -> dict[str, Any]:
        del with_retries
        self.asked.put(path.path)
        if self.is_urgent:
            self.urgent.append(path)
        error, document = self.error, self.document()
        assert self.let_through.wait(WAIT_TIMEOUT)
        if error:
            raise error
        return document

    def document(self) -> dict[str, Any]:
        versions = {"1": {"created_time": created(1)}}
        return {"created_time": created(1), "current_version": self.version, "versions": versions}

    def lists(self) -> _Lists:
        self.folders = lists = _Lists(self)
        return lists


class _Scene:
    def __init__(self, interval: float = 3600.0, max_rps: float = 1e6) -> None:
        self.vault = _Vault()
        self.clock = Clock()
        self.wakeups: SimpleQueue[None] = SimpleQueue()
        settings = Settings(
            vault=VaultSettings(address="http://v", auth=TokenFile(""), max_rps=max_rps),
            docker=DockerSettings("unix:///d"),
            poll_interval=interval,
            poll_at_rest=1.0,
        )
        desired = desired_of(secrets=[wanted(f"s{n}", path=path) for n, path in enumerate(PATHS)])
        vault = cast("Vault", self.vault)
        self.watcher = VaultWatcher(vault, self.vault.new_session, desired, settings, self.clock)

    def go_on(self) -> VaultView:
        self.watcher.resume(lambda: False)
        return self.watcher.view()

    def wait_for_wakeup(self) -> VaultView:
        self.wakeups.get(timeout=WAIT_TIMEOUT)
        return self.watcher.view()

    def wait_until(self, holds: Callable[[VaultView], bool]) -> VaultView:
        """Wait until the loop was woken for a view that satisfies a predicate."""
        while not holds(view := self.wait_for_wakeup()):
            pass
        return view

    def wait_for_version(self, number: int) -> VaultView:
        """Wait until all paths are known to be at a version."""
        return self.wait_until(
            lambda view: all(
                isinstance(answer, KvDocument) and answer.current == number
                for answer in view.paths.values()
            )
        )


@pytest.fixture
def scene() -> Iterator[_Scene]:
    scene = _Scene()
    with scene.watcher.watching(lambda: scene.wakeups.put(None)):
        yield scene
        scene.vault.let_through.set()


def test_first_read_is_awaited_and_complete(scene: _Scene) -> None:
    view = scene.go_on()
    assert {path.path for path in PATHS} == {str(s).rpartition("/")[2] for s in view.paths}
    assert all(isinstance(answer, KvDocument) for answer in view.paths.values())
    assert scene.watcher.next_due_at is None


def test_only_the_read_that_an_update_waits_for_is_urgent(scene: _Scene) -> None:
    scene.go_on()
    scene.watcher.vault_snapshot(WAIT_TIMEOUT)
    assert scene.vault.urgent == []
    scene.watcher.read_again([PATHS[1]], WAIT_TIMEOUT)
    scene.watcher.vault_snapshot(WAIT_TIMEOUT)
    assert scene.vault.urgent == [PATHS[1]]


def test_cycle_continues_during_a_slow_read(scene: _Scene) -> None:
    """A hanging request blocks no view: unread paths are reported as ``NOT_READ_YET``."""
    scene.vault.let_through.clear()
    view = scene.go_on()
    assert set(view.paths.values()) == {NOT_READ_YET}
    assert set(scene.go_on().paths.values()) == {NOT_READ_YET}  # without another wait
    scene.vault.let_through.set()
    scene.wait_for_version(1)


def test_only_changes_wake_the_loop() -> None:
    scene = _Scene(interval=0.2)
    with scene.watcher.watching(lambda: scene.wakeups.put(None)):
        first = scene.go_on()
        scene.wait_for_version(1)
        while not scene.wakeups.empty():
            scene.wakeups.get()
        for _ in range(4 * COUNT):
            scene.vault.asked.get(timeout=WAIT_TIMEOUT)
        assert scene.wakeups.empty()
        scene.vault.version = 2
        view = scene.wait_for_version(2)
        assert all(view.queried_at(path) > first.queried_at(path) for path in PATHS)


def test_awaited_answer_wakes_the_loop_even_if_unchanged(scene: _Scene) -> None:
    scene.go_on()
    scene.wait_for_version(1)
    before = scene.watcher.view().queried_at(PATHS[2])
    scene.watcher.read_within([PATHS[2]], 0.0)
    scene.wait_until(lambda view: view.queried_at(PATHS[2]) > before)


def test_answer_to_a_request_sent_before_forget_is_ignored(scene: _Scene) -> None:
    """This matters after this bridge rotated a static role, or another one led meanwhile."""
    scene.go_on()
    while not scene.vault.asked.empty():
        scene.vault.asked.get()
    scene.vault.let_through.clear()
    scene.watcher.read_within([PATHS[0]], 0.0)
    assert scene.vault.asked.get(timeout=WAIT_TIMEOUT) == "p0"
    scene.vault.version = 2
    scene.watcher.forget([PATHS[0]])
    assert scene.watcher.view().paths[PATHS[0]] == NOT_READ_YET
    scene.vault.let_through.set()
    assert scene.vault.asked.get(timeout=WAIT_TIMEOUT) == "p0"
    view = scene.wait_until(lambda view: view.paths[PATHS[0]] != NOT_READ_YET)
    answer = view.paths[PATHS[0]]
    assert isinstance(answer, KvDocument)
    assert answer.current == 2


def test_outage_covers_all_paths_and_cached_answers_return_afterwards(scene: _Scene) -> None:
    before = scene.go_on()
    scene.wait_for_version(1)
    scene.vault.error = VaultUnreachable("no answer", everywhere=True)
    scene.watcher.read_within([PATHS[3]], 0.0)
    view = scene.wait_until(lambda view: isinstance(view.paths[PATHS[0]], Unreadable))
    assert all(
        isinstance(answer, Unreadable) and answer.everywhere for answer in view.paths.values()
    )
    assert view.next_read is not None
    assert view.next_read > scene.clock()
    scene.vault.error = None
    scene.watcher.retry_within(0.0)  # as when a lease is about to expire
    scene.wait_until(lambda view: view.paths == before.paths)


def test_nothing_is_polled_while_another_bridge_leads(scene: _Scene) -> None:
    scene.go_on()
    scene.watcher.pause()
    scene.wait_for_version(1)
    while not scene.vault.asked.empty():
        scene.vault.asked.get()
    scene.watcher.read_within(PATHS, 0.0)
    with pytest.raises(Empty):
        scene.vault.asked.get(timeout=0.2)
    scene.go_on()
    assert {scene.vault.asked.get(timeout=WAIT_TIMEOUT) for _ in PATHS} == {p.path for p in PATHS}


def test_snapshot_for_a_local_command_is_fresh(scene: _Scene) -> None:
    """All paths are read again if that fits into the command's timeout."""
    # nothing is watched before the first cycle
    assert scene.watcher.vault_snapshot(WAIT_TIMEOUT) is None
    scene.go_on()
    scene.wait_for_version(1)
    scene.vault.version = 2
    view = scene.watcher.vault_snapshot(WAIT_TIMEOUT)
    assert view is not None
    assert _versions(view) == [2] * COUNT
    scene.vault.error = VaultUnreachable("no answer", everywhere=True)
    view = scene.watcher.vault_snapshot(WAIT_TIMEOUT)
    assert view is not None
    assert all(isinstance(answer, Unreadable) for answer in view.paths.values())
    scene.watcher.pause()
    assert scene.watcher.vault_snapshot(WAIT_TIMEOUT) is None


def test_snapshot_of_many_paths_refreshes_only_the_requested_ones() -> None:
    scene = _Scene(max_rps=100.0)
    with scene.watcher.watching(lambda: scene.wakeups.put(None)):
        scene.go_on()
        scene.wait_for_version(1)
        scene.vault.version = 2
        short = 0.5 * COUNT / 100.0
        view = scene.watcher.vault_snapshot(short)
        assert view is not None
        assert _versions(view) == [1] * COUNT
        while _versions(view := scene.watcher.vault_snapshot(short, [PATHS[3]]))[3] == 1:
            pass
        assert _versions(view) == [1, 1, 1, 2, 1, 1]


def _versions(view: VaultView | None) -> list[int]:
    assert view is not None
    return [answer.current for answer in view.paths.values() if isinstance(answer, KvDocument)]


def test_a_thread_goes_on_after_an_unexpected_error(scene: _Scene) -> None:
    scene.go_on()
    scene.vault.error = RuntimeError("a mistake of ours")
    scene.watcher.read_within(PATHS, 0.0)
    for _ in range(2 * COUNT):
        scene.vault.asked.get(timeout=WAIT_TIMEOUT)
    scene.vault.error, scene.vault.version = None, 3
    scene.watcher.read_within(PATHS, 0.0)
    scene.wait_for_version(3)


def test_threads_exit_with_the_block() -> None:
    scene = _Scene()
    before = set(threading.enumerate())
    with scene.watcher.watching(lambda: None):
        scene.go_on()
        threads = set(threading.enumerate()) - before
        assert len(threads) == 4
    for thread in threads:
        thread.join(WAIT_TIMEOUT)
        assert not thread.is_alive()
    assert scene.vault.sessions == 4


def test_without_threads_it_catches_up_in_place() -> None:
    scene = _Scene()
    view = scene.go_on()
    assert all(isinstance(answer, KvDocument) for answer in view.paths.values())
    due = scene.watcher.next_due_at
    assert due is not None
    assert due > scene.clock.boot()
    scene.vault.error = Cancelled("it was asked to stop")
    scene.watcher.read_within(PATHS, 0.0)
    with pytest.raises(Cancelled):
        scene.go_on()


def test_a_wall_clock_that_was_set_moves_all_views() -> None:
    scene = _Scene()
    view = scene.go_on()
    ahead = 0.0
    boot = scene.clock.boot
    scene.clock = clock = Clock(lambda: boot() + ahead, boot)
    watcher = scene.watcher
    watcher._clock = clock  # noqa: SLF001
    first = watcher.view()
    ahead = 7200.0
    clock.resynchronize()
    moved = watcher.view()
    assert moved.as_of == pytest.approx(first.as_of + 7200.0)
    assert moved.paths == view.paths


class _Lists:
    """Lists folders, or returns the reason why it cannot."""

    def __init__(self, vault: _Vault) -> None:
        self.apart: UnbatchedReason | None = None
        self.asked = 0
        self._vault = vault

    def documents(
        self, _unit: ReadUnit, names: Iterable[str], read: Callable[[Any], KvDocument], **_: bool
    ) -> dict[str, KvDocument] | UnbatchedReason:
        self.asked += 1
        return self.apart or {name: read(self._vault.document()) for name in names}


def test_folder_is_read_in_one_request_until_refused_and_again_after_a_login() -> None:
    scene = _Scene()
    lists = scene.vault.lists()
    view = scene.go_on()
    assert all(isinstance(answer, KvDocument) for answer in view.paths.values())
    assert (lists.asked, scene.vault.asked.qsize()) == (1, 0)
    lists.apart = UnbatchedReason.NOT_GRANTED
    for _ in range(2):
        scene.watcher.forget_all()
        view = scene.go_on()
        assert all(isinstance(answer, KvDocument) for answer in view.paths.values())
    assert (lists.asked, scene.vault.asked.qsize()) == (2, 2 * COUNT)
    lists.apart = None
    scene.vault.login_count += 1
    scene.watcher.forget_all()
    scene.go_on()
    assert (lists.asked, scene.vault.asked.qsize()) == (3, 2 * COUNT)


def test_period_grows_with_the_number_of_requests() -> None:
    scene = _Scene(interval=0.5, max_rps=8.0)  # of which three quarters are for watching
    lists = scene.vault.lists()
    scene.go_on()
    assert scene.watcher.period == 0.5
    lists.apart = UnbatchedReason.NO_ANSWER
    scene.watcher.forget_all()
    scene.go_on()
    assert scene.watcher.period == COUNT / 6


def test_newly_watched_path_is_read_at_once_and_wakes_the_loop() -> None:
    """A service may request a new path of a tree; the answers for other paths are kept."""
    scene = _Scene()
    scene.go_on()
    new = KvPath("", "kv", "new")
    while not scene.vault.asked.empty():
        scene.vault.asked.get()
    with scene.watcher.watching(lambda: scene.wakeups.put(None)):
        scene.go_on()
        assert scene.watcher.set_sources((PATHS[0], new))
        assert not scene.watcher.set_sources((PATHS[0], new))
        view = scene.wait_until(lambda view: view.paths.get(new) != NOT_READ_YET)
        assert view.paths.keys() == {PATHS[0], new}
        assert scene.vault.asked.get() == "new"
        assert not scene.watcher.set_sources((new,))
    assert scene.vault.asked.empty()
