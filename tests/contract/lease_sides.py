"""The two sides of the contract on leases: the fake, and a real Vault with a real PostgreSQL."""

import itertools
import time
import uuid
from abc import ABC, abstractmethod
from pathlib import Path
from typing import cast

import requests

from bridge.model.configuration.auth.approle import AppRole
from bridge.model.configuration.settings import Custody, VaultSettings
from bridge.model.versions.documents import Life
from bridge.observe.vault.read import parse_lifetime
from bridge.servers.vault import IssuedCredential, Leases, Vault
from bridge.sources.database.source import DatabaseRole
from tests.support.database import Database
from tests.support.fakes import Clock, FakeLeases, Json
from tests.support.postgres import Postgres
from tests.support.processes import eventually
from tests.support.vault import VaultServer

_RUN = uuid.uuid4().hex[:6]
_numbers = itertools.count(1)

META = {"bridge": "default", "secret": "dsn"}
PROVISIONAL = 3.0
"""The initial TTL of a custody token and of a login, in seconds."""

OWN = (
    "auth/token/lookup-accessor",
    "auth/token/renew-accessor",
    "auth/token/revoke-accessor",
    "sys/leases/lookup",
    "sys/leases/renew",
    "sys/leases/revoke",
)


class LeaseSide(ABC):
    """A dynamic role ``shop``, and the actions of its administrators.

    Attributes:
        client: The bridge's lease client.
        source: The role.
        creates: API path that creates custody tokens; empty where they are logins.
        handles: Every lease id, accessor and password that was issued.
    """

    creates = ""

    def __init__(self, client: Leases, mount: str) -> None:
        self.client = client
        self.source = DatabaseRole("", mount, "shop")
        self.handles: list[str] = []

    def issue(self) -> IssuedCredential:
        """Issue a credential, and check that it logs in."""
        issued = self.client.issue(self.source, META)
        self.handles += [issued.lease, issued.accessor, issued.fields["password"]]
        assert self.logs_in(issued)
        return issued

    def life(self, issued: IssuedCredential) -> Life:
        """Look the lease up."""
        lease = self.client.lease(issued.lease)
        assert lease is not None
        return parse_lifetime(lease, self.now())

    def custody(self, issued: IssuedCredential) -> Life:
        """Look the custody up."""
        token = self.client.token(issued.accessor)
        assert token is not None
        return parse_lifetime(token, self.now())

    def left(self, life: Life) -> float:
        """Return the remaining seconds, rounded."""
        return round(life.expires_at - self.now())

    @abstractmethod
    def now(self) -> float:
        """Return the time."""

    @abstractmethod
    def pass_by(self, seconds: float) -> None:
        """Let time pass."""

    @abstractmethod
    def until_ended(self, issued: IssuedCredential) -> None:
        """Let time pass until a credential no longer logs in."""

    @abstractmethod
    def logs_in(self, issued: IssuedCredential) -> bool:
        """Return whether a credential logs in."""

    @abstractmethod
    def role(self, default_ttl: float, max_ttl: float) -> None:
        """Create or change the role."""

    @abstractmethod
    def drop_role(self) -> None:
        """Delete the role in Vault."""

    @abstractmethod
    def drop_user(self, issued: IssuedCredential) -> None:
        """Drop a user in the database, without Vault's knowledge."""

    @abstractmethod
    def revoke(self, issued: IssuedCredential) -> None:
        """Revoke a lease as an administrator does."""

    @abstractmethod
    def forbid(self, path: str) -> None:
        """Remove an API path from the bridge's policy."""

    @abstractmethod
    def forbid_custodies(self) -> None:
        """Remove the rights of custody tokens."""

    @abstractmethod
    def give_batch_tokens(self) -> None:
        """Make the source of custody tokens hand out batch tokens."""

    @abstractmethod
    def stop_database(self) -> None:
        """Stop the database."""

    @abstractmethod
    def custodies(self) -> int:
        """Count the existing custody tokens."""

    @abstractmethod
    def close(self) -> None:
        """Remove everything that the side created."""


class LeasesInMemory(LeaseSide):
    """The fake."""

    def __init__(self, *, own_login: bool = False) -> None:
        self._clock = Clock()
        custody = None if own_login else Custody("bridge", PROVISIONAL)
        self.fake = FakeLeases(self._clock, custody)
        self.fake.login_ttl = PROVISIONAL
        super().__init__(cast("Leases", self.fake), "db")
        self.creates = "" if own_login else "auth/token/create/bridge"
        self.role(20.0, 60.0)

    def now(self) -> float:
        return self._clock()

    def pass_by(self, seconds: float) -> None:
        self._clock.now += seconds

    def until_ended(self, issued: IssuedCredential) -> None:
        for _ in range(60):
            if not self.logs_in(issued):
                return
            self._clock.now += 1
        raise TimeoutError("it can still be used")

    def logs_in(self, issued: IssuedCredential) -> bool:
        name, password = issued.fields["username"], issued.fields["password"]
        return self.fake.valid(name) and self.fake.users[name] == password

    def role(self, default_ttl: float, max_ttl: float) -> None:
        self.fake.set_role("shop", default_ttl, max_ttl)

    def drop_role(self) -> None:
        self.fake.drop_role("shop")

    def drop_user(self, issued: IssuedCredential) -> None:
        self.fake.drop_user(issued.lease)

    def revoke(self, issued: IssuedCredential) -> None:
        self.fake.revoke_as_admin(issued.lease)

    def forbid(self, path: str) -> None:
        self.fake.forbidden.add(path)

    def forbid_custodies(self) -> None:
        self.fake.custody_forbidden = True

    def give_batch_tokens(self) -> None:
        self.fake.batch = True

    def stop_database(self) -> None:
        self.fake.database_away = True

    def custodies(self) -> int:
        self.pass_by(0)
        return len(self.fake.tokens)

    def close(self) -> None:
        """Do nothing: the fake holds no resources."""


