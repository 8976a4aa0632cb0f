"""Units: the versions that may work only together, and so move as one in a service.

Say that one write changes `db_user` and `db_password`. `api` gets both in one update, or neither.
If it fails, both are set aside and rolled back. If a third version may be the cause, both have
their try together. Versions are a unit if any of these ties them, directly or through others:

- One write to Vault has changed them.
- They are a certificate and its key.
- An operator has named them in one `retry`.
- They are fields that one precheck reads: it has tried only their newest values together.
"""

from collections.abc import Hashable, Iterable, Iterator, Mapping
from itertools import takewhile

from bridge.decide.context import Context
from bridge.decide.rollout.binding.bindings import Binding, waves_for
from bridge.decide.rollout.exemptions import Gate, is_exempt_from
from bridge.decide.rollout.service import Assessment, ServiceRollout
from bridge.decide.versions.pairs import (
    Files,
    files_of_service,
    holds_to_keep_pairs,
    secrets_paired_with,
    split_pairs,
    steps_to_release,
)
from bridge.decide.versions.writes import unmirrored_writes, writes_between
from bridge.model.configuration.desired import wave_index_of
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.marks import FAILURE_CAUSES, QuarantineCause
from bridge.model.stored.requests import RequestCommand
from bridge.model.stored.secret_version import SecretVersion

_Ties = Mapping[str, set[Hashable]]
"""For each secret's name, the writes, pairs and requests that tie its change to others."""


def unit_of(
    rollout: Assessment, version: SecretVersion, among: Iterable[SecretVersion]
) -> set[str]:
    """Return the names of the secrets whose versions are a unit with ``version``, and its own."""
    ties = {each.secret: _ties_of(rollout, each) for each in (*among, version)}
    return _tied_to({version.secret}, ties)


def _ties_of(rollout: Assessment, version: SecretVersion) -> set[Hashable]:
    """Return the ties of a version that the service has, or is to get."""
    binding, service = rollout.bindings[version.secret], rollout.service
    ties: set[Hashable] = set()
    request = version.pending_request_for(service.id)
    if request and request.together:
        ties.add(request.together)
    if former := binding.version_before(version):
        ties.update(writes_between(former, version, binding.target.all_versions))
    if former and former.keys:
        change = {binding.name: former if version == binding.current else version}
        files = files_of_service(service, rollout.context.swarm)
        ties.update(split.secrets for split in split_pairs(files, change))
    return ties


def _tied_to(names: set[str], ties: _Ties) -> set[str]:
    shared = {tie for name in names for tie in ties.get(name, ())}
    unit = names | {name for name, own in ties.items() if own & shared}
    return unit if unit == names else _tied_to(unit, ties)


def _ties_of_due_versions(rollout: ServiceRollout) -> _Ties:
    """Return the ties of the newer versions that the service lacks, even if it cannot get them."""
    ties: dict[str, set[Hashable]] = {}
    requests = (b.wanted.operator_request for b in rollout.ready if b.wanted)
    is_resumed = any(request and request.do == RequestCommand.RESUME for request in requests)
    for name, binding in rollout.bindings.items():
        target, due = binding.target, binding.wanted
        ties[name] = _prechecks_of_field_that_is_behind(binding)
        if binding.is_rollback or due is None or not target.versions:
            continue
        newest = target.versions[0]
        has_failed = newest.is_quarantined_for(rollout.service.id, *FAILURE_CAUSES)
        # A rollback takes only its own field, but the others get no later value without it.
        is_rolled_back = newest.is_quarantined_for(rollout.service.id, QuarantineCause.OPERATOR)
        if not binding.swap and (
            has_failed or (is_rolled_back and (is_resumed or _is_repeat(newest)))
        ):
            due = newest
        ties[name].update(() if due == binding.current else _ties_of(rollout, due))
        ties[name].update(unmirrored_writes(target))
    return ties


def _prechecks_of_field_that_is_behind(binding: Binding) -> set[Hashable]:
    target, secret = binding.target, binding.target.secret
    if not (secret.field_of and secret.prechecks and target.versions):
        return set()
    if binding.is_rollback or binding.current != target.versions[0] or unmirrored_writes(target):
        return {(secret.field_of, precheck) for precheck in secret.prechecks}
    return set()


def _is_repeat(version: SecretVersion) -> bool:
    """Return whether the write that made a version left the secret's bytes unchanged."""
    return version.since is not None and version.since.version < version.identity.version


def rest_of_failed_unit(rollout: Assessment, binding: Binding) -> list[SecretVersion]:
    """Return the versions that must follow one which is rolled back after a failure.

    They came in the same update. An operator's rollback takes only what it names.
    """
    service_id, failed = rollout.service.id, binding.current
    if not (binding.is_rollback and binding.swap and failed):
        return []
    mark = failed.quarantine_for(service_id)
    if not (mark.by in FAILURE_CAUSES if mark else failed.failed_service_ids):
        return []
    update_of = {
        v.secret: v.records[service_id].index for v in rollout.versions if service_id in v.records
    }
    others = [
        version
        for version in rollout.versions
        if version != failed and update_of.get(version.secret) == update_of.get(failed.secret)
    ]
    unit = unit_of(rollout, failed, others)
    return [version for version in others if version.secret in unit]


