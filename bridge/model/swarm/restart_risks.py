"""Guesses from a service's spec whether a restart could destroy something.

The signs are that it seems to be a Vault server or a database, or that `start-first` would put two
tasks on one volume. ``decide/services/restart_harm.py`` holds the rotation of such a service.

The guard hides the mounts, command and variables that the guess rests on, and shows its result.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from posixpath import normpath
from typing import Any

Json = Mapping[str, Any]

RESTART_RISKS = "RestartRisks"
"""Key that the guard adds to a TaskTemplate, with the risks of the real spec."""

_VAULT_IMAGE = re.compile(r"(vault|openbao)(-(enterprise|server|fips|hsm|ubi|distroless))*")
_VAULT_NAME = re.compile(r"(^|[_-])(vault|openbao|bao)([_-]server)?([_-]?\d+)?$")
_VAULT_SERVER = re.compile(r"\b(vault|bao) +server\b")
_VAULT_CLIENT = re.compile(r"(^|\b(vault|bao) +)(agent|proxy|operator|login|kv|read|write)\b")
_VAULT_VARIABLE = re.compile(r"(VAULT|BAO)_(LOCAL_CONFIG|API_ADDR|CLUSTER_ADDR|RAFT_NODE_ID)")

_DATABASE_IMAGE = re.compile(
    r"(^|[_-])"
    r"(postgres|postgresql|postgis|pgvector|timescaledb|mysql|mariadb|percona|mongo|mongodb)"
    r"(-server|-ha|-repmgr|-galera)?$"
)
_DATA_FOLDER = re.compile(
    r"(/var/lib/(postgresql|mysql)|/data/db|/bitnami/(postgresql|mysql|mariadb|mongodb))(/|$)"
)
_DUMP_COMMAND = re.compile(r"\b(pg_dump|pg_dumpall|mysqldump|mariadb-dump|mongodump)\b")
# The variables from which the official images, and Bitnami's, create a server's first users.
_SETUP_VARIABLE = re.compile(
    r"(POSTGRES|POSTGRESQL|MYSQL|MARIADB|MONGO_INITDB|MONGODB)(_ROOT|_POSTGRES|_ADMIN)?"
    r"_(PASSWORD|PASSWORD_HASH|USER|USERNAME)_FILE"
)
# MYSQL_ROOT_HOST is a server's variable, and does not match.
_DATABASE_ADDRESS = re.compile(
    r"(.*_)?(POSTGRES|POSTGRESQL|PG|MYSQL|MARIADB|MONGO|MONGODB|DB|DATABASE)"
    r"_?(HOST|HOSTNAME|SERVER|ADDR|ADDRESS|URL|URI)"
)

# Sockets, and the parts of a node that agents and log collectors mount. No task keeps data there.
_NO_DATA = re.compile(
    r".*\.sock(et)?|/(dev|proc|sys)(/.*)?|(/var)?/run(/[^/]+)?|/etc/(localtime|timezone|hostname)"
    r"|/var/lib/docker(/containers|/volumes)?|/var/log|/lib/modules|/"
)


@dataclass(frozen=True, kw_only=True, slots=True)
class RestartRisks:
    """The facts of a spec from which ``restart_harms`` decides whether a restart may do harm.

    Attributes:
        overlaps_on_mount: Whether `start-first` would put a second task on a writable mount that
            one task has to itself.
        setup_files: The paths of the secret files that a database reads only at its first set-up.
    """

    overlaps_on_mount: bool = False
    seems_vault: bool = False
    seems_database: bool = False
    setup_files: frozenset[str] = frozenset()

    def write(self) -> dict[str, Any]:
        """Return the risks as the guard shows them."""
        return {
            "OverlapsOnMount": self.overlaps_on_mount,
            "SeemsVault": self.seems_vault,
            "SeemsDatabase": self.seems_database,
            "SetupFiles": sorted(self.setup_files),
        }

    @classmethod
    def read(cls, shown: Json) -> RestartRisks:
        """Parse the risks that the guard shows."""
        return cls(
            overlaps_on_mount=bool(shown["OverlapsOnMount"]),
            seems_vault=bool(shown["SeemsVault"]),
            seems_database=bool(shown["SeemsDatabase"]),
            setup_files=frozenset(shown["SetupFiles"]),
        )


NO_RISKS = RestartRisks()


def restart_risks_of(spec: Json) -> RestartRisks:
    """Return the risks of a service, from its real spec or from the part that a guard shows."""
    template = spec.get("TaskTemplate") or {}
    container = template.get("ContainerSpec") or {}
    variables = dict(entry.partition("=")[::2] for entry in container.get("Env") or ())
    if RESTART_RISKS in template:
        risks = RestartRisks.read(template[RESTART_RISKS])
    elif variables.get("BRIDGE_HOST", "").endswith("{{.Task.Name}}"):
        risks = NO_RISKS  # a bridge or its guard; only the leader writes to the evidence's mount
    else:
        seems_database = _seems_database(container, variables)
        risks = RestartRisks(
            overlaps_on_mount=_overlaps_on_mount(spec),
            seems_vault=_seems_vault(str(spec.get("Name")), container, variables),
            seems_database=seems_database,
            setup_files=_setup_files(container, variables) if seems_database else frozenset(),
        )
    return NO_RISKS if risks == NO_RISKS else risks  # most services share one object


def writable_mounts(container: Json) -> list[Json]:
    """Return the mounts of a ContainerSpec in which its tasks can store data."""
    return [
        mount
        for mount in container.get("Mounts") or ()
        if not mount.get("ReadOnly") and mount.get("Type") not in ("tmpfs", "npipe")
        if not _NO_DATA.fullmatch(normpath(mount.get("Source") or ""))
    ]


def mounts_shared_with_next_task(container: Json) -> list[Json]:
    """Return the writable mounts that a task hands on to its replacement.

    An anonymous volume belongs to one task, as does a source with the task's id or name in it.
    """
    return [
        mount
        for mount in writable_mounts(container)
        if (source := mount.get("Source")) and not re.search(r"\.Task\.(ID|Name)", source)
    ]


def _overlaps_on_mount(spec: Json) -> bool:
    orders = ((spec.get(key) or {}).get("Order") for key in ("UpdateConfig", "RollbackConfig"))
    if "start-first" not in orders:
        return False
    template, mode = spec["TaskTemplate"], spec.get("Mode") or {}
    mounts = mounts_shared_with_next_task(template.get("ContainerSpec") or {})
    replicas = (mode.get("Replicated") or {}).get("Replicas", 1)  # a global one has 1 on each node
    if replicas <= 1 or (template.get("Placement") or {}).get("MaxReplicas") == 1:
        return bool(mounts)
    # Replicas share their mounts already, except one that is named after the slot.
    return any(".Task.Slot" in mount["Source"] for mount in mounts)


def _image_name(container: Json) -> str:
    """Return the image's name without registry, folder, tag and digest."""
    return str(container.get("Image")).partition("@")[0].rpartition("/")[2].partition(":")[0]


