"""Reads the files of Docker secrets with an operator's rights, on this node or from another.

An engine keeps each running container's secrets below its data folder. That copy needs root, but
nothing from the container's image. `docker cp` does not see a secret's file.
"""

from __future__ import annotations

import tarfile
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import IO

from bridge import encode
from bridge.errors import SwarmError
from bridge.model.content.payload import MAX_BYTES, Concealed
from bridge.operate.copy_values import ValueInUse
from bridge.sidecar.engine import open_engine


def _secret_path_below_docker_root_dir(container: str, secret_id: str) -> str:
    return f"containers/{container}/mounts/secrets/{secret_id}"


def read_local_task_files(host: str, data_folder: str, value: ValueInUse) -> Iterator[Concealed]:
    """Yield each local task's file with a value. One may be cut off, or be an error message."""
    for task in value.files:
        file = Path(
            data_folder, _secret_path_below_docker_root_dir(task.container, value.docker.id)
        )
        with suppress(OSError):
            yield Concealed(file.read_bytes())
    if not host.startswith("unix://"):
        return  # that client has neither the TLS nor the ssh settings of the configuration
    for task in value.files:
        # The engine refuses if the container is on another node.
        with suppress(SwarmError), open_engine(host, timeout=30) as engine:
            # As the file's owner: without capabilities, root may not read it.
            yield Concealed(engine.output_of(task.container, ["cat", task.file], task.uid))


def shell_command_to_archive_secret_files(values: Iterable[ValueInUse], this_node: str) -> str:
    """Return a shell command that prints the engines' copies of values, as tar archives."""
    files_by_node: dict[str, list[str]] = {}
    for value in values:
        # With a pattern, the command still works after the task has restarted.
        file = _secret_path_below_docker_root_dir("*", encode.shell(value.docker.id))
        files_by_node.setdefault(value.files[0].node, []).append(file)
    commands = []
    for node, files in sorted(files_by_node.items()):
        script = 'cd "$(docker info -f {{.DockerRootDir}})" && tar -cf - ' + " ".join(files)
        shell = "sudo sh" if node == this_node else encode.shell("ssh", f"root@{node}", "sh")
        commands.append(f"echo {encode.shell(script)} | {shell}")
    return f"{{ {'; '.join(commands)}; }}" if commands[1:] else commands[0]


def read_archives(stream: IO[bytes]) -> dict[str, Concealed]:
    """Return the files in a stream of tar archives by name, up to any damage."""
    files = {}
    with (
        suppress(tarfile.TarError),
        tarfile.open(fileobj=stream, mode="r|", ignore_zeros=True) as archive,
    ):
        for member in archive:
            if not member.isfile() or member.size > MAX_BYTES:
                continue
            if content := archive.extractfile(member):
                files[PurePosixPath(member.name).name] = Concealed(content.read())
    return files
