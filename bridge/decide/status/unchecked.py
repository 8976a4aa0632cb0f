"""Reports in the status which credentials ``precheck`` is not checking. It changes no decision.

Only the leader knows which passwords it has in memory to log in with. It therefore publishes the
unchecked secrets together with the leader's lease, where commands read them.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from bridge.decide.versions.try_results import results_in_use
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.leadership import LeaderLeaseHolder
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.unchecked import WhyCredentialIsUnchecked
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.tried import TryResult


def why_value_is_unchecked(
    versions: Sequence[SecretVersion], swarm: SwarmView
) -> WhyCredentialIsUnchecked | None:
    """Return the cause if the latest try of a KV value in use has had no answer."""
    is_silent = any(each.result == TryResult.NO_ANSWER for each in results_in_use(versions, swarm))
    return WhyCredentialIsUnchecked.INCONCLUSIVE if is_silent else None


def generations_to_precheck(desired: Desired, swarm: SwarmView) -> Iterator[SecretVersion]:
    """Yield the valid credentials in use whose secret asks for a test login (``precheck``)."""
    for secret in desired.secrets:
        if not (secret.prechecks and secret.login_precheck):  # each idle cycle asks
            continue
        for version in swarm.versions_of(desired.instance, secret.name):
            is_valid = version.leased is not None and not version.leased.is_retiring_or_invalid
            # The credential of a former source may be of another database.
            if (
                is_valid
                and version.identity.source == secret.source
                and version.id in swarm.used_secret_ids
            ):
                yield version


def with_reasons_for_skipped_precheck(
    plan: Plan, causes: Mapping[str, WhyCredentialIsUnchecked]
) -> Plan:
    """Return the plan, noting in its conditions which secrets get no test login (``precheck``).

    ``causes`` maps the name of each such secret to the reason why its credential is not checked.
    """
    if not causes:
        return plan
    conditions = (
        replace(c, unchecked=causes[c.name]) if c.name in causes else c for c in plan.conditions
    )
    return replace(plan, conditions=tuple(conditions))


def with_prechecks_skipped_by_leader(
    plan: Plan, holder: LeaderLeaseHolder | None, desired: Desired, swarm: SwarmView, now: float
) -> Plan:
    """Return the plan, noting in its conditions which secrets the leader's ``precheck`` skips.

    Only the leader knows which credentials get no test login. It publishes their secrets' names
    with its leader's lease, and a command passes that record as ``holder``. If no bridge leads,
    nothing is checked, so every secret with a credential to check is noted.
    """
    if holder and holder.leads(now):
        return with_reasons_for_skipped_precheck(plan, holder.unchecked)
    names = (version.secret for version in generations_to_precheck(desired, swarm))
    return with_reasons_for_skipped_precheck(
        plan, dict.fromkeys(names, WhyCredentialIsUnchecked.NO_BRIDGE)
    )
