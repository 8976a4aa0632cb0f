"""Chooses the next steps that an operator should take for a secret, given the cause of its state.

The steps are data. Each output, such as `status` or the status page, words them for its own reader.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from bridge.decide.status.answer import former_values_that_still_work
from bridge.model.advice.step import Command, Setting, Step, Steps, Wait, Write
from bridge.model.advice.table import (
    CORRECT_PATH,
    RESUME_ALL,
    USUAL_STEPS,
    failed_revocation_steps,
)
from bridge.model.cycle.conditions import Condition, UnrevokedCredential
from bridge.model.cycle.unchecked import WhyCredentialIsUnchecked
from bridge.model.reasons import Owner, Reason, State
from bridge.model.stored.leased import UnconfirmedUser
from bridge.model.text.statements import Dialect

_MAX_SERVICES_WITH_STEPS = 5
"""Most services whose individual steps are listed in the advice for one cause."""

_STEPS_FOR_UNCHECKED = {
    WhyCredentialIsUnchecked.NO_PASSWORD: Step(
        "request a credential that is checked, which restarts the services", Command("rotate")
    ),
    WhyCredentialIsUnchecked.INCONCLUSIVE: Step("let the bridge reach the server of `precheck`"),
}


def advice_steps_for(
    condition: Condition,
    cause: Reason | None = None,
    *,
    gates: Iterable[Reason] = (),
    service: str = "",
) -> Steps:
    """Return the steps that an operator should take to fix a secret's problem.

    The steps against the cause come first, unless a leaked user is still to be locked. Then come
    the steps that remove whatever would hold up the corrected version, such as a pause. The result
    is empty if no step helps against the cause, and no revocation fails.

    Args:
        cause: The reason to advise on; by default the condition's root cause.
        gates: The reasons for which the next version will be held, such as a missing approval. If
            the secret is paused, the pause is added to them.
        service: The service to advise on; by default, every service that the cause applies to.
    """
    cause = cause or condition.root_reason
    steps = _helpful_advice_for_cause(condition, cause, service)
    # A user can be locked now, whatever holds up the replacement of its credential.
    must_lock = any(credential.is_urgent or not steps for credential in condition.unrevoked)
    if must_lock and cause != Reason.REVOCATION_FAILED:
        locking = _helpful_advice_for_cause(condition, Reason.REVOCATION_FAILED, "")
        steps = join_advice_steps((locking, steps))
    if not steps:
        is_idle = condition.state == State.SYNCED and cause == condition.root_reason
        return _advice_for_former_values(condition) if is_idle else ()
    if cause == Reason.SERVICE_UNHEALTHY:
        gates = (*condition.held_by, *gates)  # advise on the service, then on its held update
    if condition.pause is not None:
        gates = (Reason.PAUSED, *gates)
    later = (gate for gate in dict.fromkeys(gates) if gate != cause)
    return join_advice_steps(
        [steps, *(_helpful_advice_for_cause(condition, gate, "") for gate in later)]
    )


def join_advice_steps(parts: Iterable[Steps]) -> Steps:
    """Concatenate the advice for several problems, leaving out repeated lists of steps.

    The first step of each list gets the flag ``then``. Reports show such a step as a further thing
    to do, and not as an alternative to the step before it.
    """
    steps: list[Step] = []
    for first, *rest in filter(None, dict.fromkeys(parts)):
        steps += [replace(first, then=True), *rest]
    return tuple(steps)


def _advice_for_former_values(condition: Condition) -> Steps:
    names = dict.fromkeys(str(each.version) for each in former_values_that_still_work(condition))
    if not names:
        return ()
    revoke = Step(
        f"revoke the former value ({', '.join(names)}), which still works", by=Owner.WRITER
    )
    return revoke, Step("see that it is refused", Command("retry"), then=True)


def advice_for_unchecked_credential(condition: Condition) -> Steps:
    """Return the advice for a secret whose credential gets no test login despite ``precheck``.

    The result is empty if the credential is checked, or if no step helps.
    """
    step = _STEPS_FOR_UNCHECKED.get(condition.unchecked) if condition.unchecked else None
    return (step,) if step else ()


def advice_for_unconfirmed_users(users: Sequence[UnconfirmedUser]) -> Steps:
    """Return the advice on users that may outlive their lease; empty if there are none."""
    texts = []
    if names := [user.name for user in users if user.may_log_in]:
        texts.append(
            f"lock or drop the user {' and the user '.join(names)} in the database and end open"
            " sessions, since Vault has revoked only the lease"
        )
    texts += dict.fromkeys(_how_to_end_sessions(user) for user in users if user.sessions_on)
    if texts:
        texts.append("correct the role's `revocation_statements`, as `vault-bridge check` says")
    return tuple(Step(text, then=bool(n), by=Owner.WRITER) for n, text in enumerate(texts))


def _how_to_end_sessions(user: UnconfirmedUser) -> str:
    name = user.name.replace("'", "''")
    if user.sessions_on == Dialect.MYSQL:
        name = name.replace("\\", "\\\\")
        find = f"SELECT id FROM information_schema.processlist WHERE user = '{name}'"  # noqa: S608
        return f"once the user cannot log in, run `KILL` for each id that `{find}` lists"
    # PostgreSQL no longer shows the name in the sessions of a dropped user.
    end = (
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity"  # noqa: S608 - it is only printed
        f" WHERE usename = '{name}' OR (usename IS NULL AND usesysid IS NOT NULL)"
    )
    return (
        f"once the user cannot log in, run `{end}` on the primary and each replica, which also ends"
        " the sessions of other dropped users"
    )


def _steps_to_end_pause(condition: Condition) -> Steps:
    if condition.pause in (None, condition.name):
        return USUAL_STEPS[Reason.PAUSED]
    if not condition.pause:
        return (RESUME_ALL,)
    of_path = Command("resume", secrets=(condition.pause,))  # that of one field is refused
    return (Step("resume all fields of its path", of_path, when="their pause may end"),)


def _helpful_advice_for_cause(condition: Condition, cause: Reason, service: str) -> Steps:
    if cause == Reason.PAUSED:
        # Skip ``futile_commands``: it lists `resume` only as a way to undo a rollback.
        return _steps_to_end_pause(condition)
    own = [
        case.steps
        for case in condition.own_steps
        if case.reason == cause and (not service or case.service in ("", service))
    ]
    if cause == Reason.REVOCATION_FAILED:
        # No hold has its own steps for a lease that has expired and stays.
        unrevoked = (each for each in condition.unrevoked if each.lease or not own)
        own = [*map(_advice_for_failed_revocation, unrevoked), *own]
    parts = own[:_MAX_SERVICES_WITH_STEPS] or [_standard_advice_for_cause(condition, cause)]
    return join_advice_steps(
        tuple(_without_useless_steps(part, condition, cause)) for part in parts
    )


def _standard_advice_for_cause(condition: Condition, cause: Reason) -> Steps:
    if cause == Reason.PATH_MISSING and not condition.versions:
        # The path was never seen, so it is more likely mistyped than lost.
        return CORRECT_PATH, Step("write the secret", Write(), when="the path is right")
    if cause == Reason.WINDOW_CLOSED and condition.reason == Reason.LEASE_ENDING:
        # The credential may expire before the window opens.
        return tuple(step for step in USUAL_STEPS[cause] if not isinstance(step.action, Wait))
    return USUAL_STEPS.get(cause, ())


def _advice_for_failed_revocation(credential: UnrevokedCredential) -> Steps:
    user = credential.user or f"of v{credential.version}"
    if not credential.lease:
        return failed_revocation_steps(user)
    namespace = [f"-namespace={credential.namespace}"] if credential.namespace else []
    return failed_revocation_steps(user, (*namespace, credential.lease))


def _without_useless_steps(steps: Steps, condition: Condition, cause: Reason) -> Iterator[Step]:
    """Yield the advised steps that can help this secret, and drop the others.

    The flag ``then`` marks the first of a group of alternative steps. If a step with that flag is
    dropped, the next step that is kept gets the flag.
    """
    follows = False
    for step in steps:
        match step.action:
            case Command(to=None, for_all=False) as command:
                is_useless = command.name_with_flag in condition.futile_commands
            case Setting() as setting:
                is_useless = setting in condition.configured
            case Write():
                # The pipeline has written the next lease already.
                is_useless = cause == Reason.LEASE_ENDING and condition.has_newer_version_in_vault
            case _:
                is_useless = False
        if step.applies_to(condition.kind) and not is_useless:
            yield replace(step, then=True) if follows else step
            follows = False
        elif step.then:
            follows = True
