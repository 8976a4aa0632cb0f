"""The results of a cycle's steps, sorted by the secret that they concern.

Nothing changes these records. They are not frozen only because each cycle builds thousands.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from bridge.decide.context import Context
from bridge.decide.credentials.deadlines import CredentialDeadline, has_lost_credential
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.reporting.findings import findings_of
from bridge.decide.rollout.reporting.unrepaired import may_delay_update_for_long
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.versions.overdue import RotationDeadline
from bridge.decide.versions.target import SecretTarget
from bridge.model.configuration.desired import AskedBy
from bridge.model.cycle.conditions import Hold, LeaseCondition
from bridge.model.cycle.findings import StatusFinding, top_ranked
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import Reason, State
from bridge.model.stored.secret_version import SecretVersion


@dataclass(slots=True)
class ServiceOfSecret:
    """A service that has a secret, or asks for it.

    Attributes:
        version: The number of the version in its spec; None without one.
        is_broken_until_updated: Whether the service fails, and has a damaged spec or an invalid
            credential, so that only an update can repair it.
        dead_credential: The invalid credential that the service has, or is recovering from.
    """

    name: str
    version: int | None
    asked_by: AskedBy
    findings: Sequence[StatusFinding]
    is_broken_until_updated: bool = field(default=False, kw_only=True)
    dead_credential: SecretVersion | None = field(default=None, kw_only=True)


@dataclass(kw_only=True, slots=True)
class StatusRow:
    """The inputs for one row of the status.

    A row is normally about a configured secret. It may also be about a secret that has left the
    configuration, or about a name that a tree or a service's label asks for, but for which there is
    no secret.

    Attributes:
        target: The secret's versions, with the one that it should have; None if the secret is not
            configured.
        unresolved_hold: The hold that says why there is no secret for a tree, a path or a service's
            label.
        non_rollout_findings: The findings about leases and aliases, and the warnings.
        alarm: The hold that warns that a credential in use is about to expire.
        outages: The services whose credentials may have expired during an outage of Vault. Each
            service's name is mapped to the reason for that outage.
    """

    name: str
    target: SecretTarget | None = None
    unresolved_hold: Hold | None = None
    services: Sequence[ServiceOfSecret] = ()
    non_rollout_findings: Sequence[StatusFinding] = ()
    holds: Sequence[Hold] = ()
    notices: Sequence[Hold] = ()
    alarm: Hold | None = None
    deadlines: Sequence[CredentialDeadline] = ()
    leases: tuple[LeaseCondition, ...] = ()
    age: RotationDeadline | None = None
    outages: Mapping[str, Reason] = field(default_factory=dict)

    @property
    def vault_version(self) -> int | None:
        """Vault's current version, or the newest generation; None if unknown."""
        return self.target.vault_version if self.target else None

    @property
    def is_overdue(self) -> bool:
        """Whether the content in use is overdue for rotation."""
        return self.age is not None and self.age.notice is not None

    def holds_except_routine_waits(self) -> list[Hold]:
        """Return the secret's holds, except routine waits (``Hold.waits``).

        A routine wait is, for example, a service's wait for its turn. Most other holds need an
        operator, but some also end by themselves, such as a closed rollout window.
        """
        return [hold for hold in self.holds if not hold.waits]

    def lasting_hold(self, reason: Reason) -> Hold | None:
        """Return the first hold with a reason that is no routine wait; None if there is none."""
        return next((hold for hold in self.holds if hold.reason == reason and not hold.waits), None)

    def holds_on_failing_services(self) -> list[tuple[ServiceOfSecret, Hold]]:
        """Return ``(service, hold)`` for each hold that keeps a failing service from its update.

        Only holds that may last long count, such as a pause or a closed rollout window.
        """
        holds = [hold for hold in self.holds if not hold.waits and may_delay_update_for_long(hold)]
        if not holds:
            return []
        failing = {
            u.name: u for u in self.services if top_ranked(u.findings).state == State.DEGRADED
        }
        return [(failing[hold.service], hold) for hold in holds if hold.service in failing]

    def has_service_with_lost_credential(self) -> bool:
        """Return whether a service's credential was revoked or has expired while it was in use.

        The result stays True while the service is being updated to the replacement.
        """
        is_refused = bool(self.services and self.lasting_hold(Reason.CREDENTIAL_ENDED))
        if is_refused or has_lost_credential(self.deadlines):
            return True
        for service in self.services:
            if service.dead_credential is None:
                continue
            # A service that fails on the replacement, or cannot start, has another problem.
            is_in_spec = service.dead_credential.identity.version == service.version
            if is_in_spec or top_ranked(service.findings).state == State.ROLLING:
                return True
        return False

    def notices_for(self, reason: Reason) -> list[Hold]:
        """Return the secret's notices with the given reason."""
        return [notice for notice in self.notices if notice.reason == reason]


