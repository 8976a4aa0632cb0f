"""The states and reasons that appear in ``status`` and the log, and determine the exit code.

``docs/reference/reasons.md`` explains each reason, and ``decide/status/advice`` has its next steps.
"""

from __future__ import annotations

from enum import Enum, StrEnum, auto
from typing import Self


class State(StrEnum):
    """The state of a secret, or of one service with regard to it."""

    SYNCED = "Synced"
    ROLLING = "Rolling"
    HELD = "Held"
    DEGRADED = "Degraded"


class Family(Enum):
    """A group of reasons that several modules treat alike."""

    VAULT_AWAY = auto()  # all of Vault may be out: it is transient, or affects every path
    DB_AWAY = auto()  # Vault answers, but its database does not
    MISSING = auto()  # Vault lacks what it had, or what is configured; a second read confirms it
    WITHDRAWN = auto()  # the current version is deleted or destroyed
    CONTENT = auto()  # a version in Vault cannot become a Docker secret
    FAILED = auto()  # a version is quarantined, and another value is the cure
    BLOCKED = auto()  # no task starts, whatever its version; the rollout is retried
    GATE = auto()  # a sound version waits for a decision or a time
    LEASE = auto()  # the credential in use is in danger
    DEPLOY = auto()  # a deploy may have brought it about
    NOT_GIVEN = auto()  # a service is listed, or asks for a secret, in vain
    UNMAPPED = auto()  # the secret was mirrored, and has left the configuration
    OTHER = auto()


class Owner(Enum):
    """The people who act on a reason. Each has a section in the reference page."""

    WRITER = "Whoever writes the secret"
    VAULT = "Vault or database administrator"
    SERVICE = "Service owner"
    BRIDGE = "Bridge operator"
    NOBODY = "No action needed"


class Alert(Enum):
    """Whether a secret that is ``Held`` or ``Degraded`` for a reason needs an operator."""

    YES = auto()
    NO = auto()  # the hold is intended, or lasts until somebody else's update finishes


class Expiry(Enum):
    """The effect on a hold when the credential in use is about to expire."""

    STAYS = auto()  # it still keeps the replacement away, which raises an alarm
    LIFTS = auto()  # the replacement overrides it
    APART = auto()  # it never holds up a replacement


_PROGRESS = Family.OTHER, Owner.NOBODY, Alert.YES, Expiry.STAYS
"""The traits of a reason for work that goes on by itself. Should it ever hold, that is a fault."""


