"""Reads Vault for a command: both ends of ``VaultRead``.

The leader keeps such a read out of its cache. Otherwise `rollback` would start the rollout of the
very version that it is about to set aside.
"""

import time
import uuid
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial

from bridge.apply.contents import has_content
from bridge.apply.version_reader import ReadVersion, version_reader
from bridge.config import Configuration
from bridge.decide.commands.requested_version import rotation_path_of
from bridge.decide.inputs.inferred import resolve_without_vault
from bridge.decide.versions.content_age import MAX_EARLIER_READS
from bridge.decide.versions.late_writes import unmirrored_vault_versions
from bridge.errors import (
    BridgeError,
    ContentRefused,
    LoginRefused,
    SwarmError,
    VaultError,
    VaultRefused,
    VaultUnreachable,
)
from bridge.leader.lease import read_lease_holder
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.content.payload import render_files
from bridge.model.cycle.world import World
from bridge.model.stored.leased import split_content_and_lease
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.stored.state_size import StateConfigFull, shortened
from bridge.model.stored.vault_reads import READ, VaultRead, VaultReadAnswer
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.documents import KvDocument, PathFields, Unreadable
from bridge.model.versions.names import state_config_name
from bridge.model.versions.source import Identity, Source
from bridge.observe.swarm.read import read_swarm_view
from bridge.observe.vault.requests import read_kv_version_metadata
from bridge.servers.label_writes import update_state_config_if_exists
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault

TIMEOUT = 15.0
"""Seconds that a command waits for the leader. An incident must not wait for one that is stuck."""

LONGEST_READ = 5.0
"""Seconds after which the leader begins no further path, so that renewals are not delayed."""

ABANDONED_AFTER_SECONDS = 3600.0
"""Seconds after which the leader removes the label of a command that was killed."""

_POLL = 0.1
_MAX_ERROR = 500


def ask_leader_to_read_vault(
    swarm: Swarm,
    instance: str,
    clock: Callable[[], float],
    secrets: Sequence[str],
    *,
    sleep: Callable[[float], object] = time.sleep,
) -> VaultReadAnswer:
    """Have the leader read the paths of some secrets now. Raises ``SwarmError``."""
    holder = read_lease_holder(swarm, instance)
    if holder is None or not holder.leads(clock()):
        return VaultReadAnswer(error="no bridge is running")

    label = f"{READ}{uuid.uuid4().hex}"
    question = VaultRead(secrets=tuple(secrets), at=timestamp(clock()))
    deadline = clock() + TIMEOUT
    try:
        if not update_state_config_if_exists(swarm, instance, {label: question.write()}, {}):
            return VaultReadAnswer(error="the state config is gone")
        while clock() < deadline:
            sleep(_POLL)
            config = swarm.config(state_config_name(instance)) or {}
            labels = config.get("Spec", {}).get("Labels") or {}
            stored = VaultRead.read(labels.get(label, ""))
            if stored and stored.answer:
                return stored.answer
    except StateConfigFull as error:
        return VaultReadAnswer(error=error.message)
    finally:
        with suppress(SwarmError):
            update_state_config_if_exists(swarm, instance, {}, {label: None})
    return VaultReadAnswer(error=f"the bridge on {holder.host} did not answer within {TIMEOUT:g} s")


def answer_requests_to_read_vault(
    swarm: Swarm,
    desired: Desired,
    world: World,
    read: Callable[[Source], KvDocument],
    clock: Callable[[], float],
    *,
    vault: Vault | None = None,
) -> None:
    """Make the reads that commands wait for. If a write fails, the next cycle tries again.

    Args:
        vault: Reads the values of new writes, to compare them.
    """

    def read_unless_hung(path: Source) -> KvDocument:
        latest = world.vault.result_for(path)
        if isinstance(latest, Unreadable) and (latest.hung or latest.retry_after):
            raise VaultUnreachable(latest.message, everywhere=latest.everywhere)
        return read(path)

    for key, question in world.swarm.reads.items():
        label = f"{READ}{key}"
        if question.answer is None:
            answer = read_vault_paths_of_secrets(desired, question.secrets, read_unless_hung, clock)
            if vault:
                answer = mark_if_writes_repeat_current_value(
                    answer, question.secrets, desired, world.swarm, vault, swarm
                )
            put = {label: replace(question, answer=answer).write()}
        elif clock() > parse_seconds(question.at) + ABANDONED_AFTER_SECONDS:
            put = {}
        else:
            continue
        with suppress(SwarmError):
            update_state_config_if_exists(swarm, desired.instance, put, {label: question.read_from})


