"""The command ``evidence``, which reads, verifies and shows the audit records."""

import sys

import click

from bridge.cli.completion import complete_configured_names
from bridge.cli.shared import Options, command, parse_time
from bridge.errors import Exit
lazy from bridge.cli.evidence_steps import audit_report, print_report
lazy from bridge.evidence.reader import RecordFilter


@command
@click.argument("files", nargs=-1, metavar="[FILE|-]...", type=click.Path())
@click.option(
    "--secret",
    default="",
    metavar="NAME",
    shell_complete=complete_configured_names,
    help="Show the records of one secret, and of its fields if it has `files: all`.",
)
@click.option("--service", default="", metavar="NAME", help="Show the records of one service.")
@click.option(
    "--since",
    metavar="TIME",
    type=parse_time,
    help="Show records from this time on: a date or a time, in UTC where it has no offset, or a"
    " duration back from now, as 7d.",
)
@click.option("--until", metavar="TIME", type=parse_time, help="Show records before this time.")
@click.option("--csv", "as_csv", is_flag=True, help="Print CSV.")
@click.option("--report", "as_page", is_flag=True, help="Print a report in Markdown.")
@click.option(
    "--public-key",
    metavar="FILE",
    type=click.Path(),
    help="Verify signatures with the public key in this file, without Vault.",
)
@click.option("--partial", is_flag=True, help="Accept a chain whose first records are missing.")
@click.option("--offline", is_flag=True, help="Skip the checks that need the swarm or Vault.")
@click.pass_obj
def evidence(
    options: Options,
    *,
    files: tuple[str, ...],
    secret: str,
    service: str,
    since: float | None,
    until: float | None,
    as_csv: bool,
    as_page: bool,
    public_key: str | None,
    partial: bool,
    offline: bool,
) -> None:
    """Verify the audit evidence, and show it.

    Reads the named files, or stdin for `-`: audit files, or logs that contain the records. Without
    a name it reads `audit.file` of the configuration, and the rotated files beside it. It always
    verifies the whole chain of the configuration's instance: its end against the swarm, and its
    signatures with Vault. Exits with 3 if a record was changed or is missing, and with 4 if a check
    could not be made.
    """
    wanted = RecordFilter(secret, service, since, until)
    report = audit_report(
        options, files, wanted, public_key=public_key, partial=partial, offline=offline
    )
    print_report(report, options=options, as_csv=as_csv, as_page=as_page)
    if report.verdict.faults:
        sys.exit(Exit.HELD)
    sys.exit(Exit.UNREACHABLE if report.verdict.unverified else Exit.DONE)
