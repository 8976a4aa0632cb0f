"""The states and reasons that appear in ``status`` and the log, and determine the exit code.

``docs/reference/reasons.md`` explains each reason, and ``decide/status/advice`` has its next steps.
"""

from enum import Enum, StrEnum, auto
from typing import Self


class State(StrEnum):
    """The state of a secret, or the state of one service with regard to a secret."""

    SYNCED = "Synced"
    ROLLING = "Rolling"
    HELD = "Held"
    DEGRADED = "Degraded"


class ReasonFamily(Enum):
    """A group of status reasons with a similar cause, such as Vault being unavailable."""

    VAULT_AWAY = auto()  # Vault cannot be used: the error is transient, or affects every path
    DB_AWAY = auto()  # Vault answers, but its database does not
    MISSING = auto()  # Vault lacks, say, a path, mount or version; a second read confirms it
    WITHDRAWN = auto()  # the current version is deleted or destroyed
    CONTENT = auto()  # a version in Vault cannot become a Docker secret
    FAILED = auto()  # a version is quarantined, so another value is needed
    BLOCKED = auto()  # no task starts, whatever its version; the rollout is retried
    GATE = auto()  # a usable version waits for an operator, a wave or a window
    LEASE = auto()  # the credential in use is in danger
    DEPLOY = auto()  # a deploy may be the cause
    NOT_GIVEN = auto()  # a listed service is missing, or a service's label is refused
    UNMAPPED = auto()  # the secret was mirrored, and has left the configuration
    OTHER = auto()


class Owner(Enum):
    """The people who must act when a status shows a reason, such as the service's owner.

    Each group has a section in ``docs/reference/reasons.md``.
    """

    WRITER = "Whoever writes the secret"
    VAULT = "Vault or database administrator"
    SERVICE = "Service owner"
    BRIDGE = "Bridge operator"
    NOBODY = "No action needed"


class Alert(Enum):
    """Whether an operator must be alerted when this reason makes a secret held or degraded."""

    YES = auto()
    NO = auto()  # the hold is intended, or lasts until somebody else's update finishes


class EffectOfExpiry(Enum):
    """What happens to a hold when the credential in use is about to expire."""

    STAYS = auto()  # the hold still blocks the new credential, which raises an alarm
    LIFTS = auto()  # the new credential is rolled out in spite of the hold
    APART = auto()  # the hold never blocks a new credential


_PROGRESS = ReasonFamily.OTHER, Owner.NOBODY, Alert.YES, EffectOfExpiry.STAYS
"""The traits of the reasons for normal progress. A lasting hold with such a reason is a fault."""


