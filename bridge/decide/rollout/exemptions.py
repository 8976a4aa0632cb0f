"""The table of the urgent changes that pass a closed gate.

Say that `api` fails on `db_v2` just after the rollout window has closed. A new `db_v3` would wait
for the next window, but the rollback to `db_v1` goes ahead, because the row ``Gate.WINDOW`` lists
``Urgency.ROLLBACK``. In general, gates delay new versions and let repairs pass.

A gate that is not listed here holds all changes. ``situations/harmful_restart.py`` has exceptions
of its own, since those depend on the service's tasks.
"""

from collections.abc import Callable, Mapping
from enum import Enum, auto

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.binding.damage import SpecDamage


class Urgency(Enum):
    """A reason why a change should not wait at a gate, such as an expiring credential.

    A broken spec is such a reason too; ``SpecDamage`` lists those cases.
    """

    ROLLBACK = auto()  # the service's version is quarantined or blocked
    EXPIRING = auto()  # its credential is about to expire, or no longer works
    ENDED = auto()  # its credential is retired, revoked or expired
    LEAKED = auto()  # an operator wants its credential revoked at once
    OUTAGE = auto()  # no task stays up, and the wanted version has failed without a verdict


class Gate(Enum):
    """A reason to hold a change."""

    PAUSE = auto()  # also a lost state config, which may have stored a pause
    DRIFT = auto()  # `on_drift: hold`
    WINDOW = auto()
    APPROVAL = auto()
    WAVE = auto()
    SETTLE = auto()
    SUSPECT_ELSEWHERE = auto()  # another service has yet to try the version alone
    DOWN_ELSEWHERE = auto()  # another service is down on both versions since its update
    FIRST_RUN = auto()  # the service may be a job that has yet to finish
    VAULT_DOWN = auto()  # the lease of the wanted credential cannot be looked up
    STUCK_UPDATE = auto()  # somebody else's update has outlasted `rollout.timeout`
    FAILED_RELEASE = auto()  # somebody's release fails, and tasks of the former one still run
    MISSING_MEMBER = auto()  # another member of the service's cluster lacks tasks
    BLOCKED = auto()  # the backoff after a rollout whose tasks did not start
    BAKE = auto()  # another secret's rollout has yet to prove itself on the service
    TURN = auto()  # another secret is rolled back first, or its failing version is replaced
    SOLO_UPDATE = auto()  # a suspect's try, or the update that frees an alias, carries nothing else
    HEALTH = auto()  # a suspect is tried only on a healthy service
    NEXT_TRY = auto()  # the pause before a version without a verdict is tried again
    ALIAS_SWITCH = auto()  # a service that a deploy sent back stays on the alias until the switch


_GateExemptions = Mapping[Urgency | SpecDamage, Callable[[Binding], bool]]


def _is_always_exempt(_: Binding) -> bool:
    return True


def _is_repair(binding: Binding) -> bool:
    return binding.is_repair


def _is_repair_of_failing_service(binding: Binding) -> bool:
    return binding.is_repair and binding.fails_on_unused_value


def _is_repair_or_restores_lost_file(binding: Binding) -> bool:
    """Return whether the change is a repair, or gives the service a file that it has lost.

    A missing file is restored even from an unproven version, because that is better than no file.
    This does not extend to a service that has the file from a retired version, since the retired
    value may still work.
    """
    return binding.is_repair or binding.has_lost_file


def _is_first_or_requested_credential(binding: Binding) -> bool:
    """Return whether the wanted credential is a first attempt, or one that an operator requested.

    The remaining case is a credential that the bridge issued by itself because the one before it
    failed. That credential may well fail too, so it must not interrupt the bake of another secret's
    rollout, which would fail with it.
    """
    wanted = binding.wanted
    is_retry = wanted and wanted.leased and wanted.leased.tries > 1
    is_requested = wanted and wanted.operator_request
    return bool(is_requested or not is_retry)


_ROLLBACK: _GateExemptions = {Urgency.ROLLBACK: _is_always_exempt}
_EXPIRING: _GateExemptions = {Urgency.EXPIRING: _is_always_exempt}
_OUTAGE: _GateExemptions = {Urgency.OUTAGE: _is_always_exempt}
_REPAIRS: _GateExemptions = dict.fromkeys(SpecDamage, _is_repair)
_LOST_FILES: _GateExemptions = {
    SpecDamage.MISSING_FILE: _is_repair_or_restores_lost_file,
    SpecDamage.REMOVED_SECRET: _is_always_exempt,
}

