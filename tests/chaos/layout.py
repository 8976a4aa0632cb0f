"""The secrets, services and times of a chaos run. Times are seconds.

The first stack has four servers, and is deployed with ``render``. The second names only the
aliases, and its file never changes. It has a server, a migration (``restart: none``, under
``scale_to_zero``), a timer that runs for 2 s after each delay of 20 s, and a worker with runs of 8
to 40 s. Only the last two have a ``kind``.
"""

from dataclasses import dataclass

KV = ("partner", "token")
DATABASE = ("orders", "billing", "audit", "stock")
LEASED = ("reports", "queue")
STATIC = "legacy"
CERTIFICATE = "tls"
DYNAMIC = (*DATABASE, *LEASED)
ISSUED = (*DYNAMIC, STATIC, CERTIFICATE)
SECRETS = (*KV, *ISSUED)

ALIASED = ("token", "billing")
PRECHECKED = "audit"


@dataclass(frozen=True, slots=True)
class Service:
    """A service. Its tasks exit with 1 when one of the ``required`` secrets is refused.

    Attributes:
        runs: The lengths of its runs in turn, each ending with exit code 0; empty for a server.
        restart_delay: None for a job, which is never restarted.
    """

    secrets: tuple[str, ...]
    required: tuple[str, ...]
    replicas: int = 1
    order: str = "start-first"
    runs: tuple[int, ...] = ()
    restart_delay: int | None = 2

    @property
    def is_job(self) -> bool:
        return self.restart_delay is None


RENDERED_STACK = "shop"
"""Each deploy of it brings a release, with the names from ``render``."""

UNCHANGED_STACK = "office"
"""Its file names only aliases, and never changes."""

RELEASED = {
    "api": Service(("orders", "billing", "partner"), ("orders", "billing", "partner")),
    "web": Service(("orders", "stock", "tls", "token"), ("token",), replicas=2),
    "worker": Service(("queue", "legacy", "audit", "partner"), ("partner",), order="stop-first"),
    "books": Service(("reports", "billing", "legacy", "token"), ("reports", "token")),
}
UNCHANGED = {
    "portal": Service(ALIASED, ALIASED),
    "migrate": Service(ALIASED, ALIASED, runs=(3,), restart_delay=None),
    "timer": Service(ALIASED, ALIASED, runs=(2,), restart_delay=20),
    "consumer": Service(ALIASED, ALIASED, runs=(8, 8, 40, 8, 12, 8)),
}
SERVICES = RELEASED | UNCHANGED


def full_name(service: str) -> str:
    return f"{UNCHANGED_STACK if service in UNCHANGED else RENDERED_STACK}_{service}"


REDEPLOY = 40
"""The period at which the unchanged stack is deployed."""
POLL = 3
"""``poll.interval``, which is also the period of lease lookups."""
BAKE = 2
TIMEOUT = 30
"""``rollout.timeout``."""
GRACE = 3
TTL = 60
RENEWAL = TTL / 3
PROVISIONAL_TTL = 30
