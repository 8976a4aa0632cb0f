"""The dimensions of an ordinary day, and the rows that take one value from each."""

import random
from dataclasses import asdict, dataclass, replace
from itertools import combinations, islice
from math import inf

TASKS = {"1-task": 1, "2-tasks": 2, "3-tasks": 3, "global": 3}
UPDATES = {
    "pause": {},
    "start-first": {"Order": "start-first", "FailureAction": "rollback"},
    "rollback": {"FailureAction": "rollback"},
    "monitor-180s": {"Monitor": 180 * 10**9},
    "delay-10s": {"Order": "start-first", "FailureAction": "rollback", "Delay": 10 * 10**9},
}
RESTARTS = {"restarts": {}, "3-attempts": {"Condition": "on-failure", "MaxAttempts": 3}}
CHECKS = {  # interval, timeout, retries
    "no-check": None,
    "check-10-5-3": (10, 5, 3),
    "check-30-30-3": (30, 30, 3),
    "check-30-10-10": (30, 10, 10),
    "slow-start": (10, 5, 3),
}
DOCKERS_DEFAULT_CHECK = (30, 30, 3)
SLOW_START, START_PERIOD = 140, 180
CONNECTIONS = {"no-pool": 0, "pool": inf, "pool-12m": 720}
OUTAGES = {"away-15s": 15, "away-2m": 120, "away-9m": 540, "away-20m": 1200}
BURST = (0, 4, 8)
"""The seconds of a burst's writes. With ``typos``, all but the last are wrong."""

LATE_KEY = 60

UNREACHABLE, LATE_ACCEPTANCE = 300, 45
"""Seconds from the write in which the bridge cannot ask the database, or nobody can log in with the
new value."""

DIMENSIONS = {
    "tasks": tuple(TASKS),
    "update": tuple(UPDATES),
    "restart": tuple(RESTARTS),
    "check": tuple(CHECKS),
    "without_login": ("crashes", "unhealthy", "exits-0", "one-probe"),
    "connections": tuple(CONNECTIONS),
    "secret": ("alias", "no-alias", "role", "leak"),
    "value": ("good", "wrong", "revoked"),
    "neighbour": ("alone", "shared", "broken", "slow", "second-key", "second-key-revoked"),
    "event": (
        *("calm", *OUTAGES, "deploy", "deploys", "scaling", "force", "release", "slow-pull"),
        *("bad-release", "kill", "stop", "reboot", "new-leader", "sealed"),
    ),
    "begins": ("before", "during", "after-10s", "after-100s"),
    "operator": ("waits", "forces", "redeploys"),
    "pair": ("no-pair", "pair", "two-paths", "late-key"),
    "writes": ("one-write", "burst", "typos"),
    "precheck": ("no-precheck", "precheck", "unreachable", "accepts-late"),
}
"""Each value has a word of its own. A row's name leaves out the first of each dimension."""

TOGETHER = ("pair", "writes")
ON_REQUEST = (*TOGETHER, "precheck")
"""Dimensions that are drawn only on request, so that a seed's other rows stay comparable.

A certificate and its key are renewed with ``db``: by one write, in two paths at once, or with the
key a minute late.
"""

CROWDS = ("many", "tolerant")
"""Neighbours that are drawn only on request, since a row costs thrice as much: seven services share
the secret, and go as 1, 5 and 1. With ``tolerant``, only the first works on the wrong value."""

_DIMENSION_OF = {value: name for name, values in DIMENSIONS.items() for value in values}
_DIMENSION_OF |= dict.fromkeys(CROWDS, "neighbour")


