"""The sink that writes the status to Vault, in its own thread and on its own connection."""

import threading
from collections import deque
from collections.abc import Callable

from bridge.config import Configuration
from bridge.model.configuration.settings import StatusSettings
from bridge.model.cycle.leadership import LEADER_LEASE_TTL
from bridge.model.cycle.plan import CycleReport
from bridge.model.reporting.events import Event
from bridge.runtime.cancellation import Cancellation
from bridge.runtime.clock import boot_clock
from bridge.runtime.logs import Log, describe_traceback
from bridge.servers.vault import Vault
lazy from bridge.publish.vault_status.writer import StatusWriter

WRITE_INTERVAL = 0.5
"""Seconds between two rounds of writes; only the latest cycle in between is written."""

FINAL_WRITE_PAUSE = 0.1
"""The shorter pause before a cycle that leaves nothing to do, since ``wait`` may wait for it."""

MANY_ACTIONS = 20
"""More actions than one cycle of an ordinary rotation has."""


class VaultStatusSink:
    """Writes the status while this bridge leads.

    Args:
        vault: Returns the bridge's Vault client, whose login and rate limit this sink shares.
        starts_late: Whether it writes nothing during the first cycles, while each has many actions.
            Those would outdate each document several times. Meanwhile no heartbeat vouches for any.
    """

    name = "vault_status"

    def __init__(self, vault: Callable[[], Vault], log: Log, *, starts_late: bool = False) -> None:
        self._vault, self._log = vault, log
        self._is_waiting = starts_late
        self._worker: _StatusWriterThread | None = None

    def configure(self, configuration: Configuration) -> None:
        """Start, keep or stop writing."""
        if self._worker and _vault_settings_and_instance(
            self._worker.configuration
        ) == _vault_settings_and_instance(configuration):
            self._worker.configuration = configuration
            return
        self.close()
        if settings := configuration.settings.vault.status:
            vault = self._vault().for_thread(Cancellation().for_background_thread())
            self._worker = _StatusWriterThread(vault, settings, configuration, self._log)
            self._worker.start()

    def publish(self, report: CycleReport) -> None:
        """Hand a cycle to the worker thread."""
        self._is_waiting = self._is_waiting and len(report.outcomes) > MANY_ACTIONS
        if self._worker and not self._is_waiting:
            self._worker.cycles.append((report, self._worker.configuration, boot_clock()))
            if report.plan and report.plan.finished:
                self._worker.wakeup.set()

    def close(self, timeout: float = 1.0) -> None:
        """Finish pending writes within ``timeout`` seconds, then mark the heartbeat as stopped."""
        if self._worker:
            self._worker.stop(timeout)
            self._worker = None


def _vault_settings_and_instance(configuration: Configuration) -> object:
    return configuration.settings.vault, configuration.desired.instance


class _StatusWriterThread(threading.Thread):
    """Runs the writer, and keeps the heartbeat alive only while cycles succeed."""

    def __init__(
        self, vault: Vault, settings: StatusSettings, configuration: Configuration, log: Log
    ) -> None:
        super().__init__(name="vault status", daemon=True)
        self.configuration = configuration
        self.cycles: deque[tuple[CycleReport, Configuration, float]] = deque(maxlen=1)
        self.wakeup = threading.Event()
        self._vault, self._log = vault, log
        self._writer = StatusWriter(vault.session, settings, configuration.desired.instance, log)
        self._stopping = threading.Event()
        self._leads_until = self._deadline = 0.0
        self._crashed = False

    def stop(self, timeout: float) -> None:
        self._deadline = boot_clock() + timeout
        self._stopping.set()
        self.wakeup.set()
        self.join(timeout + 1.0)

    def run(self) -> None:
        while not self._stopping.is_set():
            self.wakeup.clear()
            has_more = self._try_pending_writes()
            if not has_more and not self._stopping.wait(FINAL_WRITE_PAUSE):
                self.wakeup.wait(WRITE_INTERVAL - FINAL_WRITE_PAUSE)
        while self._try_pending_writes() and boot_clock() < self._deadline:
            pass
        self._writer.withdraw_heartbeat("Stopped", "the bridge has exited")
        self._vault.close()

    def _try_pending_writes(self) -> bool:
        try:
            if self.cycles:
                self._pass_cycle_to_writer(*self.cycles.pop())
            if boot_clock() < self._leads_until:
                return self._writer.write()
            self._writer.withdraw_heartbeat(
                "Failing", f"no cycle has finished for {LEADER_LEASE_TTL:g}s"
            )
        except Exception as error:  # noqa: BLE001 - the next cycle may be written
            if not self._crashed:
                self._log.error(
                    Event.OUTLET_FAILED,
                    outlet=VaultStatusSink.name,
                    error=describe_traceback(error),
                )
            self._crashed, self._leads_until = True, 0.0
        return False

    def _pass_cycle_to_writer(
        self, report: CycleReport, configuration: Configuration, received_at: float
    ) -> None:
        self._leads_until = 0.0
        if report.leads and report.world and report.plan:
            now = report.at + boot_clock() - received_at
            self._writer.poll_period = report.holder.watch_period if report.holder else 0.0
            self._writer.update_from_cycle(configuration, report.world, report.plan, now)
            self._leads_until = received_at - report.took + LEADER_LEASE_TTL
        elif report.outage:
            self._writer.report_outage(report.error, report.outage, report.at)
        elif report.error:
            self._writer.withdraw_heartbeat("Failing", report.error)
        else:
            self._writer.withdraw_heartbeat("Stopped", "another bridge is taking over")
