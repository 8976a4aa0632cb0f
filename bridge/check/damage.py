"""Reports a value that looks damaged: as an error if the bridge holds it, else as a warning."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache, partial

from bridge.apply.contents import ContentComparer, FileContents
from bridge.apply.damage import RenderedVersion, assess_damage
from bridge.apply.version_reader import version_reader
from bridge.check.causes import cause_key_for_refused_content
from bridge.decide.versions.approvals import reference_versions_for_damage_check
from bridge.errors import Exit, SwarmError, VaultError
from bridge.model.advice.sentences import format_steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.content.certificates import has_pem
from bridge.model.content.flaws import Flaw, describe_flaws, flaw_warning
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.versions.source import Identity
from bridge.observe.swarm.read import read_swarm_view
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault


class DamageCheck:
    """Judges values as the bridge does. It reads the swarm once, and only if a value needs it."""

    def __init__(self, vault: Vault, swarm: Swarm, instance: str, now: float) -> None:
        self._vault = vault
        self._swarm = swarm
        self._instance = instance
        self._now = now
        self._read_swarm = cache(partial(read_swarm_view, swarm, instance, now))

    def finding(
        self,
        where: str,
        secret: DesiredSecret,
        identity: Identity,
        fields: Mapping[str, object],
        files: FileContents,
    ) -> Finding | None:
        """Return the finding on a version's flaws; None if it has none worth a word."""
        version = RenderedVersion(fields=fields, content=secret.content, files=files)
        flaws = version.all_flaws(self._now)
        if secret.content.field is not None and not (flaws or has_pem(files)):
            return None  # any other content may have lost a field
        damage: Sequence[Flaw] = ()
        with suppress(SwarmError, VaultError):  # other checks report these
            view = self._read_swarm()
            versions = view.versions_of(self._instance, secret.name)
            earlier = reference_versions_for_damage_check(secret.name, identity, versions, view)
            holds = ContentComparer(self._swarm, files).has_same_bytes
            read = version_reader(self._vault)
            damage = assess_damage(version, earlier, read, holds, now=self._now).held

        reason = Reason.CONTENT_DAMAGED
        subject = f"{reason}: version {identity.version} of {identity.source}"
        if damage:
            steps = format_steps(USUAL_STEPS[reason], secret.name)
            message = f"{subject}: {describe_flaws(damage)}; {steps}"
            cause = cause_key_for_refused_content(secret.name, reason)
            return Finding(Level.ERROR, where, message, Exit.HELD, cause=cause)
        warning = flaw_warning(flaws)
        return Finding(Level.WARNING, where, f"{subject}: {warning}") if warning else None
