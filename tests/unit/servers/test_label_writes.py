"""Conditional replacement of a state label that an operator may have changed meanwhile."""

from typing import cast

import pytest

from bridge.model.versions.names import state_config_name
from bridge.servers.label_writes import (
    store_refused_writes,
    update_state_config_if_exists,
    write_state_config_labels,
)
from bridge.servers.swarm import Swarm
from tests.support.fakes import Clock, FakeSwarm


@pytest.mark.parametrize(
    ("now", "after"), [("seen", "new"), ("an operator's", "an operator's"), (None, None)]
)
def test_a_label_is_replaced_only_if_unchanged_since_it_was_read(
    now: str | None, after: str | None
) -> None:
    swarm = cast("Swarm", FakeSwarm(Clock()))
    write_state_config_labels(swarm, "default", {"wish": now} if now else {}, {})
    write_state_config_labels(swarm, "default", {"wish": "new"}, {"wish": "seen"})
    config = swarm.config(state_config_name("default"))
    assert config
    assert config["Spec"]["Labels"].get("wish") == after


def test_no_write_of_the_bridge_creates_a_state_config_that_was_removed() -> None:
    swarm = cast("Swarm", FakeSwarm(Clock()))
    assert not update_state_config_if_exists(swarm, "default", {"wish": "new"}, {})
    store_refused_writes(swarm, "default", {"db": None}, {})
    assert swarm.config(state_config_name("default")) is None
    write_state_config_labels(swarm, "default", {}, {})
    assert update_state_config_if_exists(swarm, "default", {"wish": "new"}, {})
