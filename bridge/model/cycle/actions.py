"""Actions: the writes to Vault and the swarm that a plan requests, grouped in chains.

Each action is an immutable value. ``apply`` executes it and returns an ``Outcome``. All have a
``reason`` code and a ``why`` message for users.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from bridge.model.configuration.desired import Content
from bridge.model.configuration.probe import Precheck
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.stored.alias import Alias
from bridge.model.stored.content_dates import ContentDates
from bridge.model.stored.docker_secret import StoredFile
from bridge.model.stored.marks import QuarantineCause, RollRecord
from bridge.model.stored.refusals import ContentVerdict
from bridge.model.stored.requests import OperatorRequest
from bridge.model.stored.secret_version import SecretVersion, quarantines_in
from bridge.model.swarm.spec import Swap
from bridge.model.text.times import parse_seconds
from bridge.model.versions.labels import (
    CONTENT,
    GOOD,
    REVOCATION_REQUESTED,
    ROLL,
    UNCONFIRMED,
    label_names_by_service,
    origin_of,
    read_labels_with_prefix,
)
from bridge.model.versions.source import Identity, Source


@dataclass(frozen=True, kw_only=True, slots=True)
class EarlierContent:
    """The earlier versions to compare a new version with, to find how old its content is.

    If the new version has the same content as an earlier version, it inherits that content date.

    Attributes:
        dates: The content dates of the existing versions, by id.
        in_vault: Versions to read from Vault and compare, oldest first.
        recreated: If the command ``resync`` recreates a version: its content dates, which are kept
            even if the bytes differ.
        ageless: The files whose age is ignored.
        versions: The existing versions, newest first.
    """

    dates: Mapping[str, ContentDates] = field(default_factory=dict)
    in_vault: tuple[Identity, ...] = ()
    recreated: ContentDates | None = None
    ageless: frozenset[str] = frozenset()
    versions: tuple[SecretVersion, ...] = field(default=(), repr=False, compare=False)


@dataclass(frozen=True, slots=True)
class ContinuedRollback:
    """An operator's rollback from the newest version, which a write of other fields does not end.

    Attributes:
        labels: The quarantines for a next version that repeats what was rolled back.
        writes: For each write that the rollback has undone, its fields with their values' dates.
        failures: The quarantines of its failures, for a next version with the same bytes.
        failed_writes: The write before those bytes, the first with them, and the last mirrored one.
    """

    labels: Mapping[str, str] = field(default_factory=dict)
    writes: tuple[Mapping[str, str], ...] = ()
    failures: Mapping[str, str] = field(default_factory=dict, kw_only=True)
    failed_writes: tuple[Identity, ...] = field(default=(), kw_only=True)


@dataclass(frozen=True, kw_only=True, slots=True)
class DuePrechecks:
    """The prechecks that a KV version must pass before it is mirrored.

    Attributes:
        newest: The newest mirrored version, if any.
        worked: The newest version that has worked, if any.
        failure: The verdict of the latest try, or the refusal of an earlier write that was never
            mirrored; None if there is neither.
        may_go_untested: Whether it is mirrored even if a server cannot be asked.
        is_approved: Whether an operator has said so, which also passes a database that refuses both
            it and the value in use.
    """

    prechecks: tuple[Precheck, ...]
    newest: SecretVersion | None = field(repr=False, compare=False)
    worked: SecretVersion | None = field(repr=False, compare=False)
    failure: ContentVerdict | None = None
    may_go_untested: bool = False
    is_approved: bool = False

    @property
    def control(self) -> SecretVersion | None:
        """The version that is expected to pass. Services may not have worked with it yet."""
        has_passed = self.newest and any(each.has_passed for each in self.newest.tried.values())
        return self.worked or (self.newest if has_passed else None)


@dataclass(frozen=True, kw_only=True, slots=True)
class CreateSecret:
    """Read one version of a KV v2 path and create the Docker secret that mirrors it.

    Attributes:
        secret: The secret's name in the configuration.
        labels: The labels of the new Docker secret.
        former: Id and name of an existing Docker secret of the same version, or None. If its bytes
            turn out to be equal, nothing is created.
        earlier: Ids and names of earlier versions, newest first. The first that has the new
            version's bytes is noted in a label, because its value then stays in use.
        files: The Docker secrets of those versions, by version id and then by file.
        keepable: Ids of the earlier versions whose Docker secrets a service may keep, for the files
            that the new version leaves unchanged.
        kept: The older Docker secrets that services have kept in place of those versions' files,
            each with its file name.
        preceding: The newest earlier version; None for the first version, and if the command
            ``resync`` recreates a version.
        unmirrored: The Vault versions between ``preceding`` and this one, newest first.
        predecessors: Earlier versions to check for flaws. If there are any, the new version is
            refused if it has a flaw that none of them has.
        is_rotation_open: Whether the rotation to ``preceding`` is known to be unfinished, so that
            ``wait --until unused`` cannot have succeeded for it.
        outgoing: The versions that services leave in this rotation, newest first.
        in_use: The versions whose values services have, or may be rolled back to.
        earlier_writes: The path's latest versions before this one, and those that are mirrored.
    """

    secret: str
    identity: Identity
    content: Content
    docker_name: str
    labels: Mapping[str, str]
    reason: Reason
    why: str
    continued_rollback: ContinuedRollback = field(default_factory=ContinuedRollback)
    former: tuple[str, str] | None = None
    earlier: tuple[tuple[str, str], ...] = ()
    files: Mapping[str, Mapping[str, StoredFile]] = field(default_factory=dict)
    keepable: tuple[str, ...] = ()
    earlier_content: EarlierContent = field(default_factory=EarlierContent)
    kept: tuple[tuple[str, StoredFile], ...] = ()
    preceding: SecretVersion | None = field(default=None, repr=False, compare=False)
    unmirrored: tuple[Identity, ...] = ()
    predecessors: tuple[SecretVersion, ...] = field(default=(), repr=False, compare=False)
    is_rotation_open: bool = field(default=False, repr=False, compare=False)
    outgoing: tuple[SecretVersion, ...] = field(default=(), repr=False, compare=False)
    in_use: tuple[SecretVersion, ...] = field(default=(), repr=False, compare=False)
    earlier_writes: tuple[Identity, ...] = field(default=(), repr=False, compare=False)
    prechecks: DuePrechecks | None = field(default=None, repr=False)

    @property
    def summary(self) -> str:
        """One line that describes the action."""
        return f"create secret {self.docker_name} from version {self.identity.version} in Vault"

    def repeats_rolled_back_values(self, same_id: str | None, dates: Mapping[str, str]) -> bool:
        """Return whether the new version has all of some write that an operator has rolled back.

        Args:
            same_id: Id of the newest earlier version with its bytes.
            dates: The dates of its fields. They count only under the same rules for the content,
                since new rules may be the correction.
        """
        preceding = self.preceding
        if preceding is None:
            return False
        is_repeated = preceding.shape == self.content.shape and any(
            write.items() <= dates.items() for write in self.continued_rollback.writes
        )
        return is_repeated or same_id == preceding.id


@dataclass(frozen=True, kw_only=True, slots=True)
class MintGeneration:
    """Issue a new generation: get a credential from Vault and store it in a Docker secret.

    Attributes:
        secret: The secret's name in the configuration.
        version: The generation's number.
        labels: Labels other than those for identity and lease, which come from Vault's response.
        role: For static roles: the role whose password is mirrored; otherwise empty.
        rotate: For static roles: whether Vault rotates the role first.
        precheck: The database that the credential must log in to first; None for no precheck.
        has_format_worked: Whether a generation with these content rules has worked. No login tests
            a new template.
        untried: Whether to use the credential even if the precheck cannot run, because services
            would otherwise have none.
        aliased: Whether the value is kept in memory for the secret's aliases.
        issuer: For certificates: a string that changes with the issuer and its chain; otherwise
            empty.
        request: A string that changes with each request for a new credential; empty if none was
            requested.
    """

    secret: str
    source: Source
    version: int
    content: Content
    docker_name: str
    labels: Mapping[str, str]
    reason: Reason
    why: str
    role: str = ""
    rotate: bool = False
    precheck: Precheck | None = None
    has_format_worked: bool = False
    untried: bool = False
    aliased: bool = False
    issuer: str = ""
    request: str = ""

    @property
    def is_urgent(self) -> bool:
        """Whether services would have no working credential without this new generation.

        That is so if all existing generations are lost, have failed or are about to expire.
        """
        return self.untried

    @property
    def summary(self) -> str:
        """One line that describes the action."""
        credential = f"a new credential of {self.source}"
        if self.role:
            credential = (
                f"{'a new' if self.rotate else 'the'} password of the static role {self.role}"
            )
        return f"create secret {self.docker_name} from {credential}"


class CredentialStep(StrEnum):
    """A step that renews, retires or revokes a lease, custody token, password or certificate."""

    MAKE_PERMANENT = "make the custody permanent"
    RENEW_CUSTODY = "renew the custody"
    RENEW_LEASE = "renew the lease"
    SHORTEN = "shorten the lease"
    REVOKE = "revoke the lease"
    RETIRE = "mark the end"
    RELEASE = "revoke the custody"
    ROTATE = "rotate the static role"
    REVOKE_CERTIFICATE = "revoke the certificate"


_STEP_DESCRIPTIONS = {
    CredentialStep.MAKE_PERMANENT: "extend the token that owns the lease",
    CredentialStep.RENEW_CUSTODY: "renew the token that owns the lease",
    CredentialStep.RETIRE: "retire the credential",
    CredentialStep.RELEASE: "revoke the token that owned the lease",
}


@dataclass(frozen=True, kw_only=True, slots=True)
class TendGeneration:
    """Renew, retire or revoke the credential of a generation.

    The action contains neither lease id nor accessor. They are read from the Docker secret's labels
    when it is executed.

    Attributes:
        grace: For ``SHORTEN``: the lease's remaining lifetime in seconds.
        max_retry_delay: For a renewal: the maximum delay before a retry, in seconds.
        absent: Ids of tasks on nodes that are down. The credential is no longer kept valid for
            them.
        even_used: For ``REVOKE``: whether to revoke while the credential is in use
            (``--revoke-first``).
        at: For ``RETIRE``: the time to write into the label, seconds since the epoch.
    """

    secret: str
    secret_id: str
    docker_name: str
    step: CredentialStep
    reason: Reason
    why: str
    grace: float = 0.0
    max_retry_delay: float = 0.0
    absent: frozenset[str] = frozenset()
    even_used: bool = False
    at: float = 0.0

    @property
    def summary(self) -> str:
        """One line that describes the action."""
        return f"{_STEP_DESCRIPTIONS.get(self.step, self.step)} of {self.docker_name}"


_EVENT_BY_REASON = {
    Reason.CONVERGED: Event.CONVERGED,
    Reason.ROLL_FAILED: Event.SET_ASIDE,
    Reason.SET_ASIDE: Event.SET_ASIDE,
    Reason.SERVICE_UNHEALTHY: Event.SET_ASIDE,
    Reason.CANNOT_BE_SCHEDULED: Event.BLOCKED,
    Reason.IMAGE_MISSING: Event.BLOCKED,
    Reason.CANNOT_START: Event.BLOCKED,
    Reason.STALE_DEPLOY: Event.STALE_DEPLOY,
    Reason.RELEASE_ROLLED_BACK: Event.RELEASE_ROLLED_BACK,
    Reason.NO_LONGER_USED: Event.UNUSED,
    Reason.RETIRING: Event.RETIRING,
    Reason.CREDENTIAL_ENDED: Event.CREDENTIAL_ENDED,
    Reason.WISH_REFUSED: Event.WISH_REFUSED,
    Reason.WISHED: Event.WISH_DONE,
    Reason.ADOPTED: Event.ADOPTED,
    Reason.CONTENT_DATED: Event.CONTENT_DATED,
}


@dataclass(frozen=True, kw_only=True, slots=True)
class Annotate:
    """Set and remove labels of a Docker secret, leaving its other labels unchanged.

    Labels are the only mutable part of a Docker secret. Code that reports this action must use its
    properties, such as ``log_event``, and never parse the labels in ``put`` or ``drop``.

    Attributes:
        put: Labels to set.
        drop: Labels to remove.
        gone: Ids of services that were found to be removed. The labels are written only if these
            services are still absent.
    """

    secret: str
    secret_id: str
    docker_name: str
    reason: Reason
    why: str
    put: Mapping[str, str] = field(default_factory=dict)
    drop: frozenset[str] = frozenset()
    gone: frozenset[str] = frozenset()

    @classmethod
    def for_version(
        cls,
        version: SecretVersion,
        *,
        reason: Reason,
        why: str,
        put: Mapping[str, str] | None = None,
        drop: frozenset[str] = frozenset(),
    ) -> Annotate:
        """Return an action that writes labels on a version's Docker secret."""
        return cls(
            secret=version.secret,
            secret_id=version.id,
            docker_name=version.docker_name,
            reason=reason,
            why=why,
            put=put or {},
            drop=drop,
        )

    @property
    def summary(self) -> str:
        """One line that describes the action."""
        return f"note on secret {self.docker_name}: {self.why}"

    @property
    def log_event(self) -> Event:
        """The event to log for this change of labels; ``NOTED`` if it is only bookkeeping."""
        if self.reason == Reason.CONVERGED and (GOOD in self.put or UNCONFIRMED in self.drop):
            return Event.GOOD
        return _EVENT_BY_REASON.get(self.reason, Event.NOTED)

    @property
    def service_id(self) -> str:
        """The id of the service that the labels concern; empty unless there is exactly one."""
        ids = list(label_names_by_service({**self.put, **dict.fromkeys(self.drop, "")}))
        return ids[0] if len(ids) == 1 else ""

    @property
    def quarantine_count(self) -> int:
        """The number of quarantine labels that this action writes."""
        return len(quarantines_in(self.put))

    @property
    def rolled_back_at(self) -> str:
        """The time of a ``docker service rollback`` that these labels record; empty if none."""
        quarantines = quarantines_in(self.put) if self.reason == Reason.SET_ASIDE else {}
        return next(
            (
                quarantine.at
                for service, quarantine in quarantines.items()
                if service and quarantine.by == QuarantineCause.OPERATOR
            ),
            "",
        )

    @property
    def completed_rollout_seconds(self) -> list[float]:
        """The duration in seconds of each rollout that these labels mark as finished."""
        records = read_labels_with_prefix(self.put, ROLL, RollRecord.read).values()
        done = (r for r in records if r.done and parse_seconds(r.at) and not r.skipped)
        return [max(0.0, parse_seconds(r.done) - parse_seconds(r.at)) for r in done]

    @property
    def content_dates(self) -> ContentDates | None:
        """The content dates that this write sets, if any."""
        return ContentDates.read(self.put[CONTENT]) if CONTENT in self.put else None

    @property
    def adopted_identity(self) -> Identity | None:
        """The Vault version as which these labels adopt a hand-made Docker secret; else None."""
        origin = origin_of(self.put)
        return origin.identity if origin else None

    @property
    def revocation_request(self) -> OperatorRequest | None:
        """The operator's request for immediate revocation that this write records, if any."""
        return (
            OperatorRequest.read(self.put[REVOCATION_REQUESTED])
            if REVOCATION_REQUESTED in self.put
            else None
        )


