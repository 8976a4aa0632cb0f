"""Describe the next generation of a credential: its number, name, labels and static role.

A *static pair* is two static roles that services use in turn. Say that services have moved from the
password of role A to that of role B. The next generation normally rotates A, the idle role. There
is no third role, which matters in four cases:

- Services crash on B after their bake, before it is good. The next rotation would take A, which has
  the last good password. So the bridge first sets B aside for all services. They roll back to A,
  and B is rotated. The next generation takes A after all if A's password expires within twice
  ``rollout.timeout``, since services could not leave A in time. It also takes A if a held job has
  B, since B would never become free.
- A service is locked out on a former password of B, and others have its present one. The next
  generation takes A if no service has that, even if its password was good.
- An operator has rolled back from B. The next generation takes B, even if its password was good.
- Services are split between A and B. No role is idle. If each generation has failed on a different
  service, even ``rollback`` may be unable to bring all services to one of them. No successor can
  follow B once a service has baked on it, so a service that failed on both tries B again.

The labels also count *lost* credentials, which somebody else has invalidated.
Each replacement restarts services, so repeated losses lengthen the pause between two of them. The
pause stays short, because those services have no working credential meanwhile (I17).

Somebody may be revoking credentials on purpose, but a hard limit would leave a service locked out.
From the third loss within an hour, the pause is 30, 60, 120 and then always 180 s.

After the replacement, ``LeaseUnstable`` stays as a notice. Otherwise losses that cause no pause
would never be reported.

The pause ends early if somebody requests a rotation, or if another lost credential of the service
is replaced. A request also ends the backoff after Vault has refused to issue a credential.
"""

from collections.abc import Sequence

from bridge.decide.context import Context
from bridge.decide.credentials.crashes import consecutive_crash_reissues
from bridge.decide.credentials.due import pending_rotate_on_request
from bridge.decide.credentials.orphaned_users import label_of_inherited_users
from bridge.decide.credentials.stage import (
    Generation,
    GenerationStage,
    did_missing_credential_expire,
    expires_soon,
    why_credential_was_lost,
)
from bridge.decide.credentials.usable import has_generation_failed, is_suspect
from bridge.decide.decision import EMPTY_DECISION, Decision
from bridge.decide.versions.docker_names import taken_name_of_version
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import (
    Command,
    Step,
)
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.backoff import backoff_delay
from bridge.model.cycle.actions import MintGeneration
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.leased import Leased, user_location_label
from bridge.model.stored.requests import RequestCommand, requested_by_label
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_nanoseconds, parse_seconds, timestamp
from bridge.model.versions.documents import (
    NEVER_ROTATED,
    IssuerDocument,
    KvDocument,
    StaticDocument,
    Unreadable,
)
from bridge.model.versions.labels import CRASHES, REQUESTS_AFTER, SHAPE, TRIES, VANISHED


