"""Keeps a new KV value from all services while a database in the swarm may accept only the former.

Say that `pg` and `api` both have `db_v1`. PostgreSQL reads its password only when it creates its
data, so after a rotation it would still accept only the value of `db_v1`, and `api` could not log
in. So `db_v2` reaches no service and no alias until an operator has set the new password in the
database, and has run `approve db`. The same goes for each secret that contains the new value.
Once a precheck has logged in to `pg` with the new value, only `pg` itself waits for the approval.

The label ``databases`` on `db_v1` remembers that `pg` was set up with it, so the hold outlasts
`docker stack rm`. The label moves on to a version that is approved, or that changes none of the
database's files other than certificates and private keys.
"""

import json
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from bridge.decide.versions.approvals import is_restart_approved, version_to_approve
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.content.public_keys import NO_KEYS, Loadable
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.same_content import replaced_fields, versions_with_other_bytes
from bridge.model.stored.secret_version import SecretVersion, by_order
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.text.times import parse_seconds
from bridge.model.versions.labels import DATABASES
from bridge.model.versions.source import Identity, Source

ANY_FIELD = "*"
"""Stands for the fields that a write has changed, if those are unknown."""


@dataclass(frozen=True, kw_only=True, slots=True)
class DatabaseValue:
    """The version of one secret with which one database was set up.

    Attributes:
        service: The database's name. Its service may be gone.
        has_secret: Whether that service exists, and has or gets the secret.
        files: The secret's files that the database has.
        version: None if it has none of the bridge's versions yet.
        versions: All versions of the secret, newest first.
        approved: The version that an operator has approved, if any.
        login_fields: By the name of a secret, the fields that its prechecks try at this database.
    """

    service: str
    secret: str
    source: Source
    has_secret: bool
    files: frozenset[str]
    version: SecretVersion | None
    versions: Sequence[SecretVersion]
    approved: SecretVersion | None
    login_fields: Mapping[str, frozenset[str]]

    @property
    def is_outdated(self) -> bool:
        """Whether the version that services are to get has another value, approved or not."""
        newest = version_to_approve(self.versions)
        return newest is not None and bool(self._fields_changed_by(newest))

    @property
    def awaits_approval(self) -> bool:
        """Whether it is outdated, and no operator has approved the new value."""
        return self.approved is None and self.is_outdated

    def unaccepted_fields(self, write: Identity) -> frozenset[str]:
        """Return the fields whose value in a write to any path the database may not accept."""
        own = next((each for each in self.versions if each.identity == write), None)
        if own:
            return frozenset() if own == self.approved else self._fields_changed_by(own)
        if write.source != self.source or (self.version and write < self.version.identity):
            return frozenset()
        # This write is not mirrored for the database yet, so it may have changed any of its fields.
        return _changed_fields(None, self.versions[0], self.files, ())

    def _fields_changed_by(self, version: SecretVersion) -> frozenset[str]:
        files = [file for file in self.files if not is_certificate_or_key(version, file)]
        return _changed_fields(self.version, version, files, self.versions)


def is_leased_login(secret: DesiredSecret) -> bool:
    """Return whether Vault issues a secret's values, and they are no certificates."""
    return bool(secret.leased or secret.content.lease) and not secret.source.has_fixed_expiry


def is_certificate_or_key(version: SecretVersion, file: str) -> bool:
    """Return whether a file is known to be one that a server loads at each start."""
    loadable = (version.keys or {}).get(file, NO_KEYS).loadable
    return Loadable.CERTIFICATE in loadable or Loadable.PRIVATE_KEY in loadable


def may_restart_do_harm(service: Service, desired: Desired, swarm: SwarmView) -> bool:
    """Return False for a job, for the bridge itself, and for a service with `restart: safe`."""
    if swarm.own_task and swarm.own_task.service_id == service.id:
        return False  # in a stack that `init` did not write
    is_job = service.is_job and not service.may_be_a_server
    return not (is_job or desired.rollout.is_restart_safe(service.name))


def seems_database(service: Service, swarm: SwarmView) -> bool:
    """Guess from its data folder or its image whether a service is a database."""
    risks = service.restart_risks
    if risks.has_database_folder:
        return True
    if not risks.has_database_image or service.runs_to_completion:
        return False
    # An image such as `shop-mysql` may be a client's. A service that takes a leased login is one.
    versions = swarm.versions_among(service.secret_ids)
    return not any(each.leased and not each.identity.source.has_fixed_expiry for each in versions)