EXEMPTIONS: Mapping[Gate, _GateExemptions] = {
    # These two gates respect an operator's choice. But nobody chooses a removed Docker secret,
    # which blocks the updates of all other secrets (I8). Nor is a missing file a choice of version.
    Gate.PAUSE: {**_ROLLBACK, SpecDamage.REMOVED_SECRET: _is_repair},
    Gate.DRIFT: {
        **_ROLLBACK,
        **_EXPIRING,
        **_LOST_FILES,
        SpecDamage.RETIRED_VERSION: _is_repair_of_failing_service,
    },
    # These gates protect healthy tasks from restarts, and a broken service has none to protect.
    Gate.WINDOW: {
        **_OUTAGE,
        **_ROLLBACK,
        **_EXPIRING,
        **_REPAIRS,
        **_LOST_FILES,
        Urgency.ENDED: _is_always_exempt,
    },
    Gate.SETTLE: {**_OUTAGE, **_ROLLBACK, **_EXPIRING, **_REPAIRS, **_LOST_FILES},
    # These gates distrust the new version itself, so even a lost file is no reason to use it.
    Gate.APPROVAL: {**_OUTAGE, **_ROLLBACK, **_EXPIRING, **_REPAIRS},
    Gate.WAVE: {**_OUTAGE, **_ROLLBACK, **_EXPIRING, **_REPAIRS},
    Gate.SUSPECT_ELSEWHERE: {**_ROLLBACK, **_EXPIRING, **_REPAIRS},
    Gate.DOWN_ELSEWHERE: {
        **_OUTAGE,
        **_ROLLBACK,
        **_EXPIRING,
        **_REPAIRS,
        **_LOST_FILES,
        Urgency.ENDED: _is_always_exempt,
        Urgency.LEAKED: _is_always_exempt,
    },
    # The service may just as well be a server, which a guess must not keep from working.
    Gate.FIRST_RUN: {
        **_OUTAGE,
        **_ROLLBACK,
        **_EXPIRING,
        **_REPAIRS,
        **_LOST_FILES,
        Urgency.ENDED: _is_always_exempt,
        Urgency.LEAKED: _is_always_exempt,
    },
    Gate.VAULT_DOWN: {**_ROLLBACK, **_REPAIRS},
    Gate.STUCK_UPDATE: {**_EXPIRING, **_REPAIRS, **_LOST_FILES},
    # Even a rollback would stop a healthy task, and start none that works.
    Gate.FAILED_RELEASE: {
        **_EXPIRING,
        **_REPAIRS,
        **_LOST_FILES,
        Urgency.ENDED: _is_always_exempt,
        Urgency.LEAKED: _is_always_exempt,
    },
    # Even a rollback would stop a member that has a vote.
    Gate.MISSING_MEMBER: {
        **_OUTAGE,
        **_EXPIRING,
        **_REPAIRS,
        **_LOST_FILES,
        Urgency.ENDED: _is_always_exempt,
    },
    Gate.BLOCKED: {**_ROLLBACK, **_REPAIRS},
    Gate.BAKE: {
        **_OUTAGE,
        **_ROLLBACK,
        **_EXPIRING,
        **_REPAIRS,
        **_LOST_FILES,
        Urgency.LEAKED: _is_first_or_requested_credential,
    },
    Gate.ALIAS_SWITCH: {
        **_ROLLBACK,
        **_EXPIRING,
        **_REPAIRS,
        **_LOST_FILES,
        Urgency.LEAKED: _is_always_exempt,
    },
    # An update that leaves a dead credential or a broken spec in place is bound to fail (I17).
    Gate.TURN: {
        **_ROLLBACK,
        **_REPAIRS,
        Urgency.ENDED: _is_always_exempt,
        SpecDamage.REMOVED_SECRET: _is_always_exempt,
    },
    Gate.SOLO_UPDATE: {**_REPAIRS, SpecDamage.REMOVED_SECRET: _is_always_exempt},
    # The service may never recover without the suspect.
    Gate.HEALTH: {
        **_OUTAGE,
        **_EXPIRING,
        Urgency.ENDED: _is_always_exempt,
        SpecDamage.REMOVED_SECRET: _is_always_exempt,
    },
    Gate.NEXT_TRY: {
        **_EXPIRING,
        Urgency.ENDED: _is_always_exempt,
        SpecDamage.REMOVED_SECRET: _is_always_exempt,
    },
}
"""For each gate, the urgencies that pass it, each with a condition; other changes are held."""


def is_exempt_from(gate: Gate, binding: Binding) -> bool:
    """Return whether a change is urgent enough to go ahead although ``gate`` would hold it."""
    if binding.repair:
        return False  # a fallback can repair the service, so the new version can wait
    applies = {
        Urgency.ROLLBACK: binding.is_rollback,
        Urgency.EXPIRING: binding.is_expiring,
        Urgency.ENDED: binding.has_invalid_credential,
        Urgency.LEAKED: binding.has_leaked_credential,
        Urgency.OUTAGE: binding.may_end_outage,
        binding.damage: True,
    }
    return any(applies.get(need) and passes(binding) for need, passes in EXEMPTIONS[gate].items())