def action_to_issue_credential(
    target: SecretTarget,
    generations: Sequence[Generation],
    reason: Reason,
    why: str,
    context: Context,
) -> MintGeneration:
    """Return the action that issues a new generation, under the next free number and name."""
    secret = target.secret
    newest = generations[0].stored if generations else None
    # The next number whose Docker name is free.
    number = max((version.identity.version for version in target.all_versions), default=0) + 1
    stem = f"{secret.first_file_base_name}_v"
    while taken_name_of_version(
        secret, f"{stem}{number}", context.instance, context.swarm, context.alias_names
    ):
        number += 1
    of_source = [g for g in generations if g.stored.identity.source == secret.source]
    # Vault would hand out a lost password again, so its role needs a rotation.
    vanished = bool(generations) and generations[0].stage == GenerationStage.VANISHED
    role, rotate = secret.source.next_role(
        newest.leased if newest else None,
        _credential_in_use(of_source, context),
        vanished=vanished and not generations[0].dead,
    )
    document = context.vault.paths.get(secret.source)
    if newest is None and isinstance(document, StaticDocument):
        role, rotate = _choose_first_static_role(role, document)
    labels = {
        SHAPE: secret.content.shape,
        **_labels_counting_past_failures(generations, reason, context),
        **label_of_inherited_users(target.all_versions),
    }
    requester_labels, requests_after_label = _labels_for_fulfilled_requests(
        target, newest, role, context, rotate=rotate
    )
    issuer = f"{document.issuer} {document.expires}" if isinstance(document, IssuerDocument) else ""
    return MintGeneration(
        secret=secret.name,
        source=secret.source,
        version=number,
        content=secret.content,
        docker_name=f"{stem}{number}",
        labels=labels | user_location_label(document) | requests_after_label | requester_labels,
        reason=reason,
        why=why,
        role=role,
        rotate=rotate,
        precheck=secret.login_precheck,
        has_format_worked=_has_format_worked(target),
        untried=bool(generations)
        and not any(
            is_usable_and_not_expiring_soon(generation, context) for generation in generations
        ),
        issuer=issuer,
        request=" ".join(requester_labels.values()),
    )


def _has_format_worked(target: SecretTarget) -> bool:
    shape = target.secret.content.shape
    return any(v.counts_as_working and v.shape == shape for v in target.all_versions)


def _labels_for_fulfilled_requests(
    target: SecretTarget, newest: SecretVersion | None, role: str, context: Context, *, rotate: bool
) -> tuple[dict[str, str], dict[str, str]]:
    """Return the labels that record which requests for a rotation the next generation fulfils.

    A request is an operator's `rotate`, or a write to ``rotate_on``. A static role's password that
    is older than the request does not fulfil it, since that very password may have leaked. The
    request then stays pending for a later generation.

    Args:
        role: The static role that the next generation comes from.
        rotate: Whether the bridge rotates that role first, so that the password is new.

    Returns:
        The labels that name the requests, and a second dict that only a static password gets. Its
        label ``REQUESTS_AFTER`` is the time after which a write to ``rotate_on`` is a new request.
    """
    vault_request = pending_rotate_on_request(target, newest, context.vault) if newest else None
    in_vault = vault_request.label if vault_request else {}
    # The next generation answers an operator's `rotate`, even if it is issued for another reason.
    by_operator: dict[str, str] = {}
    request = context.swarm.pending_request(RequestCommand.ROTATE, target.secret.name)
    if request and not any(version.was_issued_after(request) for version in target.versions):
        by_operator = requested_by_label(request, RequestCommand.ROTATE)
    document = context.vault.paths.get(target.secret.source)
    if not isinstance(document, StaticDocument):
        return by_operator | in_vault, {}
    if not rotate:
        by_operator = {}  # no clock that Vault shares shows which came first
        if vault_request and role in document.roles:
            rotated_at = parse_nanoseconds(document.roles[role].rotated)
            if rotated_at < parse_nanoseconds(vault_request.created):
                return {}, {REQUESTS_AFTER: timestamp(0)}
    written = _time_of_last_write_to_rotate_on(target, context)
    return by_operator | in_vault, {REQUESTS_AFTER: written} if written else {}


def _choose_first_static_role(first: str, document: StaticDocument) -> tuple[str, bool]:
    """Return the static role for a secret's first credential, and whether to rotate it before use.

    That is normally the role ``first``. But if Vault has never rotated that role, Vault may not
    know its password, and services may be using that password. The secret's other role is then
    chosen, if it has one.
    """
    never_rotated = {name for name, role in document.roles.items() if role.rotated == NEVER_ROTATED}
    second = next((name for name in document.roles if name != first), None)
    if second and first in never_rotated:
        return second, second in never_rotated
    return first, False


