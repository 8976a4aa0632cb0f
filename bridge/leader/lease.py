"""The leader's lease: of several bridges of one instance, only the one that holds it acts.

The lease is stored in the labels of a Docker config, which are written with compare-and-set.

1. A bridge holds it only through acknowledged writes, and only for two thirds of its duration after
   the latest one was sent. Reads prove nothing: a manager that is cut off from the others answers
   them from its last known state for about ten seconds.
2. Another bridge takes it over after seeing it unchanged for its whole duration, or at once if the
   swarm or the kernel shows that its holder has exited.
3. Each bridge measures durations with its own clock. The clocks of two machines are never compared.

The lease cannot be shorter: Swarm's own leader election blocks writes for about 20 s, and the lease
would change hands each time. A node that is down does not prove that the leader has exited, since
it may only be cut off.
"""

import contextlib
import time
import uuid
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from bridge.errors import (
    Cancelled,
    NameTaken,
    OutOfSequence,
    SwarmError,
    SwarmRefused,
    SwarmUnreachable,
)
from bridge.model.cycle.leadership import (
    HOLDER_LABEL,
    LEADER_LEASE_TTL,
    VAULT_ERRORS_LABEL,
    LeaderLeaseHolder,
    leader_lease_config_name,
    task_has_finished,
    write_vault_errors,
)
from bridge.model.cycle.unchecked import WhyCredentialIsUnchecked
from bridge.model.text.times import timestamp
from bridge.model.vault.view import VaultErrors
from bridge.model.versions.labels import PREFIX
from bridge.runtime.clock import boot_clock
from bridge.runtime.processes import (
    boot_and_pid_namespace_of,
    has_exited,
    this_container,
    this_host,
    unique_id_of_this_process,
)
from bridge.servers.swarm import Swarm

_LEASE_CONFIG_DATA = b"the leader's lease of vault-swarm-bridge\n"
_TRIES = 3


