"""Names versions for a reader who can look up only Vault's numbers.

A team has moved in with `smtp_pass_v3`, which is version 1 in Vault. The next Docker secret is
`smtp_pass_v2_ckcs`. To this reader those names look like a downgrade, so the status in Vault says
"v1" and "v2". Only a value that Vault lacks goes by its Docker secret.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Document, KvDocument, Unreadable
from bridge.model.versions.source import HAND_MADE_VERSION, Source
from bridge.model.versions.version_name import VersionName

_NUMBER_IN_NAME = re.compile(r"[_.-]v[0-9]")
_COMMAND = r"`[^`]*`"


class VaultNumbering:
    """Vault's numbers for the versions of one secret.

    Args:
        document: Vault's latest answer for ``source``.
        versions: The secret's versions, newest first.
    """

    def __init__(
        self, source: Source, document: Document | Unreadable, versions: Sequence[SecretVersion]
    ) -> None:
        self._source, self._document, self._versions = source, document, versions

    def is_outside_vault(self, version: SecretVersion) -> bool:
        """Return whether the version's number stands for another value in Vault, or for none.

        Its value was made by hand, is from a former path, or is from before the path was deleted
        or Vault was restored.
        """
        identity, document = version.identity, self._document
        if identity.is_hand_made or identity.source != self._source or version.outlived:
            return True
        if self._source.leased:
            return False
        if not isinstance(document, KvDocument):
            return identity.path_created != self._versions[0].identity.path_created
        if in_vault := document.versions.get(identity.version):
            return in_vault.created != identity.created
        # Vault forgets versions beyond `max_versions`, and does not reuse their numbers.
        return identity.path_created != document.path_created or identity.version > document.current

    def name_of(self, version: SecretVersion) -> VersionName:
        """Return a version's name: ``v2``, or its Docker secret if Vault lacks the value."""
        if self.is_outside_vault(version):
            return VersionName(HAND_MADE_VERSION, version.docker_name)
        return version.name if self._source.leased else VersionName(version.identity.version)

    def translate(self, text: str) -> str:
        """Return a text for the swarm's operators with Vault's numbers in place of Docker names.

        Commands keep their names. So does a name without a number, which misleads nobody and may
        be that of an alias or a service too.
        """
        if self._source.leased or not any(v.name.docker_name for v in self._versions):
            return text  # each Docker secret ends in Vault's number
        numbers = {}
        for version in self._versions:
            if self.is_outside_vault(version):
                continue
            number = str(self.name_of(version))
            numbers[str(version.name)] = number
            if _NUMBER_IN_NAME.search(version.docker_name):
                numbers[version.docker_name] = number
        if not numbers:
            return text
        names = "|".join(map(re.escape, sorted(numbers, key=len, reverse=True)))
        pattern = rf"{_COMMAND}|(?:the hand-made )?(?<![\w/.-])({names})(?![\w/-]|\.\w)"
        return re.sub(pattern, lambda match: numbers.get(match[1], match[0]), text)
