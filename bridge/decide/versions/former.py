"""Which version does a rollback go to, also where the operator names none?"""

from __future__ import annotations

from collections.abc import Sequence

from bridge.decide.versions.lifted import lifted
from bridge.model.stored.requests import OperatorRequest
from bridge.model.stored.secret_version import SecretVersion


def former_of(
    own: Sequence[SecretVersion], pending: OperatorRequest | None = None
) -> SecretVersion | None:
    """Return the version before the one in use; None where there is none that may work.

    1. What is set aside for all services is neither in use nor a way back, unless a pending command
       is about to let services have it again.
    2. Nor is one a way back that a service failed on, even if it is set aside for that service
       alone, or was retried since and has not proved good.
    3. Best is one that no service has left: an operator may have rolled one back by hand.

    Args:
        own: The mirrored versions of a secret, the newest first.
        pending: The command that no bridge has carried out yet.
    """
    usable = [mirror for mirror in own if not mirror.withdrawn or _lifts(pending, mirror)]  # 1
    sound = [mirror for mirror in usable[1:] if not mirror.has_failed]  # 2
    return next(
        (mirror for mirror in sound if not mirror.quarantined), next(iter(sound), None)
    )  # 3


def instead_of_former(name: str, own: Sequence[SecretVersion]) -> str:
    """Return what helps where there is no version to go back to."""
    another = "write a corrected value to Vault"
    if any(mirror.identity.source.leased for mirror in own):
        another = f"`vault-bridge rotate {name}` makes a new credential"
    failed = next((mirror.identity.version for mirror in own[1:] if mirror.has_failed), None)
    if failed is not None:
        another += f"; `--to {failed}` goes back to a version that a service has failed on"
    return another


def _lifts(pending: OperatorRequest | None, mirror: SecretVersion) -> bool:
    wishes = (pending, *pending.then) if pending else ()
    return any("" in lifted(mirror, wish.do) for wish in wishes)


def chosen(own: Sequence[SecretVersion], wish: OperatorRequest) -> SecretVersion | None:
    """Return the Docker secret that a wish goes back to; None where there is none (any more).

    Of a version that was recreated it is the latest copy that is not set aside.
    """
    found = [mirror for mirror in own if mirror.identity.version == wish.to]
    if wish.secret:
        found = [mirror for mirror in found if mirror.docker_name == wish.secret]
    return min(found, key=lambda mirror: mirror.quarantined, default=None)
