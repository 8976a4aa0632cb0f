"""Waves: a candidate reaches a wave once all services of the earlier waves have baked on it.

Say that `canary` is in the first wave and `api` in the second. `api` gets `db_v2` only after
`canary` has baked on `db_v2`.

No wave waits for a job, a missing service, or a service without the secret. The bridge's own
service comes last, whatever wave names it. Each secret has its own waves, and the replacement of an
expiring credential ignores them. A service that cannot be scheduled, or that a restart may harm,
delays later waves only until another service has baked on the version.

Even without waves, a job gets a candidate after the servers. A job's update starts no task that
would try the version, so a bad value would make the job's next run fail.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from bridge.decide.context import Context
from bridge.decide.rollout.binding.bindings import Binding, waves_for
from bridge.decide.rollout.exemptions import Gate, is_exempt_from
from bridge.decide.rollout.outlook import is_advancing, obstacle_of
from bridge.decide.rollout.service import ServiceRollout, expiry_notice, group_by_secret
from bridge.decide.rollout.situations.harmful_restart import is_restart_held
from bridge.decide.rollout.situations.placement import has_no_node_to_try_version_on
from bridge.decide.rollout.units import follows_waves_of_other_half
from bridge.decide.services.observed import is_bridge_service
from bridge.decide.services.trials import (
    can_be_proved_only_via_alias,
    do_deploys_keep_tasks_from_starting,
)
from bridge.model.configuration.desired import Waves, wave_index_of
from bridge.model.cycle.actions import service_id_in_backoff_key
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion


class _PendingWave(NamedTuple):
    """The first wave in which some service has yet to bake on a version.

    Attributes:
        waits: Whether the wave can be expected to finish without an operator's help.
        why: The message that tells the services of later waves why they are held.
    """

    wave: int
    waits: bool
    why: str


def hold_later_waves(rollouts: Sequence[ServiceRollout], context: Context) -> list[ServiceRollout]:
    """Hold each service's changes until the earlier waves have baked on the new version."""
    users = group_by_secret(rollouts)
    trying: dict[str, str | None] = {}
    rollouts = [r.holding(_hold_job_until_servers_have_baked(r, users, trying)) for r in rollouts]
    backoffs = context.memory.backoffs
    refused = {
        service_id_in_backoff_key(key) for key, backoff in backoffs.items() if not backoff.passes
    }
    due = {v.id: (v, waves) for r in rollouts for _, v, waves in _changes_subject_to_waves(r)}
    pending_waves = {
        version.id: _first_pending_wave(version, waves, users[version.secret], refused)
        for version, waves in due.values()
    }
    return [r.holding(_hold_until_earlier_waves_have_baked(r, pending_waves)) for r in rollouts]


def _hold_job_until_servers_have_baked(
    job: ServiceRollout,
    users: Mapping[str, Sequence[ServiceRollout]],
    trying: dict[str, str | None],
) -> Iterator[Hold]:
    """Hold a job's candidates. ``trying`` caches each version's server, by the version's id."""
    if not job.service.is_job:
        return
    for binding in job.ready:
        version = binding.candidate
        if version is None or version == binding.current or is_exempt_from(Gate.WAVE, binding):
            continue
        if version.id not in trying:
            trying[version.id] = _name_of_server_trying_version(version, users[version.secret])
        if server := trying[version.id]:
            why = f"{version.docker_name} must first work on {server}"
            yield binding.make_hold(Reason.WAITING_FOR_WAVE, why, waits=True)


def _name_of_server_trying_version(
    version: SecretVersion, users: Sequence[ServiceRollout]
) -> str | None:
    """Return the name of a server or worker that is trying the version, or is about to."""
    servers = (rollout for rollout in users if rollout.service.desired_tasks)
    pending = (r for r in servers if not _is_service_done_trying_version(r, version))
    return next((r.service.name for r in pending if _is_rollout_advancing(r, version.secret)), None)


