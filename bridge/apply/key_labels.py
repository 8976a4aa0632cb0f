"""Fills in the label ``keys`` of versions that were adopted, or mirrored by an earlier release.

It cannot wait for the next rotation: with `max_versions=1`, that removes the value from Vault.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress

from bridge.apply.damage import RenderedVersion
from bridge.apply.version_reader import version_reader
from bridge.errors import BridgeError, ContentRefused
from bridge.model.configuration.desired import Content, Desired
from bridge.model.content.payload import render_files
from bridge.model.content.public_keys import write_keys
from bridge.model.cycle.world import World
from bridge.model.stored.leased import split_content_and_lease
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.labels import KEYS
from bridge.servers.label_writes import write_labels
from bridge.servers.swarm.writable import WritableSwarm
from bridge.servers.vault import Vault

_SECONDS_PER_CYCLE = 1.0
_RETRY_DELAY = 300.0


class KeyLabeller:
    """Reads each such version once. No plan lists these writes, since they change no service."""

    def __init__(self, vault: Vault, swarm: WritableSwarm, clock: Callable[[], float]) -> None:
        self._vault = vault
        self._swarm = swarm
        self._clock = clock
        self._retry_at: dict[str, float] = {}
        self._searched: object = None
        self._unlabelled: list[tuple[SecretVersion, Content]] = []

    def fill_in(self, desired: Desired, world: World, stopping: Callable[[], bool]) -> None:
        """Label as many versions as the time allows; the others follow in later cycles."""
        now = self._clock()
        self._retry_at = {id_: at for id_, at in self._retry_at.items() if at > now}
        inputs = desired, world.swarm, world.vault.paths
        if inputs != self._searched:  # an idle cycle must not visit each secret
            self._unlabelled = list(_unlabelled_versions(desired, world))
        self._searched = inputs
        for version, content in self._unlabelled:
            if stopping() or self._clock() >= now + _SECONDS_PER_CYCLE:
                return
            if version.id not in self._retry_at:
                self._retry_at[version.id] = now + _RETRY_DELAY
                with suppress(BridgeError):  # the polls and the plan report a server's faults
                    self._label(version, content)

    def _label(self, version: SecretVersion, content: Content) -> None:
        keys = None
        with suppress(ContentRefused):  # it was adopted, and does not fit these rules
            if in_vault := version_reader(self._vault)(version.identity):
                fields, _ = split_content_and_lease(in_vault, content)
                files = render_files(fields, content)
                keys = RenderedVersion(fields=fields, content=content, files=files).keys
        write_labels(self._swarm, version.id, {KEYS: write_keys(keys)})


def _unlabelled_versions(desired: Desired, world: World) -> Iterator[tuple[SecretVersion, Content]]:
    """Yield the versions without the label whose files can be made again, and the rules for that.

    A version that was declared unused is read only as the possible rollback target of a pair.
    """
    swarm = world.swarm
    for secret in desired.secrets:
        versions = swarm.versions_of(desired.instance, secret.name)
        for version in versions:
            if version.keys is not None or version.leased or version.removed:
                continue
            if KEYS in swarm.secret_by_id[version.id].labels:
                continue
            if version.unused and not any(each.keys for each in versions):
                continue
            document = world.vault.paths.get(secret.source)
            content = secret.content.for_files(version.as_stored_in_labels.files)
            if (
                isinstance(document, KvDocument)
                and version.as_stored_in_labels.shape in ("", content.shape)
                and version.identity in secret.source.versions(document, swarm.as_of)
            ):
                yield version, content
