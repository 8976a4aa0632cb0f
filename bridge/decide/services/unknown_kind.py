"""Finds the services that may be workers or failing servers: only ``kind`` can say which."""

from __future__ import annotations

from bridge.model.advice.step import Setting, Step, Steps
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.service_kinds import has_no_sign_of_its_kind, kind_unknown_until
from bridge.model.swarm.view import SwarmView


def is_kind_unknown_at_next_rollout(service: Service, swarm: SwarmView, now: float) -> bool:
    """Return whether a rollout that begins now would take the service's exits with 0 for usual."""
    if not has_no_sign_of_its_kind(service):
        return False
    return now < kind_unknown_until(service, swarm, is_leaving=True)


def may_need_kind_setting(service: Service, swarm: SwarmView) -> bool:
    """Return whether a service has no ``kind``, and its tasks keep exiting with 0."""
    if service.configured_kind is not None or service.runs_to_completion:
        return False
    if not service.looks_like_server:
        return is_kind_unknown_at_next_rollout(service, swarm, swarm.as_of)
    # One exit is no loop: somebody may have stopped its container.
    return any(len(runs) > 1 for runs in swarm.history_of(service).runs_by_slot())


def must_wait_until_version_is_confirmed(version: SecretVersion, swarm: SwarmView) -> bool:
    """Return whether `vault-bridge wait` must keep waiting because a version is not confirmed.

    The version's label ``unconfirmed`` names the services of unknown kind that have yet to show
    that they work on it. While the version has that label, `wait` keeps waiting, unless all of the
    following are true:

    - The version is proved.
    - The secret has no older version.
    - No service that the label names still uses the version.
    """
    if version.unconfirmed is None:
        return False
    users = swarm.services_by_secret.get(version.id, ())
    if not version.is_proved or any(version.awaits_confirmation_from(user.name) for user in users):
        return True
    versions = swarm.versions_of(version.instance, version.secret)
    return any(other.order < version.order for other in versions)


def steps_to_declare_kind(name: str) -> Steps:
    """Return the advice to declare a service as a worker or a server in the configuration."""
    # In a secret's `services`, the entry would also mount the file against a deploy.
    return (
        Step(
            "add this line below `rollout.services` in the bridge's configuration file",
            Setting(name, "{kind: worker}"),
            when="the service's log shows that its runs succeed",
        ),
        Step("add this one", Setting(name, "{kind: server}"), when="its tasks should stay up"),
    )
