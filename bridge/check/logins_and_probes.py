"""Checks that `verify` passes and `precheck` can run; otherwise every rotation would fail."""

import secrets
from collections.abc import Container, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from bridge.errors import Exit
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.probe import Engine, Precheck, probe_for
from bridge.model.reporting.findings import Finding, Level
from bridge.servers.database_login import has_driver, why_database_is_unreachable
from bridge.servers.prechecks import try_value
from bridge.servers.probe_attempt import ProbeAttempt

MAX_PARALLEL_CHECKS = 8


def check_prechecks(desired: Desired) -> Iterator[Finding]:
    """Try a wrong value at each ``precheck`` of a KV secret, and only connect to the others."""
    uses = [
        (f"secrets.{secret.name}.precheck", precheck, secret.leased)
        for secret in desired.secrets
        for precheck in secret.prechecks
    ]
    for number, tree in enumerate(desired.trees):
        uses += [(f"trees.{number}.precheck", precheck, False) for precheck in tree.prechecks]
    with ThreadPoolExecutor(MAX_PARALLEL_CHECKS) as pool:
        distinct = dict.fromkeys((precheck, leased) for _, precheck, leased in uses)
        findings = {
            (precheck, leased): pool.submit(_check_precheck, precheck, is_issued=leased)
            for precheck, leased in distinct
        }
    for where, precheck, leased in uses:
        yield replace(findings[precheck, leased].result(), where=where)


def _check_precheck(precheck: Precheck, *, is_issued: bool) -> Finding:
    if not has_driver(precheck.engine):
        extra = f"vault-swarm-bridge[{precheck.engine}]"
        message = f"the driver for {precheck} is missing: install {extra}"
        return Finding(Level.ERROR, "", message, Exit.HELD)
    if failure := why_database_is_unreachable(precheck.host, precheck.port):
        effect = "no credential would be delivered" if is_issued else "new values would wait"
        message = (
            f"{precheck}: {failure}, so {effect}; correct the address,"
            f" or connect the bridge to the {'database' if is_issued else 'server'}'s network"
        )
        # The database of a KV value may be deployed only once the first version is mirrored.
        level, code = (Level.ERROR, Exit.HELD) if is_issued else (Level.WARNING, Exit.DONE)
        return Finding(level, "", message, code, unreachable=precheck.host)
    # An issued login would need a new credential, and MySQL counts a wrong one against its user.
    if is_issued or (precheck.engine == Engine.MYSQL and precheck.user):
        return Finding(Level.OK, "", f"{precheck} accepts connections")
    return _check_wrong_value(precheck)


def _check_wrong_value(precheck: Precheck) -> Finding:
    """Try a random value in each field: a precheck that accepts it tests nothing."""
    failure = try_value(precheck, {name: secrets.token_hex(16) for name in precheck.fields})
    # PostgreSQL says that a role does not exist only after it has let the client in.
    if failure is None or failure.message.endswith('role "..." does not exist'):
        message = (
            f"{precheck} accepts a wrong value, so it tests nothing; name a URL that needs the"
            " value, or let the server ask the bridge for a password"
        )
        return Finding(Level.ERROR, "", message, Exit.HELD)
    if failure.is_refusal:
        return Finding(Level.OK, "", f"{precheck} refuses a wrong value")
    message = f"a wrong value got no clear refusal, so a typo would not either: {failure.message}"
    return Finding(Level.WARNING, "", message)


def check_probes(desired: Desired, services: Container[str]) -> Iterator[Finding]:
    """Run the probe of each mapped service once, against its current state.

    Args:
        services: Names of the services that exist in the swarm.
    """
    mapped = dict.fromkeys(m.service for s in desired.secrets for m in s.services)
    probes = {
        name: probe
        for name in mapped
        if name in services and (probe := probe_for(name, desired.verify))
    }
    with ThreadPoolExecutor(MAX_PARALLEL_CHECKS) as pool:
        failures = pool.map(lambda name: ProbeAttempt(probes[name], name).run(), probes)
        for (name, probe), failure in zip(probes.items(), failures, strict=True):
            where = f"verify.{probe.services}"
            if failure:
                yield Finding(Level.ERROR, where, f"{name} does not pass: {failure}", Exit.HELD)
            else:
                yield Finding(Level.OK, where, f"{name} passes")
