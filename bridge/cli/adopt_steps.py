"""The steps of ``adopt``: compare with Vault, request the adoption, and print the result."""

import os
import time
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import closing
from typing import Any

from bridge.check.service_settings import check_for_harmful_restarts
from bridge.cli.adopt_variables import describe_places, find_places
from bridge.cli.output import say, say_nothing
from bridge.cli.shared import Options, console, open_loop, print_json
from bridge.config import Configuration
from bridge.config.yaml_file import read_with_includes
from bridge.decide.inputs.inferred import resolve_without_vault
from bridge.decide.versions.adoption import adoptable_docker_secrets
from bridge.encode.yaml import inline
from bridge.errors import Exit, NotGranted, VaultRefused
from bridge.guard.rules import GuardRules
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.hand_made_names import (
    secret_names_by_hand_made_name,
    why_not_adoptable,
)
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.requests import OperatorRequest
from bridge.model.swarm.engine_rights import GUARD_VERSION_KEY
from bridge.model.swarm.stack_files import warning_that_deploy_undoes_adoption
from bridge.model.swarm.variables import Place
from bridge.model.swarm.view import SwarmView
from bridge.observe.swarm.read import read_swarm_view
from bridge.operate.adopt import (
    CannotAdopt,
    HandMadeComparison,
    adoptable_secrets,
    compare_with_vault,
    forecast_adoption,
)
from bridge.operate.copy_values import hand_made_secrets_in_use
from bridge.operate.follow import wait_for_request
from bridge.operate.requests import Operator
from bridge.report.findings import print_each_finding
from bridge.report.terminal.rows import TerminalRow, print_rows
from bridge.runtime.processes import this_account, was_started_by_launcher
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sidecar.launcher import Launcher
from bridge.sidecar.stack_file import read_stack


def adopt_secrets(
    options: Options,
    names: tuple[str, ...],
    *,
    patterns: tuple[str, ...],
    discard: tuple[str, ...],
    dry_run: bool,
    reason: str,
    wait: bool,
    timeout: float,
) -> Exit:
    """Adopt the hand-made Docker secrets of these entries, or of all; return the exit code."""
    configuration = options.load()
    with (
        closing(Swarm(configuration.settings.docker)) as swarm,
        closing(Vault.for_command(configuration.settings.vault)) as vault,
    ):
        view = read_swarm_view(swarm, configuration.desired.instance, time.time())
        resolved = resolve_without_vault(configuration.desired, view)
        names = resolved.with_fields_for_paths(names)
        in_variables, new_records = find_places(
            resolved, configuration.settings.docker, vault, view, names, patterns
        )
        adoptable, refused = _find_adoptable(
            configuration,
            names,
            vault,
            swarm,
            view,
            patterns=patterns,
            in_variables={*in_variables, *new_records},
            discard=discard,
            config=options.config,
        )
        operator = Operator(swarm, configuration.desired, by=this_account())
        matches = {
            name: [each.adopted for each in compared] for name, compared in adoptable.items()
        }
        restarts: tuple[str, ...] = ()
        if not options.as_json:
            _print_comparisons(adoptable, in_variables, new_records.keys() - in_variables)
            if adoptable:
                requests = operator.adoption_requests(matches, reason)
                restarts = _forecast_restarts(configuration, vault, requests, dry_run=dry_run)
        ids = {name: [each.docker.id for each in compared] for name, compared in adoptable.items()}
        print_each_finding(check_for_harmful_restarts(resolved, view, ids), console(stderr=True))
        if not dry_run and (warning := operator.record_variables(new_records)):
            say(warning, err=True)
        is_requested = bool(adoptable) and not dry_run
        if is_requested:
            print_progress = say_nothing if options.as_json else say
            print_progress(operator.adopt(matches, reason, restarts=restarts))
            for name in adoptable if wait else ():
                wait_for_request(
                    swarm, configuration.desired, name, timeout, show_progress=print_progress
                )
    _print_result(options, adoptable, refused, in_variables, is_requested=is_requested)
    return Exit.HELD if refused else Exit.DONE


