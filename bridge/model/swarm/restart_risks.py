"""The facts in a service's spec that say whether a restart could destroy something.

The mounts and the update settings are known. That a service is Vault or a database is a guess.
``decide/services/restart_harm.py`` holds the rotation of such a service.

The guard hides the image, mounts, command and variables, and shows these facts instead.
"""

import hashlib
import re
from collections.abc import Collection, Mapping
from dataclasses import asdict, dataclass
from itertools import accumulate, filterfalse
from posixpath import normpath
from typing import Any

from bridge.model.swarm.command_line import split_export_script
from bridge.model.swarm.variables import variables_of

Json = Mapping[str, Any]

RESTART_RISKS = "RestartRisks"
"""Key that the guard adds to a TaskTemplate, with the risks of the real spec."""

_LONGEST_WAIT_FOR_STOP = 60 * 10**9
"""Nanoseconds after which Swarm starts a new task although the old one has not stopped."""

_VAULT_IMAGE = re.compile(r"(vault|openbao)(-(enterprise|server|fips|hsm|ubi|distroless))*")
_VAULT_NAME = re.compile(r"(^|[_-])(vault|openbao|bao)([_-]server)?([_-]?\d+)?$")
_VAULT_SERVER = re.compile(r"\b(vault|bao) +server\b")
_VAULT_CLIENT = re.compile(r"(^|\b(vault|bao) +)(agent|proxy|operator|login|kv|read|write)\b")
_VAULT_VARIABLE = re.compile(r"(VAULT|BAO)_(LOCAL_CONFIG|API_ADDR|CLUSTER_ADDR|RAFT_NODE_ID)")

_DATABASE_IMAGE = re.compile(
    r"((^|[/_-])(postgres|postgresql|postgis|pgvector|timescaledb|mysql|mariadb|percona|mongo"
    r"|mongodb|influxdb)((-community|-enterprise)?-server|-ha|-repmgr|-galera|-\d+(-\w+)?)?"
    r"|mssql/server)$"
)
_SERVER_COMMAND = re.compile(r"-|(\S*entrypoint.sh )?(postgres|mysqld|mariadbd|mongod)\b")
_BACKUP_COMMAND = re.compile(r"\b(pg_dump|pg_dumpall|mysqldump|mariadb-dump|mongodump|backup)\b")
_DATABASE_FOLDER = re.compile(
    r"(/var/lib/(postgresql|pgsql|mysql|influxdb2?)|/var/opt/mssql|/home/postgres/pgdata|/data/db"
    r"|/bitnami/(postgresql|mysql|mariadb|mongodb))(/|$)"
)
_DATA_FOLDER_OPTION = re.compile(r"(?:--datadir|--dbpath|\s-D)[= ](/\S+)")
_MOUNTS_FOR_DATA = {
    r"bitnami": r"/bitnami(/(postgresql|mysql|mariadb|mongodb|influxdb)(/data)?)?",
    r"linuxserver/": r"/config",
    r"timescaledb-ha": r"/home/postgres/pgdata(/data)?",
    r"postgresql-\d": r"/var/lib/pgsql/data",
    # Before 18, the image declares a volume at `data`, which hides a mount above it.
    r"(postg|pgvector|timescale).*:([^/]*pg)?(9|1[0-7])\b[^/]*$": r"/var/lib/postgresql/data",
    r"postg|pgvector|timescale": r"/var/lib/postgresql(/data|/\d+/docker)?",
    r"mongo": r"/data/db",
    r"mysql|mariadb|percona": r"/var/lib/mysql(/data)?",
    r"mssql": r"/var/opt/mssql(/data)?",
    r"influxdb": r"/var/lib/influxdb2?",
}
"""The targets at which a mount has all data, for the first pattern that is found in the image."""

# Sockets, and the parts of a node that agents and log collectors mount. No task keeps data there.
_NO_DATA = re.compile(
    r".*\.sock(et)?|/(dev|proc|sys)(/.*)?|(/var)?/run(/[^/]+)?|/etc/(localtime|timezone|hostname)"
    r"|/var/lib/docker(/containers|/volumes)?|/var/log|/lib/modules|/"
)
# The standard folders for logs and caches. A folder `logs` elsewhere may have Kafka's data.
_NO_DATA_IN_CONTAINER = re.compile(r"/var/(log|cache)(/.*)?")