class RealLeases(LeaseSide):
    """A real server, with a database engine on a real database."""

    def __init__(
        self, server: VaultServer, postgres: Postgres, folder: Path, *, own_login: bool = False
    ) -> None:
        self._server = server
        self._postgres = postgres
        self._name = f"vbl{_RUN}-{next(_numbers)}"
        self._database = Database(server, postgres, self._name)
        self._own_login = own_login
        self.creates = "" if own_login else f"auth/token/create/{self._name}"
        mount = self._database.mount
        self._capabilities = {
            **dict.fromkeys(filter(None, (*OWN, self.creates)), "update"),
            f"{mount}/roles/shop": "read",
            f"{mount}/roles/none": "read",
            "nowhere/roles/shop": "read",
            "auth/token/lookup-self": "read",
        }
        if own_login:
            self._capabilities[f"{mount}/creds/shop"] = "read"
        self._write_policy()
        server.policy(
            f"{self._name}-custody", f'path "{mount}/creds/*" {{ capabilities = ["read"] }}'
        )
        self._make_token_role("service")
        role_id, secret_id = server.make_approle(
            self._name,
            self._name,
            token_ttl=f"{PROVISIONAL:.0f}s" if own_login else "60s",
            token_no_default_policy=True,
        )
        for name, text in (("role_id", role_id), ("secret_id", secret_id)):
            (folder / name).write_text(text)
        auth = AppRole(str(folder / "role_id"), str(folder / "secret_id"), self._name)
        custody = None if own_login else Custody(self._name, PROVISIONAL)
        settings = VaultSettings(address=server.address, auth=auth, max_rps=1000, custody=custody)
        self._vault = Vault(settings)
        super().__init__(self._vault.leases, mount)
        self.role(20.0, 60.0)

    def now(self) -> float:
        return time.time()

    def pass_by(self, seconds: float) -> None:
        time.sleep(seconds)

    def until_ended(self, issued: IssuedCredential) -> None:
        eventually(lambda: not self.logs_in(issued), 20)
        # The user is dropped a moment before Vault forgets the lease.
        eventually(lambda: self.client.lease(issued.lease) is None, 20)

    def logs_in(self, issued: IssuedCredential) -> bool:
        name, password = issued.fields["username"], issued.fields["password"]
        return not self._postgres.login_error(name, password, self._database.name)

    def role(self, default_ttl: float, max_ttl: float) -> None:
        self._database.role("shop", default_ttl=f"{default_ttl:.0f}s", max_ttl=f"{max_ttl:.0f}s")

    def drop_role(self) -> None:
        self._server.call("DELETE", f"{self._database.mount}/roles/shop")

    def drop_user(self, issued: IssuedCredential) -> None:
        self._database.drop(issued.fields["username"])

    def revoke(self, issued: IssuedCredential) -> None:
        self._database.revoke(issued.lease)

    def forbid(self, path: str) -> None:
        del self._capabilities[path]
        self._write_policy()

    def forbid_custodies(self) -> None:
        self._server.policy(f"{self._name}-custody", 'path "nothing" { capabilities = ["read"] }')

    def give_batch_tokens(self) -> None:
        if self._own_login:
            path = f"auth/{self._name}/role/bridge"
            self._server.put(path, token_policies=[self._name], token_type="batch")
        else:
            self._make_token_role("batch")

    def stop_database(self) -> None:
        self._postgres.stop()

    def custodies(self) -> int:
        accessors = self._server.call("LIST", "auth/token/accessors")["data"]["keys"]
        policy, count = f"{self._name}-custody", 0
        for accessor in accessors:
            body: Json = {"accessor": accessor}
            try:
                token = self._server.call("POST", "auth/token/lookup-accessor", body)["data"]
            except requests.HTTPError:
                continue  # another test's token, which has expired since the listing
            count += policy in token["policies"]
        return count

    def _write_policy(self) -> None:
        rules = (
            f'path "{path}" {{ capabilities = ["{capability}"] }}'
            for path, capability in self._capabilities.items()
        )
        self._server.policy(self._name, "\n".join(rules))

    def _make_token_role(self, kind: str) -> None:
        self._server.put(
            f"auth/token/roles/{self._name}",
            allowed_policies=[f"{self._name}-custody"],
            orphan=True,
            renewable=kind == "service",
            token_type=kind,
            token_no_default_policy=True,
        )

    def close(self) -> None:
        self._vault.close()
        self._database.close()
        self._server.call("DELETE", f"sys/auth/{self._name}")
        self._server.call("DELETE", f"auth/token/roles/{self._name}")
