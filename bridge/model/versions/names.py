"""Names of rotations, and the case-insensitive names of Docker secrets and configs."""

import hashlib
import re
from base64 import b32encode
from functools import lru_cache

from bridge.model.versions.labels import PREFIX, source_label
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity

_MAX_DOCKER_NAME = 64
"""Docker's limit on the length of a secret or config name."""

MAX_NAME = 52
"""The longest secret name: Docker's limit minus ``_v``, 5 digits and a suffix."""

NAME_RULE = (
    f"a name has at most {MAX_NAME} letters, digits, `_`, `-` and `.`, and begins and ends with a"
    " letter or digit"
)
"""What ``is_valid_name`` demands, for messages."""

MAX_INSTANCE = 40
"""The longest instance name, which is part of ``vault-bridge.<instance>.leader``."""

_SUFFIX_LENGTH = 4
_SUFFIX_COUNT = 3

_NAME = re.compile(r"[a-zA-Z0-9]([a-zA-Z0-9_.-]*[a-zA-Z0-9])?")
_VERSION = re.compile(r"_v\d+\Z")


def is_valid_name(name: str) -> bool:
    """Return whether Docker allows a secret's name, even with a suffix such as ``_v7`` added."""
    return len(name) <= MAX_NAME and _NAME.fullmatch(name) is not None


def is_valid_alias(name: str) -> bool:
    """Return whether Docker allows a name for an alias, and the name does not end in ``_vN``."""
    return (
        len(name) <= _MAX_DOCKER_NAME and bool(_NAME.fullmatch(name)) and not _VERSION.search(name)
    )


def docker_base_name_of_file(secret: str, file: str) -> str:
    """Return the Docker secret name of one of a secret's files, without ``_vN``.

    ``file`` is empty for a secret without ``files``.
    """
    return f"{secret}_{file}" if file else secret


def candidate_docker_names(name: str, identity: Identity, remade: int = 0) -> tuple[str, ...]:
    """Return the candidate names for a version's Docker secret, in order of preference.

    The first is ``db_password_v7``, followed by names like ``db_password_v7_k3qz`` in case
    different content has taken it. The suffix is a digest of the identity. It is short and may
    collide too, so there are several. The labels identify a Docker secret's content; its name never
    does.

    Args:
        remade: How often the command ``resync`` has recreated the version. A recreated version
            always has a suffix.
    """
    plain = f"{name}_v{identity.version}"
    first = () if remade else (plain,)
    parts = [source_label(identity.source), identity.path_created, identity.created]
    parts += [f"remade {remade}"] if remade else []
    length = min(_SUFFIX_LENGTH, _MAX_DOCKER_NAME - len(plain) - 1)
    if length < 1:
        return first
    suffixes = (
        short_digest_suffix(*parts, str(attempt))[:length] for attempt in range(_SUFFIX_COUNT)
    )
    return tuple(dict.fromkeys((*first, *(f"{plain}_{suffix}" for suffix in suffixes))))


def is_version_name(name: str, docker_name: str) -> bool:
    """Return whether a Docker secret is named like a version: ``name_v7`` or ``name_v7_k3qz``."""
    pattern = rf"{re.escape(name)}_v[0-9]+(_[a-z2-7]{{1,{_SUFFIX_LENGTH}}})?"
    return re.fullmatch(pattern, docker_name) is not None


def short_digest_suffix(*parts: str) -> str:
    """Return a short hash of the arguments, for the end of a name such as ``db_v7_k3qz``.

    It has only lower-case letters and digits, since Docker's names are case-insensitive.
    """
    digest = hashlib.sha256("\n".join(parts).encode()).digest()
    return b32encode(digest[:_SUFFIX_LENGTH]).decode().lower()[:_SUFFIX_LENGTH]


def is_named_like_hand_made_version(name: str, docker_name: str) -> bool:
    """Return whether a Docker secret is called ``name`` or ``name_vN``, as in manual rotation."""
    return name in hand_made_base_names(docker_name)


@lru_cache(maxsize=16_384)
def hand_made_base_names(docker_name: str) -> tuple[str, ...]:
    """Return the secret names that a hand-made Docker secret may belong to.

    For ``db_v3`` these are ``db_v3`` and ``db``. A name without ``_vN`` gives only itself.
    """
    version = _VERSION.search(docker_name)
    return (docker_name, docker_name[: version.start()]) if version else (docker_name,)


def state_config_name(instance: str) -> str:
    """Return the name of the Docker config that stores an instance's shared state."""
    return f"{PREFIX}{instance}.state"


def rotation_name(instance: str, secret: str, identity: Identity) -> str:
    """Return the name of the rotation to a version, as in ``shop_db@7-k3qz``.

    A rotation is the delivery of one version of one secret from Vault to every service. Its name is
    the ``rotation`` field in the log, the status page, the metrics' exemplars and the evidence.

    Anyone who can read the swarm or Vault derives the same name, at any time. ``shop_db@7`` finds
    it in a log. The suffix distinguishes it from version 7 of a recreated path, another source or
    another instance.

    A generation needs its name before Vault issues the credential, so its suffix does not depend on
    the issue time. That is safe, since the generations of one source never restart at 1.

    Args:
        secret: The secret's name in the configuration.
    """
    parts = [instance, source_label(identity.source), identity.path_created]
    parts += [] if identity.path_created == ROLE_PATH_CREATED else [identity.created]
    return f"{secret}@{identity.version}-{short_digest_suffix(*parts)}"