_NETWORK_STORAGE = re.compile(
    r"nfs|cifs|smb|gluster|ceph|rbd|lustre|beegfs|moosefs|lizardfs|juicefs|seaweedfs|sshfs|davfs"
    r"|rclone|s3fs|\befs\b|rexray|cloudstor|azure|hetzner|vsphere|netapp|trident|linstor|linbit"
    r"|portworx|\bpxd\b|storageos",
    re.IGNORECASE,
)
"""Names of drivers and file systems that keep data off the node. `local-persist` is not one."""


@dataclass(frozen=True, kw_only=True, slots=True)
class RestartRisks:
    """The facts of a spec from which ``restart_harms`` decides whether a restart may do harm.

    A mount counts only if it is writable, and the next task gets it too.

    Attributes:
        image: A digest of the image's name without its tag; None without a writable mount.
        starts_first: Whether it has a mount, and `start-first` for updates or rollbacks.
        stops_slowly: Whether it has a mount, and a task may take longer to stop than Swarm waits.
        has_mount_per_slot: Whether a mount is named after the slot, so that no replicas share it.
        node_mounts: For each mount without a network driver or type, the digests of its folder on
            the node and of the folders above it. A named volume has none.
        has_one_task_per_node: Whether it has a mount, and `max_replicas_per_node: 1`.
        has_database_image: Whether it has a database's image, and runs no backup with it.
        has_database_folder: Whether a mount is at a database's data folder, or inside one.
        keeps_database: Whether a mount has the whole data folder, so that the next task finds it.
    """

    image: str | None = None
    starts_first: bool = False
    stops_slowly: bool = False
    has_mount_per_slot: bool = False
    node_mounts: tuple[tuple[str, ...], ...] = ()
    has_one_task_per_node: bool = False
    seems_vault: bool = False
    has_database_image: bool = False
    has_database_folder: bool = False
    keeps_database: bool = False

    def local_mounts(self, shared_folders: Collection[str]) -> list[tuple[str, ...]]:
        """Return the ``node_mounts`` that are not known to be the same on all nodes."""
        shared = set(map(_digest, shared_folders))
        return [folders for folders in self.node_mounts if shared.isdisjoint(folders)]

    def write(self) -> dict[str, Any]:
        """Return the risks as the guard shows them."""
        return {name: value for name, value in asdict(self).items() if value}


NO_RISKS = RestartRisks()


def restart_risks_of(spec: Json) -> RestartRisks:
    """Return the risks of a service, from its real spec or from the part that a guard shows."""
    template = spec.get("TaskTemplate") or {}
    container = template.get("ContainerSpec") or {}
    variables = variables_of(container)
    if RESTART_RISKS in template:
        shown = template[RESTART_RISKS]
        node_mounts = tuple(map(tuple, shown.get("node_mounts", ())))
        risks = RestartRisks(**shown | {"node_mounts": node_mounts})
    elif variables.get("BRIDGE_HOST", "").endswith("{{.Task.Name}}"):
        risks = NO_RISKS  # a bridge or its guard; only the leader writes to the evidence's mount
    else:
        risks = _risks_in_real_spec(spec, container, variables)
    return NO_RISKS if risks == NO_RISKS else risks  # most services share one object


def _risks_in_real_spec(spec: Json, container: Json, variables: Mapping[str, str]) -> RestartRisks:
    image, command = _image_name(container), _command_line(container)
    writable = writable_mounts(container)
    mounts = list(filter(_is_handed_to_next_task, writable))
    orders = [(spec.get(key) or {}).get("Order") for key in ("UpdateConfig", "RollbackConfig")]
    grace = container.get("StopGracePeriod") or 0
    is_backup = _BACKUP_COMMAND.search(command) and not _SERVER_COMMAND.match(command)
    return RestartRisks(
        image=_digest(image) if writable else None,
        starts_first=bool(mounts) and "start-first" in orders,
        stops_slowly=bool(mounts) and grace >= _LONGEST_WAIT_FOR_STOP,
        has_mount_per_slot=any(".Task.Slot" in mount["Source"] for mount in mounts),
        node_mounts=tuple(map(_folder_digests, filterfalse(_is_on_network_storage, mounts))),
        has_one_task_per_node=bool(mounts) and _max_replicas_per_node(spec) == 1,
        seems_vault=_seems_vault(str(spec.get("Name")), container, variables),
        has_database_image=bool(_DATABASE_IMAGE.search(_repository(container))) and not is_backup,
        has_database_folder=any(_is_database_folder(mount, variables) for mount in writable),
        keeps_database=any(_has_whole_database(mount, container, variables) for mount in mounts),
    )


def _max_replicas_per_node(spec: Json) -> int | None:
    return ((spec.get("TaskTemplate") or {}).get("Placement") or {}).get("MaxReplicas")


