"""Secret versions: the Docker secrets that mirror Vault versions, parsed from their labels.

The labels record which version a Docker secret holds, whether it is good, for which services it is
quarantined, and which rollouts have started. No hash of the value is stored.
"""

import json
from array import array
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from operator import attrgetter
from typing import Any
from weakref import WeakValueDictionary

from bridge.errors import PARSE_ERRORS
from bridge.model.content.public_keys import KeysByFile, read_keys
from bridge.model.stored.alias import read_former_aliases
from bridge.model.stored.content_dates import ContentDates, FieldRecord
from bridge.model.stored.docker_secret import DockerSecret, StoredFile, read_extra_files
from bridge.model.stored.leased import Leased, lease_digest
from bridge.model.stored.marks import (
    FAILURE_CAUSES,
    BlockedRollout,
    Quarantine,
    QuarantineCause,
    RetriesWithoutVerdict,
    RollRecord,
    StaleDeploy,
    UnconfirmedServices,
)
from bridge.model.stored.replaced import ContentOrigin, ReplacedVersion, read_replaced_versions
from bridge.model.stored.requests import OperatorRequest, RotationRequest
from bridge.model.text.times import parse_nanoseconds, parse_seconds
from bridge.model.versions.documents import Deletion
from bridge.model.versions.labels import (
    ADOPTED,
    ALIASED,
    ALLOWED,
    BLOCKED,
    CONTENT,
    CONTENT_ORIGIN,
    DATABASES,
    DELETION,
    DEPLOY,
    FAILED,
    FIELD_OF,
    FIELDS,
    FILE,
    FLAWS,
    GOOD,
    HAND_MADE,
    KEYS,
    OPERATOR_REQUEST,
    PRECHECKED,
    QUARANTINE,
    REMADE,
    REPLACES,
    REQUESTED,
    RETIRED,
    REVOCATION_REQUESTED,
    ROLL,
    ROLLBACK,
    SAME_BUT_FOR_NEWLINE,
    SAME_BYTES,
    SHAPE,
    TRIED,
    UNCHANGED,
    UNCONFIRMED,
    UNUSED,
    WARNED,
    label_names_by_service,
    origin_of,
    read_labels_with_prefix,
)
from bridge.model.versions.names import rotation_name
from bridge.model.versions.source import Identity, InvalidatedBy, Source
from bridge.model.versions.tried import TriedByPrecheck, read_tried
from bridge.model.versions.version_name import VersionName, display_name_of_version


