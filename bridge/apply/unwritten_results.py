"""Keeps the results of tries until the swarm shows their labels, since a write may fail or wait."""

from collections.abc import Iterator

from bridge.decide.context import Context
from bridge.decide.versions.try_results import label_write_for
from bridge.model.cycle.actions import Annotate
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.tried import Tried, TriedByPrecheck, TryResult


class UnwrittenResults:
    """The results that differ from their version's labels; false if there is none."""

    def __init__(self) -> None:
        self._results: dict[str, TriedByPrecheck] = {}
        self._tested: dict[str, frozenset[str]] = {}

    def __bool__(self) -> bool:
        return bool(self._results)

    def of(self, version: SecretVersion) -> TriedByPrecheck:
        """Return a version's latest results, written or not."""
        return self._results.get(version.id, version.tried)

    def put(self, version: SecretVersion, key: str, tried: Tried, tests: frozenset[str]) -> None:
        """Keep the result at the precheck ``key``, and the fields that it tests if it is a pass."""
        self._results[version.id] = {**self.of(version), key: tried}
        if tried.result == TryResult.PASSED:
            self._tested[version.id] = tests.union(self._tested.get(version.id, ()))

    def drop_outdated(self, context: Context) -> None:
        """Drop the results of prechecks that have left the configuration: they withhold nothing."""
        tried = [version for version in context.own_versions if version.tried]
        secrets = {secret.name: secret for secret in context.desired.secrets} if tried else {}
        for version in tried:
            if (secret := secrets.get(version.secret)) and not secret.config_error:
                results = self.of(version)
                current = results.keys() & {precheck.key for precheck in secret.prechecks}
                if len(current) < len(results):
                    self._results[version.id] = {key: results[key] for key in current}

    def take_label_writes(self, context: Context) -> Iterator[Annotate]:
        """Yield the writes that are due, and forget the results that need none."""
        secrets = {s.name: s for s in context.desired.secrets} if self._results else {}
        for version_id, results in tuple(self._results.items()):
            version = context.swarm.version_by_id.get(version_id)
            secret = secrets.get(version.secret) if version else None
            if version and secret and not version.is_gone and version.tried != results:
                yield label_write_for(version, secret, results, self._tested.get(version_id, ()))
            else:
                del self._results[version_id]
                self._tested.pop(version_id, None)
