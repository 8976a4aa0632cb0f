"""Caches Vault's answer for each path, and whether Vault is unavailable. Pure: it reads no clock.

1. A newer version of a path, and the first answer for a path, are used at once.
2. Any other change may be one of many, for instance after a policy change or while a snapshot is
   restored. It is held back until the other paths were read too, so that a cycle sees them as one
   change.
3. Awaited answers, such as those that confirm missing paths, are released together.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from math import inf

from bridge.model.vault.view import NOT_READ_YET, VaultView, means_vault_unavailable
from bridge.model.versions.documents import Document, KvDocument, PathList, Unreadable
from bridge.model.versions.source import Source

MAX_TIMEOUTS_IN_A_ROW = 3
"""Most consecutive requests that may time out.

After one more, Vault as a whole counts as unavailable, since reading all paths would take minutes.
"""

AnswersBySource = Mapping[Source, Document | Unreadable]


class VaultAnswers:
    """The latest answer for each path and role, with the time of its request.

    Times are seconds of any one clock.

    Attributes:
        hold_back: Seconds for which a change that may be one of many is held back.
        down: The error that makes Vault as a whole unavailable; None while it answers. During an
            outage it stands in for every path's answer; afterwards the cached answers apply again.
        retry_after: The ``Retry-After`` of Vault's latest answer, in seconds.
    """

    def __init__(self, sources: Sequence[Source], hold_back: float = 0.0) -> None:
        self.down: Unreadable | None = None
        self.retry_after = 0.0
        self._followed = dict.fromkeys(sources, NOT_READ_YET)
        self._answers: dict[Source, Document | Unreadable] = {}
        self._sent_at: dict[Source, float] = {}
        self._not_before: dict[Source, float] = {}
        self._awaited: set[Source] = set()
        self.hold_back = hold_back
        self._pending: dict[Source, tuple[Document | Unreadable, float]] = {}
        self._release_at = inf
        self._latest_sent_at = 0.0
        self._failures = self._hung = 0
        self._cached_view: tuple[tuple[float, float | None], VaultView] | None = None

    @property
    def may_retry_at_once(self) -> bool:
        """Whether a request may be retried at once, which stops after several failures in a row."""
        return self._failures <= 1

    @property
    def has_all_answers(self) -> bool:
        """Whether every source has an answer, or Vault as a whole is unavailable."""
        return self.down is not None or len(self._answers) == len(self._followed)

    @property
    def extra_list_requests(self) -> int:
        """Number of requests that the path lists took, beyond one for each list."""
        lists = (answer for answer in self._answers.values() if isinstance(answer, PathList))
        return sum(answer.requests - 1 for answer in lists)

    def set_sources(self, sources: Sequence[Source]) -> None:
        """Change the sources; the answers for remaining ones are kept."""
        removed = self._followed.keys() - sources
        self._cached_view = None
        self._followed = dict.fromkeys(sources, NOT_READ_YET)
        for source in removed:
            self._answers.pop(source, None)
            self._sent_at.pop(source, None)
            self._pending.pop(source, None)
            self._not_before.pop(source, None)
        self._awaited -= removed

    def expect(self, sources: Iterable[Source]) -> None:
        """Mark the next answer for these sources as awaited, so that it wakes the loop."""
        self._awaited.update(sources)

    def forget(self, sources: Iterable[Source], now: float) -> None:
        """Drop the answers for these sources, and ignore answers to requests sent before now.

        This also clears ``down``.
        """
        self.down = None
        for source in sources:
            self._answers.pop(source, None)
            self._sent_at.pop(source, None)
            self._pending.pop(source, None)
            self._not_before[source] = now
        self._cached_view = None

    def store(self, answers: AnswersBySource, started: float, now: float, *, up: bool) -> bool:
        """Store the answers to one request; return whether the loop should be woken.

        Args:
            started: When the request was sent.
            up: Whether Vault as a whole answers.
        """
        was_down, self._cached_view = self.down, None
        unavailable = [
            error
            for error in answers.values()
            if isinstance(error, Unreadable) and error.is_vault_unavailable
        ]
        self._failures = self._failures + 1 if unavailable else 0
        self._hung = self._hung + 1 if any(error.hung for error in unavailable) else 0
        self.retry_after = max((error.retry_after for error in unavailable), default=0.0)
        # Vault as a whole is down if the health check says so, after too many timeouts in a row, or
        # after as many failures in a row as there are paths. Any other error concerns only its own
        # path (I8).
        vault_is_down = (
            not up or self._hung > MAX_TIMEOUTS_IN_A_ROW or self._failures >= len(self._followed)
        )
        if unavailable and vault_is_down:
            self.down, self._latest_sent_at = replace(unavailable[0], everywhere=True), started
            self._pending.clear()
            return was_down is None
        self.down = None
        changes = [
            self._store_answer(source, answer, started, now) for source, answer in answers.items()
        ]
        return self.release(now) or any(changes) or was_down is not None

    @property
    def release_at(self) -> float:
        """The time at which to call ``release``; infinity while nothing is held back."""
        return self._release_at if self._pending else inf

    def release(self, now: float) -> bool:
        """Start using the held-back answers if they are due; return whether they were."""
        if not self._pending or (self._awaited and now < self._release_at):
            return False
        changed = any(self._answers.get(s) != answer for s, (answer, _) in self._pending.items())
        if changed and now < self._release_at:
            return False
        for source, (answer, sent_at) in self._pending.items():
            self._answers[source], self._sent_at[source] = answer, sent_at
        self._pending.clear()
        self._release_at, self._cached_view = inf, None
        return True

    @property
    def held_back_count(self) -> int:
        """Number of paths with a held-back change, not counting transient errors."""
        pending = self._pending.items()
        return sum(
            _has_answer_changed(answer, self._answers.get(source))
            for source, (answer, _) in pending
        )

    def changed_sources(self, answers: AnswersBySource) -> list[Source]:
        """Return the paths and roles, but not the trees, whose answers differ from the cache."""
        return [
            source
            for source, answer in answers.items()
            if not isinstance(answer, PathList)
            and _has_answer_changed(answer, self._answers.get(source))
        ]

    def was_read_since(self, source: Source, since: float) -> bool:
        """Return whether the answer in use was requested since then, or the source is unwatched."""
        return source not in self._followed or self._sent_at.get(source, -inf) >= since

    def is_outdated(self, source: Source, started: float) -> bool:
        """Return whether a request sent at ``started`` predates a ``forget`` of the source."""
        return started < self._not_before.get(source, started)

    def view(self, ahead: float, retry_at: float | None = None) -> VaultView:
        """Return the cached state. A source that was not read yet is ``NOT_READ_YET``.

        Args:
            ahead: Offset of the time since the epoch from this cache's clock, in seconds.
            retry_at: When Vault will be retried, in seconds since the epoch.
        """
        if self._cached_view is None or self._cached_view[0] != (ahead, retry_at):
            down = self.down
            answers = dict.fromkeys(self._followed, down) if down else self._answers
            view = VaultView(
                as_of=self._latest_sent_at + ahead,
                # A merge reuses the keys' hashes, which are slow to compute.
                paths={**self._followed, **answers},
                next_read=retry_at,
                query_times={}
                if down
                else {source: at + ahead for source, at in self._sent_at.items()},
            )
            self._cached_view = (ahead, retry_at), view
        return self._cached_view[1]

    def _store_answer(
        self, source: Source, answer: Document | Unreadable, started: float, now: float
    ) -> bool:
        if source not in self._followed or self.is_outdated(source, started):
            return False
        if started < self._sent_at.get(source, started):
            return False
        if isinstance(answer, Unreadable) and answer.everywhere:
            answer = replace(answer, everywhere=False)
        before, awaited = self._answers.get(source), source in self._awaited
        self._awaited.discard(source)
        self._latest_sent_at = max(self._latest_sent_at, started)
        if (
            before is not None
            and (awaited or before != answer)
            and not _has_newer_version_or_more_paths(answer, before)
        ):
            self._pending[source] = answer, started
            self._release_at = min(self._release_at, now + self.hold_back)
            return False
        self._pending.pop(source, None)
        self._sent_at[source] = started
        if before == answer:
            return False
        self._answers[source] = answer
        return awaited or before is not None


def _has_answer_changed(
    answer: Document | Unreadable, before: Document | Unreadable | None
) -> bool:
    if (
        before is None
        or answer is before
        or means_vault_unavailable(answer)
        or means_vault_unavailable(before)
    ):
        return False
    if isinstance(answer, KvDocument) and isinstance(before, KvDocument):
        # Ignore the custom metadata, which bridges write themselves.
        return (answer.current, answer.versions) != (before.current, before.versions)
    return answer != before


def _has_newer_version_or_more_paths(
    answer: Document | Unreadable, before: Document | Unreadable
) -> bool:
    """Return whether a path has a newer version than before, without having been recreated.

    A list is newer if it has gained paths and lost none.
    """
    if isinstance(answer, PathList) and isinstance(before, PathList):
        return set(answer.paths) > set(before.paths)
    if not (isinstance(answer, KvDocument) and isinstance(before, KvDocument)):
        return False
    return answer.path_created == before.path_created and answer.current > before.current
