"""Checks that each current version has the content that its Docker secret needs.

By default only field names are used, if the engine reports them (``subkeys`` of KV v2). On request,
each value is read once, checked and discarded. No value is shown.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Generator, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial
from typing import Any

from bridge.apply.contents import ContentComparer, FileContents
from bridge.apply.damage import RenderedVersion, assess_damage, is_template_in_use
from bridge.apply.version_reader import version_reader
from bridge.check.summary import cause_key_for_refused_content
from bridge.decide.inputs.fields import allot_names
from bridge.decide.inputs.resolve import resolve_to_whole_paths
from bridge.decide.inputs.trees import tree_that_provides_secret
from bridge.decide.versions.approvals import reference_versions_for_damage_check
from bridge.errors import ContentRefused, Exit, SwarmError, VaultError, VaultRefused
from bridge.model.advice.sentences import RENAME_FIELD, format_steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import Content, Desired, DesiredSecret, Format
from bridge.model.content.agent_templates import advice_for_vault_agent_template
from bridge.model.content.fields import has_value, string_field_value
from bridge.model.content.flaws import Flaw, describe_flaws, flaw_warning
from bridge.model.content.payload import fields_used, render_files
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level, missing_rules_suffix
from bridge.model.stored.leased import split_content_and_lease
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.vault.policy_rule import Rule
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import UNNAMED_FIELD, Unreadable
from bridge.model.versions.source import Identity, Source
from bridge.observe.swarm.read import read_swarm_view
from bridge.observe.vault.read import read_vault_view
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sources.kinds import kind_of
from bridge.sources.units import ReadUnits

_DETECTABLE_BY_NAMES = frozenset(
    (Reason.FIELD_MISSING, Reason.FIELD_NOT_TEXT, Reason.FORMAT_CANNOT_HOLD)
)
"""Refusals that field names alone can reveal; all others need the values."""

MAX_POLICY_LINES = 20
"""Maximum policy lines in one finding."""


SecretsByConfigKey = Mapping[str, DesiredSecret]
"""Secrets by the key of the configuration that they come from."""


def check_values(
    vault: Vault, view: VaultView, swarm: Swarm, desired: Desired, now: float
) -> Iterator[Finding]:
    """Report on the content of each current version. Each value is read once.

    In a tree, only the paths that a cycle would mirror are checked: those that a service needs, or
    all with ``mirror: always``.

    Args:
        view: The state of Vault, including the listings of the trees.
    """
    damage = DamageCheck(vault, swarm, desired.instance, now)
    for identity, secrets in _current_versions(view, desired, now):
        yield from _check_value(vault, identity, secrets, damage)
    if not desired.trees:
        return
    try:
        world = World(view, read_swarm_view(swarm, desired.instance, now))
    except SwarmError:
        return  # the check of the swarm reports that
    documents = read_vault_view(vault, ReadUnits(tuple(_tree_secrets(world, desired))), now).paths
    # Only the metadata shows which of the listed paths are deleted.
    world = replace(world, vault=replace(view, paths={**view.paths, **documents}))
    for source, secrets in _tree_secrets(world, desired).items():
        document = world.vault.result_for(source)
        if isinstance(document, Unreadable):
            yield _finding_for_held_secrets(secrets, document.reason, document.message)
            continue
        _, current = source.current(document, now)
        if isinstance(current, Identity):
            yield from _check_value(vault, current, secrets, damage)
        elif current:
            yield _finding_for_held_secrets(secrets, *current)


def _tree_secrets(world: World, desired: Desired) -> Mapping[Source, SecretsByConfigKey]:
    """Return the secrets that the trees currently resolve to, by source."""
    by_source: defaultdict[Source, dict[str, DesiredSecret]] = defaultdict(dict)
    configured = {secret.name for secret in desired.secrets}
    for secret in resolve_to_whole_paths(desired, world).desired.secrets:
        if secret.name not in configured:
            tree = tree_that_provides_secret(secret.name, secret.source, desired.trees)
            key = f"trees.{desired.trees.index(tree)}" if tree else "trees"
            by_source[secret.source][key] = secret
    return by_source


def check_field_names(
    vault: Vault, view: VaultView, desired: Desired, now: float
) -> Iterator[Finding]:
    """Report on the content of each current version by the names of its fields, without values."""
    lacking: list[Rule] = []
    for identity, secrets in _current_versions(view, desired, now):
        try:
            yield from _check_field_names_of_version(vault, identity, secrets)
        except VaultRefused as error:
            rule = kind_of(identity.source).outline_rule(identity.source)
            if error.reason == Reason.PERMISSION_DENIED and rule:
                lacking.append(rule)
        except VaultError as error:
            yield Finding(Level.ERROR, "vault", str(error), Exit.UNREACHABLE)
            return
    if lacking:
        shown, more = lacking[:MAX_POLICY_LINES], len(lacking) - MAX_POLICY_LINES
        others = f", and {more} more of this kind" if more > 0 else ""
        message = (
            "the values were not checked, since the bridge's token may not see the names of fields."
            f" `check --values` reads each value instead{others}"
        )
        yield Finding(Level.NOTE, "vault", message + missing_rules_suffix(*shown))


def _current_versions(
    view: VaultView, desired: Desired, now: float
) -> Iterator[tuple[Identity, SecretsByConfigKey]]:
    """Yield the current version of each versioned source, with the secrets built from it."""
    by_source = group_by_key((secret.source, secret) for secret in desired.secrets)
    for source, document in view.paths.items():
        if isinstance(document, Unreadable) or source.leased or source not in by_source:
            continue
        _, current = source.current(document, now)
        if isinstance(current, Identity):
            yield current, {f"secrets.{secret.name}": secret for secret in by_source[source]}


def _check_field_names_of_version(
    vault: Vault, identity: Identity, secrets: SecretsByConfigKey
) -> Iterator[Finding]:
    """Check a version's outline: its field names, with placeholders for their values."""
    outline = kind_of(identity.source).outline(vault, identity)
    if outline is None:
        return
    for where, secret in (yield from _with_fields_as_secrets(secrets, identity, outline)):
        yield from check_for_unfilled_placeholders(where, secret.content, outline.keys())
        lease = secret.content.lease
        try:
            for key in (lease.id_field, lease.accessor_field) if lease else ():
                string_field_value(outline, key)
            render_files(outline, secret.content)
        except ContentRefused as error:
            if error.reason in _DETECTABLE_BY_NAMES or not outline:
                # The fields that a template uses may depend on the values.
                certain = (
                    not outline
                    or _format_of_unrenderable_file(outline, secret.content) != Format.TEMPLATE
                )
                level = Level.ERROR if certain else Level.WARNING
                yield _finding_for_refused_content(error, identity, where, secret, level)


