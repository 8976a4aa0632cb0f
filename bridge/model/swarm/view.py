"""The result of one read of the swarm: its services, tasks, nodes and Docker secrets.

``SwarmView`` also has the bridge's stored pauses and requests, and answers the questions that rules
ask about the whole swarm, such as which services and tasks still use `db_v1`. The view is
immutable, so each index is built on first use and cached.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import takewhile

from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.hand_made_names import (
    belongs_to_other_entry,
    match_hand_made_name,
    secret_names_by_hand_made_name,
    wildcard_adopt_names,
)
from bridge.model.stored.alias import Alias
from bridge.model.stored.audit_head import AuditHead
from bridge.model.stored.docker_secret import DockerSecret, StoredFile, is_extra_file_of_version
from bridge.model.stored.marks import QuarantineCause, RollRecord
from bridge.model.stored.refusals import ContentVerdict, RefusedWrite
from bridge.model.stored.requests import (
    Approval,
    FileFieldsRequest,
    OperatorRequest,
    Pause,
    RequestCommand,
)
from bridge.model.stored.same_content import version_ids_with_same_value
from bridge.model.stored.secret_version import SecretVersion, by_order
from bridge.model.stored.vault_reads import VaultRead
from bridge.model.stored.vault_requests import RequestLog
from bridge.model.swarm.health import Health, health_from
from bridge.model.swarm.placement import Node, Unschedulable, why_unschedulable
from bridge.model.swarm.service import Service, Task
from bridge.model.swarm.task_history import TaskHistory
from bridge.model.swarm.variables import Place
from bridge.model.versions.labels import INSTANCE, PREFIX
from bridge.model.versions.names import hand_made_base_names
from bridge.model.versions.source import Identity, Source


@dataclass(frozen=True, slots=True)
class UnparsedObject:
    """An object that the engine listed but the bridge could not parse, e.g. from a newer engine.

    It may refer to any Docker secret. While such an object exists, nothing is removed, no lease is
    revoked, and no version counts as unused. All other work continues, since one problem must not
    hold up unrelated secrets (I8).

    Attributes:
        kind: ``secret``, ``service``, ``task`` or ``node``.
        id, name: Empty if they could not be parsed either.
        service_id: For a task: the id of its service; empty if that could not be parsed.
        error: The name of the exception that parsing raised, or a message.
        secret: For a Docker secret: the secret that its labels name, if they do.
    """

    kind: str
    id: str
    name: str
    service_id: str = ""
    error: str = ""
    secret: str = field(default="", kw_only=True)

    def __str__(self) -> str:
        name = self.name or self.id
        return f"the {self.kind} {name} ({self.error})" if name else f"a {self.kind} ({self.error})"

    def may_be_version_of(self, secret: str) -> bool:
        """Return whether this object may be a version of the named secret."""
        by_name = not self.name or self.name.lower().startswith(f"{secret}_v".lower())
        return self.kind == "secret" and (by_name or self.secret == secret)


@dataclass(frozen=True, kw_only=True)
class SwarmView:
    """The result of one read of the swarm.

    Attributes:
        as_of: When its oldest part was requested, seconds since the epoch.
        secrets: All Docker secrets, including those that no bridge manages, and a ``LabelCopy`` for
            each version whose Docker secret was removed.
        services: All services that can refer to Docker secrets.
        tasks: All tasks that the engine still lists, including finished ones.
        has_state: Whether the state config exists and can be read.
        verdicts: Refused content, by secret name, from the state config.
        operator_requests: Operators' requests, by secret name, from the state config.
        pauses: Pauses by secret name, from the state config. The empty name is the global pause.
        resumed: The records of who lifted former pauses, keyed like ``pauses``.
        approvals: Approvals by secret name, from the state config.
        refusals: Refused writes by secret name, from the state config.
        fields: Requests to apply file fields at once, by secret name, from the state config.
        variables: The variables with a secret's value, by secret name, from the state config.
        copies: The copies of versions' labels in the state config: see
            ``label_copies_in_state_config``.
        unread: Listed objects that could not be parsed.
        audit: The number and hash of the evidence log's latest record, from the state config; None
            if there is none.
        vault_requests: The answers to the requests in Vault, from the state config.
        reads: The reads of Vault that commands wait for, by their ids, from the state config.
        nodes: Fingerprint of the nodes, see ``scheduler_inputs_hash``.
        unclear: Ids of services that exist, but about which nothing else is known.
        container: The id of this bridge's container; empty outside a container.
        standing_in: Ids of the older versions that services keep, or may roll back to, in place of
            a newer version with equal content: see ``with_version_ids``.
        standing_in_files: Ids of the Docker secrets of those older versions that are kept.
        needed_files: Ids of the Docker secrets that a spec, previous spec, unfinished task or
            rollout record names. Empty unless some version has several files or an alias, or is
            skipped.
        node_names: Host names by node id.
        all_nodes: All nodes; empty if any node could not be parsed.
        whole_view: The view of the whole swarm, if this one has only a group of its objects.
    """

    as_of: float
    secrets: tuple[DockerSecret, ...]
    services: tuple[Service, ...]
    tasks: tuple[Task, ...]
    has_state: bool = True
    verdicts: Mapping[str, ContentVerdict] = field(default_factory=dict)
    operator_requests: Mapping[str, OperatorRequest] = field(default_factory=dict)
    pauses: Mapping[str, Pause] = field(default_factory=dict)
    resumed: Mapping[str, Pause] = field(default_factory=dict)
    approvals: Mapping[str, Approval] = field(default_factory=dict)
    refusals: Mapping[str, RefusedWrite] = field(default_factory=dict)
    fields: Mapping[str, FileFieldsRequest] = field(default_factory=dict)
    variables: Mapping[str, tuple[Place, ...]] = field(default_factory=dict)
    copies: Mapping[str, str] = field(default_factory=dict, repr=False)
    audit: AuditHead | None = None
    vault_requests: RequestLog = field(default_factory=RequestLog)
    reads: Mapping[str, VaultRead] = field(default_factory=dict)
    unread: tuple[UnparsedObject, ...] = ()
    nodes: str = ""
    unclear: frozenset[str] = frozenset()
    container: str = ""
    standing_in: frozenset[str] = frozenset()
    standing_in_files: frozenset[str] = frozenset()
    needed_files: frozenset[str] = frozenset()
    node_names: Mapping[str, str] = field(default_factory=dict)
    all_nodes: tuple[Node, ...] = ()
    whole_view: SwarmView | None = field(default=None, repr=False, compare=False)

    @cached_property
    def has_unparsed_objects(self) -> bool:
        """Whether the bridge could not parse a service, task or Docker secret.

        Such an object may refer to any Docker secret.
        """
        return any(unread.kind != "node" for unread in self.unread)

    @cached_property
    def is_inconsistent(self) -> bool:
        """Whether the read is inconsistent, because a service changed during it."""
        return any(service.is_inconsistent for service in self.services)

    @property
    def may_miss_references(self) -> bool:
        """Whether this read may be incomplete, so that no Docker secret is known to be unused."""
        return self.has_unparsed_objects or self.is_inconsistent

    @cached_property
    def versions(self) -> tuple[SecretVersion, ...]:
        """All secret versions, of every instance.

        What their labels say about removed services is left out, since the engine never reuses a
        service id. Only the quarantines for failures stay: see ``without_removed_services``.
        """
        versions = tuple(v for secret in self.secrets if (v := SecretVersion.read(secret)))
        versions = tuple(
            self._without_removed_files(v) if v.parts or v.removed else v for v in versions
        )
        if any(unread.kind == "service" for unread in self.unread):
            return versions  # the set of existing services is unknown
        alive = self.service_by_id.keys() | self.unclear
        return tuple(version.without_removed_services(alive) for version in versions)

    def _without_removed_files(self, version: SecretVersion) -> SecretVersion:
        """Return a version without the files whose Docker secrets were removed.

        A file is kept if an alias still has its bytes.
        """
        files = version.files
        in_aliases = {}
        for alias in self.aliases_of(version.instance, version.secret):
            file = files.get(alias.file)
            if alias.version_id == version.id and file and not self.exists(file.id):
                in_aliases[alias.file] = StoredFile(alias.id, alias.name)
        if in_aliases:
            version = replace(version, in_aliases=in_aliases)
        left = [
            file.id for name, file in files.items() if name in in_aliases or self.exists(file.id)
        ]
        return version.without_removed_files(left)

    def exists(self, secret_id: str) -> bool:
        """Return whether a Docker secret exists in the swarm, and not only as a copy of labels."""
        secret = self.secret_by_id.get(secret_id)
        return secret is not None and not secret.removed

    def with_secrets(
        self, by_id: Mapping[str, DockerSecret], versions: tuple[SecretVersion, ...] | None = None
    ) -> SwarmView:
        """Return a copy of the view whose Docker secrets are those in ``by_id``.

        Args:
            versions: The new view's ``versions``, if the caller has parsed them too.
        """
        view = replace(self, secrets=tuple(by_id.values()))
        vars(view)["secret_by_id"] = by_id
        if versions is not None:
            vars(view)["versions"] = versions
        return view

    def removed_service_ids(self, version: SecretVersion) -> frozenset[str]:
        """Return the ids of the services in a version's labels that are known to be removed."""
        missing = (id_ for id_ in version.about if id_ not in self.service_by_id)
        return frozenset(() if self.has_unparsed_objects else missing) - self.unclear

    def failure_on_removed_service(self, version: SecretVersion) -> str | None:
        """Return why a version failed on a service that was removed since; None if it did not."""
        if not version.quarantined:
            return None
        gone = self.removed_service_ids(version)
        failures = version.quarantine_messages(QuarantineCause.FAILURE)
        return next((why for service_id, why in failures.items() if service_id in gone), None)

    def pending_request(self, do: RequestCommand, name: str) -> OperatorRequest | None:
        """Return an operator's stored request for a secret, if its command is ``do``; else None.

        A request that the bridge has refused does not count.
        """
        request = self.operator_requests.get(name)
        return request if request and request.do == do and not request.refused else None

    def ids_being_adopted(self, name: str) -> frozenset[str]:
        """Return the ids of the Docker secrets in a secret's pending ``adopt`` request."""
        request = self.pending_request(RequestCommand.ADOPT, name)
        return frozenset(each.secret_id for each in request.adopts) if request else frozenset()

    def has_lost_state_config(self, instance: str) -> bool:
        """Return whether the state config is missing, although the instance has versions."""
        return not self.has_state and any(version.instance == instance for version in self.versions)

    def versions_of(self, instance: str, name: str) -> tuple[SecretVersion, ...]:
        """Return the versions of one secret, from any source, newest first."""
        return self._versions_by_name.get((instance, name), ())

    @cached_property
    def _versions_by_name(self) -> Mapping[tuple[str, str], tuple[SecretVersion, ...]]:
        newest_first = sorted(self.versions, key=by_order, reverse=True)
        return group_by_key(
            ((version.instance, version.secret), version) for version in newest_first
        )

    def versions_of_fields(self, instance: str, name: str) -> tuple[SecretVersion, ...]:
        """Return the versions of all fields of a secret with ``files: all``."""
        return self._versions_by_field_of.get((instance, name), ())

    @cached_property
    def _versions_by_field_of(self) -> Mapping[tuple[str, str], tuple[SecretVersion, ...]]:
        return group_by_key(((v.instance, v.field_of), v) for v in self.versions if v.field_of)

    def paused_as(self, name: str) -> str | None:
        """Return the name whose pause holds a secret: "" for all, or that of its ``files: all``."""
        if not self.pauses:
            return None
        names = ("", self._field_of_by_secret.get(name, name), name)
        return next(filter(self.pauses.__contains__, names), None)

    def pause_of(self, name: str) -> Pause | None:
        """Return the pause that holds a secret, if any."""
        paused = self.paused_as(name)
        return None if paused is None else self.pauses[paused]

    @cached_property
    def _field_of_by_secret(self) -> Mapping[str, str]:
        return {version.secret: version.field_of for version in self.versions if version.field_of}

    @cached_property
    def version_by_id(self) -> Mapping[str, SecretVersion]:
        """Versions by the id of their Docker secret."""
        return {version.id: version for version in self.versions}

    @cached_property
    def service_by_name(self) -> Mapping[str, Service]:
        """Services by their full name."""
        return {service.name: service for service in self.services}

    @cached_property
    def services_by_image(self) -> Mapping[str | None, tuple[Service, ...]]:
        """The services that have a writable mount, by the digest of their image's name."""
        return group_by_key(
            (s.restart_risks.image, s) for s in self.services if s.restart_risks.image
        )

    @property
    def service_names(self) -> Collection[str]:
        """The names of all services in the swarm, even if this view is only a part of it."""
        return (self.whole_view or self).service_by_name.keys()

    @cached_property
    def service_by_id(self) -> Mapping[str, Service]:
        """Services by their id."""
        return {service.id: service for service in self.services}

    @cached_property
    def secret_by_id(self) -> Mapping[str, DockerSecret]:
        """Docker secrets by id."""
        return {secret.id: secret for secret in self.secrets}

    @cached_property
    def _newest_first_by_stack(self) -> Mapping[str, Sequence[Service]]:
        newest_first = sorted(self.services, key=lambda service: -service.created)
        return group_by_key((service.stack, service) for service in newest_first)

    def services_with(self, place: Place) -> dict[str, bool]:
        """Return whether the spec has a place, for each service whose spec or tasks have it."""
        if not place.service:
            return self._services_with_hand_made(place.name)
        of_stack = self._newest_first_by_stack.get(place.stack, ()) if place.stack else ()
        new = takewhile(lambda service: service.created > place.seen_until, of_stack)
        found = {}
        for service in filter(None, (self.service_by_name.get(place.service), *new)):
            live = (task for task in self.tasks_by_service.get(service.id, ()) if task.unfinished)
            is_in_spec = place.is_among(service.variables)
            if is_in_spec or any(place.is_among(task.variables) for task in live):
                found[service.name] = is_in_spec
        return found

    def _services_with_hand_made(self, docker_name: str) -> dict[str, bool]:
        docker = self.secret_by_lower_name.get(docker_name.lower())
        if docker is None or docker.id in self.version_by_id or self.is_managed(docker.id):
            return {}  # the bridge compares its own values itself
        tasks = (task for task in self.tasks_by_secret.get(docker.id, ()) if task.unfinished)
        of_tasks = filter(None, (self.service_by_id.get(task.service_id) for task in tasks))
        of_specs = self.services_by_secret.get(docker.id, ())
        return {s.name: False for s in of_tasks} | {s.name: True for s in of_specs}

    def is_managed(self, secret_id: str) -> bool:
        """Return whether a bridge of any instance manages a Docker secret, going by its labels."""
        secret = self.secret_by_id.get(secret_id)
        if secret is None or self.is_hand_made_alias(secret_id):
            return False
        return any(label.startswith(PREFIX) for label in secret.labels)

    def versions_among(self, secret_ids: Iterable[str]) -> Iterator[SecretVersion]:
        """Return the versions with these ids; the ids of other Docker secrets are skipped."""
        return filter(None, map(self.version_by_id.get, secret_ids))

    def may_be_adopted(self, secret_id: str, instance: str) -> bool:
        """Return whether a Docker secret could be adopted as a version of this instance.

        It must be hand-made, or belong to this instance but lack some of a version's labels.
        Versions, their further files and aliases cannot be adopted.
        """
        secret = self.secret_by_id.get(secret_id)
        if (
            secret is None
            or secret_id in self.version_by_id
            or is_extra_file_of_version(secret.labels)
        ):
            return False
        if secret_id in self.alias_by_id:
            return False
        return secret.labels.get(INSTANCE, instance) == instance

    @cached_property
    def secret_by_lower_name(self) -> Mapping[str, DockerSecret]:
        """Existing Docker secrets by lower-case name, since names are case-insensitive."""
        return {secret.name.lower(): secret for secret in self.secrets if not secret.removed}

    @cached_property
    def files_without_a_version(self) -> tuple[DockerSecret, ...]:
        """The Docker secrets that were created for a version's files, but that no version lists.

        A version with several files has one Docker secret for each. A crash while they are created
        can leave some behind. The result covers all instances.
        """
        parts = [secret for secret in self.secrets if is_extra_file_of_version(secret.labels)]
        named = {
            part.id for version in self.versions if version.parts for part in version.parts.values()
        }
        return tuple(part for part in parts if part.id not in named)

    def removable_files_without_a_version(self, instance: str) -> list[DockerSecret]:
        """Return an instance's Docker secrets that no version lists and nothing needs.

        They are left over from a version with several files: see ``files_without_a_version``.
        """
        own = (
            stray
            for stray in self.files_without_a_version
            if stray.labels.get(INSTANCE) == instance
        )
        return [s for s in own if self.may_remove_file(s.id) and s.id not in self.needed_secret_ids]

    def may_remove_file(self, file_id: str) -> bool:
        """Return whether the Docker secret of one of a version's files may be removed.

        It may if this read is complete, and no spec, unfinished task or rollout record names it
        (I1). The answer relies on ``needed_files``, which is not filled in for every view. To ask
        about a whole version, use ``needed_secret_ids``.
        """
        return not (self.may_miss_references or file_id in self.needed_files)

    def secret_occupying(self, name: str, instance: str) -> DockerSecret | None:
        """Return the Docker secret that prevents creating one with this name; None if it is free.

        A name also counts as free if its Docker secret is a leftover that this instance may remove:
        see ``removable_files_without_a_version``.
        """
        holder = self.secret_by_lower_name.get(name.lower())
        return (
            None
            if holder is None or holder in self.removable_files_without_a_version(instance)
            else holder
        )

    @cached_property
    def tasks_by_service(self) -> Mapping[str, tuple[Task, ...]]:
        """Tasks by the id of their service."""
        return group_by_key((task.service_id, task) for task in self.tasks)

    def history_of(self, service: Service) -> TaskHistory:
        """Return the task history of a service, which is derived on first use."""
        history = self._histories.get(service.id)
        if history is None or history.service is not service:
            history = TaskHistory.of(service, self.tasks_by_service.get(service.id, ()))
            self._histories[service.id] = history
        return history

    @cached_property
    def _histories(self) -> dict[str, TaskHistory]:
        return {}

    def health_of(self, service: Service, now: float) -> Health:
        """Return the health of a service, which is derived once for each cycle."""
        key = service.id, now == self.as_of  # a cycle asks in turn for its own time and this one
        health = self._health.get(key)
        if health is None or health.now != now or health.history.service is not service:
            health = health_from(self.history_of(service), now)
            self._health[key] = health
        return health

    @cached_property
    def _health(self) -> dict[tuple[str, bool], Health]:
        return {}

    def why_unschedulable(self, service: Service) -> Unschedulable | None:
        """Return why an update of a service cannot be scheduled; None unless that is certain."""
        return why_unschedulable(service, self.tasks_by_service.get(service.id, ()), self.all_nodes)

    def has_no_node_for(self, service: Service) -> bool:
        """Return whether a service has no task on a working node, and no node accepts its tasks."""
        no_node = self.why_unschedulable(service)
        return no_node is not None and no_node.unplaced

    @cached_property
    def secret_ids_of_unschedulable_services(self) -> frozenset[str]:
        """Ids of the Docker secrets that are in use by services which cannot be scheduled."""
        ids: set[str] = set()
        for service in filter(self.why_unschedulable, self.services):
            tasks = self.tasks_by_service.get(service.id, ())
            ids.update(service.secret_ids, service.rollback_secret_ids)
            ids.update(*(task.secret_ids for task in tasks if task.unfinished))
            for version in self.rolling_versions_by_service.get(service.id, ()):
                ids.update(version.records[service.id].baseline_ids)
        return frozenset(ids)

    def has_active_rollout(self, version: SecretVersion) -> bool:
        """Return whether a version has an open rollout that can still proceed or roll back.

        A rollout does not count if no node accepts the service's tasks. Nor does it count if its
        tasks could not start, and the bridge is not rolling the service back.
        """
        for service_id in filter(version.is_rolling_to, version.records):
            service = self.service_by_id.get(service_id)
            block = version.blocked_rollout_to(service_id)
            stays_blocked = block is not None and not block.is_rollback
            if not (stays_blocked or (service and self.why_unschedulable(service))):
                return True
        return False

    def health_of_users(self, secret_id: str, now: float) -> Iterator[Health]:
        """Yield the health of each service whose Spec refers to a Docker secret."""
        return (self.health_of(user, now) for user in self.services_by_secret.get(secret_id, ()))

    @cached_property
    def own_task(self) -> Task | None:
        """The task that this bridge runs in; None unless it is a task of this swarm."""
        if not self.container:
            return None
        return next((task for task in self.tasks if task.container == self.container), None)

    @cached_property
    def services_by_secret(self) -> Mapping[str, tuple[Service, ...]]:
        """Services by the id of each Docker secret that their Spec refers to."""
        return group_by_key(
            (held, service) for service in self.services for held in service.secret_ids
        )

    @cached_property
    def services_by_previous_secret(self) -> Mapping[str, tuple[Service, ...]]:
        """Services by the id of each Docker secret that their PreviousSpec refers to."""
        return group_by_key(
            (held, service) for service in self.services for held in service.previous or ()
        )

    @cached_property
    def rolling_versions_by_service(self) -> Mapping[str, tuple[SecretVersion, ...]]:
        """Versions with an open rollout, by the id of the service being rolled."""
        return group_by_key(
            (service_id, version)
            for version in self.versions
            for service_id, record in version.records.items()
            if not record.done
        )

    def latest_rollout_record(self, service: Service) -> RollRecord | None:
        """Return the record of the latest rollout that replaced a service's tasks."""
        return self._latest_rollout_record_by_service.get(service.id)

    @cached_property
    def _latest_rollout_record_by_service(self) -> Mapping[str, RollRecord | None]:
        return {service.id: self._find_latest_rollout_record(service) for service in self.services}

    def _find_latest_rollout_record(self, service: Service) -> RollRecord | None:
        records = []
        for in_spec in self.versions_among(service.secret_ids):
            for version in self.versions_of(in_spec.instance, in_spec.secret):
                record = version.records.get(service.id)
                if record and not record.skipped:
                    records.append(record)
        return max(records, key=lambda record: (record.at, record.run), default=None)

    def versions_rolling_to(self, instance: str, service_id: str) -> list[SecretVersion]:
        """Return an instance's versions with an open rollout to a service.

        A version counts even if the service's spec does not refer to it at present.
        """
        return [
            version
            for version in self.rolling_versions_by_service.get(service_id, ())
            if version.instance == instance
        ]

    # --- aliases ---------------------------------------------------------------------------------

    @cached_property
    def alias_by_id(self) -> Mapping[str, Alias]:
        """The aliases of all instances."""
        return {alias.id: alias for secret in self.secrets if (alias := Alias.read(secret))}

    def aliases_of(self, instance: str, name: str) -> tuple[Alias, ...]:
        """Return the aliases of one secret, including any that have left the configuration."""
        return self._aliases_by_name.get((instance, name), ())

    @cached_property
    def _aliases_by_name(self) -> Mapping[tuple[str, str], tuple[Alias, ...]]:
        return group_by_key(
            ((alias.instance, alias.secret), alias) for alias in self.alias_by_id.values()
        )

    @cached_property
    def alias_by_removed_secret_id(self) -> Mapping[str, StoredFile]:
        """For each removed Docker secret's id, the alias that still has its bytes."""
        return {
            version.files[file].id: alias
            for version in self.versions
            for file, alias in version.in_aliases.items()
        }

    def is_hand_made_alias(self, secret_id: str) -> bool:
        """Return whether a Docker secret is labelled as an alias, but holds no known version.

        An example is a hand-made Docker secret that ``adopt`` could not compare with Vault.
        """
        alias = self.alias_by_id.get(secret_id)
        return alias is not None and alias.version_id not in self.version_by_id

    def hand_made_secrets_with_alias_name(self, secret: DesiredSecret) -> list[DockerSecret]:
        """Return the hand-made Docker secrets that occupy the names of configured aliases."""
        holders = (self.secret_by_lower_name.get(name.lower()) for _, name in secret.aliases)
        return [holder for holder in holders if holder and not self.is_managed(holder.id)]

    def hand_made_versions(self, secret: DesiredSecret) -> tuple[DockerSecret, ...]:
        """Return a secret's hand-made Docker secrets that are in use or are aliases.

        The bridge cannot read their values, so each may hold a former value of the secret. No
        former value may be reported as unused while a service or an alias may still have it (I16).
        """
        return tuple(filter(self._is_used_or_alias, self.all_hand_made_versions(secret)))

    def all_hand_made_versions(self, secret: DesiredSecret) -> list[DockerSecret]:
        """Return a secret's hand-made Docker secrets, including those that nothing uses."""
        by_name = self._hand_made_by_name
        if not by_name:
            return []
        # All names need checking only if the secret has a name pattern.
        names = by_name if wildcard_adopt_names(secret) else secret.hand_made_base_names
        candidates = self._all_hand_made_secrets_named(names)
        return [each for each in candidates if match_hand_made_name(secret, each.name)]

    def hand_made_secrets_named(self, names: Iterable[str]) -> list[DockerSecret]:
        """Return the hand-made Docker secrets called ``name`` or ``name_vN``, for any of the names.

        Only those that are in use or are aliases are returned.
        """
        return list(filter(self._is_used_or_alias, self._all_hand_made_secrets_named(names)))

    def _all_hand_made_secrets_named(self, names: Iterable[str]) -> Iterable[DockerSecret]:
        by_name = self._hand_made_by_name
        return {each.id: each for name in names for each in by_name.get(name, ())}.values()

    def _is_used_or_alias(self, secret: DockerSecret) -> bool:
        return secret.id in self.used_secret_ids or secret.id in self.alias_by_id

    @cached_property
    def _hand_made_by_name(self) -> Mapping[str, tuple[DockerSecret, ...]]:
        return group_by_key(
            (name, secret)
            for secret in self.secrets
            if secret.id not in self.version_by_id and not self.is_managed(secret.id)
            for name in hand_made_base_names(secret.name)
        )

    @cached_property
    def version_ids_held_by_aliases(self) -> frozenset[str]:
        """Ids of the versions that an alias holds. Any deploy may give them to a service."""
        return frozenset(filter(None, (alias.version_id for alias in self.alias_by_id.values())))

    @cached_property
    def services_by_alias(self) -> Mapping[str, tuple[Service, ...]]:
        """Services by the id of each alias that their Spec names."""
        return group_by_key(
            (alias_id, service)
            for service in self.services
            for alias_id in service.docker_ids & self.alias_by_id.keys()
        )

    # --- users of a Docker secret ----------------------------------------------------------------

    @cached_property
    def used_secret_ids(self) -> frozenset[str]:
        """Ids of the Docker secrets that a Spec, an unfinished task or an alias refers to.

        A task on a node that is down may come back, so it counts too. If the bridge could not parse
        a service, task or Docker secret, all versions count as used, since it may refer to any.
        """
        used = set(self.version_by_id) if self.has_unparsed_objects else set[str]()
        used.update(
            self.version_ids_held_by_aliases, *(service.secret_ids for service in self.services)
        )
        used.update(*{task.secret_ids for task in self.tasks if task.unfinished})
        return frozenset(used)

    def is_used(self, secret_id: str, absent: Collection[str]) -> bool:
        """Return whether a Spec, an unfinished task or an alias refers to a Docker secret.

        Every version counts as used after an inconsistent read, and while an object cannot be
        parsed.

        Args:
            absent: Ids of tasks to ignore as long as their nodes are down.
        """
        if secret_id in self.version_ids_held_by_aliases:
            return True
        unsure = self.may_miss_references
        if secret_id in self.services_by_secret or (unsure and secret_id in self.version_by_id):
            return True
        users = self.tasks_by_secret.get(secret_id, ())
        return any(task.id not in absent or not task.lost for task in users)

    def is_only_on_down_nodes(self, secret_id: str) -> bool:
        """Return whether only tasks on nodes that are down still have a Docker secret."""
        users = self.tasks_by_secret.get(secret_id, ())
        lost = frozenset(task.id for task in users if task.lost)
        return bool(lost) and not self.is_used(secret_id, lost)

    @cached_property
    def tasks_by_secret(self) -> Mapping[str, tuple[Task, ...]]:
        """Unfinished tasks by the id of each Docker secret that they refer to."""
        unfinished = (task for task in self.tasks if task.unfinished)
        return group_by_key((held, task) for task in unfinished for held in task.secret_ids)

    @cached_property
    def baseline_ids(self) -> frozenset[str]:
        """Ids of the Docker secrets in the baselines of open rollouts."""
        records = (record for version in self.versions for record in version.records.values())
        return frozenset().union(*(record.baseline_ids for record in records if not record.done))

    @cached_property
    def rollback_target_ids(self) -> frozenset[str]:
        """Ids of the Docker secrets that a rollback by the bridge or by Swarm may restore.

        A generation is left out if its Docker secrets were removed, since no task can start on it.
        """
        ids = self.baseline_ids.union(*(service.rollback_secret_ids for service in self.services))
        return ids - {v.id for v in self.versions_among(ids) if v.leased and v.is_gone}

    def _vault_version_kept_in_use(self, version: SecretVersion) -> Identity:
        """Return the Vault version that counts as in use while this Docker secret is in use.

        That is usually the version that the Docker secret mirrors. But say that an alias was
        adopted as version 3, and version 4 changes only another field of the path. The alias then
        counts as version 4. If it counted as version 3, the other field's former value would seem
        to be in use.
        """
        if version.id not in self.alias_by_id:
            return version.identity
        newest, *older = self.versions_of(version.instance, version.secret)
        is_same_path = newest.identity.source == version.identity.source
        if is_same_path and version.id in version_ids_with_same_value(newest, older):
            return newest.identity
        return version.identity

    @cached_property
    def used_versions_by_path(
        self,
    ) -> Mapping[tuple[Source, str], tuple[tuple[Identity, SecretVersion], ...]]:
        """Each of ``identities_in_use`` with a version that uses it, by source and creation time.

        A path that is deleted and created again reuses its numbers, and such versions must never be
        confused (I12).
        """
        ids = self.used_secret_ids | self.rollback_target_ids
        used = [(self._vault_version_kept_in_use(v), v) for v in self.versions if v.id in ids]
        for newest, *older in self._versions_by_name.values():
            if newest.quarantines:  # quarantined, so services are about to roll back
                used += [(v.identity, v) for v in older if not v.quarantines][:1]
        return group_by_key(((each.source, each.path_created), (each, v)) for each, v in used)

    @cached_property
    def unconfirmed_identities(self) -> frozenset[Identity]:
        """The Vault versions in use that a service of unknown kind has yet to confirm.

        They are in a service's spec, and are labelled ``unconfirmed``. Any secret on the Vault path
        counts. See ``UnconfirmedServices``.
        """
        labelled = (version for version in self.versions if version.unconfirmed)
        return frozenset(v.identity for v in labelled if v.id in self.services_by_secret)

    @cached_property
    def working_identities(self) -> frozenset[Identity]:
        """The Vault versions on which a service of any secret is known to have worked."""
        return working_identities(self.versions)

    @cached_property
    def identities_declared_unused(self) -> frozenset[Identity]:
        """The Vault versions for which at least one Docker secret has the label ``unused``."""
        return frozenset(version.identity for version in self.versions if version.unused)

    @cached_property
    def needed_secret_ids(self) -> frozenset[str]:
        """Ids of the Docker secrets that must not be removed, because they are still needed (I1).

        A Docker secret is needed in any of these cases:

        - It is in use. The engine itself protects it only while a Spec refers to it.
        - It is in a PreviousSpec, since ``docker service rollback`` fails without it.
        - It is in the baseline of an open rollout.
        - A service that has no tasks may roll back to it once the service has tasks.
        - A service keeps it in place of a later version with equal content.
        """
        previous = (service.previous for service in self.services if service.previous)
        recorded = set(self.baseline_ids)
        for version in self.versions:
            for service in self.services_by_secret.get(version.id, ()) if version.records else ():
                if record := version.record_if_no_task_ran_and_not_good(service.id):
                    recorded |= record.baseline_ids
        return self.used_secret_ids.union(recorded, self.standing_in, *previous)

    def is_used_only_at_zero_tasks(self, secret_id: str) -> bool:
        """Return whether a Docker secret is used by services, and all of them have 0 replicas.

        A global service that no node should run counts too. No task can then prove the version, so
        the bridge does not wait for a proof.
        """
        users = self.services_by_secret.get(secret_id, ())
        return bool(users) and not any(service.desired_tasks for service in users)

    def is_credential_shared(self, secret_id: str) -> bool:
        """Return whether another version holds the same credential as this generation.

        Revoking the credential would break that version too, so the bridge keeps it valid. Versions
        whose credential has expired or been revoked do not count.
        """
        version = self.version_by_id.get(secret_id)
        ties = version.credential_keys if version else ()
        return any(
            other.id != secret_id
            for tie in ties
            for other in self._versions_by_credential_key.get(tie, ())
        )

    @cached_property
    def _versions_by_credential_key(self) -> Mapping[tuple[str, ...], tuple[SecretVersion, ...]]:
        return group_by_key(
            (tie, version) for version in self.versions for tie in version.credential_keys
        )

    def versions_of_static_role(self, source: Source, role: str) -> Iterator[SecretVersion]:
        """Yield all versions that hold a password of a static role, in any secret or instance.

        A secret may have been renamed while services still use a version under its former name.
        """
        engine = source.namespace, source.mount
        for version in self.versions:
            other, leased = version.identity.source, version.leased
            if leased is None or leased.role != role or other.has_lease:
                continue
            if (other.namespace, other.mount) == engine:
                yield version

    @cached_property
    def secret_ids_of_live_tasks(self) -> frozenset[str]:
        """Ids of the Docker secrets of all tasks that are pending, starting or running.

        A task does not count if Swarm wants it stopped and its node is down, since its exit will
        never be reported.
        """
        return frozenset().union(
            *{
                task.secret_ids
                for task in self.tasks
                if task.live and not task.is_stranded_on_lost_node
            }
        )

    @cached_property
    def secret_ids_of_running_tasks(self) -> frozenset[str]:
        """Ids of the Docker secrets of all running tasks, even of tasks that are being stopped.

        A task does not count if Swarm wants it stopped and its node is down.
        """
        running = (
            task
            for task in self.tasks
            if task.state == "running" and not task.is_stranded_on_lost_node
        )
        return frozenset().union(*{task.secret_ids for task in running})

    @cached_property
    def lost_tasks(self) -> frozenset[str]:
        """Ids of the tasks on nodes that are down or removed."""
        return frozenset(task.id for task in self.tasks if task.lost)


