"""Detect secrets whose newest version does not have the configured content.

A changed format, field, template or decoding takes effect with the next version. A label records
these settings, the version's *shape*. A version without that label counts as unchanged.
"""

from __future__ import annotations

from collections.abc import Iterable

from bridge.decide.versions.target import SecretTarget
from bridge.model.configuration.desired import DesiredSecret, Format
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason


def describe_content_change(target: SecretTarget) -> str:
    """Return a message if a secret's content settings, such as its format or field, have changed.

    It compares the configuration with the settings that the newest usable version was made with.
    The result is empty if they agree, or if a new version is about to be created.
    """
    version, wanted = target.newest_usable, target.secret.content.shape
    if version is None or target.create or version.shape in ("", wanted):
        return ""
    stored = _describe_content_settings(version.shape)
    configured = _describe_content_settings(wanted)
    message = (
        f"{version.docker_name} was made with `{stored}`, and the configuration has `{configured}`"
    )
    if stored == configured:
        part = "content of a file" if version.file else "template"
        message = f"{version.docker_name} was made with another {part} than the configuration has"
    return message


def _describe_content_settings(shape: str) -> str:
    """Return the format and related settings that a version was made with, as text for a message.

    Args:
        shape: Those settings as stored in the version's label. For a template or several files they
            include a hash, which is left out.
    """
    parts = shape.split(":")
    hashed = parts[0] in (Format.TEMPLATE, Format.FILES)
    return ":".join([parts[0], *parts[2:]]) if hashed else shape


def content_change_notices(targets: Iterable[SecretTarget]) -> dict[str, Hold]:
    """Return a notice for each secret whose newest version was made with outdated settings.

    These are the settings that shape the content, such as the format, field or template. The result
    is keyed by secret name.
    """
    return {
        target.secret.name: Hold(
            secret=target.secret.name, reason=Reason.CONTENT_CHANGED, message=change
        )
        for target in targets
        if (change := describe_content_change(target))
    }


def why_resync_is_impossible(secret: DesiredSecret) -> str:
    """Return why the command ``resync`` cannot work for a secret's source; empty if it can.

    ``resync`` mirrors Vault's current version again, with the format that is configured now.
    """
    why = secret.source.not_remade
    if not why:
        return ""
    return f"{why}: `vault-bridge rotate {secret.name}` makes another one as it is configured now"