def _with_fields_as_secrets(
    secrets: SecretsByConfigKey, identity: Identity, fields: Mapping[str, Any]
) -> Generator[Finding, None, list[tuple[str, DesiredSecret]]]:
    """Return the secrets with their keys, expanded; report each field without a usable name."""
    expanded = []
    for where, secret in secrets.items():
        if not secret.content.every_field:
            expanded.append((where, secret))
            continue
        present = (name for name, value in fields.items() if value is not None)
        names = dict.fromkeys(n if has_value(fields[n]) else UNNAMED_FIELD for n in present)
        usable, refused = allot_names(secret.name, names, {})
        expanded += [(where, each) for each in secret.secrets_of_fields(usable)]
        for why in refused.values():
            error = ContentRefused(Reason.FORMAT_CANNOT_HOLD, f"{why}; {RENAME_FIELD}")
            yield _finding_for_refused_content(error, identity, where, secret, Level.ERROR)
    return expanded


def _format_of_unrenderable_file(outline: Mapping[str, Any], content: Content) -> Format:
    """Return the format of the first file that cannot be rendered."""
    for file in content.by_file.values():
        try:
            render_files(outline, file)
        except ContentRefused:
            return file.format
    return content.format


def _check_value(
    vault: Vault, identity: Identity, secrets: SecretsByConfigKey, damage: DamageCheck
) -> Iterator[Finding]:
    source = identity.source
    try:
        fields = kind_of(source).read_version(vault, identity)
    except VaultRefused as error:
        if error.reason != Reason.PERMISSION_DENIED:  # the source's own check reports that
            yield _finding_for_held_secrets(secrets, error.reason, str(error))
        return
    except VaultError as error:
        yield Finding(Level.ERROR, "vault", str(error), Exit.UNREACHABLE)
        return
    if fields is None:
        message = f"{source} changed during the check: check it once more"
        yield Finding(Level.NOTE, ", ".join(secrets), message)
        return
    for where, secret in (yield from _with_fields_as_secrets(secrets, identity, fields)):
        try:
            content, _ = split_content_and_lease(fields, secret.content)
            files = render_files(content, secret.content)
        except ContentRefused as error:
            yield _finding_for_refused_content(error, identity, where, secret, Level.ERROR)
        else:
            what = f"the field {secret.content.field}" if secret.field_of else "the content"
            message = f"{what} of version {identity.version} of {source} was read, and fits"
            flawed = damage.finding(where, secret, identity, content, files)
            yield from check_for_unfilled_placeholders(where, secret.content, content.keys())
            yield flawed or Finding(Level.OK, where, message)


def _finding_for_refused_content(
    error: ContentRefused, identity: Identity, where: str, secret: DesiredSecret, level: Level
) -> Finding:
    """Return the finding for a version that does not fit, at the key that it fails."""
    field = "kv.field" if where.startswith("secrets.") else "field"
    by_format = {Format.RAW: field, Format.TEMPLATE: "template", Format.FILES: "files"}
    key = "files" if secret.field_of else by_format.get(secret.content.format, "format")
    message = f"{error.reason}: version {identity.version} of {identity.source}: {error.message}"
    if error.reason == Reason.FIELD_MISSING:
        message += f"; correct `{key}`, or write a version that has it"
    code = Exit.HELD if level == Level.ERROR else Exit.DONE
    cause = cause_key_for_refused_content(secret.name, error.reason)
    return Finding(level, f"{where}.{key}", message, code, cause=cause)