class Reason(StrEnum):
    """The reason for an action, a hold or a condition, with the traits that modules share."""

    family: Family
    owner: Owner
    alert: Alert
    expiry: Expiry

    def __new__(cls, value: str, *traits: Enum) -> Self:
        """Create a member. A missing or misplaced trait fails at import."""
        if tuple(map(type, traits)) != (Family, Owner, Alert, Expiry):
            raise TypeError(f"{value} needs a Family, an Owner, an Alert and an Expiry")
        reason = str.__new__(cls, value)
        reason._value_ = value
        vars(reason).update(zip(("family", "owner", "alert", "expiry"), traits, strict=True))
        return reason

    # Up to date, or in progress
    UP_TO_DATE = "UpToDate", *_PROGRESS
    NEW_VERSION = "NewVersion", *_PROGRESS
    ROLLING = "Rolling", *_PROGRESS
    BAKING = "Baking", *_PROGRESS
    VERIFYING = "Verifying", *_PROGRESS
    SETTLING = "Settling", *_PROGRESS
    WAITING_FOR_TURN = "WaitingForTurn", *_PROGRESS
    WAITING_FOR_WAVE = "WaitingForWave", Family.GATE, Owner.BRIDGE, Alert.YES, Expiry.LIFTS
    LOOKING_AGAIN = "LookingAgain", *_PROGRESS
    CONVERGED = "Converged", *_PROGRESS
    NO_LONGER_USED = "NoLongerUsed", Family.OTHER, Owner.WRITER, Alert.YES, Expiry.STAYS
    SUPERSEDED = "Superseded", *_PROGRESS
    SERVICE_GONE = "ServiceGone", *_PROGRESS
    OUTDATED = "Outdated", *_PROGRESS
    DRIFTED = "Drifted", Family.DEPLOY, Owner.SERVICE, Alert.YES, Expiry.LIFTS
    STALE_DEPLOY = "StaleDeploy", Family.DEPLOY, Owner.SERVICE, Alert.YES, Expiry.STAYS
    RELEASE_ROLLED_BACK = "ReleaseRolledBack", Family.DEPLOY, Owner.SERVICE, Alert.YES, Expiry.STAYS
    FIELDS_CHANGED = "FieldsChanged", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    CONTENT_CHANGED = "ContentChanged", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    CONTENT_DATED = "ContentDated", *_PROGRESS
    OVERDUE = "Overdue", Family.OTHER, Owner.WRITER, Alert.YES, Expiry.STAYS
    NO_BRIDGE = "NoBridge", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS

    # Operators
    PAUSED = "Paused", Family.GATE, Owner.BRIDGE, Alert.NO, Expiry.STAYS
    NEEDS_APPROVAL = "NeedsApproval", Family.GATE, Owner.BRIDGE, Alert.YES, Expiry.LIFTS
    WINDOW_CLOSED = "WindowClosed", Family.GATE, Owner.BRIDGE, Alert.NO, Expiry.LIFTS
    NOT_IN_PLAN = "NotInPlan", Family.OTHER, Owner.BRIDGE, Alert.NO, Expiry.STAYS
    WISHED = "Wished", *_PROGRESS
    WISH_REFUSED = "WishRefused", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    FORGOTTEN = "Forgotten", Family.UNMAPPED, Owner.NOBODY, Alert.NO, Expiry.STAYS
    ADOPTED = "Adopted", *_PROGRESS
    STATE_LOST = "StateLost", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    AUDIT_UNWRITABLE = "AuditUnwritable", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS

    # Vault
    VAULT_UNREACHABLE = "VaultUnreachable", Family.VAULT_AWAY, Owner.VAULT, Alert.YES, Expiry.STAYS
    DATABASE_UNREACHABLE = (
        "DatabaseUnreachable",
        Family.DB_AWAY,
        Owner.VAULT,
        Alert.YES,
        Expiry.STAYS,
    )
    LOGIN_REFUSED = "LoginRefused", Family.VAULT_AWAY, Owner.VAULT, Alert.YES, Expiry.STAYS
    PERMISSION_DENIED = "PermissionDenied", Family.OTHER, Owner.VAULT, Alert.YES, Expiry.STAYS
    PATH_MISSING = "PathMissing", Family.MISSING, Owner.WRITER, Alert.YES, Expiry.STAYS
    MOUNT_MISSING = "MountMissing", Family.MISSING, Owner.VAULT, Alert.YES, Expiry.STAYS
    NAMESPACE_MISSING = "NamespaceMissing", Family.MISSING, Owner.VAULT, Alert.YES, Expiry.STAYS
    NOT_KV_V2 = "NotKvV2", Family.OTHER, Owner.VAULT, Alert.YES, Expiry.STAYS
    NO_VERSION = "NoVersion", Family.OTHER, Owner.WRITER, Alert.YES, Expiry.STAYS
    VERSION_DELETED = "VersionDeleted", Family.WITHDRAWN, Owner.WRITER, Alert.YES, Expiry.STAYS
    VERSION_DESTROYED = "VersionDestroyed", Family.WITHDRAWN, Owner.WRITER, Alert.YES, Expiry.STAYS
    VERSION_WENT_BACK = "VersionWentBack", Family.MISSING, Owner.WRITER, Alert.YES, Expiry.STAYS
    VAULT_REFUSED = "VaultRefused", Family.OTHER, Owner.VAULT, Alert.YES, Expiry.STAYS
    MANY_MISSING = "ManyMissing", Family.OTHER, Owner.VAULT, Alert.YES, Expiry.STAYS
    NAME_CLASH = "NameClash", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    TOO_MANY_SECRETS = "TooManySecrets", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS

    # Leased credentials
    NEW_GENERATION = "NewGeneration", *_PROGRESS
    ROTATION_DUE = "RotationDue", *_PROGRESS
    ROTATION_ASKED = "RotationAsked", *_PROGRESS
    CUSTODY_PROVISIONAL = "CustodyProvisional", *_PROGRESS
    LEASE_KEPT = "LeaseKept", *_PROGRESS
    LEASE_ENDING = "LeaseEnding", Family.LEASE, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    LEASE_VANISHED = "LeaseVanished", Family.LEASE, Owner.VAULT, Alert.YES, Expiry.STAYS
    LEASE_UNSTABLE = "LeaseUnstable", Family.LEASE, Owner.VAULT, Alert.YES, Expiry.STAYS
    FORCED_BY_EXPIRY = "ForcedByExpiry", Family.LEASE, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    GENERATIONS_FAILED = "GenerationsFailed", Family.LEASE, Owner.VAULT, Alert.YES, Expiry.STAYS
    RETIRING = "Retiring", *_PROGRESS
    CREDENTIAL_ENDED = "CredentialEnded", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    RENEWAL_FAILED = "RenewalFailed", Family.LEASE, Owner.VAULT, Alert.YES, Expiry.STAYS
    REVOCATION_FAILED = "RevocationFailed", Family.OTHER, Owner.VAULT, Alert.YES, Expiry.APART
    FOREIGN_LEASE = "ForeignLease", Family.OTHER, Owner.VAULT, Alert.YES, Expiry.STAYS
    ROLE_MISSING = "RoleMissing", Family.MISSING, Owner.VAULT, Alert.YES, Expiry.STAYS
    PRECHECK_FAILED = "PrecheckFailed", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    CUSTODY_REFUSED = "CustodyRefused", Family.OTHER, Owner.VAULT, Alert.YES, Expiry.STAYS
    CERTIFICATE_INVALID = "CertificateInvalid", Family.OTHER, Owner.VAULT, Alert.YES, Expiry.STAYS
    CREDENTIAL_SPLIT = "CredentialSplit", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.APART

    # Content
    FIELD_MISSING = "FieldMissing", Family.CONTENT, Owner.WRITER, Alert.YES, Expiry.STAYS
    FIELD_NOT_TEXT = "FieldNotText", Family.CONTENT, Owner.WRITER, Alert.YES, Expiry.STAYS
    CONTENT_EMPTY = "ContentEmpty", Family.CONTENT, Owner.WRITER, Alert.YES, Expiry.STAYS
    CONTENT_DAMAGED = "ContentDamaged", Family.CONTENT, Owner.WRITER, Alert.YES, Expiry.STAYS
    CONTENT_TOO_LARGE = "ContentTooLarge", Family.CONTENT, Owner.WRITER, Alert.YES, Expiry.STAYS
    NOT_BASE64 = "NotBase64", Family.CONTENT, Owner.WRITER, Alert.YES, Expiry.STAYS
    FORMAT_CANNOT_HOLD = "FormatCannotHold", Family.CONTENT, Owner.WRITER, Alert.YES, Expiry.STAYS
    TEMPLATE_FAILED = "TemplateFailed", Family.CONTENT, Owner.WRITER, Alert.YES, Expiry.STAYS

    # Swarm
    NOT_OWNED = "NotOwned", Family.DEPLOY, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    CONTENT_DIFFERS = "ContentDiffers", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    SERVICE_MISSING = "ServiceMissing", Family.NOT_GIVEN, Owner.SERVICE, Alert.YES, Expiry.STAYS
    LABEL_NOT_ALLOWED = "LabelNotAllowed", Family.NOT_GIVEN, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    LABEL_MISTAKEN = "LabelMistaken", Family.NOT_GIVEN, Owner.SERVICE, Alert.YES, Expiry.STAYS
    SERVICE_BUSY = "ServiceBusy", Family.OTHER, Owner.SERVICE, Alert.NO, Expiry.STAYS
    RELEASE_FAILED = "ReleaseFailed", Family.OTHER, Owner.SERVICE, Alert.YES, Expiry.STAYS
    TARGET_TAKEN = "TargetTaken", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    FIELDS_SHARED = "FieldsShared", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    TEMPLATING_ENDS = "TemplatingEnds", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    WOULD_RERUN = "WouldRerun", Family.OTHER, Owner.SERVICE, Alert.YES, Expiry.STAYS
    KIND_UNKNOWN = "KindUnknown", Family.OTHER, Owner.SERVICE, Alert.YES, Expiry.APART
    HAND_MADE_IN_USE = "HandMadeInUse", Family.OTHER, Owner.SERVICE, Alert.YES, Expiry.APART
    SWARM_REFUSED = "SwarmRefused", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    TRYING_AGAIN = "TryingAgain", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS
    UNMAPPED = "Unmapped", Family.UNMAPPED, Owner.BRIDGE, Alert.NO, Expiry.STAYS
    NOT_UNDERSTOOD = "NotUnderstood", Family.OTHER, Owner.BRIDGE, Alert.YES, Expiry.STAYS

    # Aliases
    ALIAS_SWITCHING = "AliasSwitching", *_PROGRESS
    ALIAS_OUTDATED = "AliasOutdated", Family.OTHER, Owner.SERVICE, Alert.YES, Expiry.STAYS
    ALIAS_UNMANAGED = "AliasUnmanaged", Family.OTHER, Owner.SERVICE, Alert.YES, Expiry.STAYS

    # Failed and blocked rollouts
    ROLL_FAILED = "RollFailed", Family.FAILED, Owner.WRITER, Alert.YES, Expiry.STAYS
    FAILED_ELSEWHERE = "FailedElsewhere", Family.FAILED, Owner.WRITER, Alert.YES, Expiry.STAYS
    SET_ASIDE = "SetAside", Family.OTHER, Owner.BRIDGE, Alert.NO, Expiry.STAYS
    SERVICE_UNHEALTHY = "ServiceUnhealthy", Family.OTHER, Owner.SERVICE, Alert.YES, Expiry.STAYS
    GOING_BACK = "GoingBack", *_PROGRESS
    TRIED_ALONE = "TriedAlone", Family.OTHER, Owner.SERVICE, Alert.YES, Expiry.STAYS
    CHANGED_MEANWHILE = "ChangedMeanwhile", Family.OTHER, Owner.SERVICE, Alert.YES, Expiry.STAYS
    NO_WAY_BACK = "NoWayBack", Family.FAILED, Owner.WRITER, Alert.YES, Expiry.STAYS
    NODE_LOST = "NodeLost", *_PROGRESS
    CANNOT_BE_SCHEDULED = (
        "CannotBeScheduled",
        Family.BLOCKED,
        Owner.SERVICE,
        Alert.YES,
        Expiry.STAYS,
    )
    IMAGE_MISSING = "ImageMissing", Family.BLOCKED, Owner.SERVICE, Alert.YES, Expiry.STAYS
    CANNOT_START = "CannotStart", Family.BLOCKED, Owner.SERVICE, Alert.YES, Expiry.STAYS


def _of(*families: Family) -> frozenset[Reason]:
    return frozenset(reason for reason in Reason if reason.family in families)


# As sets, these also match the text of a stored reason, which may be from a newer release.
VAULT_AWAY = _of(Family.VAULT_AWAY)
UNREACHABLE = _of(Family.VAULT_AWAY, Family.DB_AWAY)
GONE_FROM_VAULT = _of(Family.MISSING) | {Reason.PERMISSION_DENIED}  # as after a restore
NOT_CONFIGURED = _of(Family.UNMAPPED)
NOBODY_AWAITED = frozenset(reason for reason in Reason if reason.alert == Alert.NO)

HOLDS_ROTATION = frozenset((Reason.WINDOW_CLOSED, Reason.RETIRING, Reason.LEASE_ENDING))
"""Reasons that delay a new credential although one is due or requested."""


ADVANCING = frozenset((Reason.ROLLING, Reason.BAKING))
"""The reasons of a service whose rollout ends by itself, in a proof or a failure."""
