"""``check`` warns of a bake that ends before a health check could have failed."""

import pytest

from bridge.check.service_settings import check_bake
from bridge.model.swarm.health_check import seconds_until_any_health_check_fails
from tests.support.builders import service_of
from tests.support.rollout_rules import serial_rollout

DEFAULTS = {"Test": ["CMD", "probe"]}
QUICK = {"Interval": 2 * 10**9, "Timeout": 10**9, "Retries": 2}
SLOW = {"Retries": 10}


@pytest.mark.parametrize(
    ("in_spec", "in_image", "rollout", "remedy"),
    [
        (None, None, serial_rollout(), None),
        (DEFAULTS, None, serial_rollout(), None),
        (DEFAULTS, None, serial_rollout(bake=29.0), "`rollout.bake` or remove it"),
        (DEFAULTS, None, serial_rollout(timeout=60.0), None),
        (DEFAULTS | QUICK, None, serial_rollout(bake=29.0), None),
        (None, DEFAULTS, serial_rollout(), None),
        (None, DEFAULTS, serial_rollout(bake=29.0), "`rollout.bake` or remove it"),
        (None, DEFAULTS | SLOW, serial_rollout(), "in its `healthcheck`"),
        (None, DEFAULTS | SLOW, serial_rollout(bake=29.0), "`rollout.bake`"),
        ({"Retries": 3}, DEFAULTS, serial_rollout(), None),
        ({"Test": ["NONE"]}, DEFAULTS, serial_rollout(), None),
    ],
)
def test_a_short_bake_gets_the_remedy_that_lengthens_it(in_spec, in_image, rollout, remedy):
    container = {"Healthcheck": in_spec}
    service = service_of(
        "api", may_be_unhealthy_after=seconds_until_any_health_check_fails(container)
    )
    raw = {"Spec": {"TaskTemplate": {"ContainerSpec": container}}}
    findings = list(check_bake(service, raw, {"Config": {"Healthcheck": in_image}}, rollout))
    assert [finding.message.endswith(remedy) for finding in findings] == [True] * bool(remedy)