def _credential_in_use(generations: Sequence[Generation], context: Context) -> Leased | None:
    """Return the credential that services rely on, so that its static role is not rotated next.

    That is normally the newest valid generation. These generations are skipped:

    - One that has failed.
    - One that is quarantined, and that no service has.

    If none is left, only generations in a service's spec count. The result is then the newest one
    that has failed, or else the newest one that is being retired. Without either, it is None.

    While some service has a retired or lost credential, a generation that is in a service's spec is
    preferred to one that is in no spec.
    """
    live = [g.stored for g in generations if g.live]
    in_specs = context.swarm.services_by_secret
    kept = [
        v for v in live if not has_generation_failed(v) and (not v.quarantined or v.id in in_specs)
    ]
    # A deploy may name a password that is being retired. Its role cannot be rotated then.
    retiring = [g.stored for g in generations if g.stage == GenerationStage.RETIRING]
    named = [version for version in (*live, *retiring) if version.id in in_specs]
    if named and _are_unused_while_invalid_credential_is_used(kept, generations, context):
        kept = []  # no service returns to it from a lost password, and its role is the free one
    used = kept or named
    return used[0].leased if used else None


def _are_unused_while_invalid_credential_is_used(
    versions: Sequence[SecretVersion], generations: Sequence[Generation], context: Context
) -> bool:
    """Return whether no service has any of ``versions``, while some service has an invalid one.

    Invalid means that the generation in the service's spec is retired or lost.
    """
    in_specs = context.swarm.services_by_secret
    if any(version.id in in_specs for version in versions):
        return False
    return any(g.is_retired_or_lost and g.stored.id in in_specs for g in generations)


def _time_of_last_write_to_rotate_on(target: SecretTarget, context: Context) -> str | None:
    """Return when the ``rotate_on`` path was last written, on Vault's clock; None if unknown.

    The time is the start of the epoch if the path was never written.
    """
    path = target.secret.lease.rotate_on
    document = context.vault.paths.get(path) if path else None
    if isinstance(document, KvDocument):
        current = document.versions.get(document.current)
        return current.created if current else timestamp(0)
    if isinstance(document, Unreadable) and document.reason == Reason.PATH_MISSING:
        return timestamp(0)
    return None


def is_usable_and_not_expiring_soon(generation: Generation, context: Context) -> bool:
    """Return whether a generation is valid, has not failed, and is not about to expire.

    Services can then stay on this generation while the bridge tries a newer one.
    """
    if not generation.live or has_generation_failed(generation.stored):
        return False
    return not expires_soon(generation, context)


def _labels_counting_past_failures(
    generations: Sequence[Generation], reason: Reason, context: Context
) -> dict[str, str]:
    """Return the labels that carry a secret's record of failures over to its next generation.

    They count the generations that failed in a row and those issued because of crashes, and list
    the times at which credentials were recently lost.
    """
    newest = generations[0].stored if generations else None
    if newest is None or newest.leased is None:
        return {}
    labels: dict[str, str] = {}
    crashes = consecutive_crash_reissues(newest, context)
    if has_generation_failed(newest) or is_suspect(newest):
        labels[TRIES] = str(newest.leased.tries + 1)
        crashes = newest.leased.crashes
    if crashes:
        labels[CRASHES] = str(crashes)
    vanished_at = recent_credential_loss_times(newest, context)
    revoked = any(
        is_credential_loss_unrecorded(generation, newest, context) for generation in generations
    )
    if reason == Reason.LEASE_VANISHED and revoked:
        vanished_at.append(timestamp(context.now))
    if vanished_at:
        labels[VANISHED] = ",".join(vanished_at)
    return labels


# --- lost credentials -----------------------------------------------------------------------------

LOSS_COUNT_WINDOW = 3600.0
"""Seconds for which a lost credential counts towards ``MAX_LOSSES_WITHOUT_PAUSE``."""