class LeaderLease:
    """The lease of one instance, as one bridge sees it.

    Args:
        configuration: Digest of this bridge's configuration, see ``Desired.digest_for_peers``.
        ttl: Seconds, the same for all bridges of an instance.
        clock: Monotonic seconds that also pass while the process is stopped.

    Attributes:
        other_holder: The holder, if that is another bridge.
        watch_period: Seconds between two polls of one Vault path by this bridge; written with each
            renewal. 0 while it is not known.
        own_holder: The holder record that this bridge last wrote; None before its first write.
        takeovers: How often this bridge has tried to take the lease while it was not the holder.
    """

    def __init__(
        self,
        swarm: Swarm,
        *,
        instance: str,
        configuration: str = "",
        ttl: float = LEADER_LEASE_TTL,
        clock: Callable[[], float] = boot_clock,
    ) -> None:
        self._swarm = swarm
        self._instance = instance
        self._base_labels = {f"{PREFIX}instance": instance}
        self._ttl = ttl
        self._clock = clock
        process, container = unique_id_of_this_process(), this_container()
        self._me = LeaderLeaseHolder(
            id=uuid.uuid4().hex,
            host=this_host(),
            process=process,
            configuration=configuration,
            at="",
            container=container,
        )
        self._sent_at: float | None = None
        self._report = ""
        self._unchanged_since: tuple[int, float] | None = None
        self.other_holder: LeaderLeaseHolder | None = None
        self.watch_period = 0.0
        self.own_holder: LeaderLeaseHolder | None = None
        self.takeovers = 0

    @property
    def holder_has_same_config(self) -> bool:
        """Whether the holder has the same configuration as this bridge."""
        return (
            self.other_holder is None or self.other_holder.configuration == self._me.configuration
        )

    def is_held_by(self, holder: LeaderLeaseHolder) -> bool:
        """Return whether a holder is this bridge."""
        return holder.id == self._me.id

    @property
    def seconds_until_due(self) -> float:
        """Seconds after which to renew the lease, or to see whether it is free."""
        if self._sent_at is None:
            return self._ttl / 6
        return max(self._ttl / 30, self._sent_at + self._ttl / 3 - self._clock())

    def is_ours(self) -> bool:
        """Return whether this bridge holds the lease. Sends no request; safe in any thread."""
        return self._was_written_within(self._ttl * 2 / 3)

    @property
    def lapsed(self) -> bool:
        """Whether this bridge held the lease, and failed to renew it in time."""
        return self._sent_at is not None and not self.is_ours()

    def take_or_renew_if_due(self) -> bool:
        """Take the lease, or renew it after a third of its duration; return whether it is ours.

        Raises:
            SwarmError: No usable answer came, and the lease has lapsed or was not ours.
        """
        if self._was_written_within(self._ttl / 3):
            return True
        if self.lapsed:
            self._sent_at = None  # it must be taken anew, unless another bridge has it
        try:
            return self._write_lease_with_retries() and self.is_ours()
        except SwarmError:
            if self.is_ours():
                return True
            self._sent_at = None
            raise

    def renew(self) -> bool:
        """Take or renew the lease now, as before each irreversible write.

        The answer must come within a third of the lease's duration, even if the lease was held
        before. So at least two thirds are left for the write that follows.

        Raises:
            SwarmError: No answer came.
        """
        for _ in range(_TRIES):
            if not self._write_lease_with_retries():
                return False
            if self._was_written_within(self._ttl / 3):
                return True
        return False

    def _was_written_within(self, seconds: float) -> bool:
        """Return whether the latest acknowledged write was sent less than ``seconds`` ago."""
        sent_at = self._sent_at  # read once, since another thread may change it
        return sent_at is not None and self._clock() < sent_at + seconds

    def store_vault_errors(
        self,
        unreadable: VaultErrors,
        unchecked: Mapping[str, WhyCredentialIsUnchecked] | None = None,
    ) -> None:
        """Store unreadable and unchecked secrets with the lease; write at once after a change.

        Raises:
            SwarmError: No answer came; the next renewal writes it.
        """
        text = write_vault_errors(unreadable) if unreadable else ""
        holder = replace(self._me, unchecked=unchecked or {})
        if (text, holder) == (self._report, self._me):
            return
        self._report, self._me = text, holder
        if self._sent_at is not None:
            self._write_lease_with_retries()

    def release(self) -> None:
        """Release the lease, if it is ours, so that another bridge can take it at once."""
        if self._sent_at is None:
            return
        self._sent_at = None
        with contextlib.suppress(SwarmError):
            config = self._swarm.config(leader_lease_config_name(self._instance))
            holder = _parse_lease_holder(config)
            if config is not None and holder and self.is_held_by(holder):
                self._swarm.set_config_labels(config, self._base_labels)

    def _write_lease_with_retries(self) -> bool:
        """Write the lease as ours; try again if another bridge wrote it in between.

        Raises:
            SwarmRefused: The name is taken on every attempt, yet no config has it: another
                instance's name differs from ours only in case.
        """
        taken = 0
        for _ in range(_TRIES):
            try:
                return self._write_if_free()
            except OutOfSequence:
                continue
            except NameTaken:
                taken += 1
            except KeyError, TypeError, ValueError, AttributeError:
                name = leader_lease_config_name(self._instance)
                raise SwarmUnreachable(
                    f"the Docker config {name}, the leader's lease, is not understood",
                    hint=f"look at it with `docker config inspect {name}`; it may be removed",
                ) from None
        self._sent_at = None
        if taken == _TRIES:
            raise SwarmRefused(
                f"another bridge's `instance` is {self._instance} but for capital letters, which"
                " Docker does not tell apart",
                hint="give this bridge another `instance`",
            )
        return False

    def _write_if_free(self) -> bool:
        sent_at = self._clock()
        config = self._swarm.config(leader_lease_config_name(self._instance))
        holder = _parse_lease_holder(config)
        if config is not None and holder and not self._may_take_lease(config, holder):
            self._sent_at, self.other_holder = None, holder
            return False
        # A clean-up has removed our lease. Any bridge that had led since would have left a new one.
        is_only_removed = config is None and self.is_ours()
        if not is_only_removed and (holder is None or not self.is_held_by(holder)):
            self.takeovers += 1  # before the write, which may land without an answer
        holding = replace(self._me, at=timestamp(time.time()), watch_period=self.watch_period)
        labels = self._base_labels | {HOLDER_LABEL: holding.write()}
        labels |= {VAULT_ERRORS_LABEL: self._report} if self._report else {}
        if config is None:
            self._swarm.create_config(
                leader_lease_config_name(self._instance), _LEASE_CONFIG_DATA, labels
            )
        else:
            self._swarm.set_config_labels(config, labels)
        self._sent_at, self._unchanged_since, self.other_holder, self.own_holder = (
            sent_at,
            None,
            None,
            holding,
        )
        return True

    def _may_take_lease(self, config: dict[str, Any], holder: LeaderLeaseHolder) -> bool:
        if (
            self.is_held_by(holder)
            or has_exited(holder.process)
            or self._container_has_exited(holder)
        ):
            return True
        index = int(config["Version"]["Index"])
        if self._unchanged_since is None or self._unchanged_since[0] != index:
            self._unchanged_since = index, self._clock()
        return self._clock() >= self._unchanged_since[1] + self._ttl

    def _container_has_exited(self, holder: LeaderLeaseHolder) -> bool:
        """Return whether the holder's container is known to have exited or restarted."""
        if not holder.container:
            return False
        if holder.container == self._me.container:
            return boot_and_pid_namespace_of(holder.process) != boot_and_pid_namespace_of(
                self._me.process
            )
        return task_has_finished(self._swarm.tasks(), holder.container)


