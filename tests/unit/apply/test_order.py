"""A rotation beside the first mirroring of many secrets, in whole cycles on slow fake servers."""

from dataclasses import replace
from typing import cast

import pytest

from bridge.config import Configuration
from bridge.loop.reconcile import Reconciler
from bridge.loop.wiring import Wiring
from bridge.runtime import logs
from bridge.runtime.clock import Clock as TwoClocks
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from tests.model.harness.process import SETTINGS
from tests.support.builders import PATH, desired_of, wanted
from tests.support.fakes import Clock, FakeSwarm, FakeVault

NAMES = [f"app{number:02}" for number in range(60)]


class _Scene:
    """The service `api` has `db`, which comes last among many secrets that no service has."""

    def __init__(self) -> None:
        self.clock = Clock()
        self.vault, self.swarm = FakeVault(self.clock), FakeSwarm(self.clock)
        self.swarm.deploy("api", 1, "pause")
        self.vault.write(PATH.path, "former")
        self.start(aliases=False, names=[])
        self.rest()

    def start(self, *, aliases: bool, names: list[str] = NAMES, services=()) -> None:
        """Start a bridge that has ``db`` and these other secrets."""
        secrets = []
        for name in names:
            secret = wanted(name, *services, path=replace(PATH, path=name))
            secrets.append(replace(secret, aliases=(("", name),)) if aliases else secret)
            if name not in self.vault.documents:
                self.vault.write(name, f"value of {name}")
        desired = desired_of(secrets=[*secrets, wanted("db", "api")])
        configuration, clock = Configuration(desired, SETTINGS), TwoClocks(self.clock, self.clock)
        vault, swarm = cast("Vault", self.vault), cast("Swarm", self.swarm)
        wiring = Wiring(configuration, clock=clock, vault=vault, swarm=swarm)
        self.bridge = Reconciler(configuration, wiring, clock, logs.logger())
        self.clock.now += 60  # the former bridge's lease
        self.bridge.try_to_lead()
        self.clock.now += 60

    def rest(self) -> None:
        for _ in range(8):
            self.bridge.step(vault=True)
            self.swarm.tick()

    def slow_down(self) -> None:
        """Let the creation of each Docker secret take half a second."""

        def delay(what: str, is_after: bool) -> None:
            self.clock.now += 0.5 * (is_after and what.startswith("create"))

        self.swarm.trouble = delay

    def names(self) -> list[str]:
        return [raw["Spec"]["Name"] for raw in self.swarm.secrets()]

    def secret_of_api(self) -> str:
        (service,) = self.swarm.services()
        return str(service["Spec"]["TaskTemplate"]["ContainerSpec"]["Secrets"][0]["SecretName"])


@pytest.mark.parametrize("are_mirrored", [False, True])
def test_a_rotation_passes_the_first_versions_and_aliases_of_other_secrets(are_mirrored):
    scene = _Scene()
    if are_mirrored:
        scene.start(aliases=False)
        scene.rest()
    scene.start(aliases=True)
    scene.slow_down()
    scene.bridge.step(vault=True)
    before = len(scene.names())

    scene.vault.write(PATH.path, "newer")
    for _ in range(2):
        scene.bridge.step(vault=True)
    assert scene.secret_of_api() == "db_v2"
    first, *others = scene.names()[before:]
    assert first == "db_v2"
    assert 0 < len(others) <= 2  # they go on, in short slices

    for _ in range(4):
        scene.rest()
    assert {*NAMES, *(f"{name}_v1" for name in NAMES)} <= set(scene.names())


@pytest.mark.parametrize(("writes", "expected"), [(0, 12), (1, 4)])
def test_first_versions_are_mirrored_in_slices_only_beside_a_rotation(writes, expected):
    scene = _Scene()
    scene.swarm.deploy("web", 1, "pause")
    scene.start(aliases=False, names=NAMES[:12], services=("web",))
    for _ in range(writes):
        scene.vault.write(PATH.path, "newer")
    scene.slow_down()
    before = len(scene.names())
    scene.bridge.step(vault=True)
    assert len(scene.names()) - before == expected