def recent_credential_loss_times(version: SecretVersion, context: Context) -> list[str]:
    """Return the times at which a secret recently lost a credential, as ``version`` records them.

    A new version gets these times in a label. Only those within the last ``LOSS_COUNT_WINDOW``
    seconds are returned.
    """
    times = version.leased.earlier_losses if version.leased else ()
    event_time = context.memory.event_time
    after = context.now - LOSS_COUNT_WINDOW
    return [at for at in times if event_time(version.id, parse_seconds(at), context.now) > after]


def is_credential_loss_unrecorded(
    generation: Generation, newest: SecretVersion, context: Context
) -> bool:
    """Return whether a credential was lost before its expiry, and that loss is not yet recorded.

    Losses are recorded in a label on the newest version. A credential that merely reached its
    expiry does not count as a loss.
    """
    if generation.stage != GenerationStage.VANISHED:
        return False
    if did_missing_credential_expire(generation.stored, context):
        return False  # nobody revoked a lease that merely expired, as in an outage of Vault
    if generation.max_expiry is not None and generation.max_expiry <= context.now:
        return False  # nor a static password that Vault rotated at the end of its period
    # A replacement that failed has counted the loss already.
    losses_then = generation.stored.leased.earlier_losses if generation.stored.leased else ()
    losses_now = newest.leased.earlier_losses if newest.leased else ()
    return set(losses_now) <= set(losses_then)


MAX_LOSSES_WITHOUT_PAUSE = 2
"""The most lost credentials within ``LOSS_COUNT_WINDOW`` that are replaced without a pause."""

FIRST_REPLACEMENT_PAUSE = 30.0
MAX_REPLACEMENT_PAUSE = 180.0
"""The first and the longest pause between two replacements, in seconds; each loss doubles it."""


def hold_after_repeated_credential_loss(
    lost: Generation, newest: SecretVersion, context: Context
) -> Hold | None:
    """Return a hold that delays the next credential if several were lost recently; else None."""
    earlier = recent_credential_loss_times(newest, context)
    if len(earlier) < MAX_LOSSES_WITHOUT_PAUSE or not is_credential_loss_unrecorded(
        lost, newest, context
    ):
        return None
    losses = len(earlier) + 1
    replaced_at = context.memory.event_time(newest.id, parse_seconds(earlier[-1]), context.now)
    until = replaced_at + backoff_delay(
        losses - MAX_LOSSES_WITHOUT_PAUSE, FIRST_REPLACEMENT_PAUSE, MAX_REPLACEMENT_PAUSE
    )
    if until <= context.now:
        return None
    message = (
        f"{why_credential_was_lost(lost)}; {_lost_credentials_message(losses)} The "
        "next credential is issued at"
        f" {timestamp(until)}"
    )
    reason = Reason.LEASE_UNSTABLE
    steps = (*USUAL_STEPS[reason], Step("request the next one at once", Command("rotate")))
    return Hold(secret=newest.secret, reason=reason, message=message, until=until, steps=steps)


def report_repeated_credential_loss(
    generations: Sequence[Generation], context: Context
) -> Decision:
    """Return a notice for three or more recent losses, and the times when they stop counting.

    Without the notice, losses that come minutes apart would never be reported: each of those
    credentials is replaced at once, without a hold.
    """
    newest = generations[0].stored
    losses = recent_credential_loss_times(newest, context)
    if len(losses) < MAX_LOSSES_WITHOUT_PAUSE:
        return EMPTY_DECISION  # too few to delay the next replacement
    times = (context.memory.event_time(newest.id, parse_seconds(at), context.now) for at in losses)
    wake = tuple(lost_at + LOSS_COUNT_WINDOW for lost_at in times)
    if len(losses) == MAX_LOSSES_WITHOUT_PAUSE:
        return Decision(wake=wake)
    message = _lost_credentials_message(len(losses))
    notice = Hold(secret=newest.secret, reason=Reason.LEASE_UNSTABLE, message=message)
    return Decision(notices=(notice,), wake=wake)


def _lost_credentials_message(losses: int) -> str:
    return f"{losses} credentials were lost within an hour: is somebody revoking them?"
