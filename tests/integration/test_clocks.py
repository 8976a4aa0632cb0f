"""Short leases stay valid while the wall clock of the whole process is stepped."""

from collections.abc import Callable

import pytest

from tests.support.lab import Lab
from tests.support.leases import LeasedDatabase
from tests.support.processes import eventually
from tests.support.wall_clock import WallClock

Make = Callable[..., LeasedDatabase]


@pytest.mark.parametrize(
    ("settings", "renewals"),
    [
        pytest.param(("-2h",), 2, id="sample"),
        pytest.param(
            ("-2h", "+2h", "+0"),
            5,
            marks=pytest.mark.acceptance,
            id="all",
        ),
    ],
)
def test_step_of_the_wall_clock_lets_no_lease_expire(
    lab: Lab, leased_database: Make, settings: tuple[str, ...], renewals: int
) -> None:
    """Each lease lasts 20 s and is renewed after about six, so five renewals outlast it.

    The bridge issues the lease itself: an earlier one could expire while a busy machine starts it.
    """
    leased = leased_database(services=(), default_ttl="20s", poll={"interval": "5s"})
    clock = WallClock(lab.folder)
    bridge = lab.start(within=clock.command)
    bridge.wait_for("lease_renewed", docker_secret=lab.name("db_v1"))
    lease, users = leased.lease(1), leased.users()
    for number, ahead in enumerate(settings, 1):
        clock.set(ahead)
        eventually(lambda number=number: len(bridge.lines(SET)) == number)  # type: ignore[misc]
        before = len(bridge.lines("lease_renewed"))
        eventually(
            lambda before=before: len(bridge.lines("lease_renewed")) >= before + renewals,  # type: ignore[misc]
            120.0,
        )
    assert leased.users() == users != set()
    leased.ask()
    bridge.wait_for("minted", docker_secret=lab.name("db_v2"))  # polling continues too
    assert leased.lease(1) == lease
    assert bridge.stop() == 0


SET = "clock_set"
