"""The quota of the trees holds, although the guard does not count for each new secret."""

import pytest

from bridge.model.swarm.engine_rights import guard_rule_in
from tests.support.guarded_swarm import GuardedSwarm

pytestmark = pytest.mark.delivery


def test_secrets_that_were_created_past_the_guard_count_at_once(lab):
    swarm = GuardedSwarm(lab)  # its tree may have four
    assert swarm.create("tree_a_v1", swarm.labels("tree_a"))[0] == 200
    for name in ("tree_b", "tree_c", "tree_d"):
        lab.swarm.create_secret(lab.name(f"{name}_v1"), b"content", swarm.labels(name))
    for _ in range(2):
        status, answer = swarm.create("tree_e_v1", swarm.labels("tree_e"))
        assert (status, guard_rule_in(str(answer))) == (403, "quota")
        assert not lab.versions("tree_e")
