"""Holds further updates of Vault's own service after a failed rollout has sealed Vault.

Say that `vault` runs in the swarm, fails on a new certificate, and comes back sealed. Another try
would seal it again, so the next update waits for an operator.

A label on the version records the outage, since the next try would come after the unseal, and
perhaps from another bridge. An unreachable Vault counts as sealed, because Swarm takes an unhealthy
task's name out of DNS.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.versions.sealing import version_that_sealed_vault
from bridge.model.advice.step import Command, Step
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.requests import RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import SEALED

SEAL_WINDOW_AFTER_FAILURE = 600.0
"""Seconds after a failed rollout in which an outage of Vault is still put down to that rollout.

The rollback restarts Vault too.
"""

_BindingsByService = Mapping[str, Mapping[str, Binding]]

_STEPS = (
    Step("try again", Command("retry"), when="somebody is ready to unseal Vault"),
    Step(
        "give Vault a secret that the bridge does not manage",
        page="how-to/vault-in-the-swarm.md#vaults-own-certificate",
    ),
)


def label_versions_that_sealed_vault(
    bound: _BindingsByService, context: Context
) -> Iterator[Annotate]:
    """Label the versions whose rollout to Vault's own Swarm service left Vault unreachable.

    An unreachable Vault counts as sealed. The label goes on each version that the Vault service is
    trying, or has just failed on.
    """
    for service, bindings in _vault_services(bound, context):
        if not any(_is_vault_unreachable(binding, context) for binding in bindings.values()):
            continue
        for binding in bindings.values():
            for version in binding.target.mirrors:
                if service.id not in version.sealed and _is_rolling_out_or_just_failed(
                    version, service, context
                ):
                    why = f"Vault is sealed or unreachable since {service.name} was rolled to it"
                    put = {SEALED + service.id: timestamp(context.now)}
                    yield Annotate.for_version(
                        version, reason=Reason.VAULT_UNREACHABLE, why=why, put=put
                    )


def hold_vault_service_after_seal(
    bound: _BindingsByService, context: Context
) -> dict[str, dict[str, Binding]]:
    """Hold further updates of each Vault server that a failed rollout has left sealed.

    Return the bindings of those services with the holds added, by service id and then by secret.
    """
    held = {}
    for service, bindings in _vault_services(bound, context):
        versions = (
            version_that_sealed_vault(each.target.mirrors, service) for each in bindings.values()
        )
        sealing = {version.secret: version for version in versions if version}
        if sealing:
            first = sealing[min(sealing)]
            held[service.id] = {
                name: _with_hold_against_vault_restart(binding, sealing.get(name, first))
                for name, binding in bindings.items()
            }
    return held


def _vault_services(
    bound: _BindingsByService, context: Context
) -> Iterator[tuple[Service, Mapping[str, Binding]]]:
    for service_id, bindings in bound.items():
        service = context.swarm.service_by_id[service_id]
        if service.seems_vault:
            yield service, bindings


def _is_vault_unreachable(binding: Binding, context: Context) -> bool:
    if context.vault.inferred:
        return False  # Vault was not asked
    answer = context.vault.result_for(binding.target.secret.source)
    return isinstance(answer, Unreadable) and answer.reason == Reason.VAULT_UNREACHABLE


def _is_rolling_out_or_just_failed(
    version: SecretVersion, service: Service, context: Context
) -> bool:
    if version.is_gone:
        return False  # there is no Docker secret to label
    if failure := version.failed_or_blocked_at(service.id):
        since = context.memory.event_time(version.id, parse_seconds(failure), context.now)
        return context.now < since + SEAL_WINDOW_AFTER_FAILURE
    return version.is_rolling_forward_to(service.id) and version.id in service.secret_ids


def _with_hold_against_vault_restart(binding: Binding, sealing: SecretVersion) -> Binding:
    """Return a Vault server's binding with a hold, since an update would restart and seal it.

    ``sealing`` is the version whose failed rollout sealed Vault before. Even the replacement of an
    expiring credential is held. Three changes are not held: a rollback, restoring a missing file,
    and a `rotate` that an operator requested after that failure.
    """
    if binding.is_rollback or binding.has_lost_file:
        return binding  # Vault may not start at all without this change
    if binding.hold or _was_rotate_requested_after_failure(binding, sealing):
        return binding
    is_the_failed_secret = binding.name == sealing.secret
    if not (binding.swap or is_the_failed_secret):
        return binding
    message = (
        f"Vault became sealed or unreachable when {binding.service.name}, which looks like a Vault"
        f" server, failed on {sealing.docker_name}; its next restart waits for an operator"
    )
    steps = (
        _STEPS if is_the_failed_secret else (Step(f"first take the steps for {sealing.secret}"),)
    )
    return replace(binding, hold=binding.make_hold(Reason.ROLL_FAILED, message, steps=steps))


def _was_rotate_requested_after_failure(binding: Binding, sealing: SecretVersion) -> bool:
    """Return whether an operator requested this change with `rotate`, after ``sealing`` failed.

    ``sealing`` is the version whose failed rollout sealed Vault.
    """
    request = binding.wanted.asked if binding.swap and binding.wanted else None
    if request is None or request.do != RequestCommand.ROTATE:
        return False
    return parse_seconds(request.at) > parse_seconds(
        sealing.failed_or_blocked_at(binding.service.id) or ""
    )
