"""The usual next steps for each reason that somebody acts on.

``decide/status/advice.py`` picks those that help a secret.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from bridge.model.advice.step import (
    ALIAS,
    BASE64URL,
    ROTATE_EVERY,
    SERVICE,
    Command,
    ReplaceIssuer,
    Setting,
    Shell,
    SourceTrait,
    Step,
    Steps,
    Undelete,
    Wait,
    Write,
)
from bridge.model.reasons import Owner, Reason

_vault_admin_step = partial(Step, by=Owner.VAULT)
_writer_step = partial(Step, by=Owner.WRITER)
_DATABASE_HOW_TO = "how-to/rotate-database-credentials.md"


def _bridge_command(*words: str) -> Shell:
    return Shell(("vault-bridge", *words))


_LOGS = Shell(("docker", "service", "logs", SERVICE), only_shows=True)
_TASKS = Shell(("docker", "service", "ps", "--no-trunc", SERVICE), only_shows=True)
_SEE_TASKS = Step("read the tasks' errors", _TASKS)
_CORRECT = Step("write a corrected value", Write(corrects=True))
_UNDO_PUT = Step(
    "roll the path back first, and then patch it",
    Write(rolls_back_first=True),
    when="a `put` has dropped fields",
    kinds=("kv",),
)
_NEW_VERSION = Step("write a new version", Write())
_WRITE_NEW_PIPELINE_LEASE = Step("write another version", Write(), needs=SourceTrait.PIPELINE)
_TEMPLATE = Step("correct the template", needs=SourceTrait.ISSUED)
_JSON = Step("change the format", Setting("format", "json"))
RETRY = Step("retry", Command("retry"), when="the value is right and the cause is fixed")
_RENDER = Step(
    "deploy with the names that this prints",
    _bridge_command("render", "STACK_FILE"),
    page="how-to/deploy-a-stack.md",
)
GIVE_ALIAS = Step("give the secret an alias", ALIAS)
# Another key would rename the file in each container that has no `target` for it.
USE_ALIAS_IN_STACK_FILE = Step(
    "let the stack's file name the alias, with `name:` below its present key", then=True
)
UNMAP_REPLACED_SECRET = Step(
    "remove the service from this secret's `services`, or remove the entry",
    when="a deploy has replaced the secret on purpose",
)
_AFTER_RESTORE = "this is expected after a restore of Vault"

ROTATE = Step("request a new credential", Command("rotate"))
RETRY_AT_ONCE = Step("wait for the next try, or retry at once", Command("retry"), then=True)
RESUME_ALL = Step("resume all secrets", Command("resume", for_all=True), when="their pause may end")
CORRECT_PATH = Step("correct the path in the configuration")
RENDER_NEXT_RUN = replace(_RENDER, text="deploy its next run with the names that this prints")
STOP_DEPLOYS = (Step("stop the deploys for one rollout, which begins after `rollout.timeout`"),)
USE_CURRENT_NAMES = (GIVE_ALIAS, USE_ALIAS_IN_STACK_FILE, _RENDER)


def steps_to_fix_service_first(name: str) -> Steps:
    """Return the advice after a failed rollout whose cause may be the service, not the version."""
    logs = Shell(("docker", "service", "logs", name), only_shows=True)
    return (
        Step(f"find out why {name} fails", logs),
        Step(f"fix {name}", when="the value is not the cause", then=True, by=Owner.SERVICE),
        Step("retry", Command("retry"), then=True),
        replace(_CORRECT, when=f"{name} rejects the value"),
        replace(ROTATE, when=f"{name} rejects this one"),
    )


def rollback_to_withheld_step(docker_name: str) -> Step:
    """Return the step that advises a rollback to a withheld version.

    Only an operator may choose such a version.
    """
    when = "that value is still valid and safe"
    return Step(f"return to {docker_name}", Command("rollback", to=docker_name), when=when)


def failed_revocation_steps(user: str = "USER", lease: tuple[str, ...] = ("LEASE",)) -> Steps:
    """Return the advice for a credential that the bridge could not revoke (``RevocationFailed``).

    Args:
        user: The database user to lock.
        lease: The arguments that name the lease for ``vault lease revoke``.
    """
    revoke = Shell(("vault", "lease", "revoke", "-sync", *lease))
    return (
        _writer_step(f"lock the user {user} in the database now", needs=SourceTrait.DATABASE_USER),
        _writer_step("end its sessions", needs=SourceTrait.DATABASE_USER, then=True),
        _writer_step(
            "hand over what it owns, or correct the role's `revocation_statements`, and revoke it",
            revoke,
            needs=SourceTrait.DATABASE_USER,
            then=True,
            page=f"{_DATABASE_HOW_TO}#when-something-fails",
        ),
        _writer_step("disable the credential where it is accepted", needs=SourceTrait.OTHER_LEASE),
        _writer_step(
            "correct what keeps Vault from revoking it; this shows the error",
            revoke,
            needs=SourceTrait.OTHER_LEASE,
            then=True,
        ),
        _writer_step(
            f"give the user {user} another password in the database, and end its sessions",
            when="the password has leaked",
            needs=SourceTrait.ROTATED,
        ),
        _writer_step(
            "correct what keeps Vault from rotating the role; the bridge tries again",
            needs=SourceTrait.ROTATED,
            then=True,
        ),
        _writer_step(
            "correct what the message names; the revocation is tried again",
            needs=SourceTrait.CERTIFICATE,
        ),
    )


USUAL_STEPS: Mapping[Reason, Steps] = {
    # --- for whoever writes the value -------------------------------------------------------------
    Reason.ROLL_FAILED: (
        Step(
            "read the service's log",
            _LOGS,
            page="how-to/runbook.md#a-service-failed-on-a-new-version",
        ),
        replace(_CORRECT, when="the service rejects the value", then=True),
        _writer_step(
            "correct the role in Vault",
            when="its credentials are at fault",
            needs=SourceTrait.ISSUED,
        ),
        ROTATE,
        RETRY,
    ),
    Reason.FAILED_ELSEWHERE: (_CORRECT, ROTATE, RETRY),
    Reason.NO_WAY_BACK: (_CORRECT, ROTATE),
    Reason.NO_LONGER_USED: (
        _writer_step(
            "revoke its value",
            when="the version in use does not share it",
            page="how-to/rotate-from-vault.md",
        ),
    ),
    Reason.OVERDUE: (
        Step("write a new value", Write()),
        ROTATE,
        Step("rotate it by a schedule", ROTATE_EVERY, needs=SourceTrait.ISSUED),
    ),
    Reason.PATH_MISSING: (_NEW_VERSION, CORRECT_PATH),
    Reason.NO_VERSION: (Step("write a version", Write()),),
    Reason.VERSION_DELETED: (
        Step(
            "restore the version",
            Undelete(),
            when="it was deleted by mistake",
            needs=SourceTrait.PLAIN,
        ),
        replace(_NEW_VERSION, action=Write(corrects=True)),
    ),
    Reason.VERSION_DESTROYED: (_NEW_VERSION,),
    Reason.VERSION_WENT_BACK: (
        _NEW_VERSION,
        _vault_admin_step(
            "rotate the role",
            Shell(("vault", "write", "-f", "MOUNT/rotate-role/ROLE")),
            needs=SourceTrait.ROTATED,
        ),
    ),
    Reason.FIELD_MISSING: (
        Step("write a version with the field", Write(corrects=True)),
        _UNDO_PUT,
        Step("correct the field's name in the configuration", needs=SourceTrait.WRITTEN),
        _TEMPLATE,
    ),
    Reason.FIELD_NOT_TEXT: (Step("write the field as a string", Write(corrects=True)), _JSON),
    Reason.NOT_BASE64: (
        Step("write valid base64", Write(corrects=True)),
        Step("change the decoding", BASE64URL, when="the value has `-` or `_`"),
        Step("remove the decoding"),
    ),
    Reason.FORMAT_CANNOT_HOLD: (
        Step("write another value", Write(corrects=True)),
        Step("correct the keystore's `password_file`", needs=SourceTrait.CERTIFICATE),
        Step(
            "give each variable a secret of its own",
            when="a shell reads the file",
            page="how-to/recipes.md#an-image-that-reads-only-environment-variables",
        ),
        replace(_JSON, when="the program can read JSON instead of `dotenv`"),
    ),
    Reason.TEMPLATE_FAILED: (
        _CORRECT,
        Step("correct the template; `tojson` prints lists and maps"),
    ),
    Reason.CONTENT_EMPTY: (Step("write a value", Write(corrects=True)), _TEMPLATE),
    Reason.CONTENT_DAMAGED: (
        _CORRECT,
        _UNDO_PUT,
        Step("approve it", Command("approve"), when="the value is meant to be so"),
    ),
    Reason.CONTENT_TOO_LARGE: (
        Step("write a smaller value", Write(corrects=True)),
        Step("split it into several secrets"),
    ),
    # --- for Vault's administrators ---------------------------------------------------------------
    Reason.VAULT_UNREACHABLE: (
        _vault_admin_step("unseal Vault", when="it is sealed"),
        Step("check `vault.address` and the network", when="it does not answer"),
        Step("raise `vault.write_timeout`", when="only writes time out"),
    ),
    Reason.LOGIN_REFUSED: (Step("put a fresh credential into the file that `vault.auth` names"),),
    Reason.PERMISSION_DENIED: (
        _vault_admin_step(
            "grant the capability in the message, or the whole policy", _bridge_command("policy")
        ),
    ),
    Reason.MOUNT_MISSING: (
        Step("correct `kv.mount`", kinds=("kv", "kv.lease")),
        Step("correct `database.mount`", kinds=("database",)),
        Step("correct `static.mount`", kinds=("static",)),
        Step("correct `leased.path`", kinds=("leased",)),
        Step("correct `pki.mount`", kinds=("pki",)),
        _vault_admin_step("mount the engine"),
    ),
    Reason.NAMESPACE_MISSING: (Step("correct `vault.namespace`"),),
    Reason.NOT_KV_V2: (
        _vault_admin_step(
            "upgrade the mount", Shell(("vault", "kv", "enable-versioning", "MOUNT/"))
        ),
    ),
    Reason.ROLE_MISSING: (
        Step("correct `kv.lease.role`", kinds=("kv.lease",)),
        Step("correct `database.role`", kinds=("database",)),
        Step("correct `static.roles`", kinds=("static",)),
        Step("correct `leased.path`", kinds=("leased",)),
        Step("correct `pki.role`", kinds=("pki",)),
        _vault_admin_step("create the role"),
    ),
    Reason.MANY_MISSING: (
        _vault_admin_step(
            "find out whether Vault was restored or the policy changed; the bridge removes nothing"
            " meanwhile"
        ),
    ),
    Reason.DATABASE_UNREACHABLE: (
        _vault_admin_step("check the database, and the network from Vault to it"),
    ),
    Reason.VAULT_REFUSED: (
        _vault_admin_step("correct what Vault's error names; Vault's audit log has the request"),
    ),
    Reason.CUSTODY_REFUSED: (
        _vault_admin_step(
            "write both policies and the token role again, with the script that this prints",
            _bridge_command("policy", "--commands"),
        ),
    ),
    Reason.LEASE_VANISHED: (
        _WRITE_NEW_PIPELINE_LEASE,
        _vault_admin_step(
            f"find out who revoked the lease; {_AFTER_RESTORE}",
            needs=SourceTrait.PIPELINE,
            then=True,
        ),
        _vault_admin_step(
            f"find out who rotated the role; {_AFTER_RESTORE}", needs=SourceTrait.ROTATED
        ),
        _vault_admin_step(
            f"find out who revoked it or dropped its user; {_AFTER_RESTORE} or the database",
            needs=SourceTrait.REVOCABLE,
        ),
    ),
    Reason.LEASE_UNSTABLE: (_vault_admin_step("find out who invalidates them"),),
    Reason.GENERATIONS_FAILED: (
        _writer_step("find out why the services or the database reject them"),
        replace(ROTATE, then=True),
    ),
    Reason.RENEWAL_FAILED: (
        _WRITE_NEW_PIPELINE_LEASE,
        _vault_admin_step("find out who deleted the role", needs=SourceTrait.PIPELINE, then=True),
        _vault_admin_step(
            "find out who deleted the role, or what the message names; the bridge replaces the"
            " credential before it expires",
            needs=SourceTrait.ISSUED,
        ),
    ),
    Reason.SHARED_USER: (
        _vault_admin_step("give each static role its own user", needs=SourceTrait.ROTATED),
        _vault_admin_step(
            "give the role's connection a `username_template` that has `random` in it",
            kinds=("database", "leased", "kv.lease"),
        ),
        replace(_WRITE_NEW_PIPELINE_LEASE, then=True),
        replace(ROTATE, then=True),
    ),
    Reason.FOREIGN_LEASE: (
        _writer_step(
            "check the pipeline",
            needs=SourceTrait.PIPELINE,
            page="how-to/hold-leases-of-a-pipeline.md",
        ),
        replace(_WRITE_NEW_PIPELINE_LEASE, then=True),
        Step("find out who wrote the labels", needs=SourceTrait.ISSUED),
        replace(ROTATE, then=True),
    ),
    Reason.CERTIFICATE_INVALID: (
        _vault_admin_step("give the role a valid issuer", ReplaceIssuer()),
        _vault_admin_step("correct the clock or the role", when="the message names one"),
    ),
    Reason.REVOCATION_FAILED: failed_revocation_steps(),
    # --- for the owners of services ---------------------------------------------------------------
    Reason.SERVICE_UNHEALTHY: (
        Step("inspect the service", _TASKS),
        Step("read its log", _LOGS, then=True),
        Step("write a corrected value", Write(), when="the value is the cause", then=True),
        Step(
            "roll all services back",
            Command("rollback"),
            when="the secret is the cause and its former value is still valid",
        ),
    ),
    Reason.CHANGED_MEANWHILE: (Step("fix the service"), _NEW_VERSION, ROTATE),
    Reason.TRIED_ALONE: (
        Step("wait for the try", Wait()),
        Step("fix the service", when="it lacks tasks"),
    ),
    Reason.CANNOT_BE_SCHEDULED: (Step("add a node that fits, or make room on one"), RETRY_AT_ONCE),
    Reason.IMAGE_MISSING: (
        Step("push the image"),
        Step(
            "renew the service's registry login",
            Shell(("docker", "service", "update", "--with-registry-auth", SERVICE)),
        ),
        RETRY_AT_ONCE,
    ),
    Reason.CANNOT_START: (
        _SEE_TASKS,
        Step("fix the service, or the file's name, owner or mode", then=True),
        RETRY_AT_ONCE,
    ),
    Reason.SERVICE_MISSING: (
        Step("deploy the service, or remove it from the secret's `services`"),
        Step("remove the whole entry", when="no other service needs the secret"),
    ),
    Reason.SERVICE_BUSY: (
        Step("wait for that update", Wait()),
        Step("roll it back", Shell(("docker", "service", "rollback", SERVICE))),
    ),
    Reason.RELEASE_FAILED: (
        Step("see why the release fails", _LOGS),
        Step(
            "roll it back",
            Shell(("docker", "service", "rollback", SERVICE)),
            when="it was the service's latest change",
            then=True,
        ),
        Step("deploy an image and settings that work"),
        Step("resume it with the held value", Command("retry"), when="it needs that value"),
    ),
    Reason.DRIFTED: (
        replace(GIVE_ALIAS, when="deploys of a stack do that"),
        USE_ALIAS_IN_STACK_FILE,
        Step("stop the other tool"),
        Step("retry, to move the service back", Command("retry"), then=True),
        Step("write a newer version", Write(), when="this one must not be used"),
        replace(ROTATE, when="this one must not be used"),
    ),
    Reason.STALE_DEPLOY: USE_CURRENT_NAMES,
    Reason.RELEASE_ROLLED_BACK: (
        *USE_CURRENT_NAMES,
        Step("deploy the release again", then=True),
        Step("read the service's log", _LOGS, when="it fails again", then=True),
    ),
    Reason.ALIAS_OUTDATED: (
        Step("let the service finish its update, or lift its hold", when="the message names one"),
        Step("recreate the version", Command("resync"), when="its files or format were changed"),
        replace(_NEW_VERSION, when="the value cannot be had"),
    ),
    Reason.ALIAS_UNMANAGED: (Step("give `alias` another name"),),
    Reason.WOULD_RERUN: (
        Step("remove the job after its run"),
        RENDER_NEXT_RUN,
    ),
    Reason.KIND_UNKNOWN: (
        Step("read the service's log", _LOGS),
        Step("declare it a worker or a server in `rollout.services`", Setting("kind"), then=True),
        Step(
            "deploy the bridge (under systemd, reload it instead)",
            _bridge_command("deploy"),
            then=True,
        ),
    ),
    Reason.LABEL_MISTAKEN: (Step("correct the service's label"),),
    # --- for the bridge's operators ---------------------------------------------------------------
    Reason.NO_BRIDGE: (
        Step("make the changes once", _bridge_command("sync")),
        Step("start a bridge", _bridge_command("run")),
    ),
    Reason.CREDENTIAL_ENDED: (_WRITE_NEW_PIPELINE_LEASE, ROTATE),
    Reason.LEASE_ENDING: (
        _WRITE_NEW_PIPELINE_LEASE,
        Step("see why the service is not updated", _TASKS),
    ),
    Reason.FORCED_BY_EXPIRY: (Step("raise `lease.rotate_before` until it spans a window"),),
    Reason.CREDENTIAL_SPLIT: (
        Step("make them the `files` of one secret", page="how-to/several-files.md"),
    ),
    Reason.PRECHECK_FAILED: (
        Step("let the bridge reach the database of `precheck`, or install the driver"),
        Step("write a corrected value", Write(corrects=True), when="the server refuses it"),
        Step(
            "replace the credential without waiting",
            Command("rotate", flag="revoke-first"),
            when="the one in use has leaked",
        ),
    ),
    Reason.PAUSED: (Step("resume it", Command("resume"), when="the pause may end"),),
    Reason.SET_ASIDE: (
        _CORRECT,
        Step("leave the services where they are", Wait(), needs=SourceTrait.ISSUED),
        Step(
            "resume it",
            Command("resume"),
            when="it was rolled back by mistake, or `adopt` set it aside",
        ),
        ROTATE,
    ),
    Reason.NEEDS_APPROVAL: (
        Step("approve it", Command("approve"), when="that many services may be rolled"),
        Step("approve all secrets that wait", _bridge_command("approve")),
    ),
    Reason.RESTART_UNSAFE: (
        Step(
            "remove the cause that the message names",
            page="reference/holds.md#a-restart-that-may-do-harm",
        ),
        Step(
            "allow the restart for this version",
            Command("approve"),
            when="it leaves no data behind, and you are prepared",
        ),
        Step(
            "declare it in `rollout.services`",
            Setting("restart", "safe"),
            when="a restart does no harm",
        ),
    ),
    Reason.WAITING_FOR_WAVE: (
        Step("wait for the earlier wave, whose service may need fixing", Wait()),
        Step("let the version skip it", Command("approve", flag="all-waves")),
    ),
    Reason.WINDOW_CLOSED: (
        Step("wait for the window", Wait()),
        Step("let this version pass now", Command("approve", flag="outside-windows")),
    ),
    Reason.NOT_IN_PLAN: (
        Step("review a new plan", _bridge_command("plan", "--out", "FILE")),
        Step("make the changes without a plan", _bridge_command("sync")),
    ),
    Reason.WISH_REFUSED: (
        Step("do what the message says, or give another command, which replaces this request"),
        Step(
            "correct the service, or the file's name, owner or mode, and apply the change again",
            _bridge_command("sync", "--apply-fields"),
            when="Swarm rolled changed fields back",
        ),
    ),
    Reason.FIELDS_CHANGED: (
        Step("wait for the next rollout", Wait()),
        Step("apply them now", _bridge_command("sync", "--apply-fields")),
        Step("edit the secret's `services`", when="the stack's file has the right fields"),
    ),
    Reason.CONTENT_CHANGED: (
        Step("wait for the next version, which has the change", Wait()),
        Step("recreate the current one now", Command("resync")),
        ROTATE,
    ),
    Reason.HAND_MADE_IN_USE: (
        USE_ALIAS_IN_STACK_FILE,
        Step("let the bridge take it over", Command("adopt")),
        Step("list the service in the secret's `services`"),
        Step("rename the entry", when="that Docker secret is unrelated"),
    ),
    Reason.NOT_OWNED: (Step("take it out of the service, or configure another `target`"),),
    Reason.CONTENT_DIFFERS: (Step("find out who created it"), replace(_NEW_VERSION, then=True)),
    Reason.TARGET_TAKEN: (
        Step(
            "get the steps to adopt the Docker secret that has this file now",
            _bridge_command("check"),
            when="it is a hand-made version",
        ),
        Step("give one of the two secrets another `target`, or set the `target` that you mean"),
        UNMAP_REPLACED_SECRET,
    ),
    Reason.FIELDS_SHARED: (
        Step("give all files the same"),
        Step("configure a second secret with the same Vault path", needs=SourceTrait.WRITTEN),
    ),
    Reason.TEMPLATING_ENDS: (
        Step("leave it so", Wait(), when="Vault has the final content"),
        Step("keep the driver, from the next version on", Setting("template_driver", "golang")),
    ),
    Reason.LABEL_NOT_ALLOWED: (
        Step("add the service to `discovery.allow_services`, or remove the label"),
    ),
    Reason.NAME_CLASH: (Step("`exclude` the path, or list it below `secrets` under another name"),),
    Reason.TOO_MANY_SECRETS: (
        Step("narrow `prefix`, `include` or `exclude`"),
        Step("raise `max_secrets`"),
    ),
    Reason.UNMAPPED: (
        Step("leave its versions", Wait()),
        Step("configure it again"),
        Step("remove them", Command("forget")),
    ),
    Reason.TRYING_AGAIN: (
        Step("wait for the next try", Wait()),
        Step("fix the cause in the message"),
    ),
    Reason.SWARM_REFUSED: (
        Step("correct what the engine's error names; the manager's Docker log may say more"),
    ),
    Reason.NOT_UNDERSTOOD: (
        Step("examine the object with `docker inspect`, and report a bug if it looks right"),
    ),
    Reason.STATE_LOST: (
        Step("find out who removed it"),
        Step("create it again", Command("resume", for_all=True), then=True),
    ),
    Reason.AUDIT_UNWRITABLE: (
        Step(
            "free space for `audit.file`, or let the bridge's user write there; the bridge retries"
            " every 5 s"
        ),
    ),
}
"""The usual steps by reason.

A test checks that the keys are exactly the reasons whose owner is not ``NOBODY``.
"""
