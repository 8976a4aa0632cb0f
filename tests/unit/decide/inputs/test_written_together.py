"""A service gets in one update what was written to several of its paths between two polls."""

from collections import Counter

import pytest

from bridge.decide.context import Context
from bridge.decide.inputs.written_together import related_paths_to_read
from bridge.errors import VaultUnreachable
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    Mapping,
)
from bridge.model.cycle.actions import RollService
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.model.harness.process import SETTINGS
from tests.support.builders import actions_of
from tests.support.commands import at_rest
from tests.support.fakes.store import secrets_of
from tests.support.rollout_rules import serial_rollout


class Paths(Bench):
    """Each secret has a folder of its own, so that no listing reads two at once."""

    settings = at_rest(SETTINGS)

    def __init__(self, services_by_secret, **rollout):
        super().__init__()
        self.specs, self.reads, self.hung = set(), Counter(), set()
        secrets = tuple(
            DesiredSecret(
                name=name,
                source=KvPath("", "kv", f"{name}/value"),
                content=Content(format=Format.RAW, field="password"),
                services=tuple(Mapping(service, (FileFields(name),)) for service in services),
            )
            for name, services in services_by_secret.items()
        )
        self.desired = Desired(
            instance="default", secrets=secrets, rollout=serial_rollout(bake=1.0, **rollout)
        )
        for service in sorted({s for services in services_by_secret.values() for s in services}):
            self.swarm.deploy(service, 1, "rollback")
        for name in services_by_secret:
            self.write(name, "1")
        self.cycles_come_to_rest()
        self._metadata, self.vault.metadata = self.vault.metadata, self._counted_metadata
        self.specs.clear()

    def _counted_metadata(self, path, **more):
        name = path.path.removesuffix("/value")
        self.reads[name] += 1
        if name in self.hung:
            raise VaultUnreachable("no answer", hung=True)
        return self._metadata(path, **more)

    def write(self, name, value):
        self.vault.write(f"{name}/value", value)

    def until_mirrored(self, docker_name):
        while docker_name not in self.look().secret_by_lower_name:
            self.seconds_pass(1)

    def the_bridge_has_written(self):
        for raw in self.swarm.services():
            references = secrets_of(raw["Spec"]["TaskTemplate"])
            self.specs.add(" ".join(sorted(ref["SecretName"] for ref in references)))


PAIR = {"cert": "a", "key": "a"}


@pytest.mark.parametrize("settle", [0.0, 10.0])
@pytest.mark.parametrize("offset", [0, 15])
def test_no_update_brings_half_of_a_pair(offset, settle):
    paths = Paths(PAIR, settle=settle)
    paths.seconds_pass(offset)
    paths.write("cert", "2")
    paths.write("key", "2")
    paths.seconds_pass(60)
    assert paths.specs - {"cert_v1 key_v1"} == {"cert_v2 key_v2"}


def test_settle_joins_a_write_that_follows_the_poll():
    paths = Paths(PAIR, settle=5.0)
    paths.write("cert", "2")
    paths.until_mirrored("cert_v2")
    paths.seconds_pass(3)
    paths.write("key", "2")
    paths.seconds_pass(40)
    assert paths.specs - {"cert_v1 key_v1"} == {"cert_v2 key_v2"}


@pytest.mark.parametrize(("age", "delay"), [(0, 1.5), (1, 0.5), (2, 0)])
def test_the_read_waits_for_a_second_write_only_just_after_the_first(age, delay):
    paths = Paths(PAIR)
    paths.write("cert", "2")
    paths.clock.now += age
    paths.process().trigger("kv/cert/value", paths.clock.text)
    paths.cycle()
    plan = paths.cycle()
    assert actions_of(plan, RollService)
    others = related_paths_to_read(
        plan, Context(paths.desired, paths.former, paths.memory, paths.clock())
    )
    assert others.delay == pytest.approx(delay)


@pytest.mark.parametrize("fault", ["hung", "missing"])
def test_an_unreadable_path_holds_up_no_other(fault):
    paths = Paths(PAIR)
    paths.write("cert", "2")
    if fault == "hung":
        paths.hung.add("key")
    else:
        paths.vault.delete_metadata("key/value")
    paths.until_mirrored("cert_v2")
    paths.seconds_pass(3)
    assert "cert_v2 key_v1" in paths.specs


def test_an_update_does_not_wait_for_a_path_that_is_known_to_hang():
    paths = Paths(PAIR)
    paths.hung.add("key")
    paths.seconds_pass(60)
    paths.write("cert", "2")
    paths.process().trigger("kv/cert/value", paths.clock.text)
    paths.cycle()
    paths.reads.clear()
    assert actions_of(paths.cycle(), RollService)
    assert not paths.reads["key"]


def test_a_shared_path_is_not_read_for_each_service():
    services = "abcdefgh"
    paths = Paths({"changed": services, "shared": services})
    paths.write("changed", "2")
    paths.until_mirrored("changed_v2")
    paths.reads.clear()
    began = paths.clock()
    paths.cycles_come_to_rest()
    polls = (paths.clock() - began) // 30 + 1
    assert 0 < paths.reads["shared"] <= polls + 2 < len(services)