@dataclass(frozen=True, kw_only=True)
class Row:
    tasks: str
    update: str
    restart: str
    check: str
    without_login: str
    connections: str
    secret: str
    value: str
    neighbour: str
    event: str
    begins: str
    operator: str
    pair: str = "no-pair"
    writes: str = "one-write"
    precheck: str = "no-precheck"

    @classmethod
    def named(cls, name):
        words = name.split(",")
        if unknown := [word for word in words if word not in _DIMENSION_OF]:
            raise ValueError(f"no dimension has {unknown}; the words are {list(_DIMENSION_OF)}")
        plain = cls(**{dimension: values[0] for dimension, values in DIMENSIONS.items()})
        return replace(plain, **{_DIMENSION_OF[word]: word for word in words})

    def __str__(self):
        words = [value for name, value in asdict(self).items() if value != DIMENSIONS[name][0]]
        return ",".join(words) or "calm"

    @property
    def can_exist(self):
        if self.check == "no-check" and self.without_login != "crashes":
            return False
        if self.neighbour == "tolerant" and self.value != "wrong":
            return False
        if (self.has_burst or self.has_precheck) and self.is_leased:
            return False
        if (self.writes, self.value) == ("typos", "wrong"):
            return False  # that is a wrong burst
        return (self.tasks, self.event) != ("global", "scaling")

    @property
    def has_pair(self):
        return self.pair != "no-pair"

    @property
    def has_burst(self):
        return self.writes != "one-write"

    @property
    def has_precheck(self):
        return self.precheck != "no-precheck"

    @property
    def has_second_secret(self):
        return self.has_pair or self.neighbour.startswith("second-key")

    @property
    def is_leased(self):
        return self.secret in ("role", "leak")

    @property
    def faults(self):
        """The number of independent causes for which tasks fail."""
        return sum(
            (
                self.value != "good",
                self.writes == "typos",
                self.neighbour in ("broken", "second-key-revoked"),
                self.event in (*OUTAGES, "bad-release", "kill", "reboot"),
                # Under `on-failure`, Swarm replaces no task that has exited with 0.
                (self.event, self.restart) == ("stop", "3-attempts"),
            )
        )

    def is_wrong(self, value):
        if self.writes == "typos":
            return value in self.values_of("db", BURST[-1])[1:-1]
        return self.value == "wrong" and value.startswith("db") and value != "db1"

    def values_of(self, secret, at):
        """Return the first value of a secret, and those of its rotation up to a second."""
        is_burst = secret == "db" and self.has_burst
        count = sum(second <= at for second in BURST) if is_burst else 1
        return [f"{secret}{number}" for number in range(1, count + 2)]

    @property
    def count(self):
        return TASKS[self.tasks]

    @property
    def time_to_update(self):
        """Seconds from a good update until its last task works."""
        delay = UPDATES[self.update].get("Delay", 0) // 10**9
        return self.count * self.time_to_start + (self.count - 1) * delay

    @property
    def time_to_start(self):
        """Seconds from the creation of a task until it works."""
        if self.check == "slow-start":
            return SLOW_START + 2
        return CHECKS[self.check][0] + 2 if CHECKS[self.check] else 3

    @property
    def proof(self):
        """Seconds that the spec's health check, or else one in the image, needs to stop a task."""
        interval, timeout, retries = CHECKS[self.check] or DOCKERS_DEFAULT_CHECK
        return retries * (interval + timeout) + 10

    @property
    def time_to_fail(self):
        """Seconds from the creation of a task that cannot log in until it has ended."""
        if self.without_login == "crashes":
            return self.time_to_start
        return self.proof + (START_PERIOD if self.check == "slow-start" else self.time_to_start)


def is_split(values):
    """Return whether some values include a certificate and the key of another."""
    return {"crt1", "pem2"} <= set(values) or {"crt2", "pem1"} <= set(values)


def drawn(seed, *, crowds=False, together=False, prechecks=False):
    """Yield random rows, without an end.

    With ``together``, each has a pair or a burst. With ``prechecks``, each has a precheck.
    """
    chance = random.Random(seed)
    dimensions = DIMENSIONS | {"neighbour": CROWDS} if crowds else DIMENSIONS
    left_out = ["precheck"] if together else ON_REQUEST
    dimensions = {name: values for name, values in dimensions.items() if name not in left_out}
    if prechecks:
        dimensions["precheck"] = DIMENSIONS["precheck"][1:]
    while True:
        row = Row(**{name: chance.choice(values) for name, values in dimensions.items()})
        if row.can_exist and together == (row.has_pair or row.has_burst):
            yield row


def pairs_in(row):
    values = (
        v for name, v in vars(row).items() if name not in ON_REQUEST or v != DIMENSIONS[name][0]
    )
    return set(combinations(values, 2))


def covering_all_pairs():
    """Return few rows among which each value meets each value of every other dimension."""
    rows = _covering(drawn(0), set())
    return rows + _covering(drawn(0, together=True), set().union(*map(pairs_in, rows)))


def _covering(drawn_rows, known):
    candidates = {row: pairs_in(row) - known for row in islice(drawn_rows, 2000)}
    rows = []
    while any(candidates.values()):
        rows.append(max(candidates, key=lambda row: len(candidates[row])))
        covered = candidates.pop(rows[-1])
        for pairs in candidates.values():
            pairs.difference_update(covered)
    return rows
