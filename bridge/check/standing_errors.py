"""Tells the errors that an edit causes from those that the running bridge has too.

Say that one team has deleted its value in Vault. That must not stop another team's new entry.
"""

from __future__ import annotations

import os
import time
from dataclasses import replace

from bridge.check import check
from bridge.check.summary import is_about_the_installation
from bridge.config import Configuration
from bridge.config.load import configuration_of
from bridge.config.yaml_file import parse_yaml_text
from bridge.errors import ConfigError, Exit
from bridge.model.reporting.findings import Finding, Level
from bridge.runtime.text_files import decode


def downgrade_standing_errors(
    findings: list[Finding], edited: Configuration, file: str, deployed_content: bytes | None
) -> list[Finding]:
    """Return the findings, with the errors that the deployed configuration has too as warnings.

    Args:
        file: The path of the edited configuration.
    """
    if not deployed_content or max(finding.code for finding in findings) != Exit.HELD:
        return findings  # a refused login must not be repeated: it counts towards a lockout
    if not any(map(_is_about_one_secret_or_service, findings)):
        return findings
    try:
        deployed = configuration_of(parse_yaml_text(file, decode(deployed_content)), os.environ)
    except ConfigError:
        return findings
    before, after = deployed.settings.vault, edited.settings.vault
    if (before.address, before.namespace) != (after.address, after.namespace):
        return findings  # what that server lacks, the running bridge may have

    # Only the edited file's login is at hand.
    standing = {(f.where, f.message) for f in check(deployed.desired, edited.settings, time.time())}
    return [
        replace(finding, level=Level.WARNING, code=Exit.DONE)
        if _is_about_one_secret_or_service(finding) and (finding.where, finding.message) in standing
        else finding
        for finding in findings
    ]


def _is_about_one_secret_or_service(finding: Finding) -> bool:
    """Return whether a finding is an error that no new image, login or network can have caused."""
    if finding.code != Exit.HELD or finding.missing or finding.unreachable:
        return False
    return finding.where.startswith("trees") or not is_about_the_installation(finding)