def _forecast_restarts(
    configuration: Configuration,
    vault: Vault,
    requests: Mapping[str, OperatorRequest],
    *,
    dry_run: bool,
) -> tuple[str, ...]:
    """Return the services that restart after an adoption, and warn if there may be more."""
    with open_loop(configuration, vault) as loop:
        world, _ = loop.plan()
    forecast = forecast_adoption(configuration.desired, world, requests, time.time())
    if dry_run:
        say(f"This configuration restarts {', '.join(forecast.restarts) or 'no service'}.")
    if forecast.holds:
        say(
            f"Warning: some changes are held ({', '.join(forecast.holds)}), and may restart further"
            " services later. `vault-bridge plan` shows them.",
            err=True,
        )
    return forecast.restarts


def _print_result(
    options: Options,
    adoptable: Mapping[str, tuple[HandMadeComparison, ...]],
    refused: Mapping[str, str],
    in_variables: Mapping[str, Sequence[Place]],
    *,
    is_requested: bool,
) -> None:
    """Print the warnings and refusals, or with ``--json`` the whole result."""
    for name, comparisons in adoptable.items():
        if _no_value_in_use_matches_vault(comparisons):
            say(
                f"Warning: Vault has another value for {name} than these Docker secrets. `resume`,"
                " or the next write to its path, gives Vault's value to their services.",
                err=True,
            )
        for compared in comparisons:
            if warning := warning_that_deploy_undoes_adoption(compared.docker):
                say(f"Unless you have edited it already: {warning}", err=True)
    if options.as_json:
        secrets = {
            name: [_comparison_json(compared) for compared in comparisons]
            for name, comparisons in adoptable.items()
        }
        variables = [
            {"name": name, "service": variable.service, "variable": variable.name}
            for name, of_secret in in_variables.items()
            for variable in of_secret
            if variable.is_variable
        ]
        places = [
            {"name": name, "service": place.service or None, "place": place.text}
            for name, of_secret in in_variables.items()
            for place in of_secret
        ]
        print_json(
            {
                "secrets": secrets,
                "variables": variables,
                "places": places,
                "refused": refused,
                "asked": is_requested,
            }
        )
    else:
        for name, message in refused.items():
            say(f"{name} is left as it is: {message}", err=True)


def _no_value_in_use_matches_vault(comparisons: tuple[HandMadeComparison, ...]) -> bool:
    in_use = [each for each in comparisons if each.services and not each.only_alias]
    return bool(in_use) and not any(each.equal or each.same or each.near for each in in_use)


def _find_adoptable(
    configuration: Configuration,
    names: tuple[str, ...],
    vault: Vault,
    swarm: Swarm,
    view: SwarmView,
    *,
    patterns: tuple[str, ...],
    discard: tuple[str, ...],
    config: str,
    in_variables: Collection[str],
) -> tuple[dict[str, tuple[HandMadeComparison, ...]], dict[str, str]]:
    """Return the adoptable Docker secrets and the reasons for refusals, both by secret name."""
    desired, now = configuration.desired, time.time()
    adoptable: dict[str, tuple[HandMadeComparison, ...]] = {}
    refused: dict[str, str] = {}
    is_guarded = GUARD_VERSION_KEY in swarm.version() or _stack_has_guard()
    secrets = adoptable_secrets(desired, names, vault, view, now)
    owners = secret_names_by_hand_made_name(secrets.values())
    for name in names or secrets:
        if name not in secrets:
            refused[name] = "it is not in the configuration: add it there first"
            continue
        if is_guarded and (
            refusal := why_guard_would_refuse_adoption(
                secrets[name], desired, view, config=config, patterns=patterns, owners=owners
            )
        ):
            refused[name] = refusal
            continue
        try:
            comparisons = compare_with_vault(
                secrets[name],
                desired.instance,
                (vault, swarm),
                view,
                now,
                patterns=patterns,
                owners=owners,
                discard=discard,
            )
        except (CannotAdopt, VaultRefused, NotGranted) as error:
            # other secrets can still be adopted
            refused[name] = str(error)
            if isinstance(error, VaultRefused) and error.reason == Reason.PATH_MISSING:
                refused[name] += ". `vault-bridge adopt --copy` writes the value in use there"
            continue
        if comparisons:
            adoptable[name] = comparisons
        elif names and name not in in_variables:
            refused[name] = _why_nothing_is_adopted(secrets[name], view, is_guarded=is_guarded)
        elif why := _describe_unadoptable_in_use(secrets[name], view):
            in_use = ", ".join(each.name for each in _unadoptable_secrets(secrets[name], view))
            say(f"Not adopted: {in_use}. {why}.", err=True)
    return adoptable, refused