@dataclass(frozen=True, kw_only=True, slots=True)
class RollService:
    """Update a service once, so that its references point to other Docker secrets.

    Attributes:
        template: The fingerprint of the TaskTemplate on which the decision was based. If it has
            changed since, nothing is written. Changes of labels or scale do not affect it.
        job_index: For a job: the service's version index when it had no task left to run. If the
            index has changed, a run may have started, so the job is not updated.
        count: A job's new count: 0 once it has finished, or its former one after a ``--force``. The
            latter update has no ``swaps``. None leaves the count as it is.
    """

    service_id: str
    service_name: str
    template: str
    swaps: tuple[Swap, ...]
    reason: Reason
    why: str
    job_index: int | None = None
    count: int | None = None

    @property
    def summary(self) -> str:
        """One line that describes the action."""
        return f"roll service {self.service_name}: {self.changes}"

    @property
    def changes(self) -> str:
        """A description of all that the update changes."""
        if not self.swaps:
            return f"scale it to {self.count}"
        moves = ", ".join(swap.summary for swap in self.swaps)
        return moves if self.count is None else f"{moves}, and scale it to {self.count}"


@dataclass(frozen=True, kw_only=True, slots=True)
class WakeUpdater:
    """Change a service label, so that the engine resumes a hung update.

    Swarm's update hangs while it waits for a task on a node that is down. Any write to the service
    makes Swarm take up the update again.

    Attributes:
        template: As for ``RollService``.
        token: The label's value, distinct for each rollout and each set of nodes that are down.
    """

    service_id: str
    service_name: str
    template: str
    token: str
    reason: Reason
    why: str

    @property
    def summary(self) -> str:
        """One line that describes the action."""
        return f"resume the update of service {self.service_name}"


