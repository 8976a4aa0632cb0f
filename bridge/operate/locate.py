"""Finds a task that has the hand-made value of an entry as a file.

The bridge cannot read that file. An operator can, and copies it to Vault before the adoption.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from bridge.model.configuration.desired import Content, Decode, Desired, DesiredSecret, Format
from bridge.model.configuration.hand_made_names import (
    belongs_to_other_entry,
    match_hand_made_name,
    secret_names_by_hand_made_name,
)
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.service import mount_path_of
from bridge.model.swarm.view import SwarmView


@dataclass(frozen=True, order=True, slots=True)
class TaskFile:
    """A Docker secret's file in a running container, with the file's owner."""

    node: str
    container: str
    uid: str
    file: str


@dataclass(frozen=True, slots=True)
class ValueInUse:
    """A file of a KV entry, with its newest hand-made Docker secret in use.

    Attributes:
        file: The key in the entry's ``files``; empty if the entry is one file.
        files: The Docker secret's file in each running task, those of this node first.
        why_not_copied: Why no such file can become the entry's field; None if it can.
    """

    secret: DesiredSecret
    file: str
    docker: DockerSecret
    files: tuple[TaskFile, ...]
    why_not_copied: str | None

    @property
    def name(self) -> str:
        """The name of the entry, or of this one of its files."""
        return self.secret.names[self.file]

    @property
    def content(self) -> Content:
        """The rules that turn Vault's fields into this file."""
        return self.secret.content.by_file[self.file]


def values_in_use(
    desired: Desired, view: SwarmView, node_names: Mapping[str, str], this_node: str, namespace: str
) -> Iterator[ValueInUse]:
    """Yield each file of the KV entries for which a service has a hand-made Docker secret."""
    owners = secret_names_by_hand_made_name(desired.secrets)
    for secret in desired.secrets:
        if secret.kind != "kv":
            continue
        for file in secret.names:
            for docker in hand_made_secrets_in_use(secret, file, view):
                if belongs_to_other_entry(secret, docker.name, owners):
                    continue
                files = sorted(task_files(docker, view, node_names))
                files.sort(key=lambda each: each.node != this_node)
                why = _why_value_cannot_be_copied(secret, file, docker, namespace)
                yield ValueInUse(secret, file, docker, tuple(files), why)
                break


def _why_value_cannot_be_copied(
    secret: DesiredSecret, file: str, docker: DockerSecret, namespace: str
) -> str | None:
    content = secret.content.by_file[file]
    if content.format != Format.RAW or content.decode not in (None, Decode.BASE64):
        return "the file is not one field, as text or in base64"
    if docker.template_driver:
        return "tasks have only the output of its template"
    if secret.source.namespace != namespace:
        return "its entry has a namespace of its own"
    return None


def hand_made_secrets_in_use(
    secret: DesiredSecret, file: str, view: SwarmView
) -> list[DockerSecret]:
    """Return the hand-made Docker secrets that services have for a file, the newest first."""
    in_use = []
    for docker in view.hand_made_versions(secret):
        match = match_hand_made_name(secret, docker.name)
        if match and match.file == file and docker.id in view.services_by_secret:
            in_use.append(docker)
    return sorted(in_use, key=_version_sort_key, reverse=True)


def _version_sort_key(docker: DockerSecret) -> tuple[int, float]:
    # The number comes first: a restore of the swarm creates the Docker secrets in any order.
    number = re.search(r"_v(\d+)\Z", docker.name)
    return int(number[1]) if number else 0, docker.created


def task_files(
    docker: DockerSecret, view: SwarmView, node_names: Mapping[str, str]
) -> Iterator[TaskFile]:
    """Yield a Docker secret's file in each running task."""
    for service in view.services_by_secret.get(docker.id, ()):
        reference = service.references_to([docker.id])[0]
        for task in view.tasks_by_service.get(service.id, ()):
            # A task of an earlier spec may have another Docker secret under that target.
            if task.running and not task.lost and task.secret_ids == service.secret_ids:
                node = node_names.get(task.node, task.node)
                yield TaskFile(
                    node, task.container, reference.uid or "0", mount_path_of(reference.target)
                )