def _finding_for_held_secrets(secrets: SecretsByConfigKey, reason: str, message: str) -> Finding:
    return Finding(Level.ERROR, ", ".join(secrets), f"{reason}: {message}", Exit.HELD)


class DamageCheck:
    """Judges values as the bridge does. It reads the swarm once."""

    def __init__(self, vault: Vault, swarm: Swarm, instance: str, now: float) -> None:
        self._vault = vault
        self._swarm = swarm
        self._instance = instance
        self._now = now
        self._read_swarm = cache(partial(read_swarm_view, swarm, instance, now))

    def finding(
        self,
        where: str,
        secret: DesiredSecret,
        identity: Identity,
        fields: Mapping[str, object],
        files: FileContents,
    ) -> Finding | None:
        """Return the finding on a version's flaws; None if it has none worth a word."""
        version = RenderedVersion(fields=fields, content=secret.content, files=files)
        flaws = version.all_flaws(self._now)
        damage: Sequence[Flaw] = ()
        with suppress(SwarmError, VaultError):  # other checks report these
            view = self._read_swarm()
            versions = view.versions_of(self._instance, secret.name)
            earlier = reference_versions_for_damage_check(secret.name, identity, versions, view)
            holds = ContentComparer(self._swarm, files).has_same_bytes
            read = version_reader(self._vault)
            damage = assess_damage(version, earlier, read, holds, now=self._now).held

        reason = Reason.CONTENT_DAMAGED
        subject = f"{reason}: version {identity.version} of {identity.source}"
        if damage:
            steps = format_steps(USUAL_STEPS[reason], secret.name)
            message = f"{subject}: {describe_flaws(damage)}; {steps}"
            cause = cause_key_for_refused_content(secret.name, reason)
            return Finding(Level.ERROR, where, message, Exit.HELD, cause=cause)
        warning = flaw_warning(flaws)
        return Finding(Level.WARNING, where, f"{subject}: {warning}") if warning else None


_PLACEHOLDER = re.compile(r"(?:\$\{?|%\(|\[\[-? *|<%=? *|(?<!\{)\{)\.?(?:Data\.(?:data\.)?)?(\w+)")
"""A field's name as other template languages write it, such as ``${password}``."""


def check_templates_read_fields(desired: Desired) -> Iterator[Finding]:
    """Report the templates that read no field."""
    contents = {f"trees.{number}": tree.content for number, tree in enumerate(desired.trees)}
    contents |= {f"secrets.{secret.name}": secret.content for secret in desired.secrets}
    for where, content in contents.items():
        for key, rules in _templates(where, content):
            if fields_used(rules) == frozenset():
                advice = advice_for_vault_agent_template(rules.template or "")
                advice = advice or "write a field as `{{ NAME }}`, unless that is intended"
                message = (
                    f"the template reads no field, so each version gives the same file: {advice}"
                )
                yield Finding(Level.WARNING, key, message)


def check_templates_fit_credentials(
    vault: Vault, swarm: SwarmView | None, desired: Desired
) -> Iterator[Finding]:
    """Report the templates that break every credential of their source."""
    for secret in desired.secrets:
        fault = None
        with suppress(VaultError):  # the check of the source reports that
            fault = kind_of(secret.source).template_fault(vault, secret.source, secret.content)
        if fault is None or secret.config_error:
            continue  # a missing field is reported with the secret's hold
        generations = swarm.versions_of(desired.instance, secret.name) if swarm else ()

        reason = Reason.TEMPLATE_FAILED
        where = f"secrets.{secret.name}.{'files' if secret.content.files else 'template'}"
        if is_template_in_use(secret.content, generations):
            message = f"{fault}: correct the template, then run `vault-bridge rotate {secret.name}`"
            yield Finding(Level.WARNING, where, message)
        else:
            message = f"{reason}: {fault}: correct the template"
            cause = cause_key_for_refused_content(secret.name, reason)
            yield Finding(Level.ERROR, where, message, Exit.HELD, cause=cause)


def check_for_unfilled_placeholders(
    where: str, content: Content, field_names: Collection[str]
) -> Iterator[Finding]:
    """Report a template that reads some fields, and has another only as in ``${password}``."""
    for key, rules in _templates(where, content):
        used = fields_used(rules)
        if not used:
            continue  # it may read all, or another check reports that it reads none
        for name in dict.fromkeys(_PLACEHOLDER.findall(rules.template or "")):
            if name in field_names and name not in used:
                message = f"the template names the field {name!r} in a syntax that stays as it is"
                yield Finding(Level.WARNING, key, f"{message}: write `{{{{ {name} }}}}`")


def _templates(where: str, content: Content) -> Iterator[tuple[str, Content]]:
    """Yield the configuration key and the content rules of each file that has a template."""
    for file, rules in content.by_file.items():
        if rules.template is not None:
            yield (f"{where}.files.{file}.template" if file else f"{where}.template"), rules
