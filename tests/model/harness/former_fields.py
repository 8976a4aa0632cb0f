"""A swarm whose versions have a file for each field, as `files: all` left it up to 0.11.0.

A list of `files` is still stored in that way, so it makes the swarm.
"""

from dataclasses import replace

from bridge.model.versions.labels import FILE, SHAPE
from bridge.servers.label_writes import write_labels
from tests.model.harness.field_shop import ALL, FIRST, FieldShop, listing


def former_shop():
    return FieldShop((listing(*sorted(FIRST)),))


def upgrade(shop):
    for version in shop.look().versions:
        write_labels(shop.swarm, version.id, {SHAPE: ALL.content.shape})
    shop.desired = replace(shop.desired, secrets=(ALL,))


def states(shop):
    return {condition.name: condition.state for condition in shop.plan.conditions}


def assert_converted(shop):
    assert not any(FILE in secret.labels for secret in shop.look().secrets)
    assert set(states(shop)) == {f"shop_{field}" for field in FIRST}


def freed(result):
    return {name for value in result["freed"] for name in value["fields"]}
