"""Checks what the next ``docker stack deploy`` undoes, restarts or fails on."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.check.service_settings import message_that_deploy_restarts_service_again
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.service import Service
from bridge.model.swarm.stack_files import warning_that_deploy_undoes_adoption
from bridge.model.swarm.view import SwarmView, group_by_key


def check_for_stack_services_without_alias(desired: Desired, view: SwarmView) -> Iterator[Finding]:
    """Advise an alias, once for each service of a stack.

    The swarm does not keep a stack's file, and a service's references may be the bridge's own. So
    the secret name in that file is unknown here.
    """
    without_alias = group_by_key(
        (service.name, secret.name)
        for secret, service in _listed_services_of_stacks(desired, view)
        if not service.is_job_never_updated and _lacks_alias(secret, service)
    )
    for name, secrets in without_alias.items():
        yield Finding(
            Level.NOTE,
            name,
            f"it belongs to the stack {view.service_by_name[name].stack}, so each `docker stack"
            " deploy` gives it what the stack's file names, even a retired version: give"
            f" {', '.join(secrets)} `alias: true` and let the file name the alias, with `name:`"
            " below its present key, or deploy with the output of `vault-bridge render`",
        )


def _lacks_alias(secret: DesiredSecret, service: Service) -> bool:
    aliased = {file for file, _name in secret.aliases}
    if not aliased:
        return True
    # A secret may have aliases for only the files that this service takes.
    others = (name for file, name in secret.names.items() if file not in aliased)
    return any(service.references_named_like(name) for name in others)


def aliases_by_service(desired: Desired, view: SwarmView) -> dict[str, list[str]]:
    """Return the aliases that the file of each service's stack may name for it."""
    aliases: dict[str, list[str]] = {}
    for secret, service in _listed_services_of_stacks(desired, view):
        for _, alias in secret.aliases:
            aliases.setdefault(service.name, []).append(alias)
    return aliases


def _listed_services_of_stacks(
    desired: Desired, view: SwarmView
) -> Iterator[tuple[DesiredSecret, Service]]:
    for secret in desired.secrets:
        for mapping in secret.services:
            service = view.service_by_name.get(mapping.service)
            if service and service.stack:
                yield secret, service


def check_aliases(desired: Desired, view: SwarmView) -> Iterator[Finding]:
    """Report the deploys that take an alias away, or pass a window because of it."""
    for secret in desired.secrets:
        where = f"secrets.{secret.name}.alias"
        for docker_secret in view.hand_made_secrets_with_alias_name(secret):
            if docker_secret.id in view.ids_being_adopted(secret.name):
                continue  # `adopt` has given this warning
            if warning := warning_that_deploy_undoes_adoption(docker_secret):
                message = f"{warning}. Only then run `vault-bridge adopt {secret.name}`"
                yield Finding(Level.WARNING, where, message)
    if desired.rollout.windows:
        for name, aliases in aliases_by_service(desired, view).items():
            if not view.service_by_name[name].runs_to_completion:
                yield Finding(Level.NOTE, name, message_that_deploy_restarts_service_again(aliases))
