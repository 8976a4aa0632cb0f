"""Holds and conditions: the findings of a plan, for ``status``, the log and the exit code."""

from dataclasses import dataclass, field

from bridge.model.advice.step import OwnSteps, Setting, Steps
from bridge.model.configuration.desired import PATH_PLACEHOLDER, AskedBy
from bridge.model.cycle.findings import StatusFinding
from bridge.model.cycle.ranks import Rank
from bridge.model.cycle.rollout import Phase
from bridge.model.cycle.unchecked import WhyCredentialIsUnchecked
from bridge.model.reasons import Reason, ReasonFamily, State
from bridge.model.stored.leased import UnconfirmedUser
from bridge.model.versions.former_value import FormerValue
from bridge.model.versions.outcome import RolloutState, Version, VersionOutcome
from bridge.model.versions.source import InvalidatedBy, Source
from bridge.model.versions.version_name import VersionName, short_name


@dataclass(frozen=True, kw_only=True, slots=True)
class Hold:
    """A change that is due but postponed, with the reason.

    Attributes:
        secret: Name in the configuration; empty for a hold on all secrets.
        service: Name of the held service; empty for the whole secret.
        until: Earliest time at which the hold ends, seconds since the epoch; None if unknown.
        waits: Whether the hold ends by itself, as when a service waits for its turn. Otherwise an
            operator has to act.
        cause: The underlying reason, such as the pause that lets a credential expire.
        version_id: Id of the version whose credential is not revoked, for ``RevocationFailed``.
        steps: The next steps, where the usual ones for the reason do not fit.
        next_read: When the bridge asks Vault again, if the hold is for an outage of Vault.
        refused: The paths that do not get their Docker name, so that ``wait`` must fail for them.
    """

    secret: str
    reason: Reason
    message: str
    service: str = ""
    until: float | None = None
    waits: bool = False
    cause: Reason | None = None
    version_id: str = ""
    steps: Steps = ()
    next_read: float | None = None
    refused: tuple[Source, ...] = ()

    def as_finding(self, rank: Rank, state: State | None = None) -> StatusFinding:
        """Return the hold as a finding for the status.

        The default state is ``Rolling`` if the hold will end without an operator, and otherwise
        ``Held``.
        """
        if state is None:
            state = State.ROLLING if self.waits else State.HELD
        return StatusFinding(
            rank=rank,
            secret=self.secret,
            service=self.service or None,
            state=state,
            reason=self.reason,
            message=self.message,
            cause=self.cause,
        )


@dataclass(frozen=True, slots=True)
class Obstacle:
    """Something that a rotation waits for, such as a missing service or a node that is down.

    Attributes:
        holds: Whether the obstacle lasts until the swarm's operators act.
        steps: What to do to remove the obstacle.
    """

    text: str
    steps: Steps = ()
    holds: bool = field(default=False, kw_only=True)


@dataclass(frozen=True, kw_only=True, slots=True)
class ServiceEvidence:
    """What one service shows about the version that all services of a secret have.

    Attributes:
        is_up: Whether all its tasks have that version, have baked on it, and are healthy.
        guess: The warning that the service is only guessed to be a worker.
        job_note: The note that the bridge has scaled this job to 0.
    """

    is_up: bool = False
    guess: Obstacle | None = None
    job_note: Obstacle | None = None


@dataclass(frozen=True, kw_only=True, slots=True)
class Delivery:
    """How far the versions of a secret have come, apart from each service's ``ServiceEvidence``.

    Attributes:
        claimed: The outcomes if every service is up. Outputs call ``outcomes_of`` instead.
        reason: Why the current version is held, if it is.
        is_issuing: Whether a new credential is due, which has no number yet.
        has_planned_step: Whether an update or a quarantine is planned or queued. The state may show
            only a failure then, although a rollback is about to follow.
        holds: The holds on its rollout that do not end in the ordinary course.
        crash_loop: Why tasks must stay up longer. Only a later read of the swarm ends this doubt.
        seen: The current version of its KV path, or of ``rotate_on``.
        current_id: The mirrored copy of Vault's current version, or the newest generation; empty if
            there is none.
        former: The former values if every service is up. Outputs call ``former_values_of``.
        repeats_login: Whether the repeated login of ``precheck`` tests its credential.
        field_of: The secret with ``files: all`` of which it is a field; otherwise empty.
        untouched: The numbers of the recent writes that are known not to have changed its bytes.
        in_tasks, in_specs, in_use: The ids of its versions that a live task has, that a service's
            spec has, and that anything uses.
        outside_vault: The ids of its versions whose number stands for another value in Vault, or
            for none.
    """

    claimed: tuple[VersionOutcome, ...] = ()
    rollout: RolloutState = "idle"
    reason: Reason = Reason.UP_TO_DATE
    is_issuing: bool = False
    has_planned_step: bool = False
    holds: tuple[Hold, ...] = ()
    obstacles: tuple[Obstacle, ...] = ()
    crash_loop: Obstacle | None = None
    rotate_on: Source | None = None
    seen: Version | None = None
    current_id: str = ""
    untouched: tuple[int, ...] = ()
    field_of: str = ""
    former: tuple[FormerValue, ...] = ()
    repeats_login: bool = False
    in_tasks: tuple[str, ...] = ()
    in_specs: tuple[str, ...] = ()
    in_use: tuple[str, ...] = ()
    outside_vault: tuple[str, ...] = ()


