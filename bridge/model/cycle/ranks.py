"""The table that decides which finding a status shows.

The first part chooses among the findings on one service. Each service's choice then competes with
the findings on the whole secret, in the second part. Within a rank, the first finding wins.
"""

from enum import IntEnum, auto


class Rank(IntEnum):
    """The priority of a kind of finding. A status shows the finding whose rank is listed first.

    Each member's docstring describes the kind, and then gives the reason for its position.
    """

    # --- One service, with regard to one secret ---------------------------------------------------

    UPDATE_REFUSED = auto()
    """The engine refuses the leader's update.

    A command would otherwise announce an update that does not happen.
    """
    UPDATE_SENT = auto()
    """An update is sent now.

    It replaces the spec that all other findings are about.
    """
    FAILING_JOB_HELD = auto()
    """A job fails, and its change is held.

    Nothing rolls a job back, so only the hold's step brings it another value.
    """
    KEEPS_CRASHING = auto()
    """Tasks keep crashing during an update, or while a change waits for its turn.

    The wait for a verdict may last for all of `rollout.timeout`.
    """
    CHANGE_HELD = auto()
    """A change is held, and the service is up.

    An earlier failure is over, and the hold decides what happens next.
    """
    UNREPAIRED = auto()
    """The service fails, and its spec is damaged or its change is held.

    It quotes the failure, and says why that lasts. It is left out if a version is to blame.
    """
    VERSION_FAILED = auto()
    """A version has failed on the service, as its labels record.

    It explains missing tasks, and says which version the service has now.
    """
    VERDICT = auto()
    """A version has just failed on the service.

    It explains missing tasks.
    """
    UNPLACED = auto()
    """No node takes the service's tasks.

    No value and no log helps a task that never starts.
    """
    FAILS_AFTER_ROLLBACK = auto()
    """The service fails after an operator's rollback.

    Undoing the rollback may be the quickest repair.
    """
    UNHEALTHY = auto()
    """The service fails.

    Neither a hold nor progress may hide a service that is down.
    """
    CHANGE_HELD_WHILE_DOWN = auto()
    """A change is held, and the service lacks tasks or crashes.

    The hold decides what happens next, unless a failure was found.
    """
    SET_ASIDE = auto()
    """An operator has set the newest version aside.

    The service stays behind Vault even after its rollback.
    """
    ROLLOUT_HELD = auto()
    """A rollout is blocked, or cannot be judged.

    It makes no progress meanwhile.
    """
    PROGRESS = auto()
    """Tasks are being replaced, or are baking.

    It says more than that a change is due.
    """
    STILL_DOWN = auto()
    """The service has no task, after a failure or for longer than a start takes.

    The update may repair it, so this only keeps the exit code from being 0.
    """
    CHANGE_DUE = auto()
    """The spec lacks the version that it should have.

    The service is not synced.
    """
    RELEASE_LOST = auto()
    """Swarm has rolled a stale deploy back.

    The service runs, but without its release.
    """
    KIND_UNKNOWN = auto()
    """Tasks exit with 0, and the service has no `kind`.

    The service has its version, and only the confirmation is missing.
    """
    KEEPS_HAND_MADE = auto()
    """The service keeps a hand-made Docker secret.

    That holds up no update, and nothing fails yet.
    """
    FAILS_ON_OTHER_SECRET = auto()
    """The service fails, and another of its secrets changed last.

    That secret reports the failure, so this is only the most serious warning.
    """
    FIELDS_CHANGED = auto()
    """File fields change with the next rollout.

    The spec differs from the configuration.
    """
    REMARK = auto()
    """A remark, as on a job at 0.

    Nothing is amiss.
    """

    # --- The whole secret -------------------------------------------------------------------------

    EXPIRES_IN_OUTAGE = auto()
    """The credential in use expires while Vault is away.

    Tasks may fail for that very reason, and nothing helps until Vault is back.
    """
    FAILED_ON_REMOVED = auto()
    """The newest version failed on a service that is removed.

    No service is left to report it.
    """
    FAILED_ON_SERVICE = auto()
    """A version has failed on a service.

    Whoever wrote the version needs this cause, and not another service's problem.
    """
    SERVICE_DEGRADED = auto()
    """A service is `Degraded`.

    A failure now is worse than one to come.
    """
    EXPIRES = auto()
    """The credential in use expires before it is replaced.

    It sets a deadline for every hold below.
    """
    REFUSED = auto()
    """A server refuses the leader's next action.

    A command would otherwise announce work that does not happen.
    """
    VERSION_HELD = auto()
    """The next version cannot be mirrored or issued.

    That holds up all services.
    """
    SERVICE_HELD = auto()
    """A service is `Held`.

    It needs somebody, while the others go on by themselves.
    """
    AUDIT_UNWRITABLE = auto()
    """Evidence cannot be written.

    It stops the work below.
    """
    VERSION_AWAITED = auto()
    """The next version follows shortly.

    It supersedes the one that services have or wait for.
    """
    SERVICE_HELD_MEANWHILE = auto()
    """A service is `Held` while the next version follows shortly.

    That version may end the hold.
    """
    SERVICE_ROLLING = auto()
    """A service is `Rolling`.

    Restarts matter more than a new Docker secret.
    """
    NEW_VERSION = auto()
    """A version is mirrored or issued now.

    Work goes on, so the holds below stop nothing yet.
    """
    VALUE_REFUSED = auto()
    """A precheck refuses the KV value in use, and no other is on its way.

    Requests fail now, while a pause alerts nobody.
    """
    CERTIFICATE_EXPIRED = auto()
    """The KV certificate in use has ended, and no other is on its way.

    Clients refuse it now, while a pause alerts nobody.
    """
    PAUSED = auto()
    """The secret is paused.

    Operators must know that before the next rollout is held.
    """
    STATE_LOST = auto()
    """The state config is gone.

    It will hold the next rollout too.
    """
    LEASE_HELD = auto()
    """A lease cannot be renewed or retired.

    Services have the right version, but its credential may be in danger.
    """
    UNREVOKED = auto()
    """A former credential cannot be revoked.

    It may still work, even if the secret has left the configuration.
    """
    ALIAS_BEHIND = auto()
    """The alias lacks the version.

    The next deploy would bring a former value back.
    """
    SERVICE_LOST_RELEASE = auto()
    """A service has lost a release to a stale deploy.

    Deploying it again helps only once the alias is current.
    """
    SERVICE_OF_UNKNOWN_KIND = auto()
    """A service without a `kind` withholds the confirmation.

    It holds up no update, so every other hold says more.
    """
    SERVICE_PASSED_BY = auto()
    """A rotation has passed by a service that keeps a hand-made Docker secret.

    It holds up no update either, and all other services may have the new value.
    """
    UNMAPPED = auto()
    """The secret has left the configuration.

    Nothing below is kept up for it.
    """
    STALE_DEPLOY = auto()
    """A deploy named a retired version, or none.

    This is the first of the warnings, since the next deploy does it again.
    """
    ALIAS_WARNING = auto()
    """The bridge does not manage the alias.

    A deploy may bring another value, but none has yet.
    """
    NAME_CLASH = auto()
    """A path of a tree has the secret's name.

    That path is not delivered at all.
    """
    REQUEST_REFUSED = auto()
    """An operator's request was refused.

    Somebody waits for the answer.
    """
    OVERDUE = auto()
    """The content is overdue for rotation.

    It breaks a rule of the configuration, or its certificate ends soon.
    """
    LEASE_UNSTABLE = auto()
    """Credentials are lost again and again.

    Each is replaced, but that restarts services.
    """
    HAND_MADE_WARNING = auto()
    """A service keeps a hand-made Docker secret.

    The next rotation will pass it by, but none has yet.
    """
    NEXT_ROTATION_HELD = auto()
    """A restart may harm a service.

    It has its version, and only the next one will be held.
    """
    UNTESTED = auto()
    """A precheck accepts a wrong value, or has never accepted any.

    It will not tell a typo from a right value.
    """
    CONTENT_CHANGED = auto()
    """The configuration describes other content.

    The next version settles it.
    """
    CONTENT_DAMAGED = auto()
    """The first value looks damaged.

    It may be a placeholder.
    """
    VERSION_REMOVED = auto()
    """Somebody has removed a version.

    Services do not need it now.
    """
    MAY_EXPIRE = auto()
    """Vault is away, the expiry is unknown, and no service fails.

    Only the outage is certain.
    """
    UP_TO_DATE = auto()
    """Nothing was found.

    Any finding says more.
    """
