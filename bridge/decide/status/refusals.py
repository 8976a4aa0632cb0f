"""Lets commands such as `status` report the errors of Vault and Docker that only the leader sees.

When a server refuses an action, the leader keeps a backoff in its memory and tries again later.
Commands run in their own processes, so `status` would show that change as in progress for ever.
The leader therefore stores one ``RefusedWrite`` for each such secret in the state config.

Nor has `status` a Vault login. It learns from the leader's heartbeat that a path is missing or
forbidden, or that its value is unusable. The heartbeat is a label, so that list has a limit.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import islice

from bridge.decide.context import Context
from bridge.decide.inputs.trees import tree_that_provides_secret
from bridge.decide.versions.adoption import is_adoption_refused_by_guard
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import Step
from bridge.model.cycle.actions import (
    Chain,
    MintGeneration,
    TendGeneration,
    affected_names,
    backoff_key_of,
)
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.memory import Backoff, Memory
from bridge.model.reasons import OUTAGE_REASONS, Reason
from bridge.model.stored.refusals import RefusedWrite
from bridge.model.stored.requests import RequestCommand
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.vault.view import ALL_SECRETS, Unusable, VaultErrors, advice_for_vault_error
from bridge.model.versions.documents import Unreadable

TRANSIENT_FAILURES_TO_STORE = 4
"""Consecutive failures after which even a transient error is stored: somebody may have to act."""


def refused_writes_to_store(
    names: frozenset[str], chains: Sequence[Chain], context: Context, holds: Iterable[Hold]
) -> Mapping[str, RefusedWrite]:
    """Return the writes that Vault or Docker keeps refusing, by secret name, for the state config.

    The leader stores them there so that `status` can show them. Each has the time at which it was
    first refused.

    Args:
        names: Names of the configured secrets.
        chains: This cycle's actions. A refusal that is already stored is kept if these actions
            concern its secret, since the write is then about to be retried.
        holds: This cycle's holds. If a ``RevocationFailed`` hold names a cause, it is stored as a
            refused write too.
    """
    # Collect what is refused now. A failed revocation yields to a refusal that delays a version.
    unrevoked = [hold for hold in holds if hold.reason == Reason.REVOCATION_FAILED and hold.cause]
    refused = {hold.secret: RefusedWrite(hold.reason, hold.message, "", ()) for hold in unrevoked}
    backoffs = _backoffs_not_reported_by_holds(context.memory, unrevoked, chains)
    stored = context.swarm.refusals
    in_outage = {name for name, refusal in stored.items() if refusal.reason in OUTAGE_REASONS}
    refused |= _refused_writes_from_backoffs(backoffs, names, in_outage)

    # Keep a stored refusal while its action is tried again, as by a new leader without backoffs.
    to_store = _refusals_being_retried(stored, chains)

    # Date the present refusals.
    for name, refusal in refused.items():
        earlier = stored.get(name)
        if earlier and replace(earlier, at="") == refusal:
            to_store[name] = earlier  # the same refusal keeps its time
        else:
            to_store[name] = replace(refusal, at=timestamp(context.now))
    return to_store


def _refusals_being_retried(
    stored: Mapping[str, RefusedWrite], chains: Sequence[Chain]
) -> dict[str, RefusedWrite]:
    actions = [action for chain in chains for action in chain]
    names = {name for action in actions for name in affected_names(action)[0]}
    issuing = {action.secret for action in actions if isinstance(action, MintGeneration)}
    steps = _keys_of_due_lease_steps(chains)
    retried = {}
    for name, refusal in stored.items():
        if name not in names or refusal.reason == Reason.REVOCATION_FAILED:
            continue
        # The outage that has let a lease expire also keeps its successor away. The alarm must not
        # pause until that issue has failed too.
        is_same_outage = name in issuing and refusal.reason in OUTAGE_REASONS
        if is_same_outage or refusal.step in steps or not refusal.step:
            retried[name] = refusal
    return retried


def _keys_of_due_lease_steps(chains: Iterable[Chain]) -> set[str]:
    """Return the backoff keys of this cycle's renewals and revocations.

    The error of any other such step is over, and must not be blamed for the next delay.
    """
    actions = (action for chain in chains for action in chain)
    return {backoff_key_of(action) for action in actions if isinstance(action, TendGeneration)}


def _backoffs_not_reported_by_holds(
    memory: Memory, unrevoked: Iterable[Hold], chains: Sequence[Chain]
) -> dict[str, Backoff]:
    """Return the backoffs of failed actions, except for revocations that are reported already.

    Args:
        unrevoked: The holds that already report failed revocations.
        chains: This cycle's actions, which include the retries of those revocations.
    """
    version_ids = {hold.version_id for hold in unrevoked}
    steps = _keys_of_due_lease_steps(chains)
    backoffs = {key: b for key, b in memory.backoffs.items() if key in steps or not b.version_id}
    for chain in chains:
        action = chain[-1]
        if isinstance(action, TendGeneration) and action.secret_id in version_ids:
            backoffs.pop(backoff_key_of(action), None)
    return backoffs


def _refused_writes_from_backoffs(
    backoffs: Mapping[str, Backoff], names: frozenset[str], in_outage: set[str]
) -> dict[str, RefusedWrite]:
    """Return a record of the refused write for each secret in ``names`` whose action keeps failing.

    A transient error counts only after ``TRANSIENT_FAILURES_TO_STORE`` tries, unless it continues
    an outage that is stored for a secret of ``in_outage``. The records have no time yet; the caller
    adds it.
    """
    by_name: dict[str, RefusedWrite] = {}
    for key, backoff in backoffs.items():
        continues = backoff.reason in OUTAGE_REASONS and not in_outage.isdisjoint(backoff.secrets)
        if backoff.passes and backoff.tries < TRANSIENT_FAILURES_TO_STORE and not continues:
            continue  # a transient error is usually gone by the next try
        if backoff.reason == Reason.REVOCATION_FAILED:
            continue  # it is final, so it is recorded on the version and not retried
        if is_adoption_refused_by_guard(key, backoff):
            continue  # it would show the rollouts of the next minutes as held
        services = (backoff.service,) if backoff.service else ()
        for name in names & set(backoff.secrets):
            earlier = by_name.get(name)
            if earlier is None or not services:
                # A refusal for the whole secret replaces one for some of its services.
                step = key if backoff.version_id else ""
                by_name[name] = RefusedWrite(
                    backoff.reason, backoff.message, "", services, step=step
                )
            elif earlier.services:
                # Several services share the message of the first.
                all_services = tuple(sorted({*earlier.services, *services}))
                by_name[name] = replace(earlier, services=all_services)
    return by_name


def holds_for_stored_revocation_failures(holds: Iterable[Hold], swarm: SwarmView) -> Iterator[Hold]:
    """Yield a hold for each failed revocation that the leader has stored in the state config.

    A secret that already has such a hold in ``holds`` is skipped.
    """
    reported = {hold.secret for hold in holds if hold.reason == Reason.REVOCATION_FAILED}
    for name, stored in swarm.refusals.items():
        if stored.reason == Reason.REVOCATION_FAILED and name not in reported:
            steps = (Step("remove the cause that the message names"),)
            yield Hold(secret=name, reason=stored.reason, message=stored.text, steps=steps)


def hold_for_refused_write(name: str, refusal: RefusedWrite) -> Hold:
    """Return a hold saying that Vault or Docker keeps refusing a write for the secret ``name``."""
    service = refusal.services[0] if refusal.services else ""
    return Hold(secret=name, reason=refusal.reason, message=refusal.text, service=service)


def refused_write_blocking_next_version(name: str, swarm: SwarmView) -> RefusedWrite | None:
    """Return the write for the secret ``name`` that Vault or Docker keeps refusing; else None.

    The leader records such writes in the state config. A failed revocation does not count, because
    it does not delay the next version.
    """
    refusal = swarm.refusals.get(name)
    return refusal if refusal and refusal.reason != Reason.REVOCATION_FAILED else None


MAX_PUBLISHED_ERRORS = 200
"""Most secrets that the leader's heartbeat lists one by one; about 30 kB."""