@dataclass(frozen=True, kw_only=True, slots=True)
class ServiceCondition:
    """The state of one service with regard to one secret.

    Attributes:
        version: Version that the service's spec refers to; None if that is no mirrored version.
        tasks: Number of tasks that run with this version, and number of desired tasks; None if the
            service is not in the swarm.
        changed: When its latest roll began or finished, seconds since the epoch; None if it was
            never rolled.
        asked_by: Why the service gets the secret: it is listed, asks by label, or has it already.
        phase: Phase of its rollout, across all its secrets; None if the bridge does not track it.
        is_named: Whether the message names the service already.
        steps: The next steps, where the usual ones for the reason do not fit.
        outranked: The other findings on the service, in the order of ``Rank``.
        hidden_failure: The service's failure, if ``state`` shows an update or a hold instead.
        version_name: The display name of ``version``.
    """

    name: str
    version: int | None
    state: State
    reason: Reason
    message: str = ""
    tasks: tuple[int, int] | None = None
    changed: float | None = None
    asked_by: AskedBy = AskedBy.FILE
    phase: Phase | None = None
    is_named: bool = False
    steps: Steps = ()
    outranked: tuple[StatusFinding, ...] = ()
    hidden_failure: StatusFinding | None = None
    version_name: VersionName | None = None
    evidence: ServiceEvidence = ServiceEvidence()

    @property
    def shown_version(self) -> str:
        """The short name of the service's version, for a table cell."""
        return short_name(self.version_name, self.version)

    @property
    def failure(self) -> ServiceCondition | StatusFinding | None:
        """The record with the reason and message of the service's failure; None if it has none.

        Outputs must use this property to find failing services, since ``state`` may show an update
        or a hold instead.
        """
        return self if self.state == State.DEGRADED else self.hidden_failure

    @property
    def message_with_name(self) -> str:
        """The message, with the service's name in front.

        An empty message, or a message that already names the service, is returned as it is.
        """
        if not self.message or self.is_named:
            return self.message
        return f"{self.name}: {self.message}"

    @property
    def is_rolling(self) -> bool:
        """Whether the service is being updated, or is about to be.

        A crashing service also counts while its update waits for a hold that ends by itself.
        """
        if self.state == State.ROLLING:
            return True
        if self.reason != Reason.SERVICE_UNHEALTHY:
            return False
        # `sync` must not end while the corrected value of a crashing service is only settling.
        return any(f.rank == Rank.CHANGE_HELD and f.state == State.ROLLING for f in self.outranked)

    @property
    def shown_state(self) -> str:
        """The state to display, which also says if the service is unhealthy or failing."""
        if (self.state, self.reason) == (State.SYNCED, Reason.SERVICE_UNHEALTHY):
            return "Unhealthy"
        if self.hidden_failure:
            return f"{self.state}, failing"
        return self.state


