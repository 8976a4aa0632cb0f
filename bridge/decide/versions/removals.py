"""Report that somebody has removed the Docker secret of a current version or rollback target.

Docker calls every secret that no spec names unused, so a clean-up of the swarm may remove it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason


def removal_notices(targets: Iterable[SecretTarget]) -> dict[str, Hold]:
    """Return a notice for each secret whose current version or rollback target somebody removed.

    The result is keyed by secret name.
    """
    notices = {}
    for target in targets:
        name = target.secret.name
        if message := "; ".join(_removal_messages(target)):
            notices[name] = Hold(secret=name, reason=Reason.UP_TO_DATE, message=message)
    return notices


def _removal_messages(target: SecretTarget) -> Iterator[str]:
    if not any(version.removed for version in target.versions):
        return
    current = target.newest_usable
    if current is None:
        return
    if current.removed and current.available_files:
        holders = ", ".join(file.name for file in current.available_files.values())
        yield f"{current.docker_name} was removed, and its value is left only in {holders}"
    older = (version for version in target.versions if version.order < current.order)
    former = next((v for v in older if not v.has_failed and v.id not in target.retired_ids), None)
    if former and former.is_gone:
        yield f"the rollback target {former.docker_name} was removed"
