"""Draws the faults of a run from a seed.

It leaves out what no bridge can survive:

- Vault is never sealed for as long as a lease lasts.
- No bridge is killed while there is no quorum: its successor could not learn of the leases.

Runs under two minutes have no bad role and no power-off, and those under one minute no removals.
Half of all losses hit one secret.
"""

import random
from dataclasses import dataclass
from enum import StrEnum

from tests.chaos import layout


class Kind(StrEnum):
    ROTATE = "rotate"
    BAD_VALUE = "bad value"
    BAD_ROLE = "bad role"
    DEPLOY = "deploy"
    REDEPLOY = "deploy unchanged"
    KILL_LEADER = "kill leader"
    KILL_GUARD = "kill guard"
    CUT_OFF = "cut off managers"
    POWER_OFF = "power off managers"
    SEAL = "seal Vault"
    REVOKE = "revoke"
    DROP_USER = "drop user"
    REMOVE_SECRETS = "remove unused secrets"
    REMOVE_CONFIGS = "remove unused configs"


QUORUM = (Kind.CUT_OFF, Kind.POWER_OFF)
LOSSES = (Kind.REVOKE, Kind.DROP_USER)
_WITHOUT_VAULT = (Kind.DEPLOY, Kind.KILL_LEADER, *QUORUM)
_WITH_SWARM = (Kind.DEPLOY, Kind.KILL_LEADER, *QUORUM)
_MANAGERS = ("m1", "m2", "m3")
_ELECTION = 20
_LONG = 120
"""Runs from this length on also have the faults from which it takes long to recover."""

