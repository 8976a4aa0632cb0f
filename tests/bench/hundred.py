"""Plays the rotation of ``advised`` for a hundred services, on the fakes and in their seconds.

The write falls into the middle of a poll. The control is ten services by hand, on the same fakes.
"""

import argparse
from collections.abc import Callable
from dataclasses import replace

from bridge.model.text.times import parse_seconds
from tests.bench.advised import HEALTH, POLL, REPLICAS, UPDATE
from tests.bench.figures import Figure, print_table
from tests.days.rows import Row
from tests.days.shown import Sidecar
from tests.support.fakes import Json
from tests.support.fakes.application import Application
from tests.support.fakes.store import secrets_of

_CLI_MONITOR = 5
"""Seconds for which ``docker service update`` watches a service whose tasks all run."""

_GOALS = ((10, "precheck", 0.33), (10, "no-precheck", 0.42), (100, "no-precheck", 1.0))


class Shop(Sidecar):
    """Services with the README's settings that share a secret, and a bridge at rest."""

    def __init__(self, count: int, precheck: str = "no-precheck") -> None:
        super().__init__(Row.named(f"no-alias,{precheck}"), checks_reuse=False)
        self.ask_database = lambda value: value in ("former", "second")
        self.vault.write("db", "former")
        (secret,) = self.desired.secrets
        names = [f"api{number}" for number in range(count)]
        self.desired = replace(self.desired, secrets=(replace(secret, services=()),))
        self.run_until(lambda: bool(self.swarm.secrets()))
        (first,) = self.swarm.secrets()
        file = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}
        reference = {"File": file, "SecretID": first["ID"], "SecretName": first["Spec"]["Name"]}
        container = {"Image": "i", "Secrets": [reference], "Healthcheck": HEALTH}
        restart = {"Condition": "any", "Delay": 0}
        for name in names:
            self.swarm.applications[name] = Application(logs_in=lambda _values: True)
            self.swarm.create(
                {
                    "Name": name,
                    "Labels": {},
                    "TaskTemplate": {"ContainerSpec": container, "RestartPolicy": restart},
                    "Mode": {"Replicated": {"Replicas": REPLICAS}},
                    "UpdateConfig": {"Parallelism": 1, "FailureAction": "rollback", **UPDATE},
                }
            )
        for _ in range(2 * POLL):
            self.tick()
        mappings = tuple(replace(secret.services[0], service=name) for name in names)
        self.desired = replace(self.desired, secrets=(replace(secret, services=mappings),))
        self.cycles_come_to_rest()

    def run_until(self, is_reached: Callable[[], bool]) -> None:
        """Let seconds pass, with the bridge's cycles."""
        self.cycle()
        while not is_reached():
            self.tick()
            self._has_written |= not self.plan.finished  # a cycle runs each second meanwhile
            self.run_if_due()

    def have_it(self, secret_name: str, services: list[Json]) -> bool:
        """Return whether all tasks of the services run with a Docker secret."""
        tasks = self.swarm.tasks([service["ID"] for service in services])
        running = (task["Spec"] for task in tasks if task["Status"]["State"] == "running")
        count = sum(secrets_of(spec)[0]["SecretName"] == secret_name for spec in running)
        return count == REPLICAS * len(services)


def by_bridge(count: int, precheck: str) -> float:
    """Return the seconds from the write until all tasks have the value."""
    shop = Shop(count, precheck)
    services = shop.swarm.services()
    shop.vault.write("db", "second")
    shop.run_until(lambda: shop.have_it("db_v2", services))
    mirrored = parse_seconds(shop.swarm.secrets()[-1]["CreatedAt"])
    return POLL / 2 + shop.clock() - mirrored


def by_hand(count: int) -> float:
    """Return the seconds until all tasks have the value, if one service follows the other."""
    shop = Shop(count)
    shop.vault.write("db", "second")
    shop.desired = replace(shop.desired, secrets=(replace(shop.desired.secrets[0], services=()),))
    shop.run_until(lambda: len(shop.swarm.secrets()) > 1)
    began = shop.clock()
    for service in shop.swarm.services():
        shop.move_by_hand(service["ID"], "db", back=0)
        while not shop.have_it("db_v2", [service]):
            shop.tick()
        for _ in range(_CLI_MONITOR):
            shop.tick()
    return shop.clock() - _CLI_MONITOR - began


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__).parse_args()
    control = by_hand(10)
    print_table(
        Figure(
            what=f"{count} services, {precheck}, from the write",
            ours=by_bridge(count, precheck),
            unit="s",
            limit=limit,
            control="ten by hand",
            theirs=control,
        )
        for count, precheck, limit in _GOALS
    )
