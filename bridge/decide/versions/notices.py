"""Compose the notices about a secret's versions that `status` shows, and that hold nothing up.

- The configuration has another format, field, template or decoding than the newest version was made
  with. Such a change takes effect with the next version. A label records these settings, the
  version's *shape*. A version without that label counts as unchanged.
- A value looks damaged, and was mirrored all the same. A first value may be a placeholder. A later
  certificate is not held unless the one in use is known to be better.
- Somebody has removed the Docker secret of the current version or of the rollback target. Docker
  calls every secret that no spec names unused, so a clean-up of the swarm may remove it.
"""

from collections.abc import Iterable, Iterator

from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import Step, Write
from bridge.model.configuration.desired import DesiredSecret, Format
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason


def content_change_notices(targets: Iterable[SecretTarget]) -> dict[str, Hold]:
    """Return a notice for each secret whose newest version was made with outdated settings.

    These are the settings that shape the content, such as the format, field or template. The result
    is keyed by secret name. There is no notice if a new version is about to be created.
    """
    notices = {}
    for target in targets:
        version, wanted = target.newest_usable, target.secret.content.shape
        if version is None or target.create or version.shape in ("", wanted):
            continue
        stored = _describe_content_settings(version.shape)
        configured = _describe_content_settings(wanted)
        difference = f"`{stored}`, and the configuration has `{configured}`"
        if stored == configured:
            part = "content of a file" if version.file else "template"
            difference = f"another {part} than the configuration has"
        message = f"{version.docker_name} was made with {difference}"
        notices[version.secret] = Hold(
            secret=version.secret, reason=Reason.CONTENT_CHANGED, message=message
        )
    return notices


def _describe_content_settings(shape: str) -> str:
    """Return the format and related settings that a version was made with, as text for a message.

    Args:
        shape: Those settings as stored in the version's label. For a template or several files they
            include a hash, which is left out.
    """
    parts = shape.split(":")
    hashed = parts[0] in (Format.TEMPLATE, Format.FILES)
    return ":".join([parts[0], *parts[2:]]) if hashed else shape


def why_resync_is_impossible(secret: DesiredSecret) -> str:
    """Return why the command ``resync`` cannot work for a secret's source; empty if it can.

    ``resync`` mirrors Vault's current version again, with the format that is configured now.
    """
    why = secret.source.not_remade
    if not why:
        return ""
    return f"{why}: `vault-bridge rotate {secret.name}` makes another one as it is configured now"


# --- a value that looks damaged -------------------------------------------------------------------


_STEPS = (Step("write a corrected value", Write(), when="this is no placeholder", optional=True),)
_STEPS_FOR_ISSUED = (Step("correct the template, and rotate the secret", optional=True),)


def damaged_first_value_warnings(targets: Iterable[SecretTarget]) -> Iterator[Hold]:
    """Yield a notice for each secret whose value looks damaged, and was never held for it."""
    for target in targets:
        version = target.newest_usable
        if version is None or version.flaws is None or target.create or target.hold:
            continue
        if version.since and version.since.rotated and not version.is_warned_of:
            continue  # it was approved, or the writer has left that field as it was
        message = f"{version.name.with_version_word()}: {version.flaws}"
        steps = _STEPS_FOR_ISSUED if version.identity.source.leased else _STEPS
        yield Hold(
            secret=version.secret, reason=Reason.CONTENT_DAMAGED, message=message, steps=steps
        )


# --- a removed Docker secret ----------------------------------------------------------------------


def removal_notices(targets: Iterable[SecretTarget]) -> dict[str, Hold]:
    """Return a notice for each secret whose current version or rollback target somebody removed.

    The result is keyed by secret name.
    """
    notices = {}
    for target in targets:
        name = target.secret.name
        if message := "; ".join(_removal_messages(target)):
            notices[name] = Hold(secret=name, reason=Reason.UP_TO_DATE, message=message)
    return notices


def _removal_messages(target: SecretTarget) -> Iterator[str]:
    if not any(version.removed for version in target.versions):
        return
    current = target.newest_usable
    if current is None:
        return
    if current.removed and current.available_files:
        holders = ", ".join(file.name for file in current.available_files.values())
        yield f"{current.docker_name} was removed, and its value is left only in {holders}"
    older = (version for version in target.versions if version.order < current.order)
    former = next((v for v in older if not v.has_failed and v.id not in target.retired_ids), None)
    if former and former.is_gone:
        yield f"the rollback target {former.docker_name} was removed"