@dataclass(frozen=True, kw_only=True, slots=True)
class SwitchAlias:
    """Switch a secret's aliases to the bytes of a version.

    Attributes:
        write: The write from which the bytes are read; None for the one that the version mirrors.
        removes: The aliases with different bytes. No spec refers to them.
        creates: File and name of each alias to create, whether it is new or replaces a removed one.
        relabels: The aliases that already have these bytes.
        previous_of: Ids of the services whose previous spec names one of ``removes``.
        urgent: Whether, until the switch, a deploy would fail or get an invalid or quarantined
            version.
    """

    secret: str
    version: SecretVersion = field(repr=False)
    write: Identity | None = field(default=None, repr=False)
    content: Content
    removes: tuple[Alias, ...] = ()
    creates: tuple[tuple[str, str], ...] = ()
    relabels: tuple[Alias, ...] = ()
    previous_of: tuple[str, ...] = ()
    urgent: bool = False
    reason: Reason
    why: str

    @property
    def docker_name(self) -> str:
        """The names of the aliases that are created or relabelled, joined by commas."""
        names = (*(name for _, name in self.creates), *(alias.name for alias in self.relabels))
        return ", ".join(names)

    @property
    def summary(self) -> str:
        """One line that describes the action."""
        return f"switch alias {self.docker_name} to {self.version.docker_name}"


