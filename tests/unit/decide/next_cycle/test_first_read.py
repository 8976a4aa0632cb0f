"""How long ``sync`` waits for unread paths before it decides."""

from dataclasses import replace

import pytest

from bridge.decide.next_cycle.cadence import (
    LAST_ANSWER_TIMEOUT,
    seconds_to_wait_for_unread_paths,
)
from bridge.model.stored.leased import Leased
from bridge.model.vault.view import NOT_READ_YET
from tests.bench.large import Size, swarm_of

DESIRED, READ, _ = swarm_of(Size(6, 2, 1))
UNREAD = replace(
    READ, vault=replace(READ.vault, paths=dict.fromkeys(READ.vault.paths, NOT_READ_YET))
)


def test_the_pause_is_as_long_as_the_rate_limit_needs() -> None:
    assert seconds_to_wait_for_unread_paths(DESIRED, UNREAD, max_rps=2) == 3 + LAST_ANSWER_TIMEOUT
    assert seconds_to_wait_for_unread_paths(DESIRED, READ, max_rps=2) == 0


@pytest.mark.parametrize(
    "work",
    [
        {"operator_requests": {"db": sentinel("request")}},
        {"reads": {"id": sentinel("read")}},
        {"secrets": ()},
    ],
    ids=["a request", "a command's read", "nothing is mirrored"],
)
def test_known_work_does_not_wait(work) -> None:
    world = replace(UNREAD, swarm=replace(UNREAD.swarm, **work))
    assert seconds_to_wait_for_unread_paths(DESIRED, world, max_rps=2) == 0


def test_a_lease_does_not_wait() -> None:
    first, *others = UNREAD.swarm.versions
    versions = (replace(first, leased=Leased(role="r", lease="l", accessor="a")), *others)
    swarm = replace(UNREAD.swarm).with_secrets(UNREAD.swarm.secret_by_id, versions)
    assert seconds_to_wait_for_unread_paths(DESIRED, replace(UNREAD, swarm=swarm), max_rps=2) == 0
