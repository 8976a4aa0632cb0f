"""The label writes that only keep the bridge's records up to date."""

from collections.abc import Iterable, Iterator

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


def drop_labels_of_services(
    version: SecretVersion, prefix: str, service_ids: Iterable[str], why: str
) -> Iterator[Annotate]:
    """Yield the action that removes the label ``<prefix><service id>`` of each, if there is any."""
    if labels := [prefix + service_id for service_id in service_ids]:
        yield drop_labels(version, labels, why)