def _why_nothing_is_adopted(secret: DesiredSecret, view: SwarmView, *, is_guarded: bool) -> str:
    if why := _describe_unadoptable_in_use(secret, view):
        return why
    name = secret.name
    finder = "`adopt_names` in its entry" if is_guarded else "--pattern"
    return (
        f"nothing was made by hand that is called {name} or {name}_vN; {finder} finds other names"
    )


def _unadoptable_secrets(secret: DesiredSecret, view: SwarmView) -> list[DockerSecret]:
    """Return the hand-made Docker secrets in use of a secret that cannot adopt any."""
    if not why_not_adoptable(secret):
        return []
    return [
        docker for file in secret.names for docker in hand_made_secrets_in_use(secret, file, view)
    ]


def _describe_unadoptable_in_use(secret: DesiredSecret, view: SwarmView) -> str | None:
    """Say what becomes of the services whose Docker secrets cannot be adopted; None without any."""
    in_use = _unadoptable_secrets(secret, view)
    users = {service.name for docker in in_use for service in view.services_by_secret[docker.id]}
    if not users:
        return None
    in_entry = {mapping.service for mapping in secret.services}
    listed, unlisted = users & in_entry, users - in_entry
    sentences = [why_not_adoptable(secret)]
    if listed:
        sentences.append(_service_restart_message(listed))
    if unlisted:
        until = f"you list the service below `secrets.{secret.name}.services`"
        if secret.aliases:
            aliases = " and ".join(name for _, name in secret.aliases)
            until = (
                f"the stack's file names {aliases} instead:"
                " docs/how-to/several-files.md#replace-hand-made-files"
            )
        sentences.append(f"Nothing changes in {', '.join(sorted(unlisted))} until {until}")
    return ". ".join(sentences)


def _service_restart_message(services: Iterable[str]) -> str:
    names = ", ".join(sorted(services))
    return f"The bridge restarts {names} with Vault's value, as soon as it runs with this entry"


def _print_comparisons(
    adoptable: Mapping[str, tuple[HandMadeComparison, ...]],
    in_variables: Mapping[str, Sequence[Place]],
    cleared: Collection[str],
) -> None:
    if not (adoptable or in_variables):
        say("There is nothing to adopt.")
    if cleared:
        say(f"No place outside the bridge keeps a value of {', '.join(sorted(cleared))} in use.")
    for name, comparisons in adoptable.items():
        say(name)
        rows = (
            TerminalRow("=" if e.equal else "-", e.docker.name, _describe_adoption_effect(name, e))
            for e in comparisons
        )
        print_rows(rows, console())
    for line in describe_places(in_variables):
        say(line)


