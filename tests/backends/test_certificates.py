"""Certificates rotate in nginx while a client verifies chain, name and CRL in each handshake."""

import itertools

import pytest

from tests.backends.kinds import NAMES, certificates
from tests.backends.nginx import accepts, start_nginx
from tests.backends.scene import Scene
from tests.support.authority import Authority
from tests.support.holders import Task

pytestmark = pytest.mark.backends

ROTATIONS = 10


@pytest.fixture
def authority(lab) -> Authority:
    return Authority(lab)


@pytest.fixture
def scene(lab, require, authority, stage) -> Scene:
    require("nginx")
    holders = start_nginx(lab, 2)
    names = itertools.cycle(NAMES)

    def handshake(task: Task) -> bool | None:
        return accepts(lab, holders, task, authority.client(), next(names))

    return stage(certificates(authority), holders, pause=0.05, log_in=handshake)


def test_ten_rotations_fail_no_handshake(scene: Scene, record_property) -> None:
    scene.lab.start().wait_for("leads")
    for _ in range(ROTATIONS):
        former = scene.holders.held()
        scene.load.wait_for(former, 20)
        scene.lab.cli("rotate", scene.name, "--wait=ended")
        scene.must_have_left(former)
    assert len({files["cert"] for files in scene.load.accepted}) == ROTATIONS + 1
    record_property("handshakes", len(scene.load.accepted))


def test_the_client_notices_a_certificate_that_is_revoked_too_early(
    scene: Scene, authority: Authority
) -> None:
    held = scene.holders.held()
    scene.load.wait_for(held)
    scene.lab.vault.put(f"{authority.mount}/revoke", certificate=held["cert"])
    scene.load.must_be_refused()