class Reason(StrEnum):
    """The reason for an action, a hold or a condition, with attributes that say how to treat it."""

    family: ReasonFamily
    owner: Owner
    alert: Alert
    expiry: EffectOfExpiry

    def __new__(cls, value: str, *traits: Enum) -> Self:
        """Create a member. A missing or misplaced attribute raises an error at import."""
        if tuple(map(type, traits)) != (ReasonFamily, Owner, Alert, EffectOfExpiry):
            raise TypeError(f"{value} needs a ReasonFamily, Owner, Alert and EffectOfExpiry")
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
    WAITING_FOR_WAVE = (
        "WaitingForWave",
        ReasonFamily.GATE,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.LIFTS,
    )
    LOOKING_AGAIN = "LookingAgain", *_PROGRESS
    CONVERGED = "Converged", *_PROGRESS
    NO_LONGER_USED = (
        "NoLongerUsed",
        ReasonFamily.OTHER,
        Owner.WRITER,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    SUPERSEDED = "Superseded", *_PROGRESS
    SERVICE_GONE = "ServiceGone", *_PROGRESS
    OUTDATED = "Outdated", *_PROGRESS
    DRIFTED = "Drifted", ReasonFamily.DEPLOY, Owner.SERVICE, Alert.YES, EffectOfExpiry.LIFTS
    STALE_DEPLOY = (
        "StaleDeploy",
        ReasonFamily.DEPLOY,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    RELEASE_ROLLED_BACK = (
        "ReleaseRolledBack",
        ReasonFamily.DEPLOY,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    FIELDS_CHANGED = (
        "FieldsChanged",
        ReasonFamily.OTHER,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    CONTENT_CHANGED = (
        "ContentChanged",
        ReasonFamily.OTHER,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    CONTENT_DATED = "ContentDated", *_PROGRESS
    OVERDUE = "Overdue", ReasonFamily.OTHER, Owner.WRITER, Alert.YES, EffectOfExpiry.STAYS
    NO_BRIDGE = "NoBridge", ReasonFamily.OTHER, Owner.BRIDGE, Alert.YES, EffectOfExpiry.STAYS

    # Operators
    PAUSED = "Paused", ReasonFamily.GATE, Owner.BRIDGE, Alert.NO, EffectOfExpiry.STAYS
    NEEDS_APPROVAL = (
        "NeedsApproval",
        ReasonFamily.GATE,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.LIFTS,
    )
    RESTART_UNSAFE = (
        "RestartUnsafe",
        ReasonFamily.GATE,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.STAYS,  # where an expiry does lift it, the alarm precedes a risky restart
    )
    WINDOW_CLOSED = "WindowClosed", ReasonFamily.GATE, Owner.BRIDGE, Alert.NO, EffectOfExpiry.LIFTS
    NOT_IN_PLAN = "NotInPlan", ReasonFamily.OTHER, Owner.BRIDGE, Alert.NO, EffectOfExpiry.STAYS
    WISHED = "Wished", *_PROGRESS
    WISH_REFUSED = "WishRefused", ReasonFamily.OTHER, Owner.BRIDGE, Alert.YES, EffectOfExpiry.STAYS
    FORGOTTEN = "Forgotten", ReasonFamily.UNMAPPED, Owner.NOBODY, Alert.NO, EffectOfExpiry.STAYS
    ADOPTED = "Adopted", *_PROGRESS
    STATE_LOST = "StateLost", ReasonFamily.OTHER, Owner.BRIDGE, Alert.YES, EffectOfExpiry.STAYS
    AUDIT_UNWRITABLE = (
        "AuditUnwritable",
        ReasonFamily.OTHER,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )

    # Vault
    VAULT_UNREACHABLE = (
        "VaultUnreachable",
        ReasonFamily.VAULT_AWAY,
        Owner.VAULT,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    DATABASE_UNREACHABLE = (
        "DatabaseUnreachable",
        ReasonFamily.DB_AWAY,
        Owner.VAULT,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    LOGIN_REFUSED = (
        "LoginRefused",
        ReasonFamily.VAULT_AWAY,
        Owner.VAULT,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    PERMISSION_DENIED = (
        "PermissionDenied",
        ReasonFamily.OTHER,
        Owner.VAULT,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    PATH_MISSING = (
        "PathMissing",
        ReasonFamily.MISSING,
        Owner.WRITER,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    MOUNT_MISSING = (
        "MountMissing",
        ReasonFamily.MISSING,
        Owner.VAULT,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    NAMESPACE_MISSING = (
        "NamespaceMissing",
        ReasonFamily.MISSING,
        Owner.VAULT,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    NOT_KV_V2 = "NotKvV2", ReasonFamily.OTHER, Owner.VAULT, Alert.YES, EffectOfExpiry.STAYS
    NO_VERSION = "NoVersion", ReasonFamily.OTHER, Owner.WRITER, Alert.YES, EffectOfExpiry.STAYS
    VERSION_DELETED = (
        "VersionDeleted",
        ReasonFamily.WITHDRAWN,
        Owner.WRITER,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    VERSION_DESTROYED = (
        "VersionDestroyed",
        ReasonFamily.WITHDRAWN,
        Owner.WRITER,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    VERSION_WENT_BACK = (
        "VersionWentBack",
        ReasonFamily.MISSING,
        Owner.WRITER,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    VAULT_REFUSED = "VaultRefused", ReasonFamily.OTHER, Owner.VAULT, Alert.YES, EffectOfExpiry.STAYS
    MANY_MISSING = "ManyMissing", ReasonFamily.OTHER, Owner.VAULT, Alert.YES, EffectOfExpiry.STAYS
    NAME_CLASH = "NameClash", ReasonFamily.OTHER, Owner.BRIDGE, Alert.YES, EffectOfExpiry.STAYS
    TOO_MANY_SECRETS = (
        "TooManySecrets",
        ReasonFamily.OTHER,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )

    # Leased credentials
    NEW_GENERATION = "NewGeneration", *_PROGRESS
    ROTATION_DUE = "RotationDue", *_PROGRESS
    ROTATION_ASKED = "RotationAsked", *_PROGRESS
    CUSTODY_PROVISIONAL = "CustodyProvisional", *_PROGRESS
    LEASE_KEPT = "LeaseKept", *_PROGRESS
    LEASE_ENDING = "LeaseEnding", ReasonFamily.LEASE, Owner.BRIDGE, Alert.YES, EffectOfExpiry.STAYS
    LEASE_VANISHED = (
        "LeaseVanished",
        ReasonFamily.LEASE,
        Owner.VAULT,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    LEASE_UNSTABLE = (
        "LeaseUnstable",
        ReasonFamily.LEASE,
        Owner.VAULT,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    FORCED_BY_EXPIRY = (
        "ForcedByExpiry",
        ReasonFamily.LEASE,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    GENERATIONS_FAILED = (
        "GenerationsFailed",
        ReasonFamily.LEASE,
        Owner.VAULT,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    RETIRING = "Retiring", *_PROGRESS
    CREDENTIAL_ENDED = (
        "CredentialEnded",
        ReasonFamily.OTHER,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    RENEWAL_FAILED = (
        "RenewalFailed",
        ReasonFamily.LEASE,
        Owner.VAULT,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    REVOCATION_FAILED = (
        "RevocationFailed",
        ReasonFamily.OTHER,
        Owner.VAULT,
        Alert.YES,
        EffectOfExpiry.APART,
    )
    SHARED_USER = "SharedUser", ReasonFamily.OTHER, Owner.VAULT, Alert.YES, EffectOfExpiry.STAYS
    FOREIGN_LEASE = "ForeignLease", ReasonFamily.OTHER, Owner.VAULT, Alert.YES, EffectOfExpiry.STAYS
    ROLE_MISSING = "RoleMissing", ReasonFamily.MISSING, Owner.VAULT, Alert.YES, EffectOfExpiry.STAYS
    PRECHECK_FAILED = (
        "PrecheckFailed",
        ReasonFamily.OTHER,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    CUSTODY_REFUSED = (
        "CustodyRefused",
        ReasonFamily.OTHER,
        Owner.VAULT,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    CERTIFICATE_INVALID = (
        "CertificateInvalid",
        ReasonFamily.OTHER,
        Owner.VAULT,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    CREDENTIAL_SPLIT = (
        "CredentialSplit",
        ReasonFamily.OTHER,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.APART,
    )

    # Content
    FIELD_MISSING = (
        "FieldMissing",
        ReasonFamily.CONTENT,
        Owner.WRITER,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    FIELD_NOT_TEXT = (
        "FieldNotText",
        ReasonFamily.CONTENT,
        Owner.WRITER,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    CONTENT_EMPTY = (
        "ContentEmpty",
        ReasonFamily.CONTENT,
        Owner.WRITER,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    CONTENT_DAMAGED = (
        "ContentDamaged",
        ReasonFamily.CONTENT,
        Owner.WRITER,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    CONTENT_TOO_LARGE = (
        "ContentTooLarge",
        ReasonFamily.CONTENT,
        Owner.WRITER,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    NOT_BASE64 = "NotBase64", ReasonFamily.CONTENT, Owner.WRITER, Alert.YES, EffectOfExpiry.STAYS
    FORMAT_CANNOT_HOLD = (
        "FormatCannotHold",
        ReasonFamily.CONTENT,
        Owner.WRITER,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    TEMPLATE_FAILED = (
        "TemplateFailed",
        ReasonFamily.CONTENT,
        Owner.WRITER,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )

    # Swarm
    NOT_OWNED = "NotOwned", ReasonFamily.DEPLOY, Owner.BRIDGE, Alert.YES, EffectOfExpiry.STAYS
    CONTENT_DIFFERS = (
        "ContentDiffers",
        ReasonFamily.OTHER,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    SERVICE_MISSING = (
        "ServiceMissing",
        ReasonFamily.NOT_GIVEN,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    LABEL_NOT_ALLOWED = (
        "LabelNotAllowed",
        ReasonFamily.NOT_GIVEN,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    LABEL_MISTAKEN = (
        "LabelMistaken",
        ReasonFamily.NOT_GIVEN,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    SERVICE_BUSY = "ServiceBusy", ReasonFamily.OTHER, Owner.SERVICE, Alert.NO, EffectOfExpiry.STAYS
    RELEASE_FAILED = (
        "ReleaseFailed",
        ReasonFamily.OTHER,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    TARGET_TAKEN = "TargetTaken", ReasonFamily.OTHER, Owner.BRIDGE, Alert.YES, EffectOfExpiry.STAYS
    FIELDS_SHARED = (
        "FieldsShared",
        ReasonFamily.OTHER,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    TEMPLATING_ENDS = (
        "TemplatingEnds",
        ReasonFamily.OTHER,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    WOULD_RERUN = "WouldRerun", ReasonFamily.OTHER, Owner.SERVICE, Alert.YES, EffectOfExpiry.STAYS
    KIND_UNKNOWN = "KindUnknown", ReasonFamily.OTHER, Owner.SERVICE, Alert.YES, EffectOfExpiry.APART
    HAND_MADE_IN_USE = (
        "HandMadeInUse",
        ReasonFamily.OTHER,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.APART,
    )
    SWARM_REFUSED = (
        "SwarmRefused",
        ReasonFamily.OTHER,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    TRYING_AGAIN = "TryingAgain", ReasonFamily.OTHER, Owner.BRIDGE, Alert.YES, EffectOfExpiry.STAYS
    UNMAPPED = "Unmapped", ReasonFamily.UNMAPPED, Owner.BRIDGE, Alert.NO, EffectOfExpiry.STAYS
    NOT_UNDERSTOOD = (
        "NotUnderstood",
        ReasonFamily.OTHER,
        Owner.BRIDGE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )

    # Aliases
    ALIAS_SWITCHING = "AliasSwitching", *_PROGRESS
    ALIAS_OUTDATED = (
        "AliasOutdated",
        ReasonFamily.OTHER,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    ALIAS_UNMANAGED = (
        "AliasUnmanaged",
        ReasonFamily.OTHER,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )

    # Failed and blocked rollouts
    ROLL_FAILED = "RollFailed", ReasonFamily.FAILED, Owner.WRITER, Alert.YES, EffectOfExpiry.STAYS
    FAILED_ELSEWHERE = (
        "FailedElsewhere",
        ReasonFamily.FAILED,
        Owner.WRITER,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    SET_ASIDE = "SetAside", ReasonFamily.OTHER, Owner.BRIDGE, Alert.NO, EffectOfExpiry.STAYS
    SERVICE_UNHEALTHY = (
        "ServiceUnhealthy",
        ReasonFamily.OTHER,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    GOING_BACK = "GoingBack", *_PROGRESS
    TRIED_ALONE = "TriedAlone", ReasonFamily.OTHER, Owner.SERVICE, Alert.YES, EffectOfExpiry.STAYS
    CHANGED_MEANWHILE = (
        "ChangedMeanwhile",
        ReasonFamily.OTHER,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    NO_WAY_BACK = "NoWayBack", ReasonFamily.FAILED, Owner.WRITER, Alert.YES, EffectOfExpiry.STAYS
    NODE_LOST = "NodeLost", *_PROGRESS
    CANNOT_BE_SCHEDULED = (
        "CannotBeScheduled",
        ReasonFamily.BLOCKED,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    IMAGE_MISSING = (
        "ImageMissing",
        ReasonFamily.BLOCKED,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )
    CANNOT_START = (
        "CannotStart",
        ReasonFamily.BLOCKED,
        Owner.SERVICE,
        Alert.YES,
        EffectOfExpiry.STAYS,
    )


def _reasons_in_families(*families: ReasonFamily) -> frozenset[Reason]:
    return frozenset(reason for reason in Reason if reason.family in families)


# As sets, these also match the text of a stored reason, which may be from a newer release.
VAULT_UNAVAILABLE = _reasons_in_families(ReasonFamily.VAULT_AWAY)
UNREACHABLE = _reasons_in_families(ReasonFamily.VAULT_AWAY, ReasonFamily.DB_AWAY)
# Vault no longer has or grants something, as after a restore.
GONE_FROM_VAULT = _reasons_in_families(ReasonFamily.MISSING) | {Reason.PERMISSION_DENIED}
NOT_CONFIGURED = _reasons_in_families(ReasonFamily.UNMAPPED)
NO_ALERT_REASONS = frozenset(reason for reason in Reason if reason.alert == Alert.NO)

OUTAGE_REASONS = (Reason.VAULT_UNREACHABLE, Reason.DATABASE_UNREACHABLE)
"""A server is away, so the error says nothing about one credential or write."""

ROTATION_DELAY_REASONS = frozenset((Reason.WINDOW_CLOSED, Reason.RETIRING, Reason.LEASE_ENDING))
"""Reasons that delay a new credential although one is due or requested."""


ADVANCING = frozenset((Reason.ROLLING, Reason.BAKING))
"""The reasons of a rollout in progress, which will succeed or fail without an operator."""
