"""Keeps the import paths and class names of earlier releases working.

Nothing is loaded until a former path or name is imported. The bridge's own code uses none of them.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import Any

_ADMISSION = " ".join(f"decide.rollout.admitting.{m}" for m in ("admission", "gates", "rules"))

MODULES = {
    "adopt": "operate.adopt",
    "bell": "runtime.wakeup",
    "beside": "operate.daemon_client",
    "cadence": "decide.next_cycle.cadence",
    "cancellation": "runtime.cancellation",
    "check.audit": "check.outputs",
    "check.http_server": "check.outputs",
    "check.lease_roles": "check.vault",
    "check.receivers": "check.outputs",
    "check.room": "check.swarm",
    "cli.act": "cli.run cli.sync",
    "cli.ask": "cli.requests",
    "cli.begin": "cli.init.command",
    "cli.complete": "cli.completion",
    "cli.config_files": "cli.config",
    "cli.existing": "cli.init.questions",
    "cli.first_answers": "cli.init.questions",
    "cli.grant": "cli.init.grant",
    "cli.look": "cli.plan cli.health cli.check cli.policy cli.render",
    "cli.option_values": "cli.shared",
    "cli.prove": "cli.evidence",
    "cli.show_status": "cli.status",
    "cli.take_over": "cli.adopt",
    "cli.tell": "cli.notify",
    "cli.written_whole": "cli.atomic_write",
    "clock": "runtime.clock",
    "config.complaints": "config.validation_errors",
    "config.probing": "config.secrets",
    "config.unlisted": "config.secrets",
    "custodian": "apply.lease_manager",
    "decide.advice": "decide.status.advice",
    "decide.ahead": "decide.preview.forecast",
    "decide.awaited": "decide.commands.awaited",
    "decide.backoffs": "decide.context",
    "decide.cadence": "decide.next_cycle.cadence",
    "decide.credentials.end": "decide.credentials.revoke",
    "decide.credentials.keep": "decide.credentials.renew",
    "decide.credentials.mint": "decide.credentials.issue",
    "decide.credentials.need": "decide.credentials.stage",
    "decide.expected": "decide.commands.expected",
    "decide.first_tasks": "decide.rollout.assessing.first_tasks",
    "decide.forecast": "decide.preview.forecast",
    "decide.inferred": "decide.inputs.inferred",
    "decide.lost_tasks": "decide.status.lost_tasks",
    "decide.only_planned": "decide.preview.only_planned",
    "decide.plain_messages": "decide.status.plain_messages",
    "decide.refusals": "decide.status.refusals decide.status.vault_errors",
    "decide.remember": "decide.next_cycle.remember",
    "decide.requested": "decide.commands.requested",
    "decide.resolve": "decide.inputs.resolve",
    "decide.rollout.admission": _ADMISSION,
    "decide.rollout.bindings": "decide.rollout.binding.bindings",
    "decide.rollout.chosen": "decide.rollout.binding.chosen",
    "decide.rollout.conditions": "decide.rollout.reporting.conditions",
    "decide.rollout.damage": "decide.rollout.binding.damage",
    "decide.rollout.deploys": "decide.rollout.admitting.deploys",
    "decide.rollout.exceptions": "decide.rollout.exemptions",
    "decide.rollout.failed_release": "decide.rollout.situations.failed_release",
    "decide.rollout.file_fields": "decide.rollout.reporting.file_fields",
    "decide.rollout.first_tasks": "decide.rollout.assessing.first_tasks",
    "decide.rollout.jobs": "decide.rollout.situations.jobs",
    "decide.rollout.outlook": "decide.rollout.situations.outlook",
    "decide.rollout.paging": "decide.rollout.situations.own_outage",
    "decide.rollout.placement": "decide.rollout.situations.placement",
    "decide.rollout.proof": "decide.rollout.assessing.proof",
    "decide.rollout.records": "decide.rollout.judging.records",
    "decide.rollout.recovery": "decide.rollout.judging.recovery",
    "decide.rollout.restarts": "decide.rollout.situations.restarts",
    "decide.rollout.reverted": "decide.rollout.judging.reverted",
    "decide.rollout.review": "decide.rollout.judging.review",
    "decide.rollout.rollback": "decide.rollout.binding.rollback",
    "decide.rollout.status": "decide.rollout.assessing.status",
    "decide.rollout.together": "decide.rollout.situations.together",
    "decide.rollout.unchanged": "decide.rollout.judging.unchanged",
    "decide.rollout.unrepaired": "decide.rollout.reporting.unrepaired",
    "decide.rollout.vault_service": "decide.rollout.binding.vault_service",
    "decide.rollout.verdict": "decide.rollout.judging.verdict",
    "decide.rollout.waves": "decide.rollout.admitting.waves",
    "decide.services.apart": "decide.rollout.binding.bindings",
    "decide.services.blame": "decide.rollout.judging.verdict",
    "decide.services.blocked_rolls": f"decide.rollout.judging.records {_ADMISSION}",
    "decide.services.by_hand": "decide.rollout.binding.bindings",
    "decide.services.changed": "decide.rollout.judging.records",
    "decide.services.crashing": "decide.services.observed",
    "decide.services.earlier_waves": "decide.rollout.admitting.waves",
    "decide.services.eligible": _ADMISSION,
    "decide.services.file_fields": "decide.rollout.reporting.file_fields",
    "decide.services.gates": _ADMISSION,
    "decide.services.judge": "decide.rollout.assessing.status",
    "decide.services.limits": "decide.rollout.upkeep",
    "decide.services.move": "decide.rollout.step",
    "decide.services.on_trial": _ADMISSION,
    "decide.services.own": "decide.services.observed",
    "decide.services.records": "decide.rollout.judging.records decide.rollout.upkeep",
    "decide.services.repaired": "decide.rollout.judging.verdict",
    "decide.services.rolling": "decide.rollout.assessing.status",
    "decide.services.state": "decide.rollout.service",
    "decide.services.task_errors": "decide.services.progress",
    "decide.services.turns": "decide.rollout.scheduler",
    "decide.services.verification": "decide.services.observed",
    "decide.services.wants": "decide.rollout.binding.bindings",
    "decide.services.way_back": "decide.rollout.binding.rollback",
    "decide.services.way_on": "decide.rollout.binding.rollback",
    "decide.situation": "decide.context",
    "decide.stale_deploys": "decide.aliases.stale_deploys",
    "decide.standing": "decide.status.summary",
    "decide.summary": "decide.status.summary",
    "decide.switch": "decide.aliases.switch",
    "decide.trees": "decide.inputs.trees",
    "decide.unchecked": "decide.status.unchecked",
    "decide.unmet": "decide.status.summary",
    "decide.upkeep": "decide.rollout.upkeep",
    "decide.vault_requests": "decide.commands.vault_requests",
    "decide.versions.drift": "decide.versions.commands",
    "decide.versions.former": "decide.versions.commands",
    "decide.versions.lifted": "decide.versions.commands",
    "decide.versions.needed": "decide.versions.prune",
    "decide.versions.not_understood": "decide.versions.choose",
    "decide.versions.pending": "decide.versions.commands",
    "decide.versions.resuming": "decide.versions.cautions",
    "decide.versions.second_look": "decide.versions.choose",
    "decide.written_together": "decide.inputs.written_together",
    "evidence.acts": "evidence.records",
    "evidence.audit_page": "evidence.report",
    "evidence.both_valid": "evidence.overlap",
    "evidence.branches": "evidence.chain",
    "evidence.by_others": "evidence.drift",
    "evidence.reading": "evidence.reader",
    "follow_wish": "operate.follow",
    "health_socket": "health.endpoint",
    "http_files": "publish.http_files",
    "lead": "leader.lease",
    "leader_lease": "leader.lease",
    "lease_lookups": "observe.vault.leases",
    "listen": "observe.swarm.events",
    "logs": "runtime.logs",
    "mailbox": "runtime.wakeup",
    "model.actions": "model.cycle.actions",
    "model.adopted": "model.stored.requests",
    "model.asked_in_vault": "model.stored.requests",
    "model.asks": "model.swarm.file_fields",
    "model.audit_head": "model.stored.audit_head",
    "model.blocked": "model.stored.marks",
    "model.changes": "model.cycle.changes",
    "model.conditions": "model.cycle.conditions",
    "model.content.dotenv": "model.content.payload",
    "model.cycle_report": "model.cycle.plan",
    "model.desired": "model.configuration.desired",
    "model.discovery": "model.configuration.desired",
    "model.docker_secret": "model.stored.docker_secret",
    "model.engine_rights": "model.swarm.engine_rights",
    "model.events": "model.reporting.events",
    "model.file_spelling": "model.swarm.file_fields",
    "model.findings": "model.reporting.findings",
    "model.fingerprint": "model.swarm.fingerprint",
    "model.health": "model.reporting.vitals",
    "model.identity": "model.versions.source",
    "model.labels": "model.versions.labels",
    "model.leadership": "model.cycle.leadership",
    "model.leased": "model.stored.leased model.versions.documents",
    "model.memory": "model.cycle.memory",
    "model.mirror": "model.stored.secret_version",
    "model.misread": "model.content.misread",
    "model.names": "model.versions.names",
    "model.near": "model.text.suggestions",
    "model.notification": "model.configuration.notification",
    "model.plan": "model.cycle.plan",
    "model.plan_file": "model.cycle.plan_file",
    "model.precheck": "model.configuration.probe",
    "model.probe": "model.configuration.probe",
    "model.renewals": "model.cycle.plan",
    "model.roll_record": "model.stored.marks",
    "model.rotation": "model.versions.names",
    "model.rule": "model.vault.policy_rule",
    "model.service": "model.swarm.service",
    "model.set_aside": "model.stored.marks",
    "model.settings": "model.configuration.settings",
    "model.source": "model.versions.source",
    "model.spans": "model.text.times",
    "model.spec": "model.swarm.spec",
    "model.swarm_view": "model.swarm.view",
    "model.timestamps": "model.text.times",
    "model.told": "model.cycle.snapshot",
    "model.until": "model.stored.requests",
    "model.vault_names": "model.configuration.settings",
    "model.vault_view": "model.vault.view model.versions.documents",
    "model.verdicts": "model.stored.verdicts",
    "model.vitals": "model.reporting.vitals",
    "model.waves": "model.configuration.desired",
    "model.window": "model.configuration.window",
    "model.wishes": "model.stored.requests",
    "model.world": "model.cycle.world",
    "observe_swarm": "observe.swarm.read",
    "observe_vault": "observe.vault.read",
    "processes": "runtime.processes",
    "publish.host_names": "publish.web",
    "publish.outlets": "publish.sinks",
    "pulse": "health.heartbeat",
    "reconcile": "loop.reconcile",
    "removal": "apply.removal",
    "report.advice": "setup.advice",
    "report.answers": "report.http.answers",
    "report.brief_lines": "report.log.brief_lines",
    "report.colours": "report.terminal.rows",
    "report.engine_policy": "report.policy.engine",
    "report.exits": "report.status.exits",
    "report.facts": "report.log.actions",
    "report.finding_report": "report.findings",
    "report.first_config": "setup.first_config",
    "report.first_end": "report.status.table",
    "report.from_compose": "setup.from_compose",
    "report.journal": "report.log.actions",
    "report.lifecycle": "report.log.changes",
    "report.live_lines": "report.terminal.live_lines",
    "report.log_schema": "report.log.schema",
    "report.marks_kept": "report.status.marks",
    "report.message_texts": "report.notifications.messages",
    "report.metric_list": "report.metrics.definitions",
    "report.news": "report.log.changes",
    "report.not_begun": "report.status.pending",
    "report.notices": "report.notifications.routing",
    "report.one_secret": "report.status.one_secret",
    "report.origin": "report.status.origin",
    "report.page.html_page": "report.page.render",
    "report.page.page_query": "report.page",
    "report.page.page_rows": "report.page.rows",
    "report.page.page_top": "report.page.summary",
    "report.page.page_view": "report.page.view",
    "report.page.page_words": "report.page.times",
    "report.page.timeline": "report.page.rotations",
    "report.page.vault_ui": "report.page.rows",
    "report.plan_report": "report.status.plan",
    "report.policy_script": "report.policy.script",
    "report.probes": "report.http.probes",
    "report.render": "setup.render",
    "report.rows": "report.terminal.rows",
    "report.setup": "setup",
    "report.setup.advice": "setup.advice",
    "report.setup.findings": "report.findings",
    "report.setup.first_config": "setup.first_config",
    "report.setup.from_compose": "setup.from_compose",
    "report.setup.render": "setup.render",
    "report.setup.stack": "setup.stack",
    "report.setup.stack_file": "setup.stack_file",
    "report.stack": "setup.stack",
    "report.states": "report.metrics.states",
    "report.troubles": "report.notifications.problems",
    "report.under_way": "report.terminal.progress",
    "report.vault_writes": "report.policy.hcl",
    "servers.state_config": "servers.label_writes",
    "servers.vault.lists": "servers.vault.folders",
    "sources.database.checks": "sources.database.kind",
    "sources.folder": "model.vault.folder",
    "sources.grants": "sources.checks",
    "sources.kv.tree": "sources.kv.kind",
    "sources.lives": "sources.checks",
    "sources.mistakes": "sources.validation",
    "sources.static.checks": "sources.static.kind",
    "stand_by": "leader.standby",
    "swarm_cache": "observe.swarm.cache",
    "tally": "runtime.counters",
    "vault_answers": "observe.vault.cache",
    "vault_schedule": "observe.vault.schedule",
    "vault_watcher": "observe.vault.watcher",
    "verifier": "observe.verifier",
    "watch": "loop.watch",
    "watch_swarm": "observe.swarm.watcher",
    "wiring": "loop.wiring",
}
"""Maps each former module to the current modules that define its names, all below ``bridge``."""

NAMES = {
    "Mirror": "SecretVersion",
    "Situation": "Context",
    "ServiceState": "ServiceRollout",
    "Want": "Binding",
    "Wish": "OperatorRequest",
    "SetAside": "Quarantine",
    "Custodian": "LeaseManager",
    "Bell": "Wakeup",
    "Pulse": "Heartbeat",
    "Tally": "Counters",
    "Journal": "ActionLog",
    "News": "StateLog",
    "UnderWay": "LiveProgress",
    "ByOthers": "DriftRecorder",
    "Wanted": "RecordFilter",
    "Trouble": "Problem",
    "Outlet": "Sink",
    "Told": "Snapshot",
}
"""Maps each former class name to its current name."""

RETIRED = {
    "decide.credentials.expiry": {"expiry_alarms": "released.conditions"},
    "decide.credentials.stage": {"lease_ends": "released.leases"},
    "decide.status.plain_messages": {"with_plain_messages": "released.conditions"},
    "decide.status.refusals": {"show_refusals": "released.conditions"},
    "decide.aliases.stale_deploys": {"with_stale_deploys": "released.conditions"},
    "decide.status.summary": {
        "condition_of": "released.conditions",
        "no_secrets": "released.conditions",
        "notices_of": "decide.status.reported",
        "services_without": "released.conditions",
        "unmapped": "released.conditions",
        "with_standing": "released.conditions",
    },
    "decide.versions.content_change": {"how_it_comes": "released.remedies"},
    "model.stored.requests": {"way_to_resume": "released.remedies"},
    "setup.advice": {"pinned_by": "released.remedies"},
    "operate.from_vault": {"in_request_terms": "released.remedies"},
    "decide.services.unstarted": {"reason_of": "released.remedies"},
    "decide.rollout.judging.verdict": {
        "acquit_newer": "released.verdicts",
        "follow_manual_rollback": "decide.rollout.judging.reverted",
        "judge_cut_short": "decide.rollout.judging.reverted",
        "judge_swarm_rollback": "decide.rollout.judging.reverted",
        "retry_after_cure": "released.verdicts",
    },
    "decide.rollout.binding.rollback": {"undo_advice": "released.remedies"},
    "report.remedies": {
        "Remedies": "released.remedies",
        "read_page": "released.remedies",
        "remedies_of": "released.remedies",
        "remedy_of": "released.remedies",
    },
}
"""Maps a current module to the released names that have left it, each with its present module."""


def retired_names(module: str) -> Callable[[str], object]:
    """Return the ``__getattr__`` for a module in ``RETIRED``, which imports a name on first use."""
    return partial(_retired, module.removeprefix("bridge."))


def _retired(path: str, name: str) -> object:
    if name not in RETIRED[path]:
        raise AttributeError(f"module 'bridge.{path}' has no attribute {name!r}")
    return getattr(import_module(f"bridge.{RETIRED[path][name]}"), name)


class RetiredNames:
    """An import finder and loader that lets the keys of ``RETIRED`` offer their former names."""

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, *_: object
    ) -> ModuleSpec | None:
        """Return the usual spec of such a module, with this loader; None for any other module."""
        package, _dot, relative_path = name.partition(".")
        if package != "bridge" or relative_path not in RETIRED:
            return None
        spec = PathFinder.find_spec(name, path)
        if spec:
            loader: Any = self
            spec.loader_state = spec.loader
            spec.loader = loader
        return spec

    def create_module(self, _spec: ModuleSpec) -> None:
        """Let Python create the module object."""

    def exec_module(self, module: Any) -> None:
        """Hand the module back to its usual loader, with a fallback for the names that it lacks."""
        module.__getattr__ = partial(_retired, module.__name__.removeprefix("bridge."))
        module.__loader__ = module.__spec__.loader = module.__spec__.loader_state
        module.__loader__.exec_module(module)


class FormerPaths:
    """An import finder and loader for the keys of ``MODULES``."""

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        """Return a spec for a former path; None for any other module."""
        package, _dot, relative_path = name.partition(".")
        if package != "bridge" or relative_path not in MODULES:
            return None
        loader: Any = self
        is_package = any(path.startswith(f"{relative_path}.") for path in MODULES)
        return ModuleSpec(name, loader, is_package=is_package)

    def create_module(self, _spec: ModuleSpec) -> None:
        """Let Python create the module object."""

    def exec_module(self, module: ModuleType) -> None:
        """Fill a former module with the current objects, so that ``isinstance`` still works."""
        names = vars(module)
        for path in reversed(MODULES[module.__name__.removeprefix("bridge.")].split()):
            attributes = vars(import_module(f"bridge.{path}"))
            names |= {
                name: value for name, value in attributes.items() if not name.startswith("__")
            }
            names |= {name: _retired(path, name) for name in RETIRED.get(path, ())}
        names |= {former: names[current] for former, current in NAMES.items() if current in names}
