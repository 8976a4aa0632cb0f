"""Decides which values of a version count as tested.

A server can stay up and healthy on a mistyped key, and fail each request. Its rollout is complete
all the same, so this only limits what the outputs claim.
"""

from collections.abc import Collection

from bridge.decide.context import Context
from bridge.decide.versions.pairs import files_of_fitting_pairs
from bridge.decide.versions.use import has_service_run_version
from bridge.model.configuration.desired import ServiceKind
from bridge.model.configuration.probe import probe_for
from bridge.model.cycle.conditions import Condition
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service

ALL_FIELDS = ""
"""Stands for a whole version, if no replaced field is known."""


def untested_fields(
    version: SecretVersion, fields: Collection[str], condition: Condition, context: Context
) -> set[str]:
    """Return those of a version's fields that nothing has tested."""
    untested = set(fields) - version.prechecked
    if version.has_passed_precheck:
        untested.discard(ALL_FIELDS)
    if not untested:
        return untested

    swarm = context.swarm
    ids = [each.id for each in swarm.versions_of(version.instance, version.secret)]
    mounted, tested = set[str](), set[str]()
    for service in filter(None, (swarm.service_by_name.get(s.name) for s in condition.services)):
        files = frozenset(reference.file for reference in service.references_to(ids))
        mounted |= files
        tested |= _tested_files(files, version, service, context)
    if not tested or version.identity.source.leased:
        return set() if tested else untested  # the files of an issued credential make up one login

    def is_tested(name: str) -> bool:
        # A field needs a test in every file that services have it in, and in at least one.
        by_file = version.fields.files if version.fields and name != ALL_FIELDS else {}
        files = {file for file in mounted if not by_file or name in by_file.get(file, ())}
        return bool(files) and files <= tested

    return {name for name in untested if not is_tested(name)}


def _tested_files(
    files: frozenset[str], version: SecretVersion, service: Service, context: Context
) -> frozenset[str]:
    """Return those of a service's files that count as tested.

    A health check, a ``verify`` probe or a finished run tests no KV value: the check may ask the
    database while the payment key has a typo.
    """
    if version.leased:
        return files if _has_worked_with_credential(version, service, context) else frozenset()
    return files & files_of_fitting_pairs(version, service, context.swarm, context.now)


def _has_worked_with_credential(version: SecretVersion, service: Service, context: Context) -> bool:
    """Return whether a check or a run has passed on a credential of Vault's, which has no typo."""
    # A health check that only the image defines does not show in the spec.
    is_checked = service.has_health_test or probe_for(service.name, context.desired.verify)
    if is_checked and has_service_run_version(service, version, context.swarm):
        return True
    if not service.is_job and service.configured_kind != ServiceKind.WORKER:
        return False  # a server may exit with 0 on a mistyped password
    tasks = context.swarm.tasks_by_service.get(service.id, ())
    return any(task.exited_with_0 and version.id in task.secret_ids for task in tasks)
