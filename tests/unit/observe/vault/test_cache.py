"""The cache of Vault's answers, and the changes it holds back until other paths are read."""

from dataclasses import replace

import pytest

from bridge.model.reasons import Reason
from bridge.model.vault.view import NOT_READ_YET
from bridge.model.versions.documents import Document, KvDocument, PathList, Unreadable
from bridge.observe.vault.cache import MAX_TIMEOUTS_IN_A_ROW, VaultAnswers
from bridge.sources.kv.source import KvPath, KvPrefix
from tests.support.builders import created

HOLD_BACK = 10.0
PATHS = [KvPath("", "kv", f"p{n}") for n in range(6)]
ONE = KvDocument(created(0), 1, {})
TWO = replace(ONE, current=2)
GONE = Unreadable(Reason.PATH_MISSING, "nothing there")
AWAY = Unreadable(Reason.VAULT_UNREACHABLE, "no answer", everywhere=True)


class _Scene:
    def __init__(self) -> None:
        self.answers = VaultAnswers(PATHS, HOLD_BACK)
        self.now = 100.0
        for number in range(len(PATHS)):
            self.note(number, ONE)

    def note(self, number: int, answer: Document | Unreadable, *, up: bool = True) -> bool:
        self.now += 1
        return self.answers.store({PATHS[number]: answer}, self.now - 0.5, self.now, up=up)

    def known(self, number: int) -> Document | Unreadable:
        return self.answers.view(0.0).paths[PATHS[number]]


@pytest.fixture
def scene() -> _Scene:
    return _Scene()


def test_a_newer_version_is_known_at_once(scene: _Scene) -> None:
    assert scene.note(0, TWO)
    assert scene.known(0) == TWO
    assert not scene.note(0, TWO)


@pytest.mark.parametrize("other", [GONE, replace(ONE, current=0), replace(TWO, path_created="x")])
def test_a_change_that_may_be_one_of_many_waits_for_the_others(
    scene: _Scene, other: Document | Unreadable
) -> None:
    assert not scene.note(0, other)
    first = scene.now
    assert not scene.note(1, other)
    assert (scene.known(0), scene.known(1)) == (ONE, ONE)
    assert scene.answers.release_at == first + HOLD_BACK
    assert not scene.answers.release(first + HOLD_BACK - 0.1)
    assert scene.answers.release(first + HOLD_BACK)
    assert (scene.known(0), scene.known(1)) == (other, other)
    assert scene.answers.view(0.0).queried_at(PATHS[1]) == scene.now - 0.5
    assert scene.answers.release_at == float("inf")


def test_change_that_reverts_while_held_back_is_never_published(scene: _Scene) -> None:
    scene.note(0, GONE)
    assert not scene.note(0, ONE)
    assert not scene.answers.release(scene.now + HOLD_BACK)
    assert scene.known(0) == ONE


def test_awaited_answers_are_known_together_and_at_once(scene: _Scene) -> None:
    scene.answers.expect(PATHS[:3])
    before = scene.answers.view(0.0)
    assert not scene.note(0, ONE)
    assert not scene.note(1, ONE)
    assert scene.answers.view(0.0).queried_at(PATHS[0]) == before.queried_at(PATHS[0])
    assert scene.note(2, ONE)
    assert scene.answers.view(0.0).queried_at(PATHS[0]) > before.queried_at(PATHS[0])


def test_an_awaited_answer_that_differs_waits_for_the_others_too(scene: _Scene) -> None:
    scene.answers.expect(PATHS[:1])
    assert not scene.note(0, GONE)
    assert scene.answers.release(scene.answers.release_at)


def test_first_answer_is_published_at_once() -> None:
    answers = VaultAnswers(PATHS, HOLD_BACK)
    assert not answers.has_all_answers
    assert not answers.store({PATHS[0]: GONE}, 1.0, 2.0, up=True)  # the watcher announces these
    view = answers.view(0.0)
    assert [view.paths[path] for path in PATHS[:2]] == [GONE, NOT_READ_YET]


def test_answer_to_a_request_sent_before_forget_is_ignored(scene: _Scene) -> None:
    scene.answers.forget(PATHS[:1], scene.now + 5)
    assert not scene.note(0, TWO)
    assert scene.known(0) == NOT_READ_YET
    assert scene.answers.is_outdated(PATHS[0], scene.now)
    scene.now += 10
    scene.note(0, TWO)
    assert scene.known(0) == TWO


def test_older_answer_does_not_replace_a_newer_one(scene: _Scene) -> None:
    scene.note(0, TWO)
    scene.answers.store({PATHS[0]: ONE}, scene.now - 50, scene.now, up=True)
    assert scene.answers.release_at == float("inf")
    assert scene.known(0) == TWO


def test_outage_and_recovery_are_published_at_once(scene: _Scene) -> None:
    scene.note(0, GONE)
    assert scene.note(1, AWAY, up=False)
    assert {scene.known(number) for number in range(6)} == {AWAY}
    assert not scene.note(2, AWAY, up=False)
    assert scene.note(3, TWO)
    assert [scene.known(number) for number in (0, 1, 3)] == [ONE, ONE, TWO]


def test_paths_that_hang_hold_up_others_only_once_they_are_many(scene: _Scene) -> None:
    hung = replace(AWAY, hung=True)
    for number in range(MAX_TIMEOUTS_IN_A_ROW):
        scene.note(number, hung)
        assert scene.answers.down is None
    scene.note(MAX_TIMEOUTS_IN_A_ROW, hung)
    assert scene.answers.down is not None
    assert scene.answers.down.everywhere


def test_vault_is_down_if_no_path_is_readable_although_it_reports_healthy(scene: _Scene) -> None:
    for number in range(len(PATHS)):
        assert scene.answers.down is None
        scene.note(number, AWAY)
    assert scene.answers.down is not None


def test_a_request_is_tried_again_at_once_only_after_few_failures(scene: _Scene) -> None:
    scene.note(0, AWAY)
    assert scene.answers.may_retry_at_once
    scene.note(1, AWAY)
    assert not scene.answers.may_retry_at_once
    scene.note(2, ONE)
    assert scene.answers.may_retry_at_once


def test_a_longer_list_is_known_at_once_and_a_shorter_one_later() -> None:
    """A path that is gone from a list may be one of many, as after a snapshot was restored."""
    apps = KvPrefix("", "kv", "apps")
    answers = VaultAnswers([apps], HOLD_BACK)

    def note(now: float, *paths: str) -> PathList:
        answers.store({apps: PathList(paths, requests=3)}, now - 0.5, now, up=True)
        answer = answers.view(0.0).paths[apps]
        assert isinstance(answer, PathList)
        return answer

    assert note(1.0, "a").paths == ("a",)
    assert note(2.0, "a", "b").paths == ("a", "b")
    assert note(3.0, "b").paths == ("a", "b")
    answers.release(3.0 + HOLD_BACK)
    assert answers.view(0.0).paths[apps] == PathList(("b",), requests=3)
    assert answers.extra_list_requests == 2


def test_answers_are_kept_for_sources_that_are_still_watched(scene: _Scene) -> None:
    new = KvPath("", "kv", "new")
    scene.answers.set_sources([PATHS[1], new])
    assert not scene.answers.has_all_answers
    assert scene.answers.view(0.0).paths == {PATHS[1]: ONE, new: NOT_READ_YET}
    assert not scene.note(0, TWO)
    assert scene.answers.view(0.0).paths.keys() == {PATHS[1], new}
    scene.answers.store({new: ONE}, scene.now, scene.now, up=True)
    assert scene.answers.has_all_answers
