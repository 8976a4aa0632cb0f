"""Measures the time from the loss of many leases until every service has new credentials.

The control is an operator who learns of the loss at once and needs no time to type: a credential
and a Docker secret for each lease, then one ``docker service update`` for each service, in turn.
The bridge has its default of one service at a time. Both times run from the moment at which Vault
has revoked the leases until the engine calls the last update completed.
"""

import argparse
import json
import time
from collections.abc import Iterator
from contextlib import ExitStack

from tests.bench.figures import Figure, print_table
from tests.bench.turns import seconds
from tests.support.database import Database
from tests.support.granted import grant, labels_of
from tests.support.images import docker
from tests.support.lab import Lab
from tests.support.postgres import Postgres
from tests.support.processes import RunDirectory, eventually
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

SERVICES = {5: 5, 50: 10}
"""Over how many services each number of credentials is spread."""

_UPDATE = {"Monitor": 5_000_000_000, "Order": "stop-first"}
"""Docker's defaults."""
_ROLE = "app"
_TIMEOUT = 900.0


class Fleet:
    """Services of one replica, each with credentials of its own from one role."""

    def __init__(self, lab: Lab, database: Database, credentials: int) -> None:
        self._lab = lab
        self._database = database
        count = SERVICES[credentials]
        self._secrets = [f"db{number}" for number in range(credentials)]
        self._services = {f"app{number}": self._secrets[number::count] for number in range(count)}
        database.role(_ROLE)

    def by_bridge(self) -> float:
        lab = self._lab
        role = {"mount": self._database.mount, "role": _ROLE}
        for service, secrets in self._services.items():
            for secret in secrets:
                lab.leased(secret, {service: {"target": secret}}, role)
        lab.settings(poll={"interval": "1s"}, rollout={})
        grant(lab)
        bridge = lab.start()
        first = {lab.name(f"{secret}_v1") for secret in self._secrets}
        eventually(lambda: first <= lab.swarm.secret_names())
        self._create_services()
        eventually(lambda: all("good" in labels_of(lab, secret)[1] for secret in self._secrets))
        lost = self._lose_leases()
        recovered = self._wait_for_recovery()
        bridge.stop()
        return recovered - lost

    def by_hand(self) -> float:
        lab = self._lab
        self._issue(1)
        self._create_services()
        lost = self._lose_leases()
        self._issue(2)
        for service, secrets in self._services.items():
            changes = []
            for secret in secrets:
                changes.append(f"--secret-rm={lab.name(secret)}_v1")
                changes.append(f"--secret-add=source={lab.name(secret)}_v2,target={secret}")
            docker(lab.swarm, "service", "update", "--quiet", *changes, lab.name(service))
        return self._wait_for_recovery() - lost

    def _issue(self, version: int) -> None:
        for secret in self._secrets:
            issued = self._database.issue(_ROLE)
            content = json.dumps({field: issued[field] for field in ("username", "password")})
            self._lab.swarm.create_secret(self._lab.name(f"{secret}_v{version}"), content.encode())

    def _create_services(self) -> None:
        lab = self._lab
        for service, secrets in self._services.items():
            files = [(lab.name(f"{secret}_v1"), secret) for secret in secrets]
            lab.service(
                service, replicas=1, secrets=files, update=_UPDATE, Healthcheck={"Test": ["NONE"]}
            )
        eventually(lambda: not lab.swarm.short_of_tasks())

    def _lose_leases(self) -> float:
        place = f"sys/leases/revoke-prefix/{self._database.mount}/creds/{_ROLE}"
        self._lab.vault.put(place, sync=True)
        return time.time()

    def _wait_for_recovery(self) -> float:
        """Return when the last update was completed; every task's credentials must work."""
        lab = self._lab
        for service in self._services:
            eventually(lambda service=service: bool(self._completed_at(service)), _TIMEOUT)
        for service, secrets in self._services.items():
            for secret in secrets:
                (content,) = map(json.loads, lab.swarm.read(lab.name(service), secret))
                login = content["username"], content["password"], self._database.name
                assert not self._database.postgres.login_error(*login), secret
        return max(map(self._completed_at, self._services))

    def _completed_at(self, name: str) -> float | None:
        """Return when the update was completed that replaced a service's last lost credential."""
        service = self._lab.swarm.service(self._lab.name(name))
        references = service["Spec"]["TaskTemplate"]["ContainerSpec"]["Secrets"]
        status = service.get("UpdateStatus", {})
        if any(reference["SecretName"].endswith("_v1") for reference in references):
            return None
        return seconds(status["CompletedAt"]) if status.get("State") == "completed" else None


def all_figures(counts: list[int]) -> Iterator[Figure]:
    with ExitStack() as cleanup:
        directory = RunDirectory()
        cleanup.callback(directory.close)
        swarm = PrivateSwarm(directory.path / "swarm")
        cleanup.callback(swarm.close)
        vault = VaultServer(directory.path / "vault")
        cleanup.callback(vault.close)
        vault.start()
        postgres = Postgres(directory.path / "postgres")
        cleanup.callback(postgres.close)
        postgres.start()
        for count in counts:
            times = []
            for measure in (Fleet.by_bridge, Fleet.by_hand):
                folder = directory.path / f"{measure.__name__}-{count}"
                folder.mkdir()
                lab = Lab(folder, swarm, vault)
                database = Database(vault, postgres, lab.prefix)
                times.append(measure(Fleet(lab, database, count)))
                database.close()
                lab.close()
            yield Figure(
                what=f"recover {count} lost credentials of {SERVICES[count]} services",
                ours=times[0],
                unit="s",
                limit=1.5,
                control="by hand",
                theirs=times[1],
            )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--only", type=int, choices=list(SERVICES), help="number of credentials")
    only = parser.parse_args().only
    print_table(all_figures([only] if only else list(SERVICES)))


if __name__ == "__main__":
    main()