def services_of_secret(
    target: SecretTarget, rollouts: Iterable[ServiceRollout], without: Iterable[ServiceOfSecret]
) -> list[ServiceOfSecret]:
    """Return the services to list in a secret's status, each once and with its findings.

    Args:
        rollouts: The rollouts of the services that have the secret or will get it.
        without: The services that should get the secret but cannot, for example because they do
            not exist. They are listed last.
    """
    secret = target.secret
    origins = {mapping.service: mapping.asked_by for mapping in secret.services}
    services = []
    for rollout in rollouts:
        name = rollout.service.name
        current = rollout.bindings[secret.name].current
        number = current.identity.version if current else None
        origin = origins.get(name, AskedBy.REFERENCE)
        findings = findings_of(rollout, secret.name)
        is_failing = any(finding.state == State.DEGRADED for finding in findings)
        is_broken = is_failing and _is_broken_until_updated(rollout, secret.name)
        dead = _invalid_credential_of_service(rollout, secret.name)
        services.append(
            ServiceOfSecret(
                name,
                number,
                origin,
                findings,
                is_broken_until_updated=is_broken,
                dead_credential=dead,
            )
        )
    served = {service.name for service in services}
    return services + [service for service in without if service.name not in served]


def services_unable_to_get_secret(
    holds: Iterable[Hold], context: Context
) -> Mapping[str, Sequence[ServiceOfSecret]]:
    """Return the services that should get a secret but cannot, by secret name.

    Either the configuration lists a service that does not exist, or a service's label asks for a
    secret that the bridge cannot supply.
    """
    unserved = [(hold, AskedBy.FILE) for hold in holds if hold.reason == Reason.SERVICE_MISSING]
    unserved += [(hold, AskedBy.LABEL) for hold in context.unmet if hold.service]
    by_secret: dict[str, list[ServiceOfSecret]] = {}
    for hold, origin in unserved:
        service = ServiceOfSecret(hold.service, None, origin, [hold.as_finding(Rank.CHANGE_HELD)])
        by_secret.setdefault(hold.secret, []).append(service)
    return by_secret


def with_services_on_hand_made_secret(
    services: Sequence[ServiceOfSecret], reports: Iterable[Hold]
) -> Sequence[ServiceOfSecret]:
    """Return ``services``, plus those that have the secret only as a hand-made Docker secret.

    Args:
        reports: The secret's holds and notices.
    """
    names = {report.service for report in reports if report.reason == Reason.HAND_MADE_IN_USE}
    names.difference_update(service.name for service in services)
    return [
        *services,
        *(ServiceOfSecret(name, None, AskedBy.REFERENCE, ()) for name in sorted(names)),
    ]


def _is_broken_until_updated(rollout: ServiceRollout, secret: str) -> bool:
    """Return whether a service is known not to work until it gets another version of a secret.

    That is so in these cases:

    - Its spec is damaged, or names a Docker secret that was removed.
    - Its credential no longer works, or is presumed to have expired.

    If the service crashes in any other case, a bug in its image or settings is the likelier cause.
    """
    binding = rollout.bindings[secret]
    if binding.damage:
        return True
    if (
        binding.current
        and binding.current.id
        in _invalid_credential_ids(binding, rollout) | binding.target.presumed_expired_ids
    ):
        return True
    # Swarm starts no task while any of the spec's secrets is removed.
    return any(other.names_removed_secret for other in rollout.bindings.values())


def _invalid_credential_of_service(rollout: ServiceRollout, secret: str) -> SecretVersion | None:
    """Return the credential that no longer works and still affects a service; None if none does.

    Either the service still has that credential, or it is being updated to the replacement and
    still lacks tasks.
    """
    binding = rollout.bindings[secret]
    if binding.current is None or binding.current.leased is None:
        return None
    if binding.current.id in _invalid_credential_ids(binding, rollout):
        return binding.current
    if not rollout.status.lacks_tasks:
        return None
    # Its tasks may have crashed, so that neither they nor the updated spec show the loss.
    change = next((c for c in rollout.status.changes if c.secret == secret), None)
    if change is None or change.began_without_tasks:
        return None  # the former credential of a service at 0 is revoked without harm
    dead_ids = change.baseline_ids & _invalid_credential_ids(binding, rollout)
    return next(
        (version for version in binding.target.all_versions if version.id in dead_ids), None
    )


def _invalid_credential_ids(binding: Binding, rollout: ServiceRollout) -> set[str]:
    """Return the ids of a secret's credentials that no longer work."""
    dead_ids = set(binding.target.retired_ids)
    if not rollout.context.vault.inferred:
        return dead_ids
    # A command cannot ask Vault. It infers a lost lease from the next generation, whose label then
    # has a new entry in ``vanished``.
    for newer, older in pairwise(binding.target.versions):
        if newer.leased and older.leased and newer.identity.version == older.identity.version + 1:
            is_replacement = not set(newer.leased.earlier_losses) <= set(
                older.leased.earlier_losses
            )
            if is_replacement:
                dead_ids.add(older.id)
    return dead_ids