def without_turns_within_units(rollout: ServiceRollout, holds: Iterable[Hold]) -> list[Hold]:
    """Return the holds, except those that make a change take its turn after part of its unit."""
    holds = list(holds)
    turns = [hold for hold in holds if hold.reason in (Reason.WAITING_FOR_TURN, Reason.TRIED_ALONE)]
    going = set(rollout.ready_names) - {hold.secret for hold in holds}
    if turns and going:
        going = _tied_to(going, _ties_of_due_versions(rollout))
    return [hold for hold in holds if hold not in turns or hold.secret not in going]


def hold_incomplete_units(rollout: ServiceRollout) -> ServiceRollout:
    """Hold each ready change that would break a pair (I18), or go without the rest of its unit."""
    bindings, swarm = rollout.bindings, rollout.context.swarm
    if any(version.keys for binding in rollout.ready for version in binding.target.all_versions):
        pair_holds = holds_to_keep_pairs(
            {**files_of_service(rollout.service, swarm), **_good_files_that_it_lacks(rollout)},
            {binding.name: binding.wanted for binding in rollout.ready},
            upcoming={name: binding.wanted for name, binding in bindings.items() if binding.swap},
            targets={name: binding.target for name, binding in bindings.items()},
            holds=rollout.holds,
            swarm=swarm,
            service=rollout.service.name,
        )
        rollout = rollout.holding(pair_holds)
    if not 0 < len(rollout.ready) < len(bindings):
        return rollout
    if holds := [*_hold_new_versions(rollout), *_hold_rollbacks(rollout)]:
        # An urgent change may be left as half of a pair.
        return hold_incomplete_units(rollout.holding(holds))
    return rollout


def _good_files_that_it_lacks(rollout: Assessment) -> Files:
    """Return the last good version of each file that is added: a new one must fit as that did."""
    added = (b.target for b in rollout.bindings.values() if b.swap and not b.files.references)
    good = (next((v for v in each.versions if v.is_rollout_complete), None) for each in added)
    return {(v.secret, file): v for v in filter(None, good) for file in v.files}


def _hold_new_versions(rollout: ServiceRollout) -> Iterator[Hold]:
    ties = _ties_of_due_versions(rollout)
    ready = rollout.ready_names
    for binding in rollout.ready:
        if is_exempt_from(Gate.BAKE, binding):
            continue  # a change too urgent to wait for a bake does not wait here either
        for name in sorted(_tied_to({binding.name}, ties) - ready):
            if not _have_opposite_waves(binding, rollout.bindings[name], rollout.context):
                yield _hold_for_other_secret(rollout, binding, name, "its new version is set aside")


def _hold_rollbacks(rollout: ServiceRollout) -> Iterator[Hold]:
    for binding in rollout.ready:
        for version in rest_of_failed_unit(rollout, binding):
            if version.secret in rollout.ready_names or binding.damage:
                continue
            hold = _hold_for_other_secret(rollout, binding, version.secret, "it has no way back")
            # Half a rollback may help a service that has failed, but would break one that works.
            if hold.waits or (
                binding.current and rollout.service.id not in binding.current.quarantines
            ):
                yield hold


def _hold_for_other_secret(
    rollout: ServiceRollout, binding: Binding, name: str, why_not_due: str
) -> Hold:
    """Return the hold of a change that waits for the secret ``name``, and says what holds that."""
    message = f"it moves together with {name}"
    if name in rollout.reverted:
        return binding.make_hold(Reason.LOOKING_AGAIN, message, waits=True)
    causes = [hold for hold in rollout.holds if hold.secret == name]
    causes += filter(None, [rollout.bindings[name].target.hold])
    if causes and all(cause.waits for cause in causes):
        # A failed service is rolled back during a wait for its turn, but not during these two.
        is_brief = causes[0].reason in (Reason.LOOKING_AGAIN, Reason.WISHED)
        reason = causes[0].reason if is_brief else Reason.WAITING_FOR_TURN
        return binding.make_hold(reason, f"{message}: {causes[0].message}", waits=True)
    why = next((cause.message for cause in causes if not cause.waits), why_not_due)
    steps = steps_to_release(rollout.bindings[name].target)
    return binding.make_hold(Reason.WAITING_FOR_TURN, f"{message}: {why}", steps=steps)


def follows_waves_of_other_half(rollout: Assessment, binding: Binding) -> bool:
    """Return whether half of a pair passes its waves, since those of the other half are opposite.

    The half that the configuration lists first decides the order.
    """
    earlier = takewhile(lambda other: other is not binding, rollout.bindings.values())
    opposed = {
        b.name for b in earlier if b.swap and _have_opposite_waves(b, binding, rollout.context)
    }
    if not (opposed and binding.current):
        return False
    return not opposed.isdisjoint(secrets_paired_with(binding.current, rollout.context.swarm))


def _have_opposite_waves(one: Binding, other: Binding, context: Context) -> bool:
    """Return whether some service gets ``one`` after this service, and ``other`` before it.

    If each of the two secrets waited for the other, neither service would ever be updated.
    """
    first, second = (waves_for(b.target.secret, context.desired) for b in (one, other))
    if first == second or one.current is None:
        return False
    name = one.service.name
    return any(
        wave_index_of(service.name, first) > wave_index_of(name, first)
        and wave_index_of(service.name, second) < wave_index_of(name, second)
        for service in context.swarm.services_by_secret.get(one.current.id, ())
    )