@dataclass(frozen=True, kw_only=True, slots=True)
class LeaseCondition:
    """The state of one generation. Times are seconds since the epoch, or None if unknown.

    Attributes:
        version: Number of the generation.
        lease_expires_at: When the credential expires unless its lease is renewed.
        custody_expires_at: When the custody token that owns the lease expires unless it is renewed.
        max_expiry: Maximum expiry: the time beyond which the role allows no renewal.
        next: Description of the next step for this generation.
        next_at: When that step is due.
        because: Description of the reason for that step.
        role: Name of its role in Vault.
        user: Name of the database user; empty if unknown.
        static: Whether the credential is the password of a static role. ``lease_expires_at`` is
            then the time of Vault's own next rotation.
        serial: Serial number, if the credential is a certificate. ``lease_expires_at`` is then its
            expiry.
        by_expiry: Whether the next step is due because ``max_expiry`` is near.
        retiring: Whether the bridge has stopped renewing it on purpose.
        may_still_work: Whether it is retired or lost, but is not known to be invalid.
        unconfirmed_users: The users that it has replaced, and who may still have access although
            Vault has revoked their lease.
    """

    version: int
    lease_expires_at: float | None
    custody_expires_at: float | None
    max_expiry: float | None
    next: str
    next_at: float | None = None
    because: str = ""
    role: str = ""
    user: str = ""
    static: bool = False
    serial: str = ""
    by_expiry: bool = False
    retiring: bool = False
    may_still_work: bool = False
    unconfirmed_users: tuple[UnconfirmedUser, ...] = ()

    @property
    def expires(self) -> float | None:
        """When the credential expires if nothing is renewed.

        A lease expires no later than its custody token, and a certificate no later than its chain.
        """
        limit = self.max_expiry if self.serial else self.custody_expires_at
        if self.lease_expires_at is None or limit is None:
            return self.lease_expires_at
        return min(self.lease_expires_at, limit)

    @property
    def invalidated_by(self) -> InvalidatedBy:
        """How the credential becomes invalid: by the end of its lease, a rotation or an expiry."""
        return (
            InvalidatedBy.ROTATION
            if self.static
            else InvalidatedBy.EXPIRY
            if self.serial
            else InvalidatedBy.LEASE
        )


@dataclass(frozen=True, kw_only=True, slots=True)
class UnrevokedCredential:
    """A retired credential that may still work, because its revocation fails.

    Attributes:
        user, serial: The database user, or the certificate's serial number; empty if unknown.
        lease: The lease id, once the lease has expired. Until then it is empty, since the id could
            be used to renew the lease.
        namespace: Vault's namespace of the lease.
        is_urgent: Whether somebody has asked for its revocation, so that it may have leaked.
    """

    version: int
    user: str = ""
    serial: str = ""
    lease: str = field(default="", repr=False)
    namespace: str = ""
    is_urgent: bool = False


@dataclass(frozen=True, kw_only=True, slots=True)
class HandMadeUse:
    """A hand-made Docker secret that may hold a former value of a Vault path.

    Attributes:
        secret: The name of the secret that it belongs to.
        services: The services whose spec has it.
        has_alias_name: Whether it has the name of an alias, so that any deploy may give it to a
            service.
    """

    secret: str
    docker_name: str
    services: tuple[str, ...]
    has_alias_name: bool