def database_values(desired: Desired, swarm: SwarmView) -> Mapping[Source, Sequence[DatabaseValue]]:
    """Return what the databases were set up with, by each path that has or contains that value."""
    databases = {
        service.name
        for service in swarm.services
        if seems_database(service, swarm) and may_restart_do_harm(service, desired, swarm)
    }
    if not databases and not any(version.databases for version in swarm.versions):
        return {}
    secrets = (secret for secret in desired.secrets if not (secret.leased or secret.content.lease))
    containing = _paths_that_contain_values(swarm)
    return group_by_key(
        (source, value)
        for secret in secrets
        for value in _database_values_of(secret, databases, desired, swarm)
        for source in (secret.source, *containing.get(secret.source, ()))
    )


def _paths_that_contain_values(swarm: SwarmView) -> Mapping[Source, Sequence[Source]]:
    """Return, for each path with a value that lies in other paths, those others."""
    recorded = ((v.fields, v.identity.source) for v in swarm.versions if v.fields)
    pairs = ((path, source) for record, source in recorded for path in record.other_paths())
    return group_by_key(dict.fromkeys(pairs))


def _database_values_of(
    secret: DesiredSecret, databases: Collection[str], desired: Desired, swarm: SwarmView
) -> Iterator[DatabaseValue]:
    versions = swarm.versions_of(desired.instance, secret.name)
    if not versions:
        return
    set_up = {
        name: (version, frozenset(files))
        for name, version, files in _uses_of_secret(secret, versions, swarm)
        if name in databases
    }
    # A label outranks the spec, which a deploy may have changed. Of two labels the newer counts.
    labelled = {name: version for version in reversed(versions) for name in version.databases}

    is_approved = is_restart_approved(versions, swarm, after=None)
    for name in sorted(set_up.keys() | labelled.keys()):
        if not desired.rollout.is_restart_safe(name):
            version, files = set_up.get(name, (None, frozenset()))
            stored = labelled[name].databases[name] if name in labelled else ()
            yield DatabaseValue(
                service=name,
                secret=secret.name,
                source=secret.source,
                has_secret=name in set_up,
                files=files.union(stored),
                version=labelled.get(name, version),
                versions=versions,
                approved=version_to_approve(versions) if is_approved else None,
                login_fields={
                    each.name: _fields_tried_at(name, each.prechecks, swarm)
                    for each in desired.secrets
                    if each.prechecks and each.source == secret.source
                },
            )


def _fields_tried_at(
    database: str, prechecks: Iterable[Precheck], swarm: SwarmView
) -> frozenset[str]:
    """Return the fields of the SQL prechecks whose host can mean no other service than this one.

    `db` and `tasks.db` mean the service `db` of any stack. An address, an alias or a proxy may lead
    to any database.
    """
    fields: set[str] = set()
    for precheck in prechecks:
        host = precheck.host.removeprefix("tasks.")
        meant = [name for name in swarm.service_names if name == host or name.endswith(f"_{host}")]
        if precheck.engine in (Engine.POSTGRESQL, Engine.MYSQL) and meant == [database]:
            fields |= precheck.fields
    return frozenset(fields)


def _uses_of_secret(
    secret: DesiredSecret, versions: Sequence[SecretVersion], swarm: SwarmView
) -> Iterator[tuple[str, SecretVersion | None, Iterable[str]]]:
    """Yield a service's name, its version and its files. A later item for a name knows better."""
    for mapping in secret.services:
        yield mapping.service, None, secret.names
    for alias in swarm.aliases_of(versions[0].instance, secret.name):
        for service in swarm.services_by_alias.get(alias.id, ()):
            yield service.name, None, secret.names
    for record in swarm.variables.get(secret.name, ()):
        holder = swarm.service_by_name.get(record.service)
        if holder and record.is_among(holder.variables) and not record.is_for_first_start:
            # `adopt` has found the value that was current then.
            known = (v for v in versions if parse_seconds(v.identity.created) <= record.at)
            yield holder.name, next(known, versions[-1]), secret.names
    for version in versions:
        for service in swarm.services_by_secret.get(version.id, ()):
            yield service.name, version, [ref.file for ref in service.references_to([version.id])]