_CLEAN_UP = 60
"""Seconds of a run for each clean-up of the secrets. Every fourth takes the configs too."""


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault, in seconds from the start. One that ``lasts`` is undone after that time.

    Attributes:
        targets: Secrets, managers, or the service of which a deploy brings a new release.
    """

    at: float
    kind: Kind
    targets: tuple[str, ...] = ()
    lasts: float = 0.0

    @property
    def end(self) -> float:
        return self.at + self.lasts

    def __str__(self) -> str:
        lasts = f"for {self.lasts:.0f} s" if self.lasts else ""
        return " ".join(filter(None, (self.kind, ", ".join(self.targets), lasts)))


def draw(seed: int, seconds: float) -> list[Fault]:
    """Return the faults in their order. All are over after ``seconds``."""
    return _Dealer(seed, seconds).deal()


class _Dealer:
    """Deals from a shuffled deck of faults, so that even a short run has many kinds."""

    def __init__(self, seed: int, seconds: float) -> None:
        self._random = random.Random(seed)
        self._seconds = seconds
        self._faults: list[Fault] = []
        self._unlucky = self._random.choice(layout.DYNAMIC)

    def deal(self) -> list[Fault]:
        deck: list[Kind] = []
        usual_gap = min(self._seconds / 10, 12)
        now = 0.0
        while now < self._seconds:
            if not self._play(deck, now):
                deck = self._new_deck()
                self._play(deck, now)
            # Short gaps let faults meet; long ones let the bridge come to rest and say so.
            now = round(now + usual_gap * self._random.choice((0.1, 0.3, 1, 1, 2.5)), 1)
        self._faults.append(self._mass_loss())
        self._faults += self._redeploys()
        self._faults += self._clean_ups()
        return sorted(self._faults, key=lambda fault: fault.at)

    def _mass_loss(self) -> Fault:
        """Revoke the leases of all dynamic secrets at once, late in the run."""
        at = round(self._random.uniform(0.4, 0.9) * self._seconds, 1)
        while self._is_under_way((Kind.SEAL,), at):
            at += 1
        return Fault(at, Kind.REVOKE, layout.DYNAMIC)

    def _redeploys(self) -> list[Fault]:
        """Deploy the unchanged stack periodically, whenever the swarm has a quorum."""
        period = min(layout.REDEPLOY, self._seconds / 2)
        times = (round(period * (turn + 0.5), 1) for turn in range(int(self._seconds / period)))
        possible = (at for at in times if self._has_quorum(at))
        return [Fault(at, Kind.REDEPLOY) for at in possible]

    def _clean_ups(self) -> list[Fault]:
        """Remove all that Docker calls unused, at any moment at which the swarm has a quorum."""
        faults = []
        for turn in range(int(self._seconds / _CLEAN_UP)):
            lasts = self._random.randint(2, 8)
            starts = range(turn * _CLEAN_UP, (turn + 1) * _CLEAN_UP - lasts)
            possible = [
                at for at in starts if self._has_quorum(at) and self._has_quorum(at + lasts)
            ]
            if not possible:
                continue
            at = self._random.choice(possible)
            if len(faults) % 5 == 0:
                faults.append(Fault(at, Kind.REMOVE_CONFIGS, lasts=lasts))
            faults.append(Fault(at, Kind.REMOVE_SECRETS))
        return faults

    def _has_quorum(self, now: float) -> bool:
        return not self._is_under_way(QUORUM, now, _ELECTION)

    def _new_deck(self) -> list[Kind]:
        deck = [Kind.ROTATE, Kind.BAD_VALUE, Kind.DEPLOY, Kind.KILL_LEADER, Kind.SEAL, *LOSSES]
        if self._seconds < _LONG:
            deck.append(Kind.CUT_OFF)
        else:
            outages = sum(fault.kind in QUORUM for fault in self._faults)
            deck += [QUORUM[outages % 2], Kind.BAD_ROLE, Kind.DEPLOY, *[Kind.ROTATE] * 3]
        self._random.shuffle(deck)
        return deck

    def _play(self, deck: list[Kind], now: float) -> bool:
        """Play the first card that is possible now; return whether there was one."""
        for kind in deck:
            if self._is_possible(kind, now) and (fault := self._fault(kind, now)):
                deck.remove(kind)
                self._faults.append(fault)
                return True
        return False

    def _is_possible(self, kind: Kind, now: float) -> bool:
        if kind not in _WITHOUT_VAULT and self._is_under_way((Kind.SEAL,), now):
            return False
        if kind in _WITH_SWARM and self._is_under_way(QUORUM, now, _ELECTION):
            return False
        if kind in QUORUM:
            recent = self._is_under_way(QUORUM, now, 2 * layout.TTL)
            return not recent and not self._is_under_way((Kind.KILL_LEADER,), now, 5)
        if kind == Kind.KILL_LEADER:  # the bridge that was killed last must run again
            return not self._is_under_way((kind,), now, 1)
        if kind in (Kind.SEAL, Kind.BAD_VALUE, Kind.BAD_ROLE):
            return not self._is_under_way((kind,), now, layout.TIMEOUT)
        return True

    def _is_under_way(self, kinds: tuple[Kind, ...], now: float, margin: float = 0.0) -> bool:
        return any(f.kind in kinds and f.at <= now <= f.end + margin for f in self._faults)

    def _fault(self, kind: Kind, now: float) -> Fault | None:
        choose = self._random.choice
        match kind:
            case Kind.ROTATE:
                secrets = self._random.sample(layout.SECRETS, choose((1, 1, 2, 3)))
                return Fault(now, kind, tuple(secrets))
            case Kind.BAD_VALUE:
                return self._lasting(kind, now, (choose(layout.KV),), 10, 40)
            case Kind.BAD_ROLE:
                return self._lasting(kind, now, (layout.PRECHECKED,), 5, 15)
            case Kind.DEPLOY:
                return Fault(now, kind, (choose(list(layout.RELEASED)),))
            case Kind.KILL_LEADER:
                return self._lasting(kind, now, (), 1, 5)
            case Kind.CUT_OFF | Kind.POWER_OFF:
                managers = tuple(sorted(self._random.sample(_MANAGERS, 2)))
                return self._lasting(kind, now, managers, layout.TTL / 2, layout.TTL * 1.5)
            case Kind.SEAL:
                return self._lasting(kind, now, (), 4, layout.TTL / 5)
            case Kind.REVOKE | Kind.DROP_USER:
                return self._loss(kind, now)

    def _lasting(
        self, kind: Kind, now: float, targets: tuple[str, ...], least: float, most: float
    ) -> Fault | None:
        lasts = round(min(self._random.uniform(least, most), self._seconds / 3))
        return Fault(now, kind, targets, lasts) if now + lasts <= self._seconds else None

    def _loss(self, kind: Kind, now: float) -> Fault:
        """Half of all losses hit one secret, so that it has many in a row."""
        # Vault cannot create a static role's user again, and a certificate has none.
        candidates = layout.ISSUED if kind == Kind.REVOKE else layout.DYNAMIC
        any_secret = self._random.choice(candidates)
        return Fault(now, kind, (self._random.choice((self._unlucky, any_secret)),))
