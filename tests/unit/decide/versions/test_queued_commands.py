"""A new command replaces or joins one that is still pending."""

import pytest

from bridge.decide.versions.commands import cancelled_commands, merge_with_pending
from bridge.model.stored.requests import OperatorRequest, RequestCommand

ROLLBACK, RETRY, RESUME, ROTATE, RESYNC, ADOPT = (
    OperatorRequest(do=do, at="t")
    for do in (
        RequestCommand.ROLLBACK,
        RequestCommand.RETRY,
        RequestCommand.RESUME,
        RequestCommand.ROTATE,
        RequestCommand.RESYNC,
        RequestCommand.ADOPT,
    )
)


def _given(*requests: OperatorRequest) -> tuple[list[RequestCommand], list[RequestCommand]]:
    """Return the commands that are carried out, in order, and those that the last one cancels."""
    pending, dropped = None, []
    for request in requests:
        dropped, pending = (
            list(cancelled_commands(request, pending)),
            merge_with_pending(request, pending),
        )
    assert pending
    assert OperatorRequest.read(pending.write()) == pending
    done = [pending.do]
    while pending := pending.next:
        done.append(pending.do)
    return done, dropped


@pytest.mark.parametrize(
    ("requests", "done", "dropped"),
    [
        ((ROLLBACK, RESUME), [RequestCommand.RESUME], [RequestCommand.ROLLBACK]),
        ((ROLLBACK, RETRY), [RequestCommand.RETRY], [RequestCommand.ROLLBACK]),
        ((ROLLBACK, ROLLBACK), [RequestCommand.ROLLBACK], []),
        ((RETRY, ROLLBACK), [RequestCommand.ROLLBACK], [RequestCommand.RETRY]),
        ((ROTATE, ROLLBACK), [RequestCommand.ROLLBACK], [RequestCommand.ROTATE]),
        ((RESUME, RETRY), [RequestCommand.RETRY, RequestCommand.RESUME], []),
        ((ROTATE, RETRY), [RequestCommand.RETRY, RequestCommand.ROTATE], []),
        (
            (RESYNC, RESUME, RETRY, RESUME),
            [RequestCommand.RESUME, RequestCommand.RETRY, RequestCommand.RESYNC],
            [],
        ),
        ((ADOPT, RETRY), [RequestCommand.RETRY], [RequestCommand.ADOPT]),
        (
            (RESUME, RETRY, ROLLBACK),
            [RequestCommand.ROLLBACK],
            [RequestCommand.RETRY, RequestCommand.RESUME],
        ),
    ],
)
def test_the_later_command_wins_and_keeps_what_it_does_not_contradict(
    requests: tuple[OperatorRequest, ...], done: list[RequestCommand], dropped: list[RequestCommand]
) -> None:
    assert _given(*requests) == (done, dropped)


def test_a_command_that_was_refused_leaves_nothing() -> None:
    refused = OperatorRequest(do=RequestCommand.ROTATE, at="t", refused="why")
    assert (merge_with_pending(RETRY, refused), cancelled_commands(RETRY, refused)) == (RETRY, ())


def test_repeated_rotate_keeps_revoke_first() -> None:
    first = OperatorRequest(do=RequestCommand.ROTATE, at="t", to=1, at_once=True, first=True)
    for pending in (first, merge_with_pending(RETRY, first)):
        again = merge_with_pending(OperatorRequest(do=RequestCommand.ROTATE, at="u", to=1), pending)
        assert (again.at, again.at_once, again.first) == ("u", True, True)