def read_vault_paths_of_secrets(
    desired: Desired,
    secrets: Iterable[str],
    read: Callable[[Source], KvDocument],
    clock: Callable[[], float],
) -> VaultReadAnswer:
    """Read the paths of some secrets, in their order and each once.

    Args:
        read: Reads one path's metadata. Raises ``VaultError``.
    """
    path_by_name = {secret.name: rotation_path_of(secret) for secret in desired.secrets}
    paths = dict.fromkeys(filter(None, map(path_by_name.get, secrets)))
    began = clock()
    documents: dict[Source, KvDocument] = {}
    message = None
    for path in paths:
        if clock() > began + LONGEST_READ:
            message = message or "there are too many paths; name the secret"
            break
        try:
            documents[path] = read(path)
        except VaultError as error:
            message = shortened(error.message, _MAX_ERROR)
            if isinstance(error, VaultUnreachable | LoginRefused) and error.everywhere:
                break
    return VaultReadAnswer(documents, message, began)


def mark_if_writes_repeat_current_value(
    fresh: VaultReadAnswer,
    names: Sequence[str],
    desired: Desired,
    view: SwarmView,
    vault: Vault,
    swarm: Swarm,
) -> VaultReadAnswer:
    """Return a read with ``is_unchanged``, if it is for one secret.

    After a wrong value and a patch of another field, `rollback` must go back before both.
    """
    fresh = _with_repeated_fields(fresh, names, desired, view, vault, swarm)
    secret = next((each for each in desired.secrets if [each.name] == list(names)), None)
    if secret is None:
        return fresh
    own = view.versions_of(desired.instance, secret.name)
    versions = [version for version in own if version.identity.source == secret.source]
    writes = unmirrored_vault_versions(fresh.documents.get(secret.source), versions)
    current = next((version for version in versions if not version.is_quarantined_for_all), None)
    if current is None or not 0 < len(writes) <= MAX_EARLIER_READS:
        return fresh
    try:
        is_unchanged = all(
            _write_has_same_bytes_as_version(write, current, secret, version_reader(vault), swarm)
            for write in writes
        )
    except ContentRefused, VaultRefused:
        return fresh  # a write that does not fit, or was deleted, is the mistake
    except VaultError, SwarmError:
        return _not_compared(fresh)
    return replace(fresh, is_unchanged=is_unchanged)


def _with_repeated_fields(
    fresh: VaultReadAnswer,
    names: Sequence[str],
    desired: Desired,
    view: SwarmView,
    vault: Vault,
    swarm: Swarm,
) -> VaultReadAnswer:
    """Add which fields of ``files: all`` the current version of their path has left as they are."""
    documents, read = dict(fresh.documents), version_reader(vault)
    secrets = {secret.name: secret for secret in desired.secrets}

    def needs_no_version(write: Identity, version: SecretVersion) -> bool:
        if version.secret not in secrets or version.field_name not in (read(write) or {}):
            return version.id not in view.services_by_secret  # it has left the path
        with suppress(ContentRefused):
            secret = secrets[version.secret]
            return _write_has_same_bytes_as_version(write, version, secret, read, swarm)
        return False

    of_names = (view.versions_of(desired.instance, name) for name in names)
    for versions in (each for each in of_names if each and each[0].field_of):
        source = versions[0].identity.source
        try:
            for write in unmirrored_vault_versions(documents.get(source), versions)[:1]:
                if needs_no_version(write, versions[0]):
                    known = documents[source].fields or PathFields()
                    known = replace(known, repeated=known.repeated | {versions[0].id})
                    documents[source] = replace(documents[source], fields=known)
        except VaultRefused:
            continue
        except VaultError, SwarmError:
            return _not_compared(fresh)
    return replace(fresh, documents=documents)


def _not_compared(fresh: VaultReadAnswer) -> VaultReadAnswer:
    return VaultReadAnswer(error="its latest write could not be compared", began=fresh.began)


def _write_has_same_bytes_as_version(
    write: Identity, version: SecretVersion, secret: DesiredSecret, read: ReadVersion, swarm: Swarm
) -> bool:
    fields, _ = split_content_and_lease(read(write) or {}, secret.content)
    return has_content(swarm, version.available_files, render_files(fields, secret.content))


def read_vault_via_leader_or_directly(
    swarm: Swarm, configuration: Configuration, clock: Callable[[], float], secrets: Sequence[str]
) -> VaultReadAnswer:
    """Have the leader read some paths; without one, try the configuration's own login.

    That is for `rollback` while no bridge runs, as between two runs of `sync`.
    """
    instance = configuration.desired.instance
    holder = read_lease_holder(swarm, instance)
    if holder and holder.leads(clock()):
        return ask_leader_to_read_vault(swarm, instance, clock, secrets)
    view = read_swarm_view(swarm, instance, clock())
    desired = resolve_without_vault(configuration.desired, view)
    # This host may lack the bridge's credential, and the command must work without it.
    with suppress(BridgeError), closing(Vault(configuration.settings.vault)) as vault:
        fresh = read_vault_paths_of_secrets(
            desired, secrets, partial(read_kv_version_metadata, vault), clock
        )
        return mark_if_writes_repeat_current_value(fresh, secrets, desired, view, vault, swarm)
    return VaultReadAnswer(error="no bridge is running")