def read_lease_holder(swarm: Swarm, instance: str) -> LeaderLeaseHolder | None:
    """Return the bridge that holds an instance's lease, or was the last to hold it.

    Whether a holder's container has exited is only looked up once its heartbeat is overdue.

    Raises:
        SwarmUnreachable: The swarm gives no usable answer.
    """
    holder = _parse_lease_holder(swarm.config(leader_lease_config_name(instance)))
    if holder is None or not holder.is_unexpired(now := time.time()):
        return holder
    exited = has_exited(holder.process)
    if not exited and holder.container and holder.age(now) > LEADER_LEASE_TTL / 2:
        exited = task_has_finished(swarm.tasks(), holder.container)
    return replace(holder, has_exited=exited)


def _parse_lease_holder(config: dict[str, Any] | None) -> LeaderLeaseHolder | None:
    return LeaderLeaseHolder.read((config or {}).get("Spec", {}).get("Labels") or {})


class Leadership:
    """The leadership of an instance, as far as this bridge knows it.

    Args:
        lease: The leader's lease, as this bridge sees it.
        stopping: Returns whether this bridge was asked to stop.

    Attributes:
        leads: Whether this bridge held the lease after the latest ``take_or_keep``.
        leader: Host of the leader if that is another bridge; else empty.
        just_took_over: Whether this bridge became the leader with the latest ``take_or_keep``. Its
            cached state is then outdated, since another bridge may have acted in between.
    """

    def __init__(self, lease: LeaderLease, stopping: Callable[[], bool]) -> None:
        self.lease = lease
        self._stopping = stopping
        self.leads = False
        self.leader = ""
        self.just_took_over = False
        self._lost = False
        self._takeovers = 0

    def take_or_keep(self) -> bool:
        """Take or keep the lease if possible; return whether this bridge leads.

        Raises:
            SwarmError: The swarm gives no usable answer.
        """
        leads = self.lease.take_or_renew_if_due()
        self.leader = self.lease.other_holder.host if self.lease.other_holder else ""
        # Another bridge may have led and exited since the last cycle, without this one seeing it.
        took_over = self.lease.takeovers != self._takeovers
        self.just_took_over = leads and (self._lost or not self.leads or took_over)
        self._takeovers = self.lease.takeovers
        self.leads, self._lost = leads, False
        return leads

    @property
    def holder(self) -> LeaderLeaseHolder | None:
        """The leader, whether this bridge or another, as far as this one knows."""
        return self.lease.other_holder or (self.lease.own_holder if self.leads else None)

    def renew_if_due(self) -> bool:
        """Renew the lease if that is due, as during a long read; return False once it is lost.

        A bridge that does not lead has nothing to lose.
        """
        if not self.leads or self._lost:
            return not self._lost
        try:
            self._lost = not self.lease.take_or_renew_if_due()
        except SwarmError:
            self._lost = True
        except Cancelled:
            if self._stopping():
                raise
            self._lost = True
        return not self._lost

    def renew_before_irreversible_write(self) -> bool:
        """Renew the lease before an irreversible write; return whether it is still ours.

        Without an answer, the lease counts as lost.
        """
        try:
            return self.lease.renew()
        except SwarmError:
            return False
