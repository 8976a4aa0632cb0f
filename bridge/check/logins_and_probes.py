"""Checks that `verify` passes and `precheck` can run; otherwise every rotation would fail."""

from collections.abc import Container, Iterator
from concurrent.futures import ThreadPoolExecutor

from bridge.errors import Exit
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.probe import probe_for
from bridge.model.reporting.findings import Finding, Level
from bridge.servers.database_login import has_driver, why_database_is_unreachable
from bridge.servers.probe_attempt import ProbeAttempt

MAX_PARALLEL_CHECKS = 8


def check_precheck_database_drivers(desired: Desired) -> Iterator[Finding]:
    """Report secrets with a ``precheck`` for which no driver is installed here."""
    for secret in desired.secrets:
        precheck = secret.precheck
        if precheck and not has_driver(precheck.engine):
            extra = f"vault-swarm-bridge[{precheck.engine}]"
            message = f"the driver for {precheck} is missing: install {extra}"
            yield Finding(Level.ERROR, f"secrets.{secret.name}.precheck", message, Exit.HELD)


def check_precheck_databases_are_reachable(desired: Desired) -> Iterator[Finding]:
    """Connect once to each server of a ``precheck``. A login would need a new credential."""
    prechecks = {secret.name: secret.precheck for secret in desired.secrets if secret.precheck}
    servers = {(precheck.host, precheck.port) for precheck in prechecks.values()}
    with ThreadPoolExecutor(MAX_PARALLEL_CHECKS) as pool:
        attempts = {server: pool.submit(why_database_is_unreachable, *server) for server in servers}
    for name, precheck in prechecks.items():
        where = f"secrets.{name}.precheck"
        if failure := attempts[precheck.host, precheck.port].result():
            message = (
                f"{precheck}: {failure}, so no credential would be delivered; correct the address,"
                " or connect the bridge to the database's network"
            )
            yield Finding(Level.ERROR, where, message, Exit.HELD, unreachable=precheck.host)
        else:
            yield Finding(Level.OK, where, f"{precheck} accepts connections")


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