def databases_in_the_way(
    databases: Iterable[DatabaseValue],
    before: SecretVersion | None,
    after: SecretVersion,
    files: Collection[str],
    swarm: SwarmView,
    *,
    is_deploy: bool = False,
) -> Iterator[DatabaseValue]:
    """Yield the databases that may not accept a value which a change of these files brings.

    Args:
        is_deploy: Whether all services of the secret get it. If a database is one of them, its
            restart needs an approval even after a precheck.
    """
    versions = swarm.versions_of(after.instance, after.secret)
    is_newer = before is None or before.order < after.order  # else its precheck is stale
    for database in databases:
        changed = _changed_fields(before, after, files, versions)
        if is_newer and not (is_deploy and database.secret == after.secret):
            changed -= after.prechecked.intersection(database.login_fields.get(after.secret, ()))
        for write, fields in after.values_in(changed).items():
            unaccepted = database.unaccepted_fields(write)
            if fields and unaccepted and (fields & unaccepted or ANY_FIELD in fields | unaccepted):
                yield database
                break


def databases_against_deploy_of(
    version: SecretVersion, databases: Collection[DatabaseValue], swarm: SwarmView
) -> list[DatabaseValue]:
    """Return the databases for whose sake neither an alias nor `render` may give a version out.

    There are none for a secret's first version, since no stack could be deployed without it.
    """
    versions = swarm.versions_of(version.instance, version.secret) if databases else ()
    others = [each for each in versions if each != version]
    if not others:
        return []
    before = next((each for each in others if each.is_rollout_complete), others[-1])
    if before.order > version.order and not before.rolled_back:
        return []  # nobody has asked to go back to this version, so it is the one in use
    return list(
        databases_in_the_way(databases, before, version, version.files, swarm, is_deploy=True)
    )


def _changed_fields(
    before: SecretVersion | None,
    after: SecretVersion,
    files: Collection[str],
    versions: Sequence[SecretVersion],
) -> frozenset[str]:
    """Return the fields of some files that differ in two versions; ``ANY_FIELD`` if unknown."""
    if before == after or not files:
        return frozenset()
    older, newer = sorted((before, after), key=by_order) if before else (None, after)
    fields = frozenset([ANY_FIELD])
    if record := newer.fields:
        fields = frozenset().union(*(record.files.get(file, record.dates) for file in files))
    if older is None:
        return fields
    freed = replaced_fields(older, newer)
    earlier = [version for version in versions if version.order < newer.order]
    if freed is None or older not in versions_with_other_bytes(newer, earlier):
        return frozenset()
    return fields.intersection(freed.fields) if freed.fields else fields


def plan_database_labels(
    versions: Sequence[SecretVersion], databases: Iterable[DatabaseValue], swarm: SwarmView
) -> Iterator[Annotate]:
    """Yield the writes that keep each database's name on the version that it accepts.

    Args:
        versions, databases: Those of one secret.
    """
    wanted: dict[str, dict[str, tuple[str, ...]]] = {version.id: {} for version in versions}
    for database in databases:
        if version := _version_to_label(database, swarm):
            wanted[version.id][database.service] = tuple(sorted(database.files))
    stale = [version for version in versions if version.databases != wanted[version.id]]
    # A name is dropped only once another version has it, so that no crash ends a hold.
    gaining = [v for v in stale if wanted[v.id].keys() - v.databases.keys()]
    for version in gaining or stale:
        names = {**version.databases, **wanted[version.id]} if gaining else wanted[version.id]
        yield Annotate.for_version(
            version,
            reason=Reason.SUPERSEDED,
            why=f"it records the databases that accept its value: {', '.join(names) or 'none'}",
            put={DATABASES: json.dumps(names, sort_keys=True)} if names else {},
            drop=frozenset(() if names else [DATABASES]),
        )


def _version_to_label(database: DatabaseValue, swarm: SwarmView) -> SecretVersion | None:
    if database.awaits_approval:
        return database.version
    if not database.has_secret and (database.approved or database.service in swarm.service_by_name):
        return None  # it is removed for good, or has a secret of its own now
    return version_to_approve(database.versions) or database.version
