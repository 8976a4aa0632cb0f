"""A burst of requests does not hide those that have had no effect."""

from dataclasses import replace

from bridge.model.stored.vault_requests import OLD_ANSWER_SECONDS, RequestAnswer, RequestLog
from bridge.model.text.times import timestamp
from bridge.report.status.requests import request_lines
from bridge.report.vault_status.requests import RequestsStatus, requests_status
from tests.support.builders import NOW, world_of

LOST = RequestAnswer(version=2, created="", result="skipped", message="dropped", at=timestamp(NOW))


def _status(*results: str, at: float = NOW) -> RequestsStatus:
    """Return the status after two lost requests and further ones with these results."""
    log = RequestLog(path="p", after=timestamp(NOW - 1)).with_answer(LOST, "")
    for number, result in enumerate(results, 3):
        answer = replace(LOST, version=number, created=timestamp(at), result=result, message="m")
        log = RequestLog.read(log.with_answer(replace(answer, at=timestamp(at)), "").write())
    swarm = replace(world_of({}).swarm, vault_requests=log)
    status = requests_status(swarm, configured=True)
    assert status
    return status


def test_lost_and_refused_requests_stay_visible_behind_later_answers() -> None:
    status = _status("refused", *["done"] * 10)
    assert [answer.version for answer in status.answers] == list(range(13, 1, -1))
    assert "Request 2 is skipped" in status.summary
    for name in ("", "db"):
        text = "\n".join(request_lines(status, name, NOW))
        assert "Request 2 is skipped" in text
        assert "Request 3 is refused" in text


def test_a_flood_of_refusals_neither_grows_the_label_nor_hides_lost_requests() -> None:
    status = _status(*["refused"] * 50)
    assert (len(status.answers), status.answers[-1]) == (15, LOST)


def test_lost_requests_are_forgotten_after_a_day() -> None:
    assert "skipped" not in _status("done", at=NOW + OLD_ANSWER_SECONDS).summary
    assert LOST not in _status(*["done"] * 10, at=NOW + OLD_ANSWER_SECONDS).answers
