"""Holds a version that contains a value which has failed in another secret.

Say that one write changes `password` and the `DATABASE_URL` with it, and that `api` fails on the
password. `web` then does not get the URL, until a `retry` or a later write lets the password go.
"""

from collections.abc import Iterator, Sequence

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import Assessment
from bridge.model.advice.step import Shell, Step
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.same_content import replaced_fields
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.source import Identity


def hold_if_contained_value_failed(rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold a new version unless it is a repair. A service's own secrets move as a unit anyway."""
    version, context = binding.candidate, rollout.context
    if not (context.failed_versions and version and version.fields and binding.current):
        return None
    changed = replaced_fields(binding.current, version)
    if binding.is_repair or binding.may_end_outage or changed is None:
        return None
    for write, fields in version.values_in(changed.fields).items():
        for failed in context.failed_versions.get(write.source, ()):
            versions = context.swarm.versions_of(failed.instance, failed.secret)
            is_blamed = not fields.isdisjoint(_failed_fields(failed, write, versions))
            if is_blamed and failed.secret not in rollout.bindings:
                look = Shell(("vault-bridge", "status", failed.secret), only_shows=True)
                return binding.make_hold(
                    Reason.FAILED_ELSEWHERE,
                    f"{version.docker_name} is held back, since it contains a value of"
                    f" {failed.docker_name}, which has failed",
                    steps=(Step(f"take the next step that is listed for {failed.secret}", look),),
                )
    return None


def _failed_fields(
    failed: SecretVersion, write: Identity, versions: Sequence[SecretVersion]
) -> Iterator[str]:
    """Yield the fields that have a failed version's new value in a write, and no further try."""
    of_write = next((v for v in versions if v.identity.order <= write.order), None)
    if not (failed.fields and of_write and of_write.fields):
        return
    sound = [
        v.fields for v in versions if v.fields and v.order > failed.order and not v.quarantined
    ]
    for name in failed.fields.replaced:
        date = failed.fields.dates[name]
        is_tried_again = any(record.dates.get(name) == date for record in sound)
        if of_write.fields.dates.get(name) == date and not is_tried_again:
            yield name