def _changes_subject_to_waves(
    rollout: ServiceRollout,
) -> Iterator[tuple[Binding, SecretVersion, Waves]]:
    """Yield the ready changes to which waves apply, each with its version and its waves."""
    for binding in rollout.ready:
        version = binding.candidate
        if (
            version
            and version != binding.current
            and not version.finished_rollout_to(rollout.service.id)
        ):
            waves = waves_for(binding.target.secret, rollout.context.desired)
            approval = rollout.context.swarm.approvals.get(binding.name)
            skipped = approval and approval.all_waves and approval.covers(version.identity)
            if waves and not skipped:
                yield binding, version, waves


def _hold_until_earlier_waves_have_baked(
    rollout: ServiceRollout, pending_waves: Mapping[str, _PendingWave | None]
) -> Iterator[Hold]:
    for binding, version, waves in _changes_subject_to_waves(rollout):
        pending_wave = pending_waves[version.id]
        if pending_wave is None:
            continue  # every wave has passed
        comes_last = is_bridge_service(rollout.service, rollout.context)
        if not comes_last and wave_index_of(rollout.service.name, waves) <= pending_wave.wave:
            continue  # it is this service's turn
        if follows_waves_of_other_half(rollout, binding):
            continue
        if not is_exempt_from(Gate.WAVE, binding):
            yield binding.make_hold(
                Reason.WAITING_FOR_WAVE, pending_wave.why, waits=pending_wave.waits
            )
        elif binding.is_expiring:
            yield expiry_notice(binding, pending_wave.why)


def _first_pending_wave(
    version: SecretVersion, waves: Waves, users: Sequence[ServiceRollout], refused: set[str]
) -> _PendingWave | None:
    """Return the first wave in which a service has yet to bake on the version; else None.

    Args:
        refused: Ids of the services whose update request has failed with a lasting error. Their
            wave cannot finish until somebody acts.
    """
    name = version.secret
    by_wave: dict[int, list[ServiceRollout]] = {}
    has_had_a_canary = version.baked_anywhere
    for rollout in users:
        if has_had_a_canary and (
            has_no_node_to_try_version_on(rollout, version)
            or is_restart_held(rollout, rollout.bindings[name])
        ):
            continue
        if not _is_service_done_trying_version(rollout, version):
            by_wave.setdefault(wave_index_of(rollout.service.name, waves), []).append(rollout)
    if not by_wave:
        return None
    first = min(by_wave)
    pending = by_wave[first]
    stuck = [r for r in pending if r.service.id in refused or not _is_rollout_advancing(r, name)]

    example = (stuck or pending)[0]
    why = f"{version.docker_name} must first work on {example.service.name}"
    if len(pending) > 1:
        why += f" and {len(pending) - 1} more"
    if stuck and (obstacle := obstacle_of(example, name)):
        why += f" ({obstacle.reason}: {obstacle.message})"
    return _PendingWave(first, waits=not stuck, why=why)


def _is_service_done_trying_version(rollout: ServiceRollout, version: SecretVersion) -> bool:
    """Return whether later waves and jobs can stop waiting for this service to try the version."""
    service = rollout.service
    if service.is_job or is_bridge_service(service, rollout.context):
        return True
    if can_be_proved_only_via_alias(service, version, rollout.context):
        # The proof can come only after the switch of the alias, which waits for all. But a canary
        # on which no task has come up vouches for nothing.
        return not do_deploys_keep_tasks_from_starting(service, version, rollout.context)
    if (
        service.is_inconsistent
        or version.is_rolling_to(service.id)
        or version.is_quarantined_for(service.id)
    ):
        return False
    if version.id in service.secret_ids:
        return rollout.baked or (
            version.finished_rollout_to(service.id) and not rollout.lacks_tasks_while_not_updating
        )
    return version.finished_rollout_to(service.id)


def _is_rollout_advancing(rollout: ServiceRollout, name: str) -> bool:
    return name in rollout.ready_names or is_advancing(rollout, name)
