"""Prints the findings of ``check``, each with its location and remedy."""

import re
from collections import Counter
from collections.abc import Iterable

from rich.console import Console
from rich.text import Text

from bridge import encode
from bridge.model.reporting.findings import Finding, Level, lacks_rights
from bridge.report.terminal.rows import FAILED, HELD, counted, wrapped

_STYLES = {Level.OK: "", Level.NOTE: "", Level.WARNING: HELD, Level.ERROR: FAILED}

_TO_GRANT = (
    "The policy in Vault does not fit this configuration: `vault-bridge policy --commands` prints a"
    " script that updates it. Review the script, and run it as an administrator of Vault."
)

_WIDTH = 9
"""Width of the column with the level."""


def print_findings(findings: Iterable[Finding], console: Console) -> None:
    """Print the findings, errors last, and then how many there are."""
    findings = sorted(findings, key=lambda finding: list(Level).index(finding.level))
    print_each_finding(findings, console)
    if any(map(lacks_rights, findings)):
        lines = wrapped(_TO_GRANT, console.width) if console.is_terminal else [_TO_GRANT]
        console.print(Text("\n" + "\n".join(lines)), soft_wrap=True)
    console.print(Text(f"\n{findings_summary(findings)}", style="bold"), soft_wrap=True)


def print_each_finding(findings: Iterable[Finding], console: Console) -> None:
    """Print the findings, in the given order.

    Lines are wrapped only on a terminal. Text to copy, such as a line of a policy, has its own line
    and is never wrapped. Commands between backticks are not broken.
    """
    for finding in findings:
        head, *verbatim = map(encode.line, re.split(r"\n(?= )", finding.message))
        location = (
            "{}:{}: ".format(*finding.location)
            if finding.location and finding.level != Level.OK
            else ""
        )
        text = encode.line(f"{location}{finding.where}: {head}")
        first, *rest = wrapped(text, console.width - _WIDTH) if console.is_terminal else [text]
        gap = " " * (_WIDTH - len(finding.level))
        lines = [Text.assemble((finding.level, _STYLES[finding.level]), gap, first)]
        lines += [Text(" " * _WIDTH + line) for line in rest]
        lines += [Text(line.removeprefix("  ")) for line in verbatim]  # YAML keeps the rest
        console.print(Text("\n").join(lines), soft_wrap=True)


def findings_summary(findings: Iterable[Finding]) -> str:
    """Return a sentence that counts the errors, warnings and notes."""
    counts = Counter(finding.level for finding in findings)
    levels = (Level.ERROR, Level.WARNING, Level.NOTE)
    parts = [counted(counts[level], level) for level in levels if counts[level]]
    if not counts[Level.ERROR] and not counts[Level.WARNING]:
        return ", ".join(["No errors and no warnings", *parts]) + "."
    return ", ".join(parts) + "."