MAX_PUBLISHED_TEXT_LENGTH = 400
"""Longest name or message in the heartbeat for a requested name that has no secret."""


def vault_errors_to_publish(targets: Sequence[SecretTarget], context: Context) -> VaultErrors:
    """Return the errors that keep secrets from using their values in Vault, by secret name.

    The leader publishes them in its heartbeat, for commands that do not ask Vault. The heartbeat's
    size is limited, so the configured secrets come first. The remaining room goes to names that a
    tree or a service's label asks for, but for which there is no secret.

    If Vault as a whole is unreachable, or if there are too many errors, a single error stands for
    all secrets.
    """
    # The configured secrets come first.
    errors: dict[str, Unreadable] = {}
    for target in targets:
        if target.hold is None or target.hold.waits:
            continue  # nothing is wrong, or the hold ends by itself
        document = context.vault.paths.get(target.secret.source)
        if isinstance(document, Unreadable) and document.everywhere:
            return {ALL_SECRETS: replace(document, retry_after=0.0)}
        # The hold's own message may name the time of the next read, which changes each time.
        message = document.message if isinstance(document, Unreadable) else target.hold.message
        errors[target.secret.name] = Unusable(
            target.hold.reason, message, version=target.vault_version, steps=target.hold.steps
        )
    if len(errors) > MAX_PUBLISHED_ERRORS:
        first = next(iter(errors.values()))
        message = f"{first.message}, and {len(errors)} more"
        return {ALL_SECRETS: Unusable(first.reason, message, steps=advice_for_vault_error(first))}

    # Unresolved names from trees and service labels take the room that is left.
    configured = {target.secret.name for target in targets}
    for hold in context.unmet:
        if hold.waits or hold.secret in configured:
            continue
        # Paths in Vault and labels of services may be of any length, and the heartbeat may not.
        if len(hold.secret) <= MAX_PUBLISHED_TEXT_LENGTH and len(errors) < MAX_PUBLISHED_ERRORS:
            errors[hold.secret] = Unreadable(hold.reason, hold.message[:MAX_PUBLISHED_TEXT_LENGTH])

    # So do the former secrets of trees.
    for name in islice(_secrets_deleted_from_trees(context), MAX_PUBLISHED_ERRORS - len(errors)):
        errors.setdefault(name, Unreadable(Reason.UNMAPPED, "it is deleted in Vault"))
    return errors


def _secrets_deleted_from_trees(context: Context) -> Iterator[str]:
    """Yield the names of the secrets whose path was deleted from a tree, or field from a path.

    Commands such as `status` do not ask Vault, and would assume that these secrets still exist.
    A secret is included only if it has an alias, or if its tree mirrors all its paths.
    """
    swarm = context.swarm
    for name, versions in sorted(context.unconfigured_versions.items()):
        tree = tree_that_provides_secret(name, versions[0].identity.source, context.desired.trees)
        is_kept = tree and (tree.mirror_all or swarm.aliases_of(context.instance, name))
        if versions[0].field_of or (
            is_kept and not swarm.pending_request(RequestCommand.FORGET, name)
        ):
            yield name
