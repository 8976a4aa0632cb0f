"""Chooses how messages and tables name a version.

A team that rotated by hand knows its key as ``api_key_v3``, although it is version 1 in Vault. To
them "v1" is a key that was retired long ago. So a number stands alone only if the Docker secret's
name ends in that number.
"""

from dataclasses import dataclass
from functools import lru_cache

from bridge.model.versions.source import HAND_MADE_VERSION


@dataclass(frozen=True, slots=True)
class VersionName:
    """The name under which output shows a version, such as ``v7``.

    If the number alone would mislead, ``str`` gives ``api_key_v3 (version 1 in Vault)``.

    Attributes:
        docker_name: The Docker secret's name; None if the number alone is unambiguous.
        is_generation: Whether the number is that of a generation, which the bridge counts and Vault
            does not know.
    """

    number: int
    docker_name: str | None = None
    is_generation: bool = False

    @property
    def short(self) -> str:
        """The name in one word, for a table: ``v7`` or ``api_key_v3``."""
        return self.docker_name or f"v{self.number}"

    @property
    def note(self) -> str | None:
        """The text to show after the short name, such as ``version 1 in Vault``.

        None if ``short`` already gives the number, or the version is hand-made.
        """
        if self.docker_name is None or self.number == HAND_MADE_VERSION:
            return None
        if self.is_generation:
            return f"version {self.number}"
        return f"version {self.number} in Vault"

    def __str__(self) -> str:
        return f"{self.short} ({self.note})" if self.note else self.short

    def with_version_word(self, word: str = "version") -> str:
        """Return the name for use in a sentence: ``version 7`` instead of ``v7``."""
        return str(self) if self.docker_name else f"{word} {self.number}".lstrip()


def display_name_of_version(
    secret: str,
    number: int,
    docker_name: str,
    *,
    has_files: bool = False,
    is_generation: bool = False,
) -> VersionName:
    """Return the name under which every output shows a version.

    Args:
        has_files: Whether the bridge may have put a file's name between the secret's and ``_vN``.
    """
    ending = f"_v{number}"
    is_plain = docker_name.endswith(ending) if has_files else docker_name == secret + ending
    if is_plain and number != HAND_MADE_VERSION:
        return _cached_name_for_number(number)
    return VersionName(number, docker_name, is_generation)


@lru_cache(maxsize=1024)
def _cached_name_for_number(number: int) -> VersionName:
    """Return a cached ``VersionName``, since thousands of versions have the same few numbers."""
    return VersionName(number)


def short_name(name: VersionName | None, number: int | None) -> str:
    """Return a version's short name for a table cell, such as ``v7`` or ``api_key_v3``.

    If ``name`` is None, the result is ``v`` and the number. If ``number`` is None, it is ``-``.
    """
    if number is None:
        return "-"
    return (name or VersionName(number)).short
