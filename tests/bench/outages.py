"""Measures how a rotation to a good KV value ends if the database is away for two minutes.

All cases run at once, with Docker's and the bridge's default timings, and without an operator. Each
has its own bridge and a service of one task. The control is a twin service that is deployed during
the outage with the new value as a plain Docker secret. Times run from the database's return.
"""

import argparse
import math
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Literal

from tests.bench.figures import Figure, print_table
from tests.support.as_a_user import use_defaults, wait
from tests.support.images import docker
from tests.support.lab import Lab
from tests.support.password_client import PasswordClients
from tests.support.postgres import Postgres
from tests.support.processes import RunDirectory
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

OUTAGE = 120
UP_AFTER_TWIN = 120
CONFIRMED_WITHIN = 900


@dataclass(frozen=True, kw_only=True, slots=True)
class Case:
    """The way in which a service meets the outage.

    Attributes:
        start: The step that starts its first task on the new value, during the outage.
        revoked: Whether the former password is revoked.
        connected: Whether its task exits as the database goes, and so fails before the rotation.
        outside_window: Whether the window has closed since the new value was admitted.
        options: Its options of ``docker service create``; the twin has none.
    """

    start: Literal["rotation", "deploy", "scale"] = "rotation"
    revoked: bool = True
    connected: bool = False
    outside_window: bool = False
    options: tuple[str, ...] = ()


CASES = {
    "rotated": Case(revoked=False),
    "revoked": Case(),
    "max-attempts": Case(revoked=False, options=("--restart-max-attempts=3",)),
    "down-before": Case(connected=True),
    "deployed": Case(start="deploy"),
    "scaled-up": Case(start="scale"),
    "deployed-outside-window": Case(start="deploy", outside_window=True),
    "scaled-up-outside-window": Case(start="scale", outside_window=True),
}


class Trial:
    """One case on the servers. It begins with a bridge, and a service on the former value."""

    def __init__(self, name: str, lab: Lab, postgres: Postgres) -> None:
        self._name = name
        self._case = CASES[name]
        self._lab = lab
        self._clients = PasswordClients(lab, postgres)
        self._up_at: dict[str, float] = {}
        self._confirmed_at = math.inf
        use_defaults(lab)
        lab.secret("key", {}, alias=True)
        lab.vault.write(lab.mount, "key", password=self._clients.former)
        lab.swarm.create_secret(lab.name("plain"), self._clients.new.encode())
        lab.sync()
        self._deploy()
        self._bridge = lab.start()

    def prepare(self) -> None:
        """Take the steps that come before the outage."""
        lab, case = self._lab, self._case
        self._bridge.wait_for("good", version=1)
        if case.revoked:
            self._clients.revoke_former()
        if case.start == "rotation":
            return
        if case.start == "deploy":
            lab.swarm.remove_service(lab.name("api"))
        else:
            self._scale(0)
        self._rotate()
        self._bridge.wait_for("alias_switched", version=2)
        if case.outside_window:
            opens = datetime.now(UTC) + timedelta(hours=12)
            lab.settings(rollout={"windows": [{"allow": f"Mon-Sun {opens:%H}:00-{opens:%H}:59"}]})
            self._bridge.stop()
            self._bridge = lab.start()
            self._bridge.wait_for("state")

    def meet_outage(self) -> None:
        match self._case.start:
            case "rotation":
                self._rotate()
            case "deploy":
                self._deploy()
            case "scale":
                self._scale(1)
        self._clients.create("twin", "plain", connected=self._case.connected)

    def _rotate(self) -> None:
        self._lab.vault.write(self._lab.mount, "key", password=self._clients.new)

    def _deploy(self) -> None:
        options = ("--no-healthcheck", *self._case.options)
        self._clients.create("api", "key", *options, connected=self._case.connected)

    def _scale(self, replicas: int) -> None:
        service = self._lab.name("api")
        docker(self._lab.swarm, "service", "scale", "--detach", f"{service}={replicas}")

    @property
    def is_confirmed(self) -> bool:
        return self._confirmed_at < math.inf

    def observe(self) -> None:
        """Note each service's first login, and the first success of `wait`."""
        lab = self._lab
        for service in {"api", "twin"} - self._up_at.keys():
            if login := self._clients.up_since(service):
                self._up_at[service] = login
        # `wait` costs a process, so it runs only once it may succeed.
        if any(line["version"] == 2 for line in self._bridge.lines("good")):
            code, _ = wait(lab, "--timeout", "3s", code=None)
            if code == 0:
                self._confirmed_at = time.time()
                assert self._clients.up_since("api"), f"{self._name}: confirmed, but down"
                assert lab.swarm.read(lab.name("api"), "key") == [self._clients.new], self._name

    def figures(self, returned_at: float) -> Iterator[Figure]:
        """Yield its figures; infinite ones for what has not happened."""
        yield Figure(
            what=f"{self._name}: up after its twin",
            ours=self._up_at.get("api", math.inf) - self._up_at["twin"],
            unit="s",
            limit=UP_AFTER_TWIN,
            control=f"the twin was up after {self._up_at['twin'] - returned_at:.1f} s",
        )
        yield Figure(
            what=f"{self._name}: confirmed",
            ours=self._confirmed_at - returned_at,
            unit="s",
            limit=CONFIRMED_WITHIN,
        )


def all_figures(names: Sequence[str]) -> Iterator[Figure]:
    with ExitStack() as cleanup:
        folder = cleanup.enter_context(closing(RunDirectory())).path
        swarm = cleanup.enter_context(closing(PrivateSwarm(folder / "swarm", filters=False)))
        vault = cleanup.enter_context(closing(VaultServer(folder / "vault")))
        vault.start()
        postgres = cleanup.enter_context(closing(Postgres(folder / "postgres")))
        postgres.start()
        trials = []
        for name in names:
            (folder / name).mkdir()
            lab = cleanup.enter_context(closing(Lab(folder / name, swarm, vault)))
            trials.append(Trial(name, lab, postgres))
        for trial in trials:
            trial.prepare()

        postgres.stop()
        ends_at = time.time() + OUTAGE
        for trial in trials:
            trial.meet_outage()
        time.sleep(ends_at - time.time())
        postgres.start()
        returned_at = time.time()

        waiting = trials
        while waiting and time.time() < returned_at + CONFIRMED_WITHIN:
            time.sleep(1)
            for trial in waiting:
                trial.observe()
            waiting = [trial for trial in waiting if not trial.is_confirmed]
        for trial in trials:
            yield from trial.figures(returned_at)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--only", nargs="+", choices=list(CASES), default=list(CASES))
    print_table(all_figures(parser.parse_args().only))


if __name__ == "__main__":
    main()
