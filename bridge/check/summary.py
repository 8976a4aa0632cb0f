"""Shortens the findings for a reader: one finding for each cause, and a count of what is fine."""

from collections.abc import Callable, Hashable, Sequence
from dataclasses import replace

from bridge.model.reporting.findings import Finding, Level, lacks_rights, missing_rules_suffix
from bridge.model.swarm.view import group_by_key
from bridge.model.text.names import abbreviated_list
from bridge.report.terminal.rows import counted

NO_VAULT = "no usable answer from Vault"


def cause_key_for_refused_content(secret: str, reason: str) -> str:
    """Return the key for a current version that does not fit a secret."""
    return f"{reason} in the content of {secret}"


_MAX_PASSED_LISTED = 6
"""Passed checks of secrets and services that are listed; more are only counted."""

_MAX_RULES_LISTED = 10
"""Missing rules that are listed. The script that updates the policy has all of them."""

_INSTALLATION = (
    "configuration",
    "vault",
    "docker",
    "poll",
    "http",
    "audit",
    "notify",
    "trees",
    "outage",
)
"""Sections whose checks do not multiply with the secrets and services."""


def summarize_findings(findings: list[Finding]) -> list[Finding]:
    """Return the findings with those of one cause merged, and the passed ones counted."""
    passed = [finding for finding in findings if finding.level == Level.OK]
    problems = [finding for finding in findings if finding.level != Level.OK]
    problems = _merge_missing_rights(problems)
    problems = _merge_findings_by_key(problems, lambda finding: finding.cause or finding)
    problems = _merge_findings_by_key(problems, lambda finding: (finding.level, finding.message))
    general = [finding for finding in passed if is_about_the_installation(finding)]
    count = len(passed) - len(general)
    if count > _MAX_PASSED_LISTED:
        message = f"{count} checks of paths, roles and services have passed; `--verbose` lists them"
        passed = [*general, Finding(Level.OK, "secrets", message)]
    return [*passed, *problems]


def with_one_line_for_each_gist(findings: list[Finding]) -> list[Finding]:
    """Shorten the warnings about services, which each deploy repeats, and put them first."""
    names_by_gist = group_by_key((f.gist, f.where) for f in findings if f.gist)
    others = [finding for finding in findings if not finding.gist]
    lines = (
        Finding(Level.WARNING, abbreviated_list(dict.fromkeys(names)), gist)
        for gist, names in names_by_gist.items()
    )
    return [*lines, *others]


def is_about_the_installation(finding: Finding) -> bool:
    """Return whether a finding is about no single secret or service."""
    section = finding.where.partition(".")[0].partition("[")[0]
    return section in _INSTALLATION


def _merge_missing_rights(problems: list[Finding]) -> list[Finding]:
    """Merge all findings about missing rights, since one update of the policy grants them all."""
    lacking = [finding for finding in problems if finding.missing]
    if len(lacking) <= 1 or not any(map(lacks_rights, lacking)):
        return problems
    lacking.sort(key=_severity, reverse=True)
    rules = tuple({rule.hcl: rule for finding in lacking for rule in finding.missing}.values())
    keys = dict.fromkeys(key for finding in lacking for key in finding.where.split(", "))
    message = f"the bridge's token is denied what it needs for {abbreviated_list(keys)}"
    message += missing_rules_suffix(*rules[:_MAX_RULES_LISTED])
    if hidden := rules[_MAX_RULES_LISTED:]:
        message += f"\n  # and {counted(len(hidden), 'more rule')}"
    worst = lacking[0]
    policy = Finding(worst.level, "vault", str(message), worst.code, missing=rules)
    return [*(finding for finding in problems if not finding.missing), policy]


def _merge_findings_by_key(
    problems: list[Finding], key: Callable[[Finding], Hashable]
) -> list[Finding]:
    groups = group_by_key((key(finding), finding) for finding in problems)
    return [_merge_findings(group) for group in groups.values()]


def _merge_findings(group: Sequence[Finding]) -> Finding:
    """Return the first of the worst findings, naming every key or service that is as bad."""
    worst = max(group, key=_severity)
    if len(group) == 1:
        return worst
    locations = dict.fromkeys(finding.where for finding in group if finding.level == worst.level)
    if worst.location is None:
        return replace(worst, where=", ".join(locations))  # services, each of which needs an edit
    # `secrets.db` adds nothing to `secrets.db.kv.field`.
    keys = [key for key in locations if not worst.where.startswith(f"{key}.")]
    return replace(worst, where=abbreviated_list(keys))


def _severity(finding: Finding) -> int:
    return list(Level).index(finding.level)
