"""The command ``check``, which reports problems with a set-up."""

import os
import sys
import time
from contextlib import suppress
from dataclasses import replace
from typing import NoReturn

import click

from bridge.cli.shared import Options, command, console, print_json
from bridge.errors import ConfigError
from bridge.runtime.processes import was_started_by_launcher
lazy from bridge.check import check as check_all
lazy from bridge.check.memory import STACK_LIMIT
lazy from bridge.check.summary import summarize_findings
lazy from bridge.cli.launched import with_stack_findings
lazy from bridge.config import Configuration
lazy from bridge.config.yaml_file import read_with_includes
lazy from bridge.model.reporting.findings import Finding, Level
lazy from bridge.report.findings import print_findings
lazy from bridge.setup.first_config import PROXY_ADDRESS
lazy from bridge.sidecar.launcher import Launcher
lazy from bridge.sidecar.stack_file import read_stack


@command
@click.option(
    "--values",
    is_flag=True,
    help="Read each current value once, and check its fields, template, format and size; none is"
    " shown.",
)
@click.option(
    "--docker-host",
    metavar="SOCKET",
    help="Use this engine instead of `docker.host`, to check the service settings that a"
    " guard hides.",
)
@click.pass_obj
def check(options: Options, *, values: bool, docker_host: str | None) -> None:
    """Check the configuration, and the bridge's access to Vault and the swarm.

    Each finding names what is wrong, where (the line of the configuration, or the service), and
    what to do. Errors come last; the exit code is that of the worst one. Without `--values` it
    looks for a field by its name, if Vault grants that. It then reads a value only to try it at its
    `precheck`, or to compare it with a service's spec that seems to have a credential.

    Findings with one cause are printed as one, and many passed checks are only counted. Verbose
    and JSON output list every finding.
    """
    configuration = options.load(log_ignored=False)
    if docker_host is not None:
        if not docker_host.startswith("unix:///"):
            raise click.UsageError(
                "--docker-host: a socket is needed, as in unix:///run/docker.sock"
            )
        docker = replace(configuration.settings.docker, host=docker_host)
        settings = replace(configuration.settings, docker=docker)
        configuration = replace(configuration, settings=settings)
    print_findings_and_exit(options, run_checks(options, configuration, values=values))


def print_findings_and_exit(options: Options, findings: list[Finding]) -> NoReturn:
    """Print findings, and exit with the code of the worst one."""
    if options.as_json:
        print_json({"findings": [finding.json() for finding in findings]})
    else:
        print_findings(findings_to_print(options, findings), console())
    sys.exit(max(finding.code for finding in findings))


def findings_to_print(options: Options, findings: list[Finding]) -> list[Finding]:
    """Return the findings for a reader: summed up, unless `--verbose` asks for each."""
    return findings if options.verbose else summarize_findings(findings)


def run_checks(
    options: Options, configuration: Configuration, *, values: bool = False
) -> list[Finding]:
    """Run all checks, and give each finding its line in the configuration."""
    desired, settings = configuration.desired, configuration.settings
    limit = _memory_limit_of(configuration)
    findings = list(check_all(desired, settings, time.time(), values=values, memory_limit=limit))
    if was_started_by_launcher():
        findings = with_stack_findings(options.config, findings)
    source = read_with_includes(options.config)
    located = []
    for finding in findings:
        file, line = source.file_and_line(finding.where)
        located.append(replace(finding, location=(file, line)) if line else finding)
    located += [Finding(Level.WARNING, "configuration", w) for w in configuration.warnings]
    ignored = configuration.ignored_variables
    return located + [Finding(Level.WARNING, "environment", message) for message in ignored]


def _memory_limit_of(configuration: Configuration) -> float | None:
    """Return the MiB that the stack allows a bridge; None without a stack, or without a limit."""
    if was_started_by_launcher():
        with suppress(ConfigError):  # the check of the stack reports that
            return read_stack(Launcher.of(os.environ).stack_file, os.environ).memory_limit
    return STACK_LIMIT if configuration.settings.docker.host == PROXY_ADDRESS else None