def _command_line(container: Json) -> str:
    return " ".join([*(container.get("Command") or ()), *(container.get("Args") or ())])


def _seems_vault(name: str, container: Json, variables: Mapping[str, str]) -> bool:
    command = _command_line(container)
    if _VAULT_SERVER.search(command):
        return True
    if _VAULT_CLIENT.search(command):
        return False  # agents and scripts use the server's image too
    if _VAULT_IMAGE.fullmatch(_image_name(container)) or _VAULT_NAME.search(name):
        return True
    return any(map(_VAULT_VARIABLE.fullmatch, variables))


def _seems_database(container: Json, variables: Mapping[str, str]) -> bool:
    image, mounts = _image_name(container), writable_mounts(container)
    # Clients use the servers' variables too, and add an address. That alone rules out no server,
    # since a stack may give all its services one set of variables.
    has_address = any(map(_DATABASE_ADDRESS.fullmatch, variables))
    if has_address and "backup" in image:
        return False  # it may even mount the server's volume
    if any(_DATA_FOLDER.match(mount.get("Target") or "") for mount in mounts):
        return True
    if _DUMP_COMMAND.search(_command_line(container)):
        return False  # backups use the server's image too
    if _DATABASE_IMAGE.search(image):
        return True
    return bool(mounts) and not has_address and any(map(_SETUP_VARIABLE.fullmatch, variables))


def _setup_files(container: Json, variables: Mapping[str, str]) -> frozenset[str]:
    """Return the paths in the set-up variables at which the service has a secret, or may get one.

    Any other value stays behind the guard, since it may be a password in the wrong variable.
    """
    targets = {(ref.get("File") or {}).get("Name") for ref in container.get("Secrets") or ()}
    values = (value for name, value in variables.items() if _SETUP_VARIABLE.fullmatch(name))
    # /var/run is a link to /run in the images.
    paths = (normpath(re.sub(r"^/var/run/secrets/", "/run/secrets/", value)) for value in values)
    return frozenset(path for path in paths if path.startswith("/run/secrets/") or path in targets)
