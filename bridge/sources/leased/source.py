"""A path of any engine: each generation is its answer to one request, with a lease.

For ``leased`` and ``pki``, the whole request is part of the source's identity. Without their label
layout, an older release would take their Docker secrets for somebody else's, and go on without
them.
"""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, ClassVar

from bridge.model.versions.source import Source

_ENDPOINTS_FOLLOWED_BY_ROLE = ("creds", "sts")


@dataclass(frozen=True, kw_only=True, slots=True)
class LeasedPath(Source):
    """An API path that creates credentials. With other parameters it is another source.

    Attributes:
        mount: The first part of the path; the engine's mount may be longer.
        endpoint: The rest of the path.
        data: The parameters; empty if it was read from a label, which keeps only ``digest``.
        digest: A hash of the parameters; empty without any.
    """

    key: ClassVar[str] = "leased"
    leased: ClassVar[bool] = True
    not_remade: ClassVar[str] = (
        "Vault gives a leased credential out once, and it is in its Docker secret only"
    )
    layout: ClassVar[int] = 2
    paired_fields: ClassVar[frozenset[str] | None] = None

    namespace: str
    mount: str
    endpoint: str
    method: str = "GET"
    data: Mapping[str, Any] = field(default_factory=dict, compare=False, repr=False)
    digest: str = ""
    ready_after: float = 0.0

    @property
    def vault_path(self) -> str:
        """The API path that creates its credentials."""
        return self.endpoint

    @property
    def label(self) -> Mapping[str, object]:
        """The label fields that identify this source; parameters appear only as their digest."""
        return {
            "endpoint": self.endpoint,
            "method": self.method,
            "digest": self.digest,
            "ready_after": self.ready_after,
        }

    @classmethod
    def from_label(cls, namespace: str, mount: str, label: Mapping[str, Any]) -> LeasedPath | None:
        """Parse the fields written by ``label``; None if they describe another kind."""
        if "endpoint" not in label:
            return None
        return cls(
            namespace=namespace,
            mount=mount,
            endpoint=str(label["endpoint"]),
            method=str(label["method"]),
            digest=str(label.get("digest", "")),
            ready_after=float(label.get("ready_after", 0.0)),
        )

    @property
    def request(self) -> tuple[str, Mapping[str, Any]]:
        """The HTTP method and the parameters that issue a credential."""
        return self.method, self.data

    @property
    def role_name(self) -> str:
        """The last part of the path, which most engines take as the role."""
        return self.endpoint.rpartition("/")[2]

    @property
    def role_paths(self) -> tuple[str, ...]:
        """Candidate API paths of the role behind ``MOUNT/creds/ROLE``; empty for other forms."""
        *mount, verb, role = f"{self.mount}/{self.endpoint}".split("/")
        if not mount or verb not in _ENDPOINTS_FOLLOWED_BY_ROLE:
            return ()
        return tuple("/".join((*mount, folder, role)) for folder in ("roles", "role"))


def digest_of_request_parameters(data: Mapping[str, Any]) -> str:
    """Return a hash of request parameters that does not depend on their order."""
    text = json.dumps(data, sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:16] if data else ""
