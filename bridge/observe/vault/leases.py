"""Caches the state of each lease, and selects the ones to look up again."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace

from bridge.model.stored.leased import GenerationView, Gone
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.task_history import FAILURE_OUTCOMES
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import Life, Unknown, Unreadable
from bridge.observe.vault.cache import MAX_TIMEOUTS_IN_A_ROW
from bridge.observe.vault.read import look_up_generation
from bridge.servers.vault import Vault

REQUESTS_PER_LOOKUP = 2
"""Requests to Vault for looking up one generation."""

MIN_PAUSE_BETWEEN_ROUNDS = 1.0
"""Fewest seconds between two rounds of look-ups, even if a lease expires soon."""


class LeaseLookups:
    """Keeps Vault's answer for each generation until it is looked up again."""

    def __init__(self, vault: Vault, instance: str) -> None:
        self._vault = vault
        self._instance = instance
        self._views: dict[str, GenerationView] = {}
        self._expiries: dict[str, float] = {}

    @property
    def views(self) -> Mapping[str, GenerationView]:
        """The cached state of each generation, by the id of its Docker secret."""
        return dict(self._views)

    def shift_times(self, shift: float) -> None:
        """Shift all stored times by ``shift`` seconds after the wall clock was set."""
        self._views = {key: view.shifted(shift) for key, view in self._views.items()}
        self._expiries = {key: expiry + shift for key, expiry in self._expiries.items()}

    def forget(self, secret_ids: Iterable[str] | None = None) -> None:
        """Drop the answers for some generations, or for all, so that they are looked up again."""
        for secret_id in list(self._views if secret_ids is None else secret_ids):
            self._views.pop(secret_id, None)

    def drop_stale_answers(self, budget: float) -> None:
        """Drop the answers for doubtful generations, and the oldest answers for the others.

        The previous answer already shows when a lease has to be renewed, so hundreds of leases need
        not be looked up in every round.

        Args:
            budget: Requests that the next round may spend on generations that are not in doubt.
        """
        count = max(1, int(budget / REQUESTS_PER_LOOKUP))
        settled = {key: view for key, view in self._views.items() if view.lease_and_token_alive}
        oldest = sorted(settled, key=lambda key: settled[key].as_of)[:count]
        self._views = {key: view for key, view in settled.items() if key not in oldest}

    def look_up_missing(
        self,
        swarm: SwarmView,
        vault: VaultView,
        clock: Callable[[], float],
        between: Callable[[], object] = lambda: None,
    ) -> None:
        """Look up each generation without a current answer; during an outage all are unknown.

        Args:
            between: Called before each look-up, since many of them take a long time.
        """
        tracked = [
            version
            for version in swarm.versions
            if version.leased and version.leased.is_tracked and version.instance == self._instance
        ]
        if not tracked:
            self._views = {}
            return  # spares a look at each path
        self.forget(self._generation_ids_with_task_failure_since_lookup(swarm, clock()))
        earlier = self._views
        self._look_up_generations(tracked, vault, clock, between)
        if companions := self._generation_ids_sharing_service_with_lost_lease(earlier, swarm):
            # Leases are often lost together, and a service needs all of them in one update (I17).
            self.forget(companions)
            self._look_up_generations(tracked, vault, clock, between)

    def _generation_ids_with_task_failure_since_lookup(
        self, swarm: SwarmView, now: float
    ) -> set[str]:
        """Return the generations with which a task has failed in a rollout, after their lookup.

        The verdict on that rollout must not blame its version for a lease that was lost meanwhile.
        """
        outdated: set[str] = set()
        for service_id in swarm.rolling_versions_by_service:
            service = swarm.service_by_id.get(service_id)
            if service is None:
                continue
            for task in swarm.history_of(service).tasks_with_outcome(FAILURE_OUTCOMES):
                for secret_id in task.secret_ids & self._views.keys():
                    if self._views[secret_id].as_of < task.state_at <= now:
                        outdated.add(secret_id)
        return outdated

    def _generation_ids_sharing_service_with_lost_lease(
        self, earlier: Mapping[str, GenerationView], swarm: SwarmView
    ) -> set[str]:
        """Return the generations with an older answer that share a service with a lost one."""
        older = {key for key, view in self._views.items() if view is earlier.get(key)}
        companions: set[str] = set()
        for secret_id, view in self._views.items():
            is_lost = isinstance(view.lease, Gone) or isinstance(view.custody, Gone)
            if is_lost and secret_id not in older:
                for service in swarm.services_by_secret.get(secret_id, ()):
                    companions |= service.secret_ids & older
        return {
            secret_id for secret_id in companions if self._views[secret_id].lease_and_token_alive
        }

    def _look_up_generations(
        self,
        tracked: Iterable[SecretVersion],
        vault: VaultView,
        clock: Callable[[], float],
        between: Callable[[], object],
    ) -> None:
        outages = (s for s in vault.paths.values() if isinstance(s, Unreadable) and s.everywhere)
        outage = next(outages, None)
        down = Unknown(outage.reason, outage.message) if outage else None
        previous, self._views, failures = self._views, {}, 0
        for version in tracked:
            view, now = previous.get(version.id), clock()
            if down:
                view = GenerationView(now, down, down)
            elif view is None or view.is_outdated(now):
                between()
                polled = vault.paths.get(version.identity.source)
                view = look_up_generation(self._vault, version, now, polled)
                if isinstance(view.lease, Unknown) and view.lease.is_vault_unavailable:
                    failures += 1
                    vault_is_down = failures >= MAX_TIMEOUTS_IN_A_ROW or not self._vault.is_up()
                    down = view.lease if vault_is_down else None
            if isinstance(view.lease, Unknown):
                last_known_expiry = self._expiries.get(version.id, 0.0)
                view = replace(view, lease=replace(view.lease, expires_at=last_known_expiry))
            self._views[version.id] = view

    def next_lookup_at(self, now: float) -> float | None:
        """Return the deadline for retrying unknown leases before they expire; None if none is."""
        times: list[float] = []
        for secret_id, view in self._views.items():
            if isinstance(view.lease, Life):
                self._expiries[secret_id] = view.lease.expires_at
            elif isinstance(view.lease, Unknown) and self._expiries.get(secret_id, 0.0) > now:
                times.append(
                    now + max(MIN_PAUSE_BETWEEN_ROUNDS, (self._expiries[secret_id] - now) / 4)
                )
        self._expiries = {
            key: expiry for key, expiry in self._expiries.items() if key in self._views
        }
        return min(times, default=None)
