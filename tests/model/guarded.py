"""Judges each write of a model's bridge by the guard's rules: none of them may be refused."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress

from bridge.errors import NotFound
from bridge.guard.refusals import Outdated, Refused
from bridge.guard.requests import count_in, references_in
from bridge.guard.rules import Rules, new_baselines
from bridge.guard.shown import bridge_labels
from bridge.model.configuration.desired import Desired
from bridge.model.content.payload import Concealed
from bridge.model.stored.docker_secret import SECRET, DockerSecret
from bridge.model.versions.labels import WOKEN
from tests.support.fakes import FakeSwarm
from tests.support.fakes.store import Json


class GuardedWrites:
    """The writes of ``FakeSwarm``. They are carried out even if a guard would refuse them."""

    CALLS = frozenset(("create_secret", "set_secret_labels", "remove_secret", "update_service"))

    def __init__(self, swarm: FakeSwarm, desired: Desired, fail: Callable[[Exception], None]):
        self._swarm = swarm
        self._rules = Rules(desired, max_versions=1000)
        self._fail = fail

    def create_secret(
        self, name: str, data: Concealed, labels: Mapping[str, str], template_driver: str = ""
    ) -> str:
        with self._judged():
            siblings = [
                s for s in self._secrets().values() if s.labels.get(SECRET) == labels[SECRET]
            ]
            self._rules.check_creation(DockerSecret("", name, 0, labels, template_driver), siblings)
        return self._swarm.create_secret(name, data, labels, template_driver)

    def set_secret_labels(
        self, secret_id: str, index: int, name: str, labels: Mapping[str, str]
    ) -> None:
        with self._judged():
            raw = self._swarm.stored_secrets().get(secret_id)
            if raw and raw["Version"]["Index"] == index:
                present = _docker_secret(raw)
                self._rules.check_labels(present, bridge_labels(labels))
                for service_id, record in new_baselines(present.labels, labels).items():
                    service = self._swarm.service(service_id)
                    self._rules.check_record(labels[SECRET], record, service, self._secrets())
        self._swarm.set_secret_labels(secret_id, index, name, labels)

    def remove_secret(self, secret_id: str) -> None:
        with self._judged():
            if raw := self._swarm.stored_secrets().get(secret_id):
                self._rules.check_removal(_docker_secret(raw))
        self._swarm.remove_secret(secret_id)

    def update_service(self, service_id: str, index: int, spec: Json) -> None:
        with self._judged():
            raw, secrets = self._swarm.service(service_id), self._secrets()
            after = references_in(spec)
            if raw["Version"]["Index"] == index and all(r.secret_id in secrets for r in after):
                old, new = (
                    (each.get("Labels") or {}).get(WOKEN, "") for each in (raw["Spec"], spec)
                )
                to_zero = count_in(spec) == 0 and count_in(raw["Spec"]) != 0
                woken = "" if new == old else new
                self._rules.check_update(raw, after, woken, secrets, to_zero=to_zero)
        self._swarm.update_service(service_id, index, spec)

    def _secrets(self) -> dict[str, DockerSecret]:
        return {key: _docker_secret(raw) for key, raw in self._swarm.stored_secrets().items()}

    @contextmanager
    def _judged(self) -> Iterator[None]:
        try:
            with suppress(NotFound, Outdated):  # the bridge reads again, as after the engine's
                yield
        except Refused as refusal:
            self._fail(AssertionError(f"the guard's rule {refusal.rule} would refuse: {refusal}"))


def _docker_secret(raw: Json) -> DockerSecret:
    spec = raw["Spec"]
    driver = (spec.get("Templating") or {}).get("Name", "")
    return DockerSecret(raw["ID"], spec["Name"], 0, spec.get("Labels") or {}, driver)
