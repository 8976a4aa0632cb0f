"""The label writes that only keep the bridge's records up to date."""

from collections.abc import Iterable

from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion


def put_label(
    version: SecretVersion, label: str, text: str, why: str, reason: Reason = Reason.SUPERSEDED
) -> Annotate:
    """Return the action that sets one label of a version."""
    return Annotate.for_version(version, reason=reason, why=why, put={label: text})


def drop_labels(
    version: SecretVersion, labels: Iterable[str], why: str, reason: Reason = Reason.SUPERSEDED
) -> Annotate:
    """Return the action that removes labels from a version."""
    return Annotate.for_version(version, reason=reason, why=why, drop=frozenset(labels))