@dataclass(frozen=True, kw_only=True, slots=True, weakref_slot=True)
class SecretVersion:
    """One version of a secret, held in a Docker secret that a bridge manages.

    Attributes:
        id: The id of the Docker secret.
        docker_name: The name of the Docker secret: ``<secret>_vN``, with a suffix if that was
            taken.
        created: When the engine created it, seconds since the epoch.
        instance: The bridge instance that manages it.
        secret: The secret's name in the configuration.
        good: When all services had converged and baked on it, RFC 3339; empty until then. Use
            ``is_rollout_complete`` or ``is_proved`` instead of this field, since a good version may
            still be unconfirmed.
        unconfirmed: The services whose tasks have only exited with 0 on it, which keeps it from
            being reported as good; None if there are none.
        unused: Since when no service or task has referred to it while a newer version is good, RFC
            3339; otherwise empty.
        retired: When it was declared unused, if the bridge has taken that back since; otherwise
            empty. Somebody may have revoked the value in between.
        deletion: Whether it was deleted or destroyed in Vault, as of Vault's last answer.
        allowed: The deletion that an operator accepted when rolling back to it.
        same: The id of an earlier Docker secret with equal bytes; empty if none is known.
        since: The first of the consecutive versions with this content; None if unknown.
        replaces: The versions whose values its rotation takes out of use; empty if unknown.
        quarantines: Its quarantines, by service id. The empty id applies to all services.
        records: Its rollout records, by service id.
        leased: Its credential, if it is a generation.
        shape: The rules that it was rendered with (``Content.shape``); empty if unknown.
        remade: How often the command ``resync`` has recreated the version's Docker secret.
        adopted: When the hand-made Docker secret was adopted, RFC 3339; otherwise empty.
        blocks: Its rollouts whose tasks could not start, by service id.
        deploys: The latest deploy that named a retired version, by service id.
        about: Ids of all services that its labels mention, including damaged labels.
        operator_request: The operator's request that moves services to or away from it; None if
            there is none, or once they have moved.
        requested: The ``lease.rotate_on`` request that this generation was issued for, if any.
        rollback: The operator's rollback to this version, if that also sets aside Vault versions
            that were not mirrored yet.
        revocation_request: The operator's request to revoke its credential at once, if any.
        failure_cleared_at: When an operator cleared or replaced a failure's quarantine, RFC 3339;
            otherwise empty.
        file: The entry of the secret's ``files`` that this Docker secret holds; empty without
            ``files``.
        parts: The Docker secrets of its other files, by file.
        unchanged: Ids of earlier versions' Docker secrets that services may keep instead, because
            their bytes equal the same file of this version (``rollout.on_unchanged``).
        alike: Ids of other versions' Docker secrets that have the same value as the corresponding
            file of this version. Only versions in which some file differs by a trailing newline are
            listed.
        dated: The content dates from its label, if it has one: see ``content_dates``.
        fields: The record of its fields; None if it was issued, adopted, or mirrored by a release
            without that label.
        keys: The public keys in its files; None if unknown, or if it was issued.
        prechecked: The fields that a precheck's server has accepted, and thereby tested.
        tried: What the server of each precheck has last said about it.
        flaws: The signs of damage with which it was mirrored, as a message.
        is_warned_of: Whether ``flaws`` has one of a certificate that nobody has approved.
        databases: The files that each database in the swarm was set up with, by service name.
        aliased: The raw label that lists its aliases: see ``former_aliases``.
        in_aliases: The aliases that hold the files whose own Docker secret was removed, by file.
        read_from: The Docker secret that it was parsed from, if any.
        order: The sort key: the identity's order, then ``remade``.
        rotation: The name of the rotation to this version: see ``rotation_name``.
        name: The name under which output shows it, such as ``v7``.
        timer_starts: Its dates that start a timer, in seconds since the epoch. They come from the
            clocks of the engine, Vault or another bridge: see ``Memory.event_time``.
    """

    id: str
    docker_name: str
    created: float
    instance: str
    secret: str
    identity: Identity
    good: str = ""
    unconfirmed: UnconfirmedServices | None = None
    unused: str = ""
    retired: str = ""
    deletion: Deletion = Deletion.NONE
    allowed: Deletion = Deletion.NONE
    same: str = ""
    since: ContentOrigin | None = None
    replaces: tuple[ReplacedVersion, ...] = ()
    quarantines: Mapping[str, Quarantine] = field(default_factory=dict)
    records: Mapping[str, RollRecord] = field(default_factory=dict)
    leased: Leased | None = None
    shape: str = ""
    remade: int = 0
    adopted: str = ""
    blocks: Mapping[str, BlockedRollout] = field(default_factory=dict)
    deploys: Mapping[str, StaleDeploy] = field(default_factory=dict)
    about: frozenset[str] = frozenset()
    operator_request: OperatorRequest | None = None
    requested: RotationRequest | None = None
    revocation_request: OperatorRequest | None = None
    rollback: OperatorRequest | None = None
    failure_cleared_at: str = ""
    file: str = ""
    parts: Mapping[str, StoredFile] = field(default_factory=dict)
    unchanged: frozenset[str] = frozenset()
    alike: frozenset[str] = frozenset()
    dated: ContentDates | None = None
    fields: FieldRecord | None = None
    keys: KeysByFile | None = None
    prechecked: frozenset[str] = frozenset()
    tried: TriedByPrecheck = frozendict()
    flaws: str | None = None
    is_warned_of: bool = False
    databases: Mapping[str, tuple[str, ...]] = frozendict()
    aliased: str = ""
    in_aliases: Mapping[str, StoredFile] = frozendict()
    read_from: DockerSecret | None = field(default=None, repr=False, compare=False)
    order: tuple[int, ...] = field(init=False, repr=False, compare=False)
    rotation: str = field(init=False, repr=False, compare=False)
    name: VersionName = field(init=False, repr=False, compare=False)
    timer_starts: Sequence[float] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        """Precompute what every cycle needs, since a version is cached until its labels change."""
        rotation = rotation_name(self.instance, self.secret, self.identity)
        name = display_name_of_version(
            self.secret,
            self.identity.version,
            self.docker_name,
            has_files=bool(self.file),
            is_generation=self.identity.source.leased,
        )
        object.__setattr__(self, "name", name)
        object.__setattr__(self, "order", (*self.identity.order, self.remade))
        object.__setattr__(self, "rotation", rotation)
        texts = [
            self.identity.created,
            self.good,
            *(quarantine.at for quarantine in self.quarantines.values()),
        ]
        texts += [block.at for block in self.blocks.values()]
        if self.leased:
            texts += [self.leased.retiring, *self.leased.earlier_losses]
        dates = {self.created, *(parse_seconds(text) for text in texts if text)}
        object.__setattr__(self, "timer_starts", array("d", [*dates]))  # smaller than a tuple

    @property
    def files(self) -> dict[str, StoredFile]:
        """All Docker secrets of the version, by file."""
        return {self.file: StoredFile(self.id, self.docker_name), **self.parts}

    @property
    def field_of(self) -> str:
        """The secret with ``files: all`` of which it holds a field; otherwise empty."""
        return self.read_from.labels.get(FIELD_OF, "") if self.read_from else ""

    @property
    def field_name(self) -> str:
        """Its field, if it has ``field_of``."""
        return self.secret.removeprefix(f"{self.field_of}_")

    @property
    def has_passed_precheck(self) -> bool:
        """Whether prechecks have accepted each field that differs from the version that worked."""
        record = self.fields
        if not (self.prechecked and record):
            return bool(self.prechecked) and self.identity.source.leased  # its login is all of it
        changed = {*record.replaced, *record.uncompared, *record.added}.intersection(record.dates)
        return changed <= self.prechecked

    def values_in(self, fields: Collection[str]) -> dict[Identity, set[str]]:
        """Return some of its fields, and the fields whose values lie in those, by their write."""
        record = self.fields or FieldRecord(dates={})
        return record.values_in(fields, self.identity)

    @property
    def removed(self) -> bool:
        """Whether somebody removed its Docker secret, so only a copy of its labels remains."""
        return self.read_from is not None and self.read_from.removed

    @property
    def available_files(self) -> dict[str, StoredFile]:
        """The existing Docker secrets that have the version's bytes, by file."""
        files = self.files
        if self.removed:
            del files[self.file]
        return {**files, **self.in_aliases}

    @property
    def is_gone(self) -> bool:
        """Whether the version's Docker secrets and aliases were all removed.

        No task can then start on the version.
        """
        return self.removed and not self.available_files

    @property
    def as_stored_in_labels(self) -> SecretVersion:
        """The version as its labels describe it, including files that have since been removed."""
        return (SecretVersion.read(self.read_from) if self.read_from else None) or self

    @property
    def content_dates(self) -> ContentDates:
        """When each file first had its present value.

        If no label records that, each file is as old as the version.
        """
        files = (self.file, *self.parts)
        return self.dated or ContentDates(dict.fromkeys(files, self.identity.created), self.file)

    @property
    def former_aliases(self) -> Mapping[str, str]:
        """The aliases that hold or held this version: each alias's file, by alias id."""
        return read_former_aliases(self.aliased) if self.aliased else _EMPTY_MAP

    @property
    def hand_made_names(self) -> list[str]:
        """The names of the hand-made Docker secrets that may hold a former value of the secret.

        The label lists only the names that cannot be recognised without the secret's entry, such as
        those from ``adopt_names``. They are then still known if the entry is gone.
        """
        text = self.read_from.labels.get(HAND_MADE) if self.read_from else None
        return text.split(",") if text else []

    @property
    def lease_role(self) -> Source | None:
        """The Vault role that issued the version's lease, as a ``Source``.

        None without a lease, or if the lease does not belong to the role of the version's source.
        """
        source, leased = self.identity.source, self.leased
        return None if leased is None else source.lease_role(leased)

    @property
    def credential_keys(self) -> tuple[tuple[str, ...], ...]:
        """Keys that identify the version's credential, to find other versions that hold it too.

        A leased credential has one key for its lease and one for its custody token. A static role's
        password or a certificate has a single key. There are no keys once the credential has
        expired or been revoked.
        """
        source, leased = self.identity.source, self.leased
        if leased is None or leased.gone_at:
            return ()
        if leased.lease:
            # Of another instance's versions, the guard shows only digests.
            return (lease_digest(leased.lease),), (lease_digest(leased.accessor),)
        which = leased.serial or self.identity.created
        return ((source.namespace, source.mount, leased.role, which),)

    @property
    def quarantined(self) -> bool:
        """Whether the version is quarantined for any service."""
        return bool(self.quarantines)

    @property
    def is_quarantined_for_all(self) -> bool:
        """Whether the version is quarantined for all services."""
        return "" in self.quarantines

    @property
    def quarantined_for(self) -> frozenset[str]:
        """Ids of the services for which it is quarantined; the empty id means all."""
        return frozenset(self.quarantines)

    @property
    def rolled_back(self) -> bool:
        """Whether an operator has rolled back from the version, and set it aside for everyone."""
        return self.is_quarantined_for_all and self.quarantines[""].by == QuarantineCause.OPERATOR

    @property
    def declared_unused_at(self) -> str:
        """When the bridge declared the value safe to revoke, RFC 3339; empty if it never did.

        The time stays even if the bridge has taken the declaration back since.
        """
        return self.unused or self.retired

    @property
    def has_any_rollout(self) -> bool:
        """Whether the version has an open or finished rollout to any service.

        A service does not count if it was not updated because it already had the same content.
        """
        return any(not record.skipped for record in self.records.values())

    @property
    def baked_anywhere(self) -> bool:
        """Whether any service's tasks have baked on the version."""
        return any(map(self.has_baked, self.records))

    @property
    def rolling(self) -> bool:
        """Whether a rollout of the version is open."""
        return any(not record.done for record in self.records.values())

    @property
    def blocked(self) -> bool:
        """Whether any rollout of the version could not start its tasks, as for lack of a node.

        This stays true while that rollout is being retried.
        """
        return bool(self.blocks)

    @property
    def failed_service_ids(self) -> list[str]:
        """Ids of the services whose failure is blamed on this version alone; "" means all."""
        return list(self.quarantine_messages(QuarantineCause.FAILURE)) if self.quarantines else []

    @property
    def is_lost_in_restore(self) -> bool:
        """Whether Vault lost the version through a restore from an older snapshot."""
        quarantine = self.quarantines.get("")
        return quarantine is not None and quarantine.by == QuarantineCause.RESTORE

    @property
    def is_rollout_complete(self) -> bool:
        """Whether the version is labelled good, so that further services and its alias may get it.

        Former credentials may then be retired too. This does not show that the value works, since a
        service of unknown kind may only have exited with 0: see ``is_proved``.
        """
        return bool(self.good)

    @property
    def is_proved(self) -> bool:
        """Whether the version is confirmed: all its services have shown that they work on it.

        This stays true if a service is found to be of unknown kind only afterwards.
        """
        return bool(self.confirmed)

    @property
    def counts_as_working(self) -> bool:
        """Whether the bridge assumes that the version's value has worked in its services.

        The version then counts as a former value, which may be revoked or rolled back to.

        A confirmed version counts. A version that is good but unconfirmed does not, since it may
        hold the new password together with a wrong host. Two kinds of version cannot have that
        fault, and count as soon as they are good:

        - a secret's first value, which replaced no other value;
        - a credential that Vault has issued.
        """
        is_first = not (self.replaces or (self.since and self.since.rotated))
        return self.is_proved or (self.is_rollout_complete and (is_first or bool(self.leased)))

    @property
    def counts_as_working_anywhere(self) -> bool:
        """Whether the bridge assumes that the version's value has worked in at least one service.

        That is so if ``counts_as_working`` is true. It is also so if a service has baked on the
        version, unless the version is labelled ``unconfirmed``.
        """
        return self.counts_as_working or (self.baked_anywhere and not self.unconfirmed)

    def awaits_confirmation_from(self, service_name: str) -> bool:
        """Return whether this service has yet to show that it works on the version.

        Its tasks have only exited with 0, and it is unknown whether that is normal for it.
        """
        return self.unconfirmed is not None and service_name in self.unconfirmed.services

    @property
    def confirmed(self) -> str:
        """When the version became good, RFC 3339; empty unless it is also confirmed.

        A version is unconfirmed while a service of unknown kind has yet to show that it works on
        it. But a version that was already reported as good keeps its time.
        """
        is_withheld = self.unconfirmed and not self.unconfirmed.was_confirmed
        return "" if is_withheld else self.good

    @property
    def has_failed(self) -> bool:
        """Whether a service failed on the version, and it has not become good since.

        This stays true during a ``retry``, and if a newer version arrives before the retry has a
        result.
        """
        if self.failure_cleared_at and not self.good:
            return True
        return bool(self.quarantine_messages(*FAILURE_CAUSES))

    @property
    def managed_since(self) -> float:
        """When a bridge created or adopted the Docker secret, seconds since the epoch."""
        return max(self.created, parse_seconds(self.adopted)) if self.adopted else self.created

    def was_created_in_vault_before(self, other: SecretVersion) -> bool:
        """Return whether Vault created this version before ``other``, by time and not by number."""
        return parse_nanoseconds(self.identity.created) < parse_nanoseconds(other.identity.created)

    def as_replaced_version(self, new: Identity) -> ReplacedVersion:
        """Return this version as an entry for the label ``replaces`` of the later version ``new``.

        That label lists the versions which the rotation to ``new`` takes out of use.
        """
        old = self.identity
        same_life = (old.source, old.path_created) == (new.source, new.path_created)
        is_unambiguous = old.is_hand_made or (same_life and old.version < new.version)
        return ReplacedVersion(self.id, self.docker_name, old.version if is_unambiguous else None)

    def quarantine_messages(self, *causes: QuarantineCause) -> dict[str, str]:
        """Return the message of each quarantine with one of these causes, by service id.

        The empty id means all services.
        """
        return {
            service_id: quarantine.why
            for service_id, quarantine in self.quarantines.items()
            if quarantine.by in causes
        }

    def is_quarantined_for(self, service_id: str, *causes: QuarantineCause) -> bool:
        """Return whether the version is quarantined for a service.

        If ``causes`` are given, only a quarantine with one of those causes counts.
        """
        quarantine = self.quarantine_for(service_id)
        return quarantine is not None and (not causes or quarantine.by in causes)

    def has_untried_quarantine_for(self, service_id: str) -> bool:
        """Return whether the version is quarantined for a service, and no new try has begun."""
        quarantine = self.quarantine_for(service_id)
        return quarantine is not None and not quarantine.tried

    def do_deploys_keep_replacing_tasks(self, service_id: str) -> bool:
        """Return whether repeated deploys replace a service's new tasks before any of them is up.

        Only an open rollout of this version counts.
        """
        record = self.open_rollout_record(service_id)
        return record is not None and record.starts_in_vain

    def awaits_retry_for_verdict(self, service_id: str) -> bool:
        """Return whether the version is to be tried again on a service, to find what is to blame.

        That is so if the service has failed both on this version and on its former version.
        """
        quarantine = self.quarantine_for(service_id)
        return quarantine is not None and self.is_retried_despite(quarantine)

    def is_retried_despite(self, quarantine: Quarantine) -> bool:
        """Return whether the version would be rolled out again in spite of this quarantine.

        That is so if the service has failed on its former version too. A generation is retried only
        if some service has baked on it. The quarantine need not be stored in a label yet.
        """
        if not quarantine.is_undecided:
            return False
        # If no service has baked on a generation, a retry would only delay issuing the next one.
        return self.leased is None or self.baked_anywhere

    def retry_record_for(self, service_id: str) -> RetriesWithoutVerdict | None:
        """Return the record of the version's retries on a service; None if there is none."""
        quarantine = self.quarantine_for(service_id)
        return quarantine.tries if quarantine else None

    def will_be_retried_on(self, service_id: str) -> bool:
        """Return whether the quarantined version is being, or will be, tried again on a service."""
        if self.awaits_retry_for_verdict(service_id):
            return True
        quarantine = self.quarantine_for(service_id)
        if quarantine is None or quarantine.by != QuarantineCause.SUSPECT:
            return False
        return not quarantine.tried or self.is_rolling_to(service_id)

    def has_taken_off_alias(self, service_id: str) -> bool:
        """Return whether its rollout record says that a service is to return to the alias."""
        record = self.records.get(service_id)
        return record is not None and record.left_alias

    def is_rolling_to(self, service_id: str) -> bool:
        """Return whether the version's rollout to a service is open."""
        return self.open_rollout_record(service_id) is not None

    def finished_rollout_to(self, service_id: str) -> bool:
        """Return whether the rollout to a service has finished, even if no task ran the version."""
        return self.rollout_finished_at(service_id) is not None

    def rollout_finished_at(self, service_id: str) -> float | None:
        """Return when the rollout to a service finished; None if it has not."""
        record = self.records.get(service_id)
        return parse_seconds(record.done) if record and record.done else None

    def baseline_ids(self, service_id: str) -> frozenset[str] | None:
        """Return the ids of the Docker secrets that a service had before its rollout.

        Return None if this version has no rollout record for the service.
        """
        record = self.records.get(service_id)
        return record.baseline_ids if record else None

    def only_undid_manual_change(self, service_id: str) -> bool:
        """Return whether a service's latest rollout to this version only undid a manual change."""
        record = self.records.get(service_id)
        return record is not None and record.repairs

    def service_updated_at(self, service_id: str) -> float | None:
        """Return when the bridge last updated a service to this version; None if it never did."""
        record = self.records.get(service_id)
        return parse_seconds(record.at) if record and not record.skipped else None

    def was_rollback_target_of(self, service_id: str) -> bool:
        """Return whether a service's latest rollout to this version was a rollback."""
        record = self.records.get(service_id)
        return record is not None and record.is_rollback

    def record_if_no_task_ran_and_not_good(self, service_id: str) -> RollRecord | None:
        """Return a service's rollout record if the rollout finished with no task to prove it.

        That happens to a job, and to a service that is scaled to 0. The result is None if the
        version is good, since other services have then proved it.
        """
        return None if self.good else self.record_of_rollout_without_tasks(service_id)

    def is_unproved_for_lack_of_tasks(self, service_id: str) -> bool:
        """Return whether a service got the version without running a task, and it is not good yet.

        That happens to a job, and to a service that is scaled to 0.
        """
        return self.record_if_no_task_ran_and_not_good(service_id) is not None

    def record_of_rollout_without_tasks(self, service_id: str) -> RollRecord | None:
        """Return a service's rollout record if the rollout finished with no task to prove it.

        That happens to a job, and to a service that is scaled to 0. Unlike
        ``record_if_no_task_ran_and_not_good``, this returns the record even if the version is good.
        """
        record = self.records.get(service_id)
        return record if record and record.done and record.untried else None

    def is_untested_by_rollout_to(self, service_id: str) -> bool:
        """Return whether a service got the version without any rollout watching its tasks.

        Either a deploy gave the service the version, or the rollout started no task, as for a job.
        Call this only for a service that has the version.
        """
        record = self.records.get(service_id)
        return record is None or record.untried

    def is_proved_for(self, service_id: str) -> bool:
        """Return whether the version is assumed to work, so a failure is blamed on the service.

        That is so if ``counts_as_working`` is true.

        It is also so while the service rolls back to this version although the version is
        quarantined for all services. That happens in only one way: an operator rolled back from v2
        to v1, v1 failed, and the service is now returning to v2, on which it was healthy before.
        """
        record = self.open_rollout_record(service_id)
        return self.counts_as_working or bool(
            record and record.is_rollback and self.is_quarantined_for_all
        )

    def is_baked_or_never_failed(self, service_id: str) -> bool:
        """Return whether this service has baked on the version, or no service has failed on it.

        See ``has_failed`` for how long a failure counts.
        """
        return self.has_baked(service_id) or not self.has_failed

    def has_baked(self, service_id: str) -> bool:
        """Return whether a service's tasks have baked on this version.

        This stays true if the service is later rolled to the same version again.
        """
        record = self.records.get(service_id)
        return record is not None and (record.baked or bool(record.done and not record.untried))

    def quarantine_for(self, service_id: str) -> Quarantine | None:
        """Return the quarantine that keeps this version from a service; None if there is none.

        A quarantine for all services takes precedence over a quarantine for this service alone.
        """
        if not self.quarantines:
            return None
        return self.quarantines.get("") or self.quarantines.get(service_id)

    def blocked_rollout_to(self, service_id: str) -> BlockedRollout | None:
        """Return the record that a service's tasks could not start in this version's rollout.

        Return None if there is no such record, or if the rollout is being retried.
        """
        block = self.blocks.get(service_id)
        return block if block and not block.again else None

    def is_blocked_for(self, service_id: str) -> bool:
        """Return whether a service's rollout could not start its tasks, and awaits a retry."""
        return self.blocked_rollout_to(service_id) is not None

    def was_rolled_back_for_short_worker_run(self, service_id: str) -> bool:
        """Return whether Swarm rolled a worker back only because it finished its run too soon.

        Swarm takes any exit within the update's ``monitor`` period for a failure.
        """
        block = self.blocked_rollout_to(service_id)
        return block is not None and block.short_run

    def failed_or_blocked_at(self, service_id: str) -> str | None:
        """Return when the rollout to a service failed or could not start its tasks, RFC 3339.

        Return None if neither happened. Also return None after the command ``retry``, and while the
        bridge retries a rollout whose tasks could not start.
        """
        quarantine = self.quarantine_for(service_id)
        if quarantine and quarantine.by in FAILURE_CAUSES:
            return quarantine.at
        block = self.blocked_rollout_to(service_id)
        return block.at if block else None

    def is_rolling_forward_to(self, service_id: str) -> bool:
        """Return whether a service's rollout is open, and is no rollback."""
        record = self.open_rollout_record(service_id)
        return record is not None and not record.is_rollback

    def open_rollout_record(self, service_id: str) -> RollRecord | None:
        """Return a service's rollout record if that rollout has not finished."""
        record = self.records.get(service_id)
        return record if record and not record.done else None

    def record_of_unproved_rollout(self, service_id: str) -> RollRecord | None:
        """Return a service's rollout record if no task has proven the version yet."""
        return self.open_rollout_record(service_id) or self.record_if_no_task_ran_and_not_good(
            service_id
        )

    def pending_request_for(self, service_id: str) -> OperatorRequest | None:
        """Return the operator's request that moves a service to or from this version, if pending.

        The request is no longer pending for a service that has finished a rollout to this version
        since the request was made.
        """
        record, request = self.records.get(service_id), self.operator_request
        followed = record and request and parse_seconds(record.done) > parse_seconds(request.at)
        return None if followed else request

    def was_issued_after(self, request: OperatorRequest) -> bool:
        """Return whether this generation's credential was made after a ``rotate`` request."""
        if self.identity.version <= (request.to or 0):
            return False
        if self.identity.source.invalidation != InvalidatedBy.ROTATION:
            return True  # it is issued when it is mirrored
        # A static password may be older than its Docker secret. The clocks of Vault and of the
        # operator may differ, so only the label shows that its role was rotated for the request.
        return self.operator_request is not None and (
            self.operator_request.do,
            self.operator_request.at,
        ) == (request.do, request.at)

    def without_removed_services(self, services: Collection[str]) -> SecretVersion:
        """Return the version without its rollout records and quarantines for removed services.

        The records of their rollouts that could not start tasks are dropped too.

        A quarantine for a failure stays unless the version is good, since a value that has failed
        must not be rolled out to other services (I15). A suspect's quarantine then becomes a
        failure, since the version cannot be tried alone on a removed service.

        Args:
            services: Ids of the existing services.
        """
        if all(service in services for service in self.about):
            return self
        records = {s: record for s, record in self.records.items() if s in services}
        quarantines = {}
        for service_id, quarantine in self.quarantines.items():
            if not service_id or service_id in services:
                quarantines[service_id] = quarantine
            elif (
                quarantine.by in (QuarantineCause.FAILURE, QuarantineCause.SUSPECT)
                and not self.good
            ):
                quarantines[service_id] = replace(quarantine, by=QuarantineCause.FAILURE)
        blocks = {s: block for s, block in self.blocks.items() if s in services}
        return replace(self, records=records, quarantines=quarantines, blocks=blocks)

    def without_removed_files(self, secret_ids: Collection[str]) -> SecretVersion:
        """Return the version without the extra files whose Docker secret is not in ``secret_ids``.

        The first file is always kept. If a file is dropped, ``shape`` changes to list the remaining
        files.
        """
        parts = {file: part for file, part in self.parts.items() if part.id in secret_ids}
        if len(parts) == len(self.parts):
            return self
        return replace(
            self, parts=parts, shape=":".join(("files", "", *sorted((self.file, *parts))))
        )

    @classmethod
    def read(cls, secret: DockerSecret) -> SecretVersion | None:
        """Parse a Docker secret's labels; return None if it is not a bridge's version."""
        version = _CACHE.get(secret.id)
        if version is None or version.read_from != secret:
            version = _read_version(secret)
            if version is not None:
                _CACHE[secret.id] = version
        return version


