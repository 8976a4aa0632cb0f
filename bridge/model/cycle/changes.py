"""The user-facing summary of a plan, across all the cycles needed to complete it."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from bridge.model.configuration.desired import AskedBy
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.reasons import Reason


class ChangeKind(StrEnum):
    """The kinds of change that the summary of a plan counts.

    ``END`` stands for retiring or revoking a credential.
    """

    CREATE = "create"
    ROLL = "roll"
    REMOVE = "remove"
    END = "end"


@dataclass(frozen=True, slots=True)
class PlannedMove:
    """A planned move of a service from one Docker secret to another.

    Attributes:
        secret: The secret's name in the configuration.
        before: The name of the current Docker secret; empty if the service has none yet.
        after: The name of the new Docker secret; empty if a rollback removes the reference.
        summary: A description of the move, including changed file fields.
        asked_by: Why the service gets the secret.
    """

    secret: str
    before: str
    after: str
    summary: str
    asked_by: AskedBy = AskedBy.FILE


@dataclass(frozen=True, kw_only=True, slots=True)
class Change:
    """One change that ``plan`` shows to the user. Label writes and renewals are not shown.

    Attributes:
        docker_secret: The name of the Docker secret that is created or removed, or whose credential
            is retired; empty for a rollout.
        id: The id of the updated service or of the Docker secret; empty if that is yet to be
            created.
        index: For a rollout: the service's version index; otherwise 0.
        service: For a rollout: the service's name; otherwise empty.
        stack: The stack that deployed the service; empty if none did.
        secrets: The secrets' names in the configuration.
        summary: A one-line description, without the name.
        version: The number of the version or generation to create; otherwise None.
        created: Vault's ``created_time`` of that version, verbatim; empty for a generation.
        moves: For a rollout: the secrets that change.
        now: Whether the next cycle makes this change. Otherwise it follows from that cycle's
            changes, or waits for its turn.
        is_rollback: Whether it is a rollback.
        wave: For a rollout in waves: the wave's number, from 1; otherwise 0.
        verified: Whether the new Docker secret is known to have the configured content. False for a
            KV version, whose value is not read until it is mirrored.
    """

    kind: ChangeKind
    summary: str
    reason: Reason
    why: str
    secrets: tuple[str, ...]
    docker_secret: str = ""
    id: str = ""
    index: int = 0
    service: str = ""
    stack: str = ""
    version: int | None = None
    created: str = ""
    moves: tuple[PlannedMove, ...] = ()
    now: bool = True
    is_rollback: bool = False
    wave: int = 0
    verified: bool = True

    @property
    def name(self) -> str:
        """The name of the changed service or Docker secret."""
        return self.service or self.docker_secret


@dataclass(frozen=True, kw_only=True, slots=True)
class Forecast:
    """All changes that the bridge expects to make until the swarm matches Vault.

    Attributes:
        changes: The changes, in the order in which they start.
        holds: Changes that are blocked until an operator or an outside event releases them.
        under_way: Services with a rollout in progress, each with the secret's name.
        failed: Services that are unhealthy or on which a version failed, each with the secret's
            name. These are not retried automatically.
        waiting: Secrets that wait for something other than a rollout, such as a confirmation from
            Vault.
        notices: Information that requires no action.
        conditions: The current state of each secret.
        duration: An estimate of the seconds until all listed rollouts have baked; 0 without any.
        starts_with_one: Whether some of these rollouts wait for a version's first service.
    """

    changes: tuple[Change, ...]
    holds: tuple[Hold, ...]
    under_way: tuple[tuple[str, ServiceCondition], ...]
    failed: tuple[tuple[str, ServiceCondition], ...] = ()
    waiting: tuple[Condition, ...]
    notices: tuple[Hold, ...]
    conditions: tuple[Condition, ...]
    duration: float = 0.0
    starts_with_one: bool = False

    @property
    def counts(self) -> Mapping[str, int]:
        """The totals for a plan's summary, such as the number of changes of each kind."""
        kinds = Counter(change.kind.value for change in self.changes)
        return {
            **{kind.value: kinds[kind.value] for kind in ChangeKind},
            "under_way": len(self.under_way) + len(self.waiting),
            "held": len(self.holds),
            "failed": len(self.failed),
            "unverified": sum(not change.verified for change in self.changes),
        }
