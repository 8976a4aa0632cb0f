"""``rollout.start_with_one``: one service at a time gets a version, until one has finished.

Say that ten services are due for `db_v2`. `api` is updated alone, so a typo reaches only `api`.
Once `api` has given up its place, ``max_in_flight`` alone limits the other nine.

Unlike a canary, the first service is not chosen, and nobody waits for its bake. A service waits
only for an update that is in flight, never for one that is merely due. So two services cannot wait
for each other, and no version is slower than with ``max_in_flight: 1``.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable

from bridge.decide.rollout.service import ServiceRollout
from bridge.model.cycle.rollout import Phase
from bridge.model.stored.secret_version import SecretVersion


class FirstServices:
    """The services that are being updated to each version, within one decision.

    Args:
        in_flight: Ids of the services that count towards ``max_in_flight``.
        unanswered: Ids of the services whose update got no answer, and may still take effect.
    """

    def __init__(
        self,
        rollouts: Iterable[ServiceRollout],
        in_flight: Collection[str],
        unanswered: Collection[str],
    ) -> None:
        self._updating: defaultdict[str, list[str]] = defaultdict(list)
        self._has_finished: dict[str, bool] = {}
        for rollout in rollouts:
            service = rollout.service
            for change in rollout.status.changes:
                if service.id in in_flight:
                    self._updating[change.version.id].append(service.name)
                elif _has_finished_update_to(change.version, rollout):
                    self._has_finished[change.version.id] = True
            if service.id in unanswered and service.id in in_flight:
                # Its spec may not show the version yet, but the record precedes the update.
                for binding in rollout.bindings.values():
                    if binding.wanted and binding.wanted.is_rolling_to(service.id):
                        self._updating[binding.wanted.id].append(service.name)

    def add_update(self, rollout: ServiceRollout) -> None:
        """Count the update that this decision sends to a service."""
        for binding in rollout.ready:
            if binding.wanted:
                self._updating[binding.wanted.id].append(rollout.service.name)

    def why_waiting(self, rollout: ServiceRollout) -> str | None:
        """Return why the service's next update waits for a first service; None if it need not."""
        for binding in rollout.ready:
            version = binding.candidate
            if version is None or self._has_any_service_finished(version):
                continue
            for name in self._updating[version.id]:
                if name != rollout.service.name:
                    return f"waiting for {name}, the first service to get {version.docker_name}"
        return None

    def _has_any_service_finished(self, version: SecretVersion) -> bool:
        if version.id not in self._has_finished:
            # A service that was skipped has kept its tasks, and may not take the file that changed.
            self._has_finished[version.id] = any(
                version.has_baked(service_id) and version.service_updated_at(service_id) is not None
                for service_id in version.about
            )
        return self._has_finished[version.id]


def _has_finished_update_to(version: SecretVersion, rollout: ServiceRollout) -> bool:
    """Return whether a service that is not in flight has finished its update, with a task up."""
    service, status = rollout.service, rollout.status
    if status.phase not in (Phase.PROGRESSING, Phase.BAKING) or service.is_job:
        return False
    if version.is_quarantined_for(service.id) or rollout.health.is_down:
        return False
    return any(task.running and version.id in task.secret_ids for task in rollout.observed.tasks)
