"""A role of the PKI engine: each generation is a certificate, valid until its expiry."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from math import inf
from typing import Any, ClassVar

from bridge.model.reasons import Reason
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.documents import (
    CredentialState,
    Document,
    IssuerDocument,
    Life,
    Unknown,
    Unreadable,
)
from bridge.model.versions.source import Identity, Source, StoredLease, StoredVersion

FIELDS = ("certificate", "private_key", "issuing_ca", "ca_chain")

DEFAULT_BACKDATE_SECONDS = 30.0
"""Seconds by which Vault backdates a certificate unless the role says otherwise."""

PARAMETERS = (
    "alt_names",
    "common_name",
    "exclude_cn_from_sans",
    "ip_sans",
    "private_key_format",
    "ttl",
    "uri_sans",
)
"""Every parameter that a request may have, so that a configuration change needs no new policy."""


@dataclass(frozen=True, kw_only=True, slots=True)
class PkiRole(Source):
    """A PKI role with its request parameters. Changing any of them makes it another source.

    Attributes:
        ttl: Seconds; 0 for the role's.
        private_key_format: ``pkcs8``; empty for the key's own format.
        issuer_ref: Empty for the role's issuer.
    """

    key: ClassVar[str] = "pki"
    leased: ClassVar[bool] = True
    not_remade: ClassVar[str] = (
        "Vault gives a private key out once, and it is in its Docker secret only"
    )
    has_lease: ClassVar[bool] = False
    has_fixed_expiry: ClassVar[bool] = True
    layout: ClassVar[int] = 2
    paired_fields: ClassVar[frozenset[str] | None] = frozenset(("certificate", "private_key"))

    namespace: str
    mount: str
    role: str
    common_name: str
    alt_names: tuple[str, ...] = ()
    ip_sans: tuple[str, ...] = ()
    ttl: int = 0
    revoke: bool = False
    uri_sans: tuple[str, ...] = ()
    exclude_cn_from_sans: bool = False
    private_key_format: str = ""
    issuer_ref: str = ""

    @property
    def vault_path(self) -> str:
        """The API path that issues its certificates."""
        if self.issuer_ref:
            return f"issuer/{self.issuer_ref}/issue/{self.role}"
        return f"issue/{self.role}"

    @property
    def label(self) -> Mapping[str, object]:
        """The label fields: all attributes. The key ``role`` would denote a database role."""
        return {
            "issue": self.role,
            "common_name": self.common_name,
            "alt_names": list(self.alt_names),
            "ip_sans": list(self.ip_sans),
            "ttl": self.ttl,
            "revoke": self.revoke,
            "uri_sans": list(self.uri_sans),
            "exclude_cn_from_sans": self.exclude_cn_from_sans,
            "private_key_format": self.private_key_format,
            "issuer_ref": self.issuer_ref,
        }

    @classmethod
    def from_label(cls, namespace: str, mount: str, label: Mapping[str, Any]) -> PkiRole | None:
        """Parse the fields written by ``label``; None if they describe another kind."""
        if "issue" not in label:
            return None
        return cls(
            namespace=namespace,
            mount=mount,
            role=str(label["issue"]),
            common_name=str(label.get("common_name", "")),
            alt_names=tuple(map(str, label.get("alt_names", ()))),
            ip_sans=tuple(map(str, label.get("ip_sans", ()))),
            ttl=int(label.get("ttl", 0)),
            revoke=bool(label.get("revoke")),
            uri_sans=tuple(map(str, label.get("uri_sans", ()))),
            exclude_cn_from_sans=bool(label.get("exclude_cn_from_sans")),
            private_key_format=str(label.get("private_key_format", "")),
            issuer_ref=str(label.get("issuer_ref", "")),
        )

    @property
    def request(self) -> tuple[str, Mapping[str, Any]]:
        """The method, and the parameters that are configured."""
        data = {
            "common_name": self.common_name,
            "alt_names": ",".join(self.alt_names),
            "ip_sans": ",".join(self.ip_sans),
            "ttl": f"{self.ttl}s" if self.ttl else "",
            "uri_sans": ",".join(self.uri_sans),
            "exclude_cn_from_sans": self.exclude_cn_from_sans,
            "private_key_format": self.private_key_format,
        }
        return "POST", {key: value for key, value in data.items() if value}

    @property
    def revokes(self) -> bool:
        """Whether former certificates are revoked: the ``revoke`` key."""
        return self.revoke

    @property
    def role_name(self) -> str:
        """The name of the Vault role."""
        return self.role

    def current(
        self, document: Document, now: float
    ) -> tuple[int | None, Identity | tuple[Reason, str] | None]:
        """Hold the secret while its issuer is unusable; a new issuer lifts the hold at once."""
        problem = self.why_no_certificate(document, now)
        return None, (Reason.CERTIFICATE_INVALID, problem) if problem else None

    def why_no_certificate(self, document: Document, now: float) -> str | None:
        """Return why the issuer gives no certificate that clients accept now, with the remedy."""
        if not isinstance(document, IssuerDocument):
            return None
        if document.revoked:
            return f"the issuer {document.revoked} is revoked: {self.replace_issuer_remedy}"
        if document.expires <= now:
            expiry = f"{timestamp(document.expires)}, if the bridge's clock is right"
            return f"the issuer {document.name} expired at {expiry}: {self.replace_issuer_remedy}"
        if document.unfit:
            return f"{document.unfit}: correct that, or {self.replace_issuer_remedy}"
        return None

    @property
    def replace_issuer_remedy(self) -> str:
        """The remedy for an unusable issuer."""
        return (
            "name a new issuer in `issuer_ref`" if self.issuer_ref else "give the role a new issuer"
        )

    def inferred(
        self, mirrored: Sequence[StoredVersion], refused: Identity | None
    ) -> Document | Unreadable | None:
        """Return the issuer of the newest certificate."""
        newest = mirrored[0].leased if mirrored else None
        return IssuerDocument(newest.issuer, inf) if newest else None

    def state_of(
        self,
        version: StoredVersion,
        document: Document | Unreadable | None,
        started: float,
        *,
        is_document_fresh: bool,
    ) -> CredentialState:
        """Return a certificate's validity from its labels and from the state of its issuer.

        Clients accept it until the earliest expiry in its chain. It can still be revoked after
        that, until its own expiry.
        """
        leased = version.leased
        expires = parse_seconds(leased.expires) if leased else 0.0
        if leased is None or not expires:
            message = f"the label with the expiry of {version.docker_name} is damaged"
            return CredentialState(None, unknown=Unknown(Reason.NOT_UNDERSTOOD, message))
        granted = expires - parse_seconds(version.identity.created)
        expires_at = started + granted
        life = Life(
            started=started, expires_at=expires_at, granted=granted, renewed=False, renewable=False
        )
        chain_expires = parse_seconds(leased.chain_expires, inf)
        state = CredentialState(life, min(expires_at, chain_expires))
        if not isinstance(document, IssuerDocument):
            return state
        if leased.issuer != document.issuer:
            outdated = f"{self} has another issuer" if is_document_fresh and leased.issuer else ""
            return replace(state, outdated=outdated)
        if document.revoked:
            problem = f"its issuer {document.revoked} is revoked: {self.replace_issuer_remedy}"
            return replace(state, rejected=problem, final=problem, revoked_issuer=document.revoked)
        if document.expires <= min(expires, chain_expires):  # no successor would last longer
            expiry = f"{timestamp(document.expires)} ({document.name})"
            final = f"its issuer expires at {expiry}: {self.replace_issuer_remedy}"
            return CredentialState(life, min(expires_at, document.expires), final=final)
        return state

    def vanished(self, docker_name: str, leased: StoredLease | None) -> str:
        """Describe a certificate that became invalid without the bridge revoking it."""
        return f"the certificate of {docker_name} was revoked in Vault, or expired"
