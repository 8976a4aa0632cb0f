"""Measures what the installation of ``init`` costs at rest, and how late it notices a write.

Four installations rest side by side, each behind its own guard. Vault's audit log counts their
requests. Each path has its own folder, so that OpenBao reads path by path as Vault does.
"""

import argparse
import re
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing

from bridge.guard.write_log import SUMMARY_PERIOD
from tests.bench.figures import Figure, print_table
from tests.bench.installation import Installation, cpu_seconds
from tests.support.audit_log import AuditedVault
from tests.support.database import Database
from tests.support.lab import Lab
from tests.support.postgres import Postgres
from tests.support.processes import RunDirectory, eventually
from tests.support.swarm import PrivateSwarm

MINUTES = 3
_SETTLING = 20.0
_DAY = 86400


class _Site:
    """A running installation with some KV paths, and with a dynamic role if it has a database."""

    def __init__(
        self, stack: ExitStack, lab: Lab, paths: int, *, at_rest: bool, postgres: Postgres | None
    ) -> None:
        self._lab = lab
        self._paths = {lab.name(f"s{number}"): f"s{number}/db" for number in range(paths)}
        for path in self._paths.values():
            lab.rotate(path)
        options = (f"--secret={name}={path}:password" for name, path in self._paths.items())
        installation = stack.enter_context(closing(Installation(lab, *options)))
        if not at_rest:
            with installation.editing() as document:
                document["poll"] = {"at_rest": "1s"}
        if postgres:
            database = stack.enter_context(closing(Database(lab.vault, postgres, lab.prefix)))
            database.role("shop", default_ttl="168h", max_ttl="720h")
            role = {"mount": database.mount, "role": "shop"}
            with installation.editing() as document:
                document["secrets"][lab.name("dsn")] = {"database": role, "format": "json"}
        installation.grant()
        (daily,) = re.findall(r"makes ([\d,]+) requests", installation.run("check", "--json"))
        self.estimate = int(daily.replace(",", "")) * 60 / _DAY
        self.guard = installation.start_guard()
        self.bridge = installation.start("run")
        eventually(lambda: self._paths.keys() <= lab.swarm.secret_names())
        if postgres:
            eventually(lambda: lab.name("dsn_v1") in lab.swarm.secret_names())

    def requests(self, vault: AuditedVault, since: float, until: float) -> int:
        """Count the requests whose token has this installation's policy."""
        entries = vault.requests(since, until)
        return sum(self._lab.prefix in str(entry["auth"].get("policies")) for entry in entries)

    def longest_delay(self) -> float:
        """Write all paths; return the seconds until the last one is mirrored."""
        for path in self._paths.values():
            self._lab.rotate(path)
        written = time.monotonic()
        eventually(lambda: {f"{name}_v2" for name in self._paths} <= self._lab.swarm.secret_names())
        return time.monotonic() - written

    def summary_bytes(self) -> int:
        """Stop the guard, which makes it sum up the renewals; return the size of that line."""
        self.guard.process.terminate()
        self.guard.process.wait()
        lines = self.guard.log.read_bytes().splitlines(keepends=True)
        return max(len(line) for line in lines if b'"count"' in line)


def _measure(
    vault: AuditedVault, one: _Site, ten: _Site, control: _Site, role: _Site, *, minutes: int
) -> Iterator[Figure]:
    time.sleep(_SETTLING)
    since = time.time()
    cpu_before = {site: cpu_seconds(site.bridge) for site in (ten, control)}
    log_before = one.guard.log.stat().st_size
    time.sleep(60 * minutes)
    cpu = {site: cpu_seconds(site.bridge) - before for site, before in cpu_before.items()}
    logged = one.guard.log.stat().st_size - log_before

    rows = ((one, "one path", 5), (ten, "ten paths", 25), (role, "one path and a role", 25))
    for site, subject, limit in rows:
        counted = site.requests(vault, since, since + 60 * minutes) / minutes
        assert counted, "the audit log does not show the bridge"
        yield Figure(what=f"requests at rest, {subject}", ours=counted, unit="/min", limit=limit)
        yield Figure(
            what="the same, against the estimate",
            ours=counted,
            unit="/min",
            limit=1.1,
            control="by `check`",
            theirs=site.estimate,
        )
    yield Figure(
        what="the leader's minute at rest, ten paths",
        ours=1000 * cpu[ten] / minutes,
        unit="CPU-ms",
        limit=0.5,
        control="without `poll.at_rest`",
        theirs=1000 * cpu[control] / minutes,
    )
    daily = logged * _DAY / (60 * minutes) + one.summary_bytes() * _DAY / SUMMARY_PERIOD
    yield Figure(
        what="the guard's log, scaled to an idle day", ours=daily / 1000, unit="kB", limit=20
    )
    delay = ten.longest_delay()
    yield Figure(what="write to Docker secret, the slowest of ten", ours=delay, unit="s", limit=32)


def all_figures(minutes: int = MINUTES) -> Iterator[Figure]:
    """Measure on private servers."""
    with ExitStack() as stack:
        folder = stack.enter_context(closing(RunDirectory())).path
        swarm = stack.enter_context(closing(PrivateSwarm(folder / "swarm")))
        vault = stack.enter_context(closing(AuditedVault(folder / "vault")))
        vault.start()
        server = stack.enter_context(closing(Postgres(folder / "postgres")))
        server.start()

        def start(
            name: str, paths: int, *, at_rest: bool = True, postgres: Postgres | None = None
        ) -> _Site:
            (folder / name).mkdir()
            lab = stack.enter_context(closing(Lab(folder / name, swarm, vault)))
            return _Site(stack, lab, paths, at_rest=at_rest, postgres=postgres)

        sites = start("one", 1), start("ten", 10), start("control", 10, at_rest=False)
        yield from _measure(vault, *sites, start("role", 1, postgres=server), minutes=minutes)


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=MINUTES)
    print_table(all_figures(parser.parse_args().minutes))


if __name__ == "__main__":
    main()
