"""Keeps the logins of valid generations for ``precheck``, since Vault does not notice a lost user.

Vault returns a credential only once, so only the process that issued it can log in with it, and it
keeps the login in memory only (I6). A new leader does not issue a credential just to get one,
because that would restart services (I5).

The label ``dead`` records that the database refuses a credential. It counts towards repeated
losses. Its lease is renewed while services have it, because their open connections may still work.
A dead static password is never mirrored again.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from math import inf

from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.cycle.unchecked import WhyCredentialIsUnchecked
from bridge.model.logins import Values
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.source import Identity
from bridge.model.versions.tried import Tried, TryResult

KEEP_UNLISTED_SECONDS = 600.0
"""Seconds for which a login is kept although the swarm does not list its generation."""


@dataclass(slots=True)
class IssuedLogin:
    """The user and password of one generation.

    Attributes:
        listed_at: When it was issued or last seen in the swarm, in monotonic seconds.
        key, tried: The precheck of its latest try, and the result.
    """

    values: Values = field(repr=False)
    listed_at: float
    key: str
    tried: Tried


class IssuedLogins:
    """The logins of this process's generations; ``clock`` gives monotonic seconds."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._logins: dict[tuple[str, Identity], IssuedLogin] = {}

    def remember(
        self,
        secret: str,
        identity: Identity,
        fields: Mapping[str, object],
        precheck: Precheck,
        *,
        is_accepted: bool,
    ) -> None:
        """Keep the login of a generation that is about to be stored."""
        values = {name: str(fields.get(name, "")) for name in precheck.fields}
        tried = Tried(
            result=TryResult.PASSED if is_accepted else TryResult.NO_ANSWER,
            # MySQL's error for a lost user is also that for a user of other hosts.
            has_passed=is_accepted or precheck.engine != Engine.MYSQL,
        )
        self._logins[secret, identity] = IssuedLogin(values, self._clock(), precheck.key, tried)

    def of(self, version: SecretVersion) -> IssuedLogin | None:
        """Return a generation's login; None if this process lacks it."""
        return self._logins.get((version.secret, version.identity))

    def refusals(self, versions: Iterable[SecretVersion]) -> dict[str, str]:
        """Return the confirmed refusals by version id, and forget the logins that have ended."""
        now, refusals = self._clock(), {}
        for version in versions if self._logins else ():
            if (login := self.of(version)) is None:
                continue
            is_valid = version.leased is not None and not version.leased.is_retiring_or_invalid
            login.listed_at = now if is_valid else -inf
            if is_valid and login.tried.is_refused:
                refusals[version.id] = login.tried.message
        self._logins = {
            key: login
            for key, login in self._logins.items()
            if now < login.listed_at + KEEP_UNLISTED_SECONDS
        }
        return refusals

    def unchecked(
        self, versions: Iterable[SecretVersion], *, repeats: bool
    ) -> dict[str, WhyCredentialIsUnchecked]:
        """Return why the logins of these generations are not watched, by secret name."""
        causes: dict[str, WhyCredentialIsUnchecked] = {}
        for version in versions:
            login = self.of(version)
            if not repeats:
                causes[version.secret] = WhyCredentialIsUnchecked.NO_BRIDGE
            elif login is None:
                causes[version.secret] = WhyCredentialIsUnchecked.NO_PASSWORD
            elif login.tried.result == TryResult.NO_ANSWER:
                causes.setdefault(version.secret, WhyCredentialIsUnchecked.INCONCLUSIVE)
        return causes