_CACHE: WeakValueDictionary[str, SecretVersion] = WeakValueDictionary()
"""The latest parsed version for each id, since labels rarely change between reads.

An entry disappears with the last view that refers to it.
"""

_EMPTY_MAP: Mapping[str, Any] = frozendict()
_EMPTY_SET: frozenset[str] = frozenset()
"""Shared by all versions without quarantines or records, which is most of them."""


by_order = attrgetter("order")
"""The sort key for versions: ``SecretVersion.order``."""


def quarantines_in(labels: Mapping[str, str]) -> dict[str, Quarantine]:
    """Parse the quarantines in a version's labels, by service id; "" stands for all services."""
    return {
        key.removeprefix(QUARANTINE).removeprefix("."): Quarantine.read(value)
        for key, value in labels.items()
        if key == QUARANTINE or key.startswith(f"{QUARANTINE}.")
    }


def _parse_deletion_state(label: str, *, damaged: Deletion) -> Deletion:
    try:
        return Deletion(label)
    except ValueError:
        return damaged


def _read_databases(labels: Mapping[str, str]) -> Mapping[str, tuple[str, ...]]:
    if DATABASES in labels:
        with suppress(*PARSE_ERRORS):  # the label is then written again from the specs
            return {name: tuple(map(str, f)) for name, f in json.loads(labels[DATABASES]).items()}
    return _EMPTY_MAP


