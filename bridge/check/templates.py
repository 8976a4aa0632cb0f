"""Reports templates that do not do what they seem to. It reads no value, and issues nothing."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from contextlib import suppress

from bridge.apply.damage import is_template_in_use
from bridge.check.causes import cause_key_for_refused_content
from bridge.errors import Exit, VaultError
from bridge.model.configuration.desired import Content, Desired
from bridge.model.content.agent_templates import advice_for_vault_agent_template
from bridge.model.content.payload import fields_used
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.view import SwarmView
from bridge.servers.vault import Vault
from bridge.sources.kinds import kind_of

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
