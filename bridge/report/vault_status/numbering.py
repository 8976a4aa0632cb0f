"""Names versions for a reader who can look up only Vault's numbers.

A team has moved in with `smtp_pass_v3`, which is version 1 in Vault. The next Docker secret is
`smtp_pass_v2_ckcs`. To this reader those names look like a downgrade, so the status in Vault says
"v1" and "v2". Only a value that Vault lacks goes by its Docker secret.

With `rotate_on`, the reader waits for a version of that path, and would take "v2" for one of those.
So the status calls such a credential `db_v2`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Document, KvDocument, Unreadable
from bridge.model.versions.source import Source


@dataclass(frozen=True, slots=True)
class VaultNumbering:
    """Vault's numbers for the versions of one secret.

    Attributes:
        document: Vault's latest answer for ``source``.
        versions: The secret's versions, newest first.
        prefix: The text before ``vN``: the secret's name and ``_`` if it has ``rotate_on``.
    """

    source: Source
    document: Document | Unreadable
    versions: Sequence[SecretVersion]
    prefix: str

    def is_outside_vault(self, version: SecretVersion) -> bool:
        """Return whether the version's number stands for another value in Vault, or for none.

        Its value was made by hand, is from a former path, or is from before the path was deleted
        or Vault was restored.
        """
        identity, document = version.identity, self.document
        if identity.is_hand_made or identity.source != self.source or version.is_lost_in_restore:
            return True
        if self.source.leased:
            return False
        if not isinstance(document, KvDocument):
            return identity.path_created != self.versions[0].identity.path_created
        if in_vault := document.versions.get(identity.version):
            return in_vault.created != identity.created
        # Vault forgets versions beyond `max_versions`, and does not reuse their numbers.
        return identity.path_created != document.path_created or identity.version > document.current

    def name_of(self, version: SecretVersion) -> str:
        """Return a version's name: ``v2``, or its Docker secret if Vault lacks the value."""
        if self.is_outside_vault(version):
            return version.docker_name
        if self.source.leased and version.name.docker_name:
            return str(version.name)
        return self.name_of_number(version.identity.version)

    def name_of_number(self, number: int) -> str:
        """Return the name of a version of the source, which need not be mirrored."""
        return f"{self.prefix}v{number}"