@dataclass(frozen=True, kw_only=True, slots=True)
class RemoveSecret:
    """Remove a Docker secret that no service, task or rollout needs any more.

    The swarm is read once more just before, since a needed version must never be removed (I1).

    Attributes:
        prunes: The secret's source, if the version is removed for being old. The removal is then
            skipped if the version is a rollback target. None for the command ``forget``, and for
            the removal of a single file.
        stray: Whether it is a file that lacks the labels of a version.
        one_file: Whether the other files of its version are kept.
    """

    secret: str
    secret_id: str
    docker_name: str
    reason: Reason
    why: str
    prunes: Source | None = None
    stray: bool = False
    one_file: bool = False

    @property
    def summary(self) -> str:
        """One line that describes the action."""
        return f"remove secret {self.docker_name}"


@dataclass(frozen=True, slots=True)
class NoteState:
    """Set and remove labels of the state config, for example to record a request's result.

    Attributes:
        secret: The name of the affected secret; empty when the config itself is created.
        put: Labels to set.
        drop: Labels to remove, or to replace if they are also in ``put``, each with its expected
            value. A label with another value is left alone, since an operator may have rewritten
            it.
    """

    secret: str
    put: Mapping[str, str]
    drop: Mapping[str, str]
    reason: Reason
    why: str

    @property
    def summary(self) -> str:
        """One line that describes the action."""
        return f"note in the state config: {self.why}"

    @property
    def log_event(self) -> Event:
        """The event to log for this change of labels; ``NOTED`` if it is only bookkeeping."""
        return _EVENT_BY_REASON.get(self.reason, Event.NOTED)


