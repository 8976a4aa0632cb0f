"""A role of the PKI engine: each generation is a certificate, valid until its expiry."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import Any, ClassVar

from bridge.model.reasons import Reason
from bridge.model.text.times import moment, timestamp
from bridge.model.versions.documents import (
    CredentialState,
    Document,
    IssuerDocument,
    Life,
    Unknown,
    Unreadable,
)
from bridge.model.versions.source import Ending, Identity, Source, StoredLease, StoredVersion

FIELDS = ("certificate", "private_key", "issuing_ca", "ca_chain")


@dataclass(frozen=True, kw_only=True, slots=True)
class PkiRole(Source):
    """A role with what is asked of it. With any other value it is another source.

    Attributes:
        ttl: Seconds; 0 for the role's.
    """

    key: ClassVar[str] = "pki"
    leased: ClassVar[bool] = True
    has_lease: ClassVar[bool] = False
    layout: ClassVar[int] = 2

    namespace: str
    mount: str
    role: str
    common_name: str
    alt_names: tuple[str, ...] = ()
    ip_sans: tuple[str, ...] = ()
    ttl: int = 0
    revoke: bool = False

    __str__ = Source.__str__

    @property
    def place(self) -> str:
        """The API path that issues its certificates."""
        return f"issue/{self.role}"

    @property
    def label(self) -> Mapping[str, object]:
        """All of it. The key ``role`` would make it a role of the database engine."""
        return {
            "issue": self.role,
            "common_name": self.common_name,
            "alt_names": list(self.alt_names),
            "ip_sans": list(self.ip_sans),
            "ttl": self.ttl,
            "revoke": self.revoke,
        }

    @classmethod
    def from_label(cls, namespace: str, mount: str, label: Mapping[str, Any]) -> PkiRole | None:
        """Read back ``label``."""
        if "issue" not in label:
            return None
        return cls(
            namespace=namespace,
            mount=mount,
            role=str(label["issue"]),
            common_name=str(label["common_name"]),
            alt_names=tuple(map(str, label.get("alt_names", ()))),
            ip_sans=tuple(map(str, label.get("ip_sans", ()))),
            ttl=int(label.get("ttl", 0)),
            revoke=bool(label.get("revoke")),
        )

    @property
    def request(self) -> tuple[str, Mapping[str, Any]]:
        """Only what is configured, so that the policy can allow exactly that."""
        data = {
            "common_name": self.common_name,
            "alt_names": ",".join(self.alt_names),
            "ip_sans": ",".join(self.ip_sans),
            "ttl": f"{self.ttl}s" if self.ttl else "",
        }
        return "POST", {key: value for key, value in data.items() if value}

    @property
    def ending(self) -> Ending:
        """By its expiry."""
        return Ending.EXPIRY

    @property
    def revokes(self) -> bool:
        """As configured."""
        return self.revoke

    @property
    def role_name(self) -> str:
        """The role."""
        return self.role

    def inferred(
        self, mirrors: Sequence[StoredVersion], refused: Identity | None
    ) -> Document | Unreadable | None:
        """Return the issuer of the newest certificate."""
        del refused
        newest = mirrors[0].leased if mirrors else None
        return IssuerDocument(newest.issuer, inf) if newest else None

    def state_of(
        self,
        mirror: StoredVersion,
        document: Document | Unreadable | None,
        started: float,
        *,
        looked: bool,
    ) -> CredentialState:
        """Return a certificate's life by its labels, and what its issuer means for it.

        1. The role signs with another issuer now: it is outdated.
        2. Its issuer expires no later: clients refuse it from then on, and any successor too.
        """
        leased = mirror.leased
        expires = moment(leased.expires) if leased else 0.0
        if leased is None or not expires:
            message = f"the label with the expiry of {mirror.docker_name} is damaged"
            return CredentialState(None, unknown=Unknown(Reason.NOT_UNDERSTOOD, message))
        granted = expires - moment(mirror.identity.created)
        ends = started + granted
        life = Life(started=started, ends=ends, granted=granted, renewed=False, renewable=False)
        if not isinstance(document, IssuerDocument):
            return CredentialState(life, ends)
        if leased.issuer != document.issuer:  # 1
            outdated = f"{self} has another issuer" if looked and leased.issuer else ""
            return CredentialState(life, ends, outdated=outdated)
        if document.expires <= expires:  # 2
            final = f"its issuer expires at {timestamp(document.expires)}: give the role a new one"
            return CredentialState(life, min(ends, document.expires), final=final)
        return CredentialState(life, ends)

    @property
    def not_remade(self) -> str:
        """Why no generation is ever recreated."""
        return "Vault gives a private key out once, and it is in its Docker secret only"

    def vanished(self, docker_name: str, leased: StoredLease | None) -> str:
        """Return what happened if a certificate has ended that the bridge did not end."""
        del leased
        return f"the certificate of {docker_name} was revoked in Vault, or expired"
