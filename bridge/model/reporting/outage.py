"""An outage of the swarm: the credentials that a bridge keeps valid meanwhile, and until when."""

from dataclasses import dataclass

from bridge.model.text.times import timestamp


@dataclass(frozen=True, kw_only=True, slots=True)
class CredentialDuringOutage:
    """A credential's expiry times while the swarm is unreachable.

    Times are seconds since the epoch, or None if unknown.

    Attributes:
        secret: Name in the configuration.
        version: Number of the generation.
        renewed: Whether it has a lease, which the bridge renews.
        static: Whether it is the password of a static role.
        expires: When it expires unless it is renewed.
        custody_expires: When its custody token expires unless it is renewed.
        max_expiry: Its maximum expiry.
        deadline: When it stops working for its services if the outage lasts; also None if no
            service has it.
    """

    secret: str
    version: int
    renewed: bool = True
    static: bool = False
    expires: float | None = None
    custody_expires: float | None = None
    max_expiry: float | None = None
    deadline: float | None = None


@dataclass(frozen=True, kw_only=True, slots=True)
class Outage:
    """An outage of the swarm, and the state of the leased credentials during the outage.

    Attributes:
        since: When the swarm stopped answering, seconds since the epoch.
        informed: Whether this process has read the swarm before. If not, it renews nothing.
    """

    since: float
    informed: bool = True
    credentials: tuple[CredentialDuringOutage, ...] = ()

    @property
    def renews_leases(self) -> bool:
        """Whether this bridge renews any lease while the swarm is unreachable.

        It knows the leases only from its last read of the swarm, so a restart would end the
        renewals.
        """
        return any(credential.renewed for credential in self.credentials)

    @property
    def deadlines(self) -> dict[str, float]:
        """By secret name: when a credential in use first stops working if the outage lasts."""
        deadlines: dict[str, float] = {}
        for credential in self.credentials:
            if credential.deadline is not None:
                earlier = deadlines.get(credential.secret, credential.deadline)
                deadlines[credential.secret] = min(earlier, credential.deadline)
        return deadlines

    @property
    def deadline(self) -> float | None:
        """When the first credential in use stops working if the outage lasts; None if unknown."""
        return min(self.deadlines.values(), default=None)


_STARTED_DURING_OUTAGE = (
    "This bridge started during the outage, so it knows no lease and renews none. Unless another"
    " bridge has run since before the outage, each lease expires within its TTL."
)


def describe_outage(outage: Outage) -> str:
    """Describe a swarm outage: when the first credential expires, and whether renewals go on."""
    if not outage.informed:
        return _STARTED_DURING_OUTAGE
    deadlines = outage.deadlines
    if deadlines:
        first = min(deadlines, key=deadlines.__getitem__)
        text = (
            f"Deadline: {timestamp(deadlines[first])}, when the credential of {first} ends. Only a"
            " bridge that reaches the swarm can replace it."
        )
    else:
        text = "No deadline is known."
    if not outage.renews_leases:
        return text
    text += " This bridge renews the leases that it last knew to be in use. Do not restart it"
    leases = (credential for credential in outage.credentials if credential.renewed)
    expiry = min((lease.expires for lease in leases if lease.expires), default=None)
    if expiry is None:
        return f"{text}."
    return f"{text}: without renewals, the first one ends at {timestamp(expiry)}."