def group_by_key[K, V](pairs: Iterable[tuple[K, V]]) -> dict[K, tuple[V, ...]]:
    """Group values by key, preserving their order."""
    groups: defaultdict[K, list[V]] = defaultdict(list)
    for key, value in pairs:
        groups[key].append(value)
    return {key: tuple(values) for key, values in groups.items()}


def working_identities(versions: Collection[SecretVersion]) -> frozenset[Identity]:
    """Return the Vault versions among ``versions`` on which a service is known to have worked."""
    # The label `replaces` outlasts the records of a service that was removed.
    replaced_ids = {entry.id for version in versions for entry in version.replaces}
    worked = (v for v in versions if v.counts_as_working_anywhere or v.id in replaced_ids)
    return frozenset(version.identity for version in worked)


def hand_made_secrets_in_use(
    secrets: Iterable[DesiredSecret], swarm: SwarmView
) -> Mapping[str, tuple[DockerSecret, ...]]:
    """Return the hand-made Docker secrets that are in use or are aliases, by secret name.

    A rotation replaces them only in the services that are listed for the secret, or request it by
    label.
    """
    secrets = tuple(secrets)
    matches = [
        (secret, docker_secrets)
        for secret in secrets
        if (docker_secrets := swarm.hand_made_versions(secret))
    ]
    owners = secret_names_by_hand_made_name(secrets) if matches else {}
    by_name = {}
    for secret, docker_secrets in matches:
        if own := tuple(
            each for each in docker_secrets if not belongs_to_other_entry(secret, each.name, owners)
        ):
            by_name[secret.name] = own
    return by_name