Action = (
    CreateSecret
    | MintGeneration
    | TendGeneration
    | Annotate
    | RollService
    | WakeUpdater
    | SwitchAlias
    | RemoveSecret
    | NoteState
)
Chain = tuple[Action, ...]
"""A sequence of actions, each depending on the previous one. A failure aborts only its chain."""


def backoff_key_for_issuing(secret: str) -> str:
    """Return the key in ``Memory.backoffs`` for failed attempts to issue a secret's credential."""
    return f"mint {secret}"


def backoff_key_of(action: Action) -> str:
    """Return the key under which an action's failures and retry delay are remembered.

    The same action in a later cycle has the same key.
    """
    match action:
        case CreateSecret():
            return f"create {action.docker_name}"
        case MintGeneration():
            return backoff_key_for_issuing(action.secret)
        case TendGeneration():
            return f"{action.step} {action.docker_name}"
        case Annotate():
            return f"annotate {action.docker_name} {action.reason}"
        case RollService():
            return f"roll {action.service_id} " + " ".join(swap.to_id for swap in action.swaps)
        case WakeUpdater():
            return f"wake {action.service_id}"
        case SwitchAlias():
            # Recreating a missing alias must not wait for the backoff of the removing switch.
            return f"alias {action.version.docker_name} {len(action.removes)}"
        case RemoveSecret():
            return f"remove {action.docker_name}"
        case NoteState():
            return f"state {action.secret} {action.reason}"


def is_backoff_key_of_create_secret(key: str) -> bool:
    """Return whether a key in ``Memory.backoffs`` is that of a failed ``CreateSecret`` action."""
    return key.startswith("create ")


def service_id_in_backoff_key(key: str) -> str:
    """Return the id of the service whose failed update a key in ``Memory.backoffs`` stands for.

    The result is empty if the key belongs to any other action than ``RollService``.
    """
    verb, _, rest = key.partition(" ")
    return rest.partition(" ")[0] if verb == "roll" else ""


def affected_names(action: Action) -> tuple[tuple[str, ...], str]:
    """Return the names of an action's secrets, and of the service that it updates, if any."""
    match action:
        case RollService():
            return tuple(swap.secret for swap in action.swaps), action.service_name
        case WakeUpdater():
            return (), action.service_name
        case _:
            return (action.secret,), ""
