"""The control: the load detects refusals when a script revokes a credential in use.

``test_leases.py`` shows that the bridge's rotations cause none.
"""

import pytest

from tests.bench.dual_validity import REPLICAS, by_script
from tests.support.database import Database
from tests.support.lab import Lab
from tests.support.postgres import Postgres
from tests.support.swarm import PrivateSwarm


@pytest.mark.acceptance
def test_logins_are_refused_where_a_script_revokes_at_once(
    lab: Lab, postgres: Postgres, database: Database
) -> None:
    if not isinstance(lab.swarm, PrivateSwarm):
        pytest.skip("the tasks see this machine's files, which needs a private engine")
    figures = by_script(lab, postgres, database, 1)
    assert 0 < figures.refused < figures.logins
    (tasks,) = figures.spans
    assert len(tasks) == REPLICAS
    assert figures.users == 1