_NO_FIELDS: frozenset[str] = frozenset()


def _read_prechecked(labels: Mapping[str, str]) -> frozenset[str]:
    if PRECHECKED in labels:
        with suppress(*PARSE_ERRORS):  # the version then counts as untested
            return frozenset(map(str, json.loads(labels[PRECHECKED])))
    return _NO_FIELDS


def _read_label[T](
    labels: Mapping[str, str], name: str, read: Callable[[str], T | None]
) -> T | None:
    return read(labels[name]) if name in labels else None


def _read_version(secret: DockerSecret) -> SecretVersion | None:
    labels = secret.labels
    origin = origin_of(labels)
    if origin is None:
        return None
    remade = labels.get(REMADE, "")
    service_ids = frozenset(label_names_by_service(labels)) or _EMPTY_SET
    # Most versions have no quarantine or record, so skip the label scan for each kind.
    marks = labels if service_ids or QUARANTINE in labels else {}
    return SecretVersion(
        id=secret.id,
        docker_name=secret.name,
        created=secret.created,
        instance=origin.instance,
        secret=origin.secret,
        identity=origin.identity,
        good=labels.get(GOOD, ""),
        unconfirmed=_read_label(labels, UNCONFIRMED, UnconfirmedServices.read),
        unused=labels.get(UNUSED, ""),
        retired=labels.get(RETIRED, ""),
        deletion=_parse_deletion_state(labels.get(DELETION, ""), damaged=Deletion.DELETED),
        allowed=_parse_deletion_state(labels.get(ALLOWED, ""), damaged=Deletion.NONE),
        same=labels.get(SAME_BYTES, ""),
        since=_read_label(labels, CONTENT_ORIGIN, ContentOrigin.read),
        replaces=_read_label(labels, REPLACES, read_replaced_versions) or (),
        quarantines=quarantines_in(marks) or _EMPTY_MAP,
        records=read_labels_with_prefix(marks, ROLL, RollRecord.read) or _EMPTY_MAP,
        leased=Leased.read(labels),
        shape=labels.get(SHAPE, ""),
        remade=int(remade) if remade.isdecimal() else 0,
        adopted=labels.get(ADOPTED, ""),
        blocks=read_labels_with_prefix(marks, BLOCKED, BlockedRollout.read) or _EMPTY_MAP,
        deploys=read_labels_with_prefix(marks, DEPLOY, StaleDeploy.read) or _EMPTY_MAP,
        about=service_ids,
        operator_request=_read_label(labels, OPERATOR_REQUEST, OperatorRequest.read),
        requested=_read_label(labels, REQUESTED, RotationRequest.read),
        rollback=_read_label(labels, ROLLBACK, OperatorRequest.read),
        revocation_request=_read_label(labels, REVOCATION_REQUESTED, OperatorRequest.read),
        failure_cleared_at=labels.get(FAILED, ""),
        file=labels.get(FILE, ""),
        parts=read_extra_files(labels) if FILE in labels else _EMPTY_MAP,
        alike=frozenset(labels[SAME_BUT_FOR_NEWLINE].split(","))
        if SAME_BUT_FOR_NEWLINE in labels
        else _EMPTY_SET,
        unchanged=frozenset(labels[UNCHANGED].split(",")) if UNCHANGED in labels else _EMPTY_SET,
        dated=_read_label(labels, CONTENT, ContentDates.read),
        fields=_read_label(labels, FIELDS, FieldRecord.read),
        keys=read_keys(labels.get(KEYS, "")),
        prechecked=_read_prechecked(labels),
        tried=_read_label(labels, TRIED, read_tried) or _EMPTY_MAP,
        flaws=labels.get(FLAWS),
        is_warned_of=WARNED in labels,
        databases=_read_databases(labels),
        aliased=labels.get(ALIASED, ""),
        read_from=secret,
    )
