"""Swarm keeps `max_attempts` + 1 tasks of a slot, whatever its history limit."""

import pytest


@pytest.mark.parametrize(("attempts", "warns"), [(1, True), (2, False)])
def test_check_warns_of_the_short_history_that_max_attempts_causes(lab, attempts, warns):
    lab.rotate("db")
    lab.secret("db", {"api": {}})
    lab.service("api", replicas=0, runs=False)
    policy = {"Condition": "any", "MaxAttempts": attempts}
    lab.swarm.update_service(
        lab.name("api"), lambda spec: spec["TaskTemplate"].update(RestartPolicy=policy)
    )
    assert ("task history" in lab.cli("check")) == warns
