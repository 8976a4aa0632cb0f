"""The log's events and the fields of each.

``docs/reference/log.md`` and the JSON Schema of a log line are generated from these tables. Users
search and alert on these names, so rename none without need.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum


class Event(StrEnum):
    """The ``event`` field of a log line."""

    # A version becomes a Docker secret
    MIRRORED = "mirrored"
    ALREADY_MIRRORED = "already_mirrored"
    MINTED = "minted"
    PRUNED = "pruned"
    STRAY_REMOVED = "stray_removed"
    ALIAS_SWITCHED = "alias_switched"
    UNUSED = "unused"
    ADOPTED = "adopted"
    CONTENT_DATED = "content_dated"

    # Services are rolled
    ROLLING = "rolling"
    ROLLING_BACK = "rolling_back"
    UPDATER_WOKEN = "updater_woken"
    JOB_STARTED = "job_started"
    MOVED_BY_OTHERS = "moved_by_others"
    STALE_DEPLOY = "stale_deploy"
    RELEASE_ROLLED_BACK = "release_rolled_back"
    CONVERGED = "converged"
    GOOD = "good"
    SET_ASIDE = "set_aside"
    BLOCKED = "blocked"

    # Credentials are renewed and revoked
    CUSTODY_PERMANENT = "custody_permanent"
    CUSTODY_RENEWED = "custody_renewed"
    LEASE_RENEWED = "lease_renewed"
    RETIRING = "retiring"
    LEASE_SHORTENED = "lease_shortened"
    LEASE_REVOKED = "lease_revoked"
    CUSTODY_REVOKED = "custody_revoked"
    STATIC_ROLE_ROTATED = "static_role_rotated"
    CERTIFICATE_REVOKED = "certificate_revoked"
    CREDENTIAL_ENDED = "credential_ended"

    # An action that did not succeed
    LOOKING_AGAIN = "looking_again"
    REFUSED = "refused"
    FAILED = "failed"

    # Operators
    WISH_DONE = "wish_done"
    WISH_REFUSED = "wish_refused"
    NOTED = "noted"
    REQUESTS_FOLLOWED = "requests_followed"
    REQUESTS_UNREADABLE = "requests_unreadable"
    REQUEST_DONE = "request_done"
    REQUEST_REFUSED = "request_refused"

    # The state of secrets
    STATE = "state"
    HELD = "held"
    NO_LONGER_HELD = "no_longer_held"
    FORCED = "forced"
    FIELDS_SHARED = "fields_shared"
    TEMPLATING_ENDS = "templating_ends"
    OVERDUE = "overdue"

    # The bridge itself
    STARTED = "started"
    STOPPED = "stopped"
    LEADS = "leads"
    STANDS_BY = "stands_by"
    LOGIN_REFUSED = "login_refused"
    CONFIGURATION_WARNING = "configuration_warning"
    CONFIGURATION_RELOADED = "configuration_reloaded"
    CONFIGURATION_REJECTED = "configuration_rejected"
    SWARM_UNREACHABLE = "swarm_unreachable"
    KEEPING_LEASES = "keeping_leases"
    CYCLE_CANCELLED = "cycle_cancelled"
    CYCLE_FAILED = "cycle_failed"
    CYCLES_RESUMED = "cycles_resumed"
    CLOCK_SET = "clock_set"
    EVENTS_NOT_GRANTED = "events_not_granted"
    EVENTS_FAILED = "events_failed"
    VAULT_WATCH_FAILED = "vault_watch_failed"
    VAULT_THROTTLED = "vault_throttled"
    TRIGGERED = "triggered"
    TRIGGER_UNREADABLE = "trigger_unreadable"
    TOKEN_ENDING = "token_ending"  # noqa: S105 - the name of an event
    HEALTH_NOT_SERVED = "health_not_served"
    OUTLET_FAILED = "outlet_failed"
    HTTP_LISTENING = "http_listening"
    HTTP_FAILED = "http_failed"
    HTTP_FILE_REJECTED = "http_file_rejected"
    HTTP_PAGE_FAILED = "http_page_failed"
    HTTP_SERVER_FAILED = "http_server_failed"
    AUDIT = "audit"
    ASKED = "asked"
    AUDIT_UNWRITABLE = "audit_unwritable"
    AUDIT_WRITABLE = "audit_writable"
    AUDIT_UNSIGNED = "audit_unsigned"
    AUDIT_GAP = "audit_gap"
    NOTIFICATION_FAILED = "notification_failed"
    NOTIFICATIONS_DROPPED = "notifications_dropped"
    NOTIFICATIONS_RESUMED = "notifications_resumed"
    STATUS_WRITE_FAILED = "status_write_failed"
    STATUS_WRITE_RESUMED = "status_write_resumed"
    UNEXPECTED_ERROR = "unexpected_error"

    # The guard
    GUARD_LISTENING = "guard_listening"
    GUARD_REFUSED = "guard_refused"
    GUARD_ALLOWED = "guard_allowed"
    GUARD_WRITE_FAILED = "guard_write_failed"


@dataclass(frozen=True, slots=True)
class EventDefinition:
    """The definition of one log event.

    Attributes:
        level: ``info``, ``warning``, ``error`` or ``debug``; two levels if it depends on the
            reason; ``-`` for ``EVIDENCE_ONLY_EVENTS``.
        meaning: The description in the reference.
        has: The fields that this event always has, in addition to ``COMMON_FIELDS``.
    """

    level: str
    meaning: str
    has: tuple[str, ...] = ()


_VERSION = ("secret", "version", "rotation", "reason", "message")
_ROLL = ("secret", "service", "rotation", "reason", "message")
_FAILURE = ("reason", "wanted", "message")

EVENTS: Mapping[Event, EventDefinition] = {
    Event.MIRRORED: EventDefinition("info", "a version of Vault became a Docker secret", _VERSION),
    Event.ALREADY_MIRRORED: EventDefinition(
        "info", "a Docker secret with the same bytes exists already, so none was made", _VERSION
    ),
    Event.MINTED: EventDefinition(
        "info or warning",
        "Vault issued a credential, and it became a Docker secret;"
        " a warning where the former credential had vanished",
        _VERSION,
    ),
    Event.PRUNED: EventDefinition(
        "info", "a Docker secret that nothing needs was removed", _VERSION
    ),
    Event.STRAY_REMOVED: EventDefinition(
        "info",
        "a single file was removed: of a destroyed version, or of none, as after a crash",
        ("secret", "docker_secret", "reason", "message"),
    ),
    Event.ALIAS_SWITCHED: EventDefinition(
        "info", "the aliases of a secret now hold this version", _VERSION
    ),
    Event.UNUSED: EventDefinition(
        "info",
        "no task uses this version; the message says whether you can revoke its values."
        " A restart may repeat it",
        _VERSION,
    ),
    Event.ADOPTED: EventDefinition(
        "info", "a Docker secret that was made by hand is managed from now on", _VERSION
    ),
    Event.CONTENT_DATED: EventDefinition(
        "info", "the date from which the age of a mirrored version counts is corrected", _VERSION
    ),
    Event.ROLLING: EventDefinition(
        "info", "a service is updated from `former` to `version`", _ROLL
    ),
    Event.ROLLING_BACK: EventDefinition(
        "warning",
        "a service is updated back to `version`; `rotation` is that of the version it leaves",
        _ROLL,
    ),
    Event.UPDATER_WOKEN: EventDefinition(
        "warning",
        "the bridge made an update continue that a lost node or a regular exit had stopped",
        ("service", "reason", "message"),
    ),
    Event.JOB_STARTED: EventDefinition(
        "info",
        "a job that the bridge had scaled to 0 got its count back after a `--force`",
        ("service", "reason", "message"),
    ),
    Event.MOVED_BY_OTHERS: EventDefinition(
        "-",
        "a service got or lost a version without the bridge; only as an act of a record. `rotation`"
        " is that of the newest version in use; `unused` means that no service has the secret now",
    ),
    Event.CONVERGED: EventDefinition("info", "all tasks of one service have a version", _VERSION),
    Event.GOOD: EventDefinition(
        "info", "every service runs a version, and has stayed up on it", _VERSION
    ),
    Event.SET_ASIDE: EventDefinition(
        "warning",
        "a version is set aside: `service`, or every service, no longer uses it",
        _VERSION,
    ),
    Event.STALE_DEPLOY: EventDefinition(
        "warning",
        "a deploy gave a service the retired version in the message; `version` is the newest",
        _ROLL,
    ),
    Event.RELEASE_ROLLED_BACK: EventDefinition(
        "warning", "Swarm rolled back a deploy that named a retired version", _ROLL
    ),
    Event.BLOCKED: EventDefinition(
        "info", "no task of a roll could start; the version is not the cause", _VERSION
    ),
    Event.CUSTODY_PERMANENT: EventDefinition(
        "info", "the token that holds a lease was made permanent", _VERSION
    ),
    Event.CUSTODY_RENEWED: EventDefinition(
        "info", "the token that holds a lease was renewed", _VERSION
    ),
    Event.LEASE_RENEWED: EventDefinition("info", "a lease was renewed", _VERSION),
    Event.RETIRING: EventDefinition("info", "a credential is not renewed any more", _VERSION),
    Event.LEASE_SHORTENED: EventDefinition(
        "info", "a lease was shortened to `lease.grace`", _VERSION
    ),
    Event.LEASE_REVOKED: EventDefinition(
        "info", "Vault is seen to have revoked a retired lease", _VERSION
    ),
    Event.CUSTODY_REVOKED: EventDefinition(
        "info or warning",
        "the token that held a lease was revoked; a warning where the lease had vanished",
        _VERSION,
    ),
    Event.STATIC_ROLE_ROTATED: EventDefinition(
        "info", "Vault was told to rotate a static role", _VERSION
    ),
    Event.CERTIFICATE_REVOKED: EventDefinition("info", "a certificate was revoked", _VERSION),
    Event.CREDENTIAL_ENDED: EventDefinition(
        "info", "a credential is confirmed to be expired or revoked", _VERSION
    ),
    Event.LOOKING_AGAIN: EventDefinition(
        "info",
        "something changed meanwhile: nothing was done, and the next cycle decides again",
        _FAILURE,
    ),
    Event.REFUSED: EventDefinition("warning", "the content of a version cannot be used", _FAILURE),
    Event.FAILED: EventDefinition("warning", "an action failed and will be retried", _FAILURE),
    Event.WISH_DONE: EventDefinition(
        "info", "an operator's command was carried out", ("secret", "reason", "message")
    ),
    Event.WISH_REFUSED: EventDefinition(
        "warning", "an operator's command cannot be carried out", ("secret", "reason", "message")
    ),
    Event.NOTED: EventDefinition(
        "debug", "the bridge wrote a mark that only it reads", ("reason", "message")
    ),
    Event.STATE: EventDefinition(
        "info",
        "the state of a secret changed; one line with `count` where more than five changed alike."
        " A secret that is held has `held` instead, and `no_longer_held` when that ends",
        ("state", "reason"),
    ),
    Event.HELD: EventDefinition(
        "warning",
        "a change is held; one line with `count` where more than five are held alike",
        ("reason", "message"),
    ),
    Event.NO_LONGER_HELD: EventDefinition("info", "a hold was lifted", ("reason",)),
    Event.FORCED: EventDefinition(
        "warning",
        "a roll begins in spite of windows and limits, since a credential expires soon",
        ("reason", "message"),
    ),
    Event.FIELDS_SHARED: EventDefinition(
        "warning",
        "several files of a service share owner and mode",
        ("reason", "message"),
    ),
    Event.TEMPLATING_ENDS: EventDefinition(
        "warning",
        "the next version no longer has a template driver",
        ("reason", "message"),
    ),
    Event.OVERDUE: EventDefinition(
        "warning",
        "content in use is [overdue](age.md); one line with `count` where more than five are",
        ("reason", "message"),
    ),
    Event.STARTED: EventDefinition("info", "the service starts", ("program_version", "secrets")),
    Event.STOPPED: EventDefinition("info", "the bridge was stopped, and exits"),
    Event.LEADS: EventDefinition("info", "this bridge leads from now on"),
    Event.STANDS_BY: EventDefinition(
        "info", "another bridge leads; this one follows, and takes over from it", ("leader",)
    ),
    Event.LOGIN_REFUSED: EventDefinition(
        "warning", "this bridge stands by, and Vault refuses its login", ("message",)
    ),
    Event.CONFIGURATION_WARNING: EventDefinition(
        "warning",
        "the configuration has something that is valid but probably a mistake",
        ("message",),
    ),
    Event.CONFIGURATION_RELOADED: EventDefinition(
        "info", "the configuration was read again, on SIGHUP"
    ),
    Event.CONFIGURATION_REJECTED: EventDefinition(
        "warning", "the new configuration is invalid; the current one stays in force", ("message",)
    ),
    Event.SWARM_UNREACHABLE: EventDefinition(
        "warning", "the swarm gives no usable answer", ("message",)
    ),
    Event.KEEPING_LEASES: EventDefinition(
        "warning",
        "the swarm is away: the deadline for its return, and whether this bridge renews leases",
        ("message",),
    ),
    Event.CYCLE_CANCELLED: EventDefinition(
        "warning", "a cycle was cancelled before its end", ("message",)
    ),
    Event.CYCLE_FAILED: EventDefinition(
        "error", "a cycle failed with an unexpected error; the next one starts afresh", ("error",)
    ),
    Event.CYCLES_RESUMED: EventDefinition("info", "cycles succeed again"),
    Event.CLOCK_SET: EventDefinition(
        "warning", "somebody set the wall clock; timers go on unchanged", ("seconds",)
    ),
    Event.EVENTS_NOT_GRANTED: EventDefinition(
        "warning",
        "the engine's events cannot be read, so the bridge sees changes by others later",
        ("message",),
    ),
    Event.EVENTS_FAILED: EventDefinition(
        "error",
        "reading the engine's events failed with an unexpected error; it is restarted",
        ("error",),
    ),
    Event.VAULT_WATCH_FAILED: EventDefinition(
        "error", "watching Vault met an unexpected error; it continues", ("error",)
    ),
    Event.VAULT_THROTTLED: EventDefinition(
        "warning", "Vault answered 429, so the bridge polls more slowly for a while", ("message",)
    ),
    Event.REQUESTS_FOLLOWED: EventDefinition(
        "info", "what is written to `vault.requests` from now on is carried out", ("message",)
    ),
    Event.REQUESTS_UNREADABLE: EventDefinition(
        "warning", "`vault.requests` cannot be read", ("message",)
    ),
    Event.REQUEST_DONE: EventDefinition("info", "a request in Vault was carried out", ("message",)),
    Event.REQUEST_REFUSED: EventDefinition(
        "warning", "a request in Vault was refused or skipped", ("message",)
    ),
    Event.TRIGGERED: EventDefinition("info", "`poll.trigger` was written", ("message",)),
    Event.TRIGGER_UNREADABLE: EventDefinition(
        "warning", "`poll.trigger` cannot be read; polling continues", ("message",)
    ),
    Event.TOKEN_ENDING: EventDefinition(
        "warning", "Vault has cut a renewal of the bridge's token file short", ("message",)
    ),
    Event.HEALTH_NOT_SERVED: EventDefinition(
        "warning",
        "`vault-bridge health` does not reach this bridge: another one of the instance runs here",
        ("message",),
    ),
    Event.OUTLET_FAILED: EventDefinition(
        "error",
        "something could not be published; rotations are not affected",
        ("outlet", "error"),
    ),
    Event.HTTP_LISTENING: EventDefinition("info", "the bridge answers over HTTP", ("address",)),
    Event.HTTP_FAILED: EventDefinition(
        "error", "the bridge cannot answer over HTTP; it retries, and rotations go on", ("message",)
    ),
    Event.HTTP_FILE_REJECTED: EventDefinition(
        "warning",
        "a file of `http` changed and cannot be used; its former content stays in use",
        ("message",),
    ),
    Event.HTTP_PAGE_FAILED: EventDefinition(
        "error", "an answer over HTTP failed with an unexpected error", ("error", "path")
    ),
    Event.HTTP_SERVER_FAILED: EventDefinition(
        "error", "the HTTP server met an unexpected error; it continues", ("error",)
    ),
    Event.AUDIT: EventDefinition(
        "info",
        "a record of the evidence; text has no records, but a line for each act that has no other",
        ("record",),
    ),
    Event.ASKED: EventDefinition("-", "an operator gave a command; only as an act of a record"),
    Event.AUDIT_UNWRITABLE: EventDefinition(
        "error", "records of the evidence cannot be written to `audit.file`", ("message",)
    ),
    Event.AUDIT_WRITABLE: EventDefinition(
        "info", "all records of the evidence are in the file again"
    ),
    Event.AUDIT_UNSIGNED: EventDefinition(
        "warning", "Vault does not sign the evidence; the bridge retries", ("message",)
    ),
    Event.AUDIT_GAP: EventDefinition(
        "error", "the audit file ends before what this bridge has written", ("message",)
    ),
    Event.NOTIFICATION_FAILED: EventDefinition(
        "warning",
        "a receiver does not accept notifications; logged once until it does, and retried",
        ("receiver", "message"),
    ),
    Event.NOTIFICATIONS_DROPPED: EventDefinition(
        "warning",
        "too many notifications wait for a receiver, so the bridge drops new ones",
        ("receiver", "message"),
    ),
    Event.NOTIFICATIONS_RESUMED: EventDefinition(
        "info", "a receiver accepts notifications again", ("receiver",)
    ),
    Event.STATUS_WRITE_FAILED: EventDefinition(
        "warning",
        "the status in Vault cannot be written; it is retried, and rotations are not affected",
        ("message",),
    ),
    Event.STATUS_WRITE_RESUMED: EventDefinition("info", "the status in Vault is up to date again"),
    Event.UNEXPECTED_ERROR: EventDefinition(
        "error", "a command failed with an unexpected error", ("error",)
    ),
    Event.GUARD_LISTENING: EventDefinition(
        "info",
        "the guard answers on its socket; with a `message` if it has taken the socket back",
        ("program_version", "address"),
    ),
    Event.GUARD_REFUSED: EventDefinition(
        "warning",
        "the guard refused a request, and changed nothing",
        ("rule", "path", "message"),
    ),
    Event.GUARD_ALLOWED: EventDefinition(
        "info",
        "the guard sends a write to the engine; with `count`, it has sent so many plain renewals of"
        " the leader's lease",
        ("write", "object", "path"),
    ),
    Event.GUARD_WRITE_FAILED: EventDefinition(
        "info",
        "the engine refused a write that the guard had allowed, or did not confirm it",
        ("object", "path", "status"),
    ),
}

EVIDENCE_ONLY_EVENTS = frozenset(event for event, about in EVENTS.items() if about.level == "-")
"""The events that appear only as the ``act`` of an evidence record, not as log lines."""

FIELDS: Mapping[str, tuple[str, str]] = {
    "timestamp": ("time", "when, in UTC, RFC 3339"),
    "level": ("level", "`debug`, `info`, `warning` or `error`"),
    "event": ("event", "what happened: the name of an event"),
    "instance": ("text", "`instance` of the configuration"),
    "bridge": ("text", "host of the bridge that wrote the line: `$BRIDGE_HOST`, or its own name"),
    "rotation": (
        "rotation",
        "the rotation that the line belongs to: see above",
    ),
    "secret": ("text", "name of the secret in the configuration"),
    "service": ("text", "name of the service"),
    "version": ("number", "version in Vault, or number of an issued credential"),
    "former": ("number", "the version that a service leaves"),
    "docker_secret": ("text", "name of the Docker secret"),
    "reason": ("reason", "why: one of [Reasons](reasons.md)"),
    "message": ("text", "the explanation"),
    "wanted": ("text", "the action that was not done"),
    "state": ("state", "`Synced`, `Rolling`, `Held` or `Degraded`"),
    "vault_version": ("number or null", "current version in Vault; null where it is not known"),
    "running_version": ("number or null", "oldest version that a task has; null for none"),
    "count": ("number", "how many secrets, services or renewals one line stands for"),
    "leader": ("text", "host of the bridge that leads"),
    "program_version": ("text", "version of vault-swarm-bridge"),
    "secrets": ("number", "secrets in the configuration"),
    "seconds": ("decimal", "how far the clock was set"),
    "outlet": ("text", "what could not be published"),
    "address": ("text", "where the bridge answers over HTTP, or the guard's socket"),
    "path": ("text", "the path of the request, shortened"),
    "rule": ("text", "the [rule of the guard](../reference/guard.md#rules) that refused"),
    "write": ("text", "`create`, `update` or `remove`; or `compare`, a guess of a secret's value"),
    "object": ("text", "kind and name of what is written, as in `service shop_api`"),
    "labels": ("text", "names of the labels that change, never their values"),
    "references": ("text", "the Docker secrets that a service loses and gets, with their files"),
    "status": ("number", "HTTP status of the engine's answer; 502 if there was none"),
    "record": ("record", "a record: see [Evidence](../how-to/what-an-auditor-asks.md)"),
    "receiver": ("text", "`url_file` of the receiver, never its URL"),
    "error": ("text", "type of the error and its traceback, without its message"),
}
"""The type and description of every field that a log line may have."""

COMMON_FIELDS = ("timestamp", "level", "event", "instance", "bridge")
"""The fields that every log line has."""
