"""Recognises a version that has the same bytes as before, and so cannot be why a service fails."""

from __future__ import annotations

from bridge.decide.rollout.service import ServiceRollout
from bridge.model.stored.same_content import versions_with_other_bytes
from bridge.model.stored.secret_version import SecretVersion


def has_same_value_as_proven_version(rollout: ServiceRollout, version: SecretVersion) -> bool:
    """Return whether a version has the same bytes as the working version that it replaced.

    That is common: patching one field in Vault gives every secret of the path a new version, even
    if its own field is unchanged. A service that uses such a secret through the alias is still
    rolled to the new version.
    """
    service_id = rollout.service.id
    target = rollout.bindings[version.secret].target
    older = [other for other in target.versions if other.order < version.order]
    baseline_ids = version.baseline_ids(service_id)
    if baseline_ids is not None:
        former = next((other for other in older if baseline_ids == {other.id}), None)
    else:  # a deploy has brought it
        former = target.good_version_before(version, service_id)
    if former is None or former.is_quarantined_for(service_id):
        return False
    has_worked = former.is_rollout_complete or former.has_baked(service_id)
    return has_worked and former not in versions_with_other_bytes(version, older)