def _describe_adoption_effect(name: str, compared: HandMadeComparison) -> str:
    """Describe the effect of adopting a Docker secret, and name the services that use it."""
    if compared.only_alias:
        restart = f" {_service_restart_message(compared.services)}." if compared.services else ""
        fate = "Its own value is lost then" if compared.would_be_lost else "Vault has its value"
        return f"becomes the alias.{restart} {fate}."
    if compared.equal:
        description = f"matches version {compared.equal.version} in Vault" + (
            ", the current one" if compared.current else ""
        )
    elif compared.same:
        description = f"the same as {compared.same.name}"
    elif compared.near:
        description = f"matches version {compared.near.version} in Vault but for a trailing newline"
    else:
        description = "its value is not in Vault"
    sentences = [description]
    if compared.services:
        note = "" if compared.current else " until the next version is written"
        sentences.append(f"It is used by {', '.join(compared.services)}{note}")
    if compared.is_alias:
        sentences.append("The first rotation replaces it with a new Docker secret of that name")
    elif not compared.equal:
        rollback = f"vault-bridge rollback {name} --to {compared.docker.name}"
        sentences.append(f"It is kept, so that `{rollback}` can return to it")
    return ". ".join(sentences) + "."


def _comparison_json(compared: HandMadeComparison) -> dict[str, Any]:
    return {
        "docker_secret": compared.docker.name,
        "version": compared.equal.version if compared.equal else None,
        "current": compared.current,
        "differs_in_newline_from": compared.near.version if compared.near else None,
        "services": list(compared.services),
    }


_SHARED_KEYS = (
    *("format", "template", "decode", "trailing_newline", "template_driver"),
    *("max_age", "alias"),
)
"""The keys that mean the same in a tree and in an entry below ``secrets``."""


def why_guard_would_refuse_adoption(
    secret: DesiredSecret,
    desired: Desired,
    view: SwarmView,
    *,
    config: str,
    patterns: Collection[str],
    owners: Mapping[str, str],
) -> str | None:
    """Return why the guard would refuse to adopt a secret's hand-made Docker secrets, if it would.

    Args:
        desired: The configuration, without the secrets of its trees.
        config: Its file.
        patterns, owners: As for ``compare_with_vault``.
    """
    if why_not_adoptable(secret):
        return None  # only its aliases are handed over, which the guard allows
    rules = GuardRules(desired, max_versions=0)
    hand_made = adoptable_docker_secrets(
        secret, desired.instance, view, patterns=patterns, owners=owners
    )
    refused = sorted(each.name for each in hand_made if not rules.may_adopt(secret.name, each))
    if not refused:
        return None
    adopt_names = [*secret.adopt_names, *refused]
    if rules.has_own_entry(secret.name):
        return (
            "the guard adopts only configured names. Give its entry this line, and repeat `adopt`"
            f" without --pattern:\n    adopt_names: {inline(adopt_names)}"
        )
    entry = _explicit_entry_for_tree_secret(secret, desired, config) | {"adopt_names": adopt_names}
    return (
        "the guard adopts nothing into a tree. Add this entry below `secrets`, and repeat `adopt`:"
        f"\n  {inline(secret.name)}: {inline(entry)}"
    )


def _explicit_entry_for_tree_secret(
    secret: DesiredSecret, desired: Desired, config: str
) -> dict[str, Any]:
    """Return the entry that gives a tree's secret the same source and content."""
    for tree, keys in zip(desired.trees, read_with_includes(config).data["trees"], strict=True):
        path = tree.folder.path_of(secret.source)
        if path is None or not tree.includes(path) or tree.name_of(path) != secret.name:
            continue
        whole_path = f"{keys['kv']['prefix'].strip('/')}/{path}".lstrip("/")
        kv = {"mount": keys["kv"]["mount"], "path": whole_path}
        if keys.get("field"):
            kv["field"] = keys["field"]
        return {"kv": kv} | {key: keys[key] for key in _SHARED_KEYS if keys.get(key) is not None}
    raise LookupError(secret.name)


def _stack_has_guard() -> bool:
    """Return whether the launcher's stack has the guard, or gets it with the next deploy."""
    if not was_started_by_launcher():
        return False
    return read_stack(Launcher.of(os.environ).stack_file, os.environ).has_guard
