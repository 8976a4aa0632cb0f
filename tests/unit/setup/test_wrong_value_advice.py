"""Surviving a wrong value takes two replicas and a delay."""

import re

import pytest

from bridge.check.service_settings import advice_to_survive_wrong_value

DELAYED = {"Parallelism": 1, "Delay": 10 * 10**9}
DATABASE = {"Config": {"Volumes": {"/data": {}}}}


@pytest.mark.parametrize(
    ("tasks", "update", "image", "keys"),
    [
        (2, DELAYED, None, []),
        (2, {}, None, ["update_config: {delay: 10s}"]),
        (2, {"Parallelism": 0}, None, ["update_config: {parallelism: 1, delay: 10s}"]),
        (1, DELAYED, None, ["replicas: 2"]),
        (1, {}, DATABASE, []),  # a second task could damage its data
        (0, {}, None, []),
    ],
)
def test_the_advice_names_only_what_is_missing(tasks, update, image, keys):
    spec = {"Mode": {"Replicated": {}}, "TaskTemplate": {}, "UpdateConfig": update}
    text = advice_to_survive_wrong_value(spec, image, tasks, has_room=True)
    assert re.findall("`(.+?)`", text or "") == keys
