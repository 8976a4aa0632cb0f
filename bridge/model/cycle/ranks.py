"""The table that decides which finding a status shows. ``make docs`` prints it in the reference.

The first part chooses among the findings on one service. Each service's choice then competes with
the findings on the whole secret, in the second part. Within a rank, the first finding wins.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Self


class Rank(IntEnum):
    """The priority of a kind of finding. A status shows the finding whose rank is listed first.

    Attributes:
        finding: A description of the kind.
        why: The reason for the rank's position in the list.
    """

    finding: str
    why: str

    def __new__(cls, finding: str, why: str) -> Self:
        """Create a member, whose value is its position."""
        position = len(cls.__members__) + 1
        rank = int.__new__(cls, position)
        rank._value_ = position
        rank.finding = finding
        rank.why = why
        return rank

    # --- One service, with regard to one secret ---------------------------------------------------

    UPDATE_REFUSED = (
        "the engine refuses the leader's update",
        "A command would otherwise announce an update that does not happen.",
    )
    UPDATE_SENT = (
        "an update is sent now",
        "It replaces the spec that all other findings are about.",
    )
    FAILING_JOB_HELD = (
        "a job fails, and its change is held",
        "Nothing rolls a job back, so only the hold's step brings it another value.",
    )
    KEEPS_CRASHING = (
        "tasks keep crashing during an update, or while a change waits for its turn",
        "The wait for a verdict may last for all of `rollout.timeout`.",
    )
    CHANGE_HELD = (
        "a change is held, and the service is up",
        "An earlier failure is over, and the hold decides what happens next.",
    )
    UNREPAIRED = (
        "the service fails, and its spec is damaged or its change is held",
        "It quotes the failure, and says why that lasts. It is left out if a version is to blame.",
    )
    VERSION_FAILED = (
        "a version has failed on the service, as its labels record",
        "It explains missing tasks, and says which version the service has now.",
    )
    VERDICT = ("a version has just failed on the service", "It explains missing tasks.")
    UNPLACED = (
        "no node takes the service's tasks",
        "No value and no log helps a task that never starts.",
    )
    FAILS_AFTER_ROLLBACK = (
        "the service fails after an operator's rollback",
        "Undoing the rollback may be the quickest repair.",
    )
    UNHEALTHY = (
        "the service fails",
        "Neither a hold nor progress may hide a service that is down.",
    )
    CHANGE_HELD_WHILE_DOWN = (
        "a change is held, and the service lacks tasks or crashes",
        "The hold decides what happens next, unless a failure was found.",
    )
    SET_ASIDE = (
        "an operator has set the newest version aside",
        "The service stays behind Vault even after its rollback.",
    )
    ROLLOUT_HELD = ("a rollout is blocked, or cannot be judged", "It makes no progress meanwhile.")
    PROGRESS = (
        "tasks are being replaced, or are baking",
        "It says more than that a change is due.",
    )
    STILL_DOWN = (
        "the service has no task, after a failure or for longer than a start takes",
        "The update may repair it, so this only keeps the exit code from being 0.",
    )
    CHANGE_DUE = ("the spec lacks the version that it should have", "The service is not synced.")
    RELEASE_LOST = (
        "Swarm has rolled a stale deploy back",
        "The service runs, but without its release.",
    )
    KIND_UNKNOWN = (
        "tasks exit with 0, and the service has no `kind`",
        "The service has its version, and only the confirmation is missing.",
    )
    KEEPS_HAND_MADE = (
        "the service keeps a hand-made Docker secret",
        "That holds up no update, and nothing fails yet.",
    )
    FAILS_ON_OTHER_SECRET = (
        "the service fails, and another of its secrets changed last",
        "That secret reports the failure, so this is only the most serious warning.",
    )
    FIELDS_CHANGED = (
        "file fields change with the next rollout",
        "The spec differs from the configuration.",
    )
    REMARK = ("a remark, as on a job at 0", "Nothing is amiss.")

    # --- The whole secret -------------------------------------------------------------------------

    EXPIRES_IN_OUTAGE = (
        "the credential in use expires while Vault is away",
        "Tasks may fail for that very reason, and nothing helps until Vault is back.",
    )
    FAILED_ON_REMOVED = (
        "the newest version failed on a service that is removed",
        "No service is left to report it.",
    )
    FAILED_ON_SERVICE = (
        "a version has failed on a service",
        "Whoever wrote the version needs this cause, and not another service's problem.",
    )
    SERVICE_DEGRADED = ("a service is `Degraded`", "A failure now is worse than one to come.")
    EXPIRES = (
        "the credential in use expires before it is replaced",
        "It sets a deadline for every hold below.",
    )
    REFUSED = (
        "a server refuses the leader's next action",
        "A command would otherwise announce work that does not happen.",
    )
    VERSION_HELD = ("the next version cannot be mirrored or issued", "That holds up all services.")
    SERVICE_HELD = (
        "a service is `Held`",
        "It needs somebody, while the others go on by themselves.",
    )
    AUDIT_UNWRITABLE = ("evidence cannot be written", "It stops the work below.")
    VERSION_AWAITED = (
        "the next version follows shortly",
        "It supersedes the one that services have or wait for.",
    )
    SERVICE_HELD_MEANWHILE = (
        "a service is `Held` while the next version follows shortly",
        "That version may end the hold.",
    )
    SERVICE_ROLLING = ("a service is `Rolling`", "Restarts matter more than a new Docker secret.")
    NEW_VERSION = (
        "a version is mirrored or issued now",
        "Work goes on, so the holds below stop nothing yet.",
    )
    PAUSED = ("the secret is paused", "Operators must know that before the next rollout is held.")
    STATE_LOST = ("the state config is gone", "It will hold the next rollout too.")
    LEASE_HELD = (
        "a lease cannot be renewed or retired",
        "Services have the right version, but its credential may be in danger.",
    )
    UNREVOKED = (
        "a former credential cannot be revoked",
        "It may still work, even if the secret has left the configuration.",
    )
    ALIAS_BEHIND = (
        "the alias lacks the version",
        "The next deploy would bring a former value back.",
    )
    SERVICE_LOST_RELEASE = (
        "a service has lost a release to a stale deploy",
        "Deploying it again helps only once the alias is current.",
    )
    SERVICE_OF_UNKNOWN_KIND = (
        "a service without a `kind` withholds the confirmation",
        "It holds up no update, so every other hold says more.",
    )
    SERVICE_PASSED_BY = (
        "a rotation has passed by a service that keeps a hand-made Docker secret",
        "It holds up no update either, and all other services may have the new value.",
    )
    UNMAPPED = ("the secret has left the configuration", "Nothing below is kept up for it.")
    STALE_DEPLOY = (
        "a deploy named a retired version, or none",
        "This is the first of the warnings, since the next deploy does it again.",
    )
    ALIAS_WARNING = (
        "the bridge does not manage the alias",
        "A deploy may bring another value, but none has yet.",
    )
    NAME_CLASH = ("a path of a tree has the secret's name", "That path is not delivered at all.")
    REQUEST_REFUSED = ("an operator's request was refused", "Somebody waits for the answer.")
    OVERDUE = (
        "the content is older than `max_age`",
        "It breaks a rule that the configuration sets.",
    )
    LEASE_UNSTABLE = (
        "credentials are lost again and again",
        "Each is replaced, but that restarts services.",
    )
    HAND_MADE_WARNING = (
        "a service keeps a hand-made Docker secret",
        "The next rotation will pass it by, but none has yet.",
    )
    CONTENT_CHANGED = ("the configuration describes other content", "The next version settles it.")
    CONTENT_DAMAGED = ("the first value looks damaged", "It may be a placeholder.")
    VERSION_REMOVED = ("somebody has removed a version", "Services do not need it now.")
    MAY_EXPIRE = (
        "Vault is away, the expiry is unknown, and no service fails",
        "Only the outage is certain.",
    )
    UP_TO_DATE = ("nothing was found", "Any finding says more.")


FIRST_SECRET_RANK = Rank.EXPIRES_IN_OUTAGE
"""The first rank for findings on a whole secret. The ranks before it are for one service."""