def writable_mounts(container: Json) -> list[Json]:
    """Return the mounts of a ContainerSpec in which its tasks can store data."""
    return [
        mount
        for mount in container.get("Mounts") or ()
        if not mount.get("ReadOnly") and mount.get("Type") not in ("tmpfs", "npipe")
        if not _NO_DATA.fullmatch(normpath(mount.get("Source") or ""))
        if not _NO_DATA_IN_CONTAINER.fullmatch(normpath(mount.get("Target") or ""))
    ]


def _is_handed_to_next_task(mount: Json) -> bool:
    """An anonymous volume belongs to one task, as does a source with the task's id or name."""
    source = mount.get("Source")
    return bool(source) and not re.search(r"\.Task\.(ID|Name)", str(source))


def _driver_and_options(mount: Json) -> tuple[str, Mapping[str, str]]:
    driver = (mount.get("VolumeOptions") or {}).get("DriverConfig") or {}
    return driver.get("Name") or "local", driver.get("Options") or {}


def _is_named_after_node(mount: Json) -> bool:
    """With a template such as `{{.Node.Hostname}}`, each node has other files on one server."""
    _, options = _driver_and_options(mount)
    return any(".Node." in text for text in (mount["Source"], *options.values()))


def _is_on_network_storage(mount: Json) -> bool:
    driver, options = _driver_and_options(mount)
    storage = options.get("type", "") if driver == "local" else driver
    is_remote = mount.get("Type") == "cluster" or _NETWORK_STORAGE.search(storage) is not None
    return is_remote and not _is_named_after_node(mount)


def _folder_digests(mount: Json) -> tuple[str, ...]:
    """The guard hides paths, so ``rollout.shared_folders`` is compared by digests."""
    _, options = _driver_and_options(mount)
    folder = mount["Source"] if mount.get("Type") == "bind" else options.get("mountpoint")
    if {"bind", "rbind"}.intersection(options.get("o", "").split(",")):
        folder = options.get("device")
    if not folder or _is_named_after_node(mount):
        return ()
    names = normpath(folder).strip("/").split("/")
    return tuple(map(_digest, accumulate(f"/{name}" for name in names)))


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def _repository(container: Json) -> str:
    """Return the image's name without tag and digest."""
    return re.sub(r":[^/]*$", "", str(container.get("Image")).partition("@")[0])


def _image_name(container: Json) -> str:
    return _repository(container).rpartition("/")[2]


def _command_line(container: Json) -> str:
    """Return the command line that a container had before the edit of "Move in"."""
    exported, command = split_export_script(container.get("Command") or ())
    if exported and command and command[0].endswith("entrypoint.sh"):
        command = command[1:]  # the edit repeats the image's, which a spec usually leaves out
    return " ".join([*command, *(container.get("Args") or ())])


def _seems_vault(name: str, container: Json, variables: Mapping[str, str]) -> bool:
    command = _command_line(container)
    if _VAULT_SERVER.search(command):
        return True
    # The image's entry point starts a server for the bare word, whatever else the command runs.
    if _VAULT_CLIENT.search(command) and "server" not in command.split():
        return False  # agents and scripts use the server's image too
    if _VAULT_IMAGE.fullmatch(_image_name(container)) or _VAULT_NAME.search(name):
        return True
    return any(map(_VAULT_VARIABLE.fullmatch, variables))


def _is_within(path: str, mount: Json) -> bool:
    return f"{normpath(path)}/".startswith(f"{normpath(mount.get('Target') or '')}/")


def _is_database_folder(mount: Json, variables: Mapping[str, str]) -> bool:
    is_usual = _DATABASE_FOLDER.match(mount.get("Target") or "") is not None
    return is_usual or ("PGDATA" in variables and _is_within(variables["PGDATA"], mount))


def _has_whole_database(mount: Json, container: Json, variables: Mapping[str, str]) -> bool:
    target = normpath(mount.get("Target") or "")
    image = str(container.get("Image")).partition("@")[0]
    usual = next((at for name, at in _MOUNTS_FOR_DATA.items() if re.search(name, image)), None)
    option = _DATA_FOLDER_OPTION.search(_command_line(container))
    if folder := option[1] if option else variables.get("PGDATA"):
        is_hidden = usual == f"{target}/data" and folder.startswith(usual)
        return _is_within(folder, mount) and not is_hidden
    return re.fullmatch(usual or "|".join(_MOUNTS_FOR_DATA.values()), target) is not None