@dataclass(frozen=True, kw_only=True, slots=True)
class Condition:
    """The status of one secret: its state, reason and message, and the facts that reports need.

    Attributes:
        source: Its path or role in Vault, or the folder of a tree; None if unknown.
        vault_version: Vault's current version, or the newest generation; None if Vault gave no
            answer.
        running_version: The oldest version that a task has which has not finished; None if no task
            has any.
        versions: Mirrored versions, oldest first.
        created: When the oldest content that a task has was first written, seconds since the epoch.
        overdue_at: When the content in use exceeds ``max_age``, or its certificate is about to
            end, seconds since the epoch; None without either.
        overdue: Whether ``overdue_at`` has passed.
        certificate_expires: When the first of the KV certificates in use ends.
        leases: Generations whose credential is still valid, oldest first.
        rotation: Name of the rotation to the newest known version, see ``rotation_name``; empty if
            no version is known.
        changed: When a version was last mirrored, rolled, marked or found good, seconds since the
            epoch; None if nothing is mirrored.
        kind: Source type, see ``DesiredSecret.kind``.
        unchecked: Why ``precheck`` does not watch the credential in use; None if it does, or if the
            secret has none.
        cause: The root cause, if ``reason`` is only its consequence or hides it.
        has_lost_credential: Whether a service has a revoked or expired credential, or had one and
            is not yet up on the replacement.
        deadline: When the credential in use expires, if its replacement is held up.
        pause: The name under which the secret is paused; empty if all are, None if it is not.
        held_by: The reasons of the holds that keep an update from a failing service.
        futile_commands: The commands that would be refused now, or would change nothing.
        configured: The configuration keys that are already set, so that no step advises them.
        own_steps: Next steps that replace the usual ones for a hold, a notice or a service.
        outranked: The other findings on the whole secret, in the order of ``Rank``.
        running_name, version_names: The display names of ``running_version`` and ``versions``.
            Versions that share a number have a name each. ``version_names`` is empty if the numbers
            suffice as names.
        has_files: Whether each version has a Docker secret for each of several files.
        hand_made: The hand-made Docker secrets that may hold a former value, so that no former
            value counts as unused. Includes those of other secrets with the same Vault path.
        first_start_copies: The variables in which databases keep the value of their first start.
    """

    name: str
    state: State
    reason: Reason
    message: str
    vault_version: int | None
    running_version: int | None
    source: Source | None = None
    versions: tuple[int, ...] = ()
    services: tuple[ServiceCondition, ...] = ()
    created: float | None = None
    overdue_at: float | None = None
    overdue: bool = False
    certificate_expires: float | None = None
    leases: tuple[LeaseCondition, ...] = ()
    rotation: str = ""
    changed: float | None = None
    kind: str = ""
    unchecked: WhyCredentialIsUnchecked | None = None
    cause: Reason | None = None
    has_lost_credential: bool = False
    deadline: float | None = None
    unrevoked: tuple[UnrevokedCredential, ...] = ()
    pause: str | None = None
    held_by: tuple[Reason, ...] = ()
    futile_commands: frozenset[str] = frozenset()
    configured: frozenset[Setting] = frozenset()
    own_steps: tuple[OwnSteps, ...] = ()
    outranked: tuple[StatusFinding, ...] = ()
    running_name: VersionName | None = None
    version_names: tuple[VersionName, ...] = ()
    has_files: bool = False
    hand_made: tuple[HandMadeUse, ...] = ()
    first_start_copies: tuple[str, ...] = ()
    delivery: Delivery = Delivery()

    def name_of(self, number: int) -> VersionName:
        """Return the display name for a version number; the newest if several versions share it."""
        names = (name for name in reversed(self.version_names) if name.number == number)
        return next(names, VersionName(number))

    @property
    def unused_names(self) -> list[VersionName]:
        """The mirrored versions of which no service or task has any value, oldest first."""
        return list(dict.fromkeys(v.version for v in self.delivery.former if v.is_whole))

    @property
    def unused(self) -> tuple[int, ...]:
        """The numbers of ``unused_names``."""
        return tuple(dict.fromkeys(name.number for name in self.unused_names))

    @property
    def unused_fields(self) -> list[tuple[VersionName, tuple[str, ...]]]:
        """The versions of which only some fields are unused, with those fields."""
        fields: dict[VersionName, tuple[str, ...]] = {}
        for value in self.delivery.former:
            if value.is_marked and not value.is_whole:
                fields[value.version] = (*fields.get(value.version, ()), value.field)
        return list(fields.items())

    @property
    def shown_name(self) -> str:
        """The secret's name. A whole tree goes by its folder, since its name is only a pattern."""
        return f"tree {self.source}" if self.source and PATH_PLACEHOLDER in self.name else self.name

    @property
    def bad_write(self) -> tuple[Source, int, ReasonFamily] | None:
        """The KV path, its version and the kind of problem, if that version is to blame.

        Secrets with an equal value need only one corrected write between them.
        """
        family = self.reason.family
        if family not in (ReasonFamily.CONTENT, ReasonFamily.FAILED, ReasonFamily.WITHDRAWN):
            return None
        if self.state not in (State.HELD, State.DEGRADED) or self.vault_version is None:
            return None
        if self.source is None or self.source.leased:
            return None  # each secret of a role has credentials of its own
        return self.source, self.vault_version, family

    @property
    def root_reason(self) -> Reason:
        """The reason that the advice is chosen for: ``cause`` if it is set, or else ``reason``."""
        return self.cause or self.reason

    @property
    def failing_services(self) -> tuple[str, ...]:
        """The names of the services that have a ``failure``."""
        return tuple(service.name for service in self.services if service.failure)

    @property
    def unconfirmed_users(self) -> tuple[UnconfirmedUser, ...]:
        """The former users who may still have access, although Vault has revoked their lease."""
        return self.leases[-1].unconfirmed_users if self.leases else ()

    @property
    def may_lost_credential_work(self) -> bool:
        """Whether ``has_lost_credential`` is about one that is not known to be invalid."""
        return self.has_lost_credential and any(lease.may_still_work for lease in self.leases)

    @property
    def has_newer_version_in_vault(self) -> bool:
        """Whether Vault's current version is newer than the oldest version that a task has."""
        running, newest = self.running_version, self.vault_version
        return running is not None and newest is not None and newest > running

    @property
    def running_lease(self) -> LeaseCondition | None:
        """The lease of the oldest generation that a task has.

        If no task has any generation, this is the newest lease.
        """
        by_version = {lease.version: lease for lease in self.leases}
        return by_version.get(self.running_version or max(by_version, default=0))
