"""Reads the inputs of ``list``: the heartbeat and the pages of every instance."""

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace

from bridge.cli.wait.locations import (
    NO_STATUS_HINT,
    PERMISSION_ERRORS,
    READER_POLICY_HINT,
    instance_folders,
    split_mount_and_path,
    vault_time,
)
from bridge.errors import VaultError
from bridge.model.configuration.settings import StatusSettings
from bridge.report.vault_status import inventory
from bridge.report.vault_status.documents import (
    HEARTBEAT,
    INDEX,
    PAGES,
    SECRETS,
    HeartbeatDocument,
    Index,
    RowPage,
    SecretStatus,
    parse_status_document,
)
from bridge.report.vault_status.inventory import InstanceListing
from bridge.report.vault_status.requests import REQUESTS, RequestsStatus
from bridge.report.vault_status.verdict import (
    InstanceDocuments,
    absent_bridge_verdict,
)
from bridge.servers.vault import Vault
from bridge.servers.vault.documents import KvDocumentStore, kv2_mounts

_RETRY_PAUSES = (0.5, 1.0, 2.0)
"""Seconds between reads of an instance whose bridge is writing its pages."""


def read_listings(
    vault: Vault,
    prefixes: Sequence[str],
    instances: Sequence[str],
    sleep: Callable[[float], None] = time.sleep,
) -> tuple[list[InstanceListing], float]:
    """Return the listing of each instance, and Vault's time. Raises ``VaultError``.

    Args:
        prefixes: As ``MOUNT/PREFIX``, each of which must have a status; empty to search.
        instances: Empty for all.
    """
    now = vault_time(vault)
    locations = [
        split_mount_and_path(vault, prefix)[:2] for prefix in prefixes
    ] or _default_status_locations(vault)
    listings: list[InstanceListing] = []
    used_prefixes = set()
    for label, mount, folder in instance_folders(vault, locations, instances):
        try:
            listing = _InstanceReader(vault, label, mount, folder).read(sleep)
        except PERMISSION_ERRORS as error:
            message = f"its status cannot be read: {error.message}"
            listing = InstanceListing(
                name=label, state=inventory.UNCONFIRMED, message=message, to_do=READER_POLICY_HINT
            )
        if listing:
            listings.append(listing)
            used_prefixes.add(f"{mount}/{folder.rpartition('/')[0]}")
    # A mistyped name or prefix must not look like a swarm in which all is well.
    missing = set(instances) - {listing.name for listing in listings}
    if not instances and not listings:
        where = " or ".join(f"{mount}/{prefix}" for mount, prefix in locations)
        raise VaultError(f"no bridge has a status at {where}", hint=NO_STATUS_HINT)
    if not instances:
        missing = set(prefixes) - used_prefixes
    listings += (
        InstanceListing(
            name=name, state=inventory.ABSENT, message="it has no status", to_do=NO_STATUS_HINT
        )
        for name in sorted(missing)
    )
    return listings, now


def _default_status_locations(vault: Vault) -> list[tuple[str, str]]:
    default, used = StatusSettings(), []
    for mount in dict.fromkeys((default.mount, *kv2_mounts(vault.session))):
        with suppress(*PERMISSION_ERRORS):
            store = KvDocumentStore(vault.session, mount)
            if instances := store.names(f"{default.prefix}/"):
                # A reader's policy lets `wait` find other teams' bridges, and denies this.
                store.names(f"{default.prefix}/{instances[0].removesuffix('/')}/")
                used.append(mount)
    return [(mount, default.prefix) for mount in used or [default.mount]]


class _InstanceReader:
    def __init__(self, vault: Vault, label: str, mount: str, folder: str) -> None:
        self._vault, self._label, self._mount, self._folder = vault, label, mount, folder
        self._store = KvDocumentStore(vault.session, mount)

    def read(self, sleep: Callable[[float], None]) -> InstanceListing | None:
        """Return the instance's listing; None if it is retired."""
        instance, pages = self._read_heartbeat_and_listing_pages()
        for pause in _RETRY_PAUSES:
            if instance is None or not _is_listing_partly_written(instance, pages):
                break
            sleep(pause)
            instance, pages = self._read_heartbeat_and_listing_pages()
        if instance is None:
            return None
        if pages and len(pages) == pages[0].pages:
            listing = inventory.listing_from_pages(self._label, instance, pages)
        else:  # read the document of each secret, at one request each
            index = self._parse(Index, INDEX)
            names = {
                n for n in self._store.names(f"{self._folder}/{SECRETS}") if not n.endswith("/")
            }
            names.update(*index.paths.values() if index else ())
            secrets = {name: self._parse(SecretStatus, SECRETS + name) for name in names}
            instance = replace(instance, index=index, secrets=secrets)
            listing = inventory.listing_from_documents(self._label, instance)
        return replace(listing, last_request=self._last_request_summary(instance))

    def _last_request_summary(self, instance: InstanceDocuments) -> str:
        """Return the latest answer, unless a newer one is still to be written."""
        if not (instance.heartbeat and instance.heartbeat.confirms_up_to_date(REQUESTS)):
            return ""
        status = self._parse(RequestsStatus, REQUESTS)
        if status is None or status.state == "Off":
            return ""
        return f"Requests are not read: {status.message}" if status.message else status.summary

    def _read_heartbeat_and_listing_pages(self) -> tuple[InstanceDocuments | None, list[RowPage]]:
        """Return the heartbeat, and the pages up to the first that is missing or does not fit."""
        stored = self._store.read(f"{self._folder}/{HEARTBEAT}")
        if not stored.version and not self._store.read(f"{self._folder}/{INDEX}").version:
            return None, []
        now = vault_time(self._vault)  # anew: an older instance may have taken minutes
        instance = InstanceDocuments(
            folder=f"{self._mount}/{self._folder}",
            heartbeat=parse_status_document(HeartbeatDocument, stored.data),
            age=now - stored.created,
            answered=True,
            now=now,
            index=None,
            secrets={},
        )
        pages: list[RowPage] = []
        if instance.heartbeat and instance.heartbeat.pages is None:
            return instance, pages  # any page is from before a downgrade
        while not pages or len(pages) < pages[0].pages:
            page = self._parse(RowPage, f"{PAGES}{len(pages)}")
            if page is None or (pages and page.pages != pages[0].pages):
                break
            pages.append(page)
        return instance, pages

    def _parse[T](self, kind: type[T], key: str) -> T | None:
        return parse_status_document(kind, self._store.read(f"{self._folder}/{key}").data)


def _is_listing_partly_written(instance: InstanceDocuments, pages: Sequence[RowPage]) -> bool:
    heartbeat = instance.heartbeat
    if heartbeat is None or heartbeat.pages is None or absent_bridge_verdict(instance):
        return False
    return not heartbeat.pages or any(page.pages != heartbeat.pages for page in pages)
