"""Reads Vault for a command: both ends of ``VaultRead``.

The leader keeps such a read out of its cache. Otherwise `rollback` would start the rollout of the
very version that it is about to set aside.
"""

from __future__ import annotations

import time
import uuid
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace

from bridge.decide.commands.requested_version import rotation_path_of
from bridge.errors import LoginRefused, SwarmError, VaultError, VaultUnreachable
from bridge.leader.lease import read_lease_holder
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.world import World
from bridge.model.stored.state_size import StateConfigFull, shortened
from bridge.model.stored.vault_reads import READ, VaultRead, VaultReadAnswer
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.documents import KvDocument, Unreadable
from bridge.model.versions.names import state_config_name
from bridge.model.versions.source import Source
from bridge.operate.unchanged_writes import mark_if_writes_repeat_current_value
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
                servers = vault, swarm
                answer = mark_if_writes_repeat_current_value(
                    answer, question.secrets, desired, world.swarm, servers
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
