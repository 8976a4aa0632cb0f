"""The engine's handling of a service's references to secrets."""

import pytest

from bridge.errors import SwarmRefused
from tests.contract.sides import SwarmSide
from tests.support.fakes import Json


def reference(side: SwarmSide, secret: str, target: str, mode: int = 0o444) -> Json:
    """Return a reference under another target and with another mode."""
    base = side.reference(secret)
    return {**base, "File": {**base["File"], "Name": target, "Mode": mode}}


def give(side: SwarmSide, service: str, *references: Json) -> None:
    """Write the references of a service."""
    side.edit(
        service,
        lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=list(references)),
    )


@pytest.fixture
def service(side: SwarmSide) -> str:
    """Return a service without tasks; the secrets ``one`` and ``two`` exist."""
    side.secret("one")
    side.secret("two")
    return side.deploy("api", "one", 0)


@pytest.mark.parametrize("second", ["one", "two"])
def test_duplicate_target_is_refused(side: SwarmSide, service: str, second: str) -> None:
    """This holds even if both references name the same secret."""
    before = side.spec(service)
    with pytest.raises(SwarmRefused, match="conflicting target: 'x'"):
        give(side, service, reference(side, "one", "x"), reference(side, second, "x"))
    assert side.spec(service) == before


@pytest.mark.parametrize("second", ["/run/secrets/x", "./x", "x/y"])
def test_targets_that_collide_only_in_the_container_are_accepted(
    side: SwarmSide, service: str, second: str
) -> None:
    """One file hides the other, or the tasks fail: the spec's writer must prevent that."""
    give(side, service, reference(side, "one", "x"), reference(side, "two", second))
    assert side.spec(service) == ("one", "two")


def test_one_secret_can_have_several_targets(side: SwarmSide, service: str) -> None:
    """Each has its own file settings, and the spec keeps them in order and as written."""
    written = [
        reference(side, "two", "certs/tls.key", 0o400),
        reference(side, "one", "x"),
        reference(side, "two", "/etc/x", 0o440),
    ]
    give(side, service, *written)
    spec = side.client.service(service)["Spec"]
    assert spec["TaskTemplate"]["ContainerSpec"]["Secrets"] == written
