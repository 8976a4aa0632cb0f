"""Holds the update of a service whose spec would still name a removed Docker secret."""

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.binding.damage import SpecDamage
from bridge.decide.rollout.service import ServiceRollout
from bridge.model.advice.step import Shell, Step
from bridge.model.reasons import Reason


def hold_if_spec_has_removed_secret(rollout: ServiceRollout) -> ServiceRollout:
    """Hold the update if it leaves a reference to a removed secret; the engine would refuse it."""
    blocker = next((b for b in rollout.unchanged_bindings if b.names_removed_secret), None)
    if blocker is None:
        return rollout
    message = (
        f"Swarm accepts no update of {rollout.service.name} until the secret {blocker.name} is"
        f" replaced: {describe_broken_spec(blocker, rollout)}"
    )
    hold = rollout.latest_hold_of(blocker.name)
    if blocker.target.create or blocker.name in rollout.reverted or (hold and hold.waits):
        return rollout.holding_update(Reason.WAITING_FOR_TURN, message, waits=True)
    status = Shell(("vault-bridge", "status", blocker.name), only_shows=True)
    steps = (Step(f"take the step that the status of {blocker.name} gives", status),)
    return rollout.holding_update(Reason.SWARM_REFUSED, message, steps=steps)


def describe_broken_spec(binding: Binding, rollout: ServiceRollout) -> str:
    """Say how the service's spec is damaged, with regard to one secret."""
    if binding.damage == SpecDamage.MISSING_FILE:
        return f"its spec lacks a file of {binding.name}"
    # A binding without a change lists only versions, and a removed secret may be known as none.
    references = binding.files.references or rollout.service.references_named_like(binding.name)
    if binding.damage == SpecDamage.RETIRED_VERSION:
        fate = "retired"
    else:
        fate = "removed"
        exists = rollout.context.swarm.exists
        references = tuple(ref for ref in references if not exists(ref.docker_id or ref.secret_id))
    names = ", ".join(dict.fromkeys(ref.secret_name for ref in references))
    return f"its spec names the {fate} Docker secret {names or f'of {binding.name}'}"
