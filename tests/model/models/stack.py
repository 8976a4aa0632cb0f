"""An unchanged stack file that names aliases, and the invariants of its deploys."""

from collections.abc import Iterable
from dataclasses import replace

from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import ALIAS_OF, GOOD, PREFIX, WOKEN
from tests.model.harness.runs import step
from tests.model.judges.promises import Promises, ids
from tests.support.fakes import Json
from tests.support.fakes.cluster import has_finished
from tests.support.fakes.store import count_of, is_job, replicas_of, secrets_of

LONGEST_ROTATION = 150
"""Seconds in which a rotation of all secrets ends, however often the stack is deployed."""


class Stack(Promises):
    """Gives each secret of a model its aliases, and deploys all services with them.

    Attributes:
        every: Seconds between two deploys of a loop; 0 while there is none.
        alias_of: The version's id for each alias that ever existed, by the alias's id.
        failed_deploys: How many deploys did not find a name.
    """

    def __init__(self) -> None:
        super().__init__()
        self.every = 0
        self.alias_of: dict[str, str] = {}
        self.failed_deploys = 0
        self._aliases: dict[str, Json] = {}
        self._secrets: dict[str, Json] = {}
        self._read_contents = b""
        self._before_cycle: dict[str, Json] = {}
        self._named: set[str] = set()
        self._missing_since: dict[str, float] = {}

    @property
    def desired(self) -> Desired:
        """The configuration of the model, with aliases."""
        return self._desired

    @desired.setter
    def desired(self, desired: Desired) -> None:
        self._desired = replace(desired, secrets=tuple(map(_with_aliases, desired.secrets)))

    def aliases(self) -> dict[str, Json]:
        """Return the aliases that are in the swarm, by name."""
        if self.swarm.contents() != self._read_contents:
            self._read_contents = self.swarm.contents()
            self._secrets = {raw["ID"]: raw for raw in self.swarm.secrets()}
            aliases = [raw for raw in self._secrets.values() if ALIAS_OF in _labels(raw)]
            self._aliases = {raw["Spec"]["Name"]: raw for raw in aliases}
            self.alias_of |= {raw["ID"]: _labels(raw)[ALIAS_OF] for raw in aliases}
            if any(self.alias_of[raw["ID"]] not in self._secrets for raw in aliases):
                self._secrets |= _removed_versions(self.look())
        return self._aliases

    def versions_in_aliases(self, secret: str) -> set[str]:
        """Return the ids of the versions that the aliases of a secret hold."""
        own = (raw for raw in self.aliases().values() if _secret_of(raw) == secret)
        return {self.alias_of[raw["ID"]] for raw in own}

    def version_ids(self, secret_ids: Iterable[str]) -> frozenset[str]:
        self.aliases()
        return frozenset(self.alias_of.get(secret_id, secret_id) for secret_id in secret_ids)

    # --- deploys ---------------------------------------------------------------------------------

    @step()
    def deployed(self) -> None:
        """Do as ``docker stack deploy``: resolve all names, then write every service."""
        aliases = self.aliases()
        names = {name for secret in self.entries().values() for _, name in secret.aliases}
        if not names <= aliases.keys():
            self.failed_deploys += 1
            return
        self.a_deploy_begins()
        for raw in self.swarm.services():
            references = self._references(raw["Spec"]["Name"])

            def change(spec: Json, references: list[Json] = references) -> None:
                spec["Labels"] = {}
                spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = references
                self.as_in_the_file(spec)

            self.swarm.edit(raw["ID"], change)

    def as_in_the_file(self, spec: Json) -> None:
        """Reset the further fields of a spec that the stack file sets."""

    @step(every=[0, 0, 4, 7, 15])
    def deployed_in_a_loop(self, every: int) -> None:
        """From now on, deploy periodically during all other steps."""
        self.every = every

    def tick(self) -> None:
        """The orchestrator meets a loop's deploy before the bridge does; ``deployed`` races."""
        if self.every and int(self.clock()) % self.every == 0:
            self.deployed()
        super().tick()

    def time_passes_unseen(self, times: int) -> None:
        """No alias is restored while no bridge runs."""
        self._missing_since = {}
        super().time_passes_unseen(times)

    def _references(self, service: str) -> list[Json]:
        references = []
        for secret in self.entries().values():
            mappings = (mapping for mapping in secret.services if mapping.service == service)
            for file in (file for mapping in mappings for file in mapping.files):
                name = dict(secret.aliases)[file.file]
                fields = {"Name": file.target, "UID": "0", "GID": "0", "Mode": 0o444}
                secret_id = self._aliases[name]["ID"]
                references.append({"File": fields, "SecretID": secret_id, "SecretName": name})
        return references

    def a_deploy_begins(self) -> None:
        """Check the values that the aliases are about to give to all services."""

    # --- exceptions to I1, I3 and I7 -------------------------------------------------------------

    def a_version_is_removed(self, secret_id: str) -> None:
        """I1: an alias may be removed while tasks have it, but not a spec or previous spec."""
        in_aliases = {self.alias_of[raw["ID"]] for raw in self.aliases().values()}
        if secret_id not in self.alias_of:
            assert secret_id not in in_aliases, "the version of an alias is removed"
            super().a_version_is_removed(secret_id)
            return
        for raw in self.swarm.services() if self.alone else ():
            # Any update, even of a label, would run a job again, or strand a task that has no node.
            takes_no_update = _would_run_again(raw["Spec"]) or self._waits_for_a_node(raw)
            takes_no_update |= self._would_lose_an_old_task(raw)
            previous = None if takes_no_update else raw.get("PreviousSpec")
            named = ids(raw["Spec"]) | ids(previous)
            assert secret_id not in named, f"an alias is removed that {raw['Spec']['Name']} names"

    def _would_lose_an_old_task(self, raw: Json) -> bool:
        """Any write ends the old task of a ``start-first`` slot whose new one is not healthy."""
        spec = raw["Spec"]
        has_check = "Healthcheck" in spec["TaskTemplate"]["ContainerSpec"]
        if not has_check or spec["UpdateConfig"]["Order"] != "start-first":
            return False
        tasks = (task for task in self.swarm.tasks([raw["ID"]]) if not has_finished(task))
        starting = {task["Slot"] for task in tasks if task["Status"]["State"] != "running"}
        return any(task["Slot"] in starting for task in self.running(raw["ID"]))

    def _waits_for_a_node(self, raw: Json) -> bool:
        live = (task for task in self.swarm.tasks([raw["ID"]]) if not has_finished(task))
        states = [task["Status"] for task in live if task.get("NodeID") not in self.nodes_down()]
        is_refused = any("no suitable node" in state.get("Err", "") for state in states)
        return is_refused and all(state["State"] in ("new", "pending") for state in states)

    def an_update_is_sent(self, service_id: str, before: Json, after: Json) -> None:
        """I3: the label alone may also change to replace a previous spec that names an alias."""
        self.aliases()
        previous = ids(self.swarm.service(service_id).get("PreviousSpec"))
        only_label = {**before, "Labels": {**before["Labels"], WOKEN: after["Labels"].get(WOKEN)}}
        if after == only_label and (previous & self.alias_of.keys() or not self.alone):
            return
        super().an_update_is_sent(service_id, before, after)

    def is_limited(self, service_id: str, before: Json) -> bool:
        """I7: services that a deploy has sent back leave the alias together, for its switch."""
        for reference in secrets_of(before["TaskTemplate"]):
            if reference["SecretID"] in self.alias_of:
                if not count_of(before):
                    return False  # it starts no task, and its alias may follow an untried version
                held = self.look().version_by_id.get(self.alias_of[reference["SecretID"]])
                own = self.look().versions_of("default", held.secret) if held else ()
                proven = (v for v in own if v.good or self.awaits_only_a_deploy(v.id))
                if any(version != held for version in proven) or self.has_ended(held):
                    return False
                if held and held.quarantined and (held.is_quarantined_for_all or not held.good):
                    return False  # the alias gets the next version before that is proven
        return True

    def awaits_only_a_deploy(self, version_id: str) -> bool:
        """Return whether all services with tasks have run a version, but none takes some file."""
        return False

    # --- invariants ------------------------------------------------------------------------------

    def a_plan_is_made(self, world: World, plan: Plan) -> None:
        super().a_plan_is_made(world, plan)
        self._before_cycle = self.aliases()
        self._secrets_before = self._secrets
        if self.reads_anew:
            self.verdicts.kept(self.no_alias_is_behind_what_is_synced)()

    def a_cycle_has_ended(self) -> None:
        super().a_cycle_has_ended()
        aliases = self.aliases()
        for name, raw in aliases.items():
            before = self._before_cycle.get(name)
            if before and before["ID"] != raw["ID"] and self.alone:
                self.the_switch_is_allowed(before, raw)
        if self.has_trouble or not self.reads_anew or self.vault.away:
            self._missing_since = {}
        else:
            self.no_name_is_missing()
        self._named |= aliases.keys()

    def no_alias_is_behind_what_is_synced(self) -> None:
        for secret in self.desired.secrets:
            if self.is_reported_synced(secret.name):
                newest = self.look().versions_of("default", secret.name)[0]
                names = {name for _, name in secret.aliases}
                assert names <= self.aliases().keys(), f"{secret.name} is Synced without its alias"
                held = self.versions_in_aliases(secret.name)
                assert held == {newest.id}, f"{secret.name} is Synced, and its alias is behind"

    def the_switch_is_allowed(self, before: Json, after: Json) -> None:
        """An alias that is fit for use is replaced only by a proven version, and in no pause."""
        secret, name = _secret_of(after), after["Spec"]["Name"]
        former = self._secrets_before[_labels(before)[ALIAS_OF]]
        names = {
            n
            for configured in self.desired.secrets
            if configured.name == secret
            for _, n in configured.aliases
        }
        if not names <= self._before_cycle.keys() or self.is_unfit(former):
            return
        version = self._secrets[self.alias_of[after["ID"]]]
        has_failed = any(label.startswith(f"{PREFIX}aside.") for label in _labels(former))
        if has_failed and self.look().version_by_id[version["ID"]].rolled_back:
            return  # it follows a service that has failed on an operator's target
        assert not {"", secret} & self.look().pauses.keys(), f"{name} is switched in a pause"
        mapped = {
            mapping.service
            for configured in self.desired.secrets
            if configured.name == secret
            for mapping in configured.services
        }
        services = (raw for raw in self.swarm.services() if raw["Spec"]["Name"] in mapped)
        if any(map(replicas_of, services)) and not self.awaits_only_a_deploy(version["ID"]):
            unproven = f"{name} gets {version['Spec']['Name']}, which is not proven"
            assert GOOD in _labels(version), unproven

    def is_unfit(self, version: Json) -> bool:
        """Return whether a version is in quarantine, by an operator or before it was proven."""
        labels = _labels(version)
        quarantine_labels = [label for label in labels if label.startswith(f"{PREFIX}aside")]
        return f"{PREFIX}aside" in labels or (bool(quarantine_labels) and GOOD not in labels)

    def no_name_is_missing(self) -> None:
        """A cycle without faults loses no alias, and restores one that a crash has lost."""
        aliases, now = self.aliases(), self.clock()
        lost = self._before_cycle.keys() - aliases.keys()
        assert not lost or not self.alone, f"{lost} is missing after a whole cycle"
        missing = {
            name
            for secret in self.desired.secrets
            for _, name in secret.aliases
            if name in self._named and name not in aliases and self.has_a_value_for(secret.name)
        }
        self._missing_since = {name: self._missing_since.get(name, now) for name in missing}
        for name, since in self._missing_since.items():
            assert not self.is_overdue(since, self.longest_gap), f"{name} stays missing"
        for secret in self.desired.secrets:
            assert len(self.versions_in_aliases(secret.name)) <= 1 or self._is_retried(secret.name)

    def _is_retried(self, secret: str) -> bool:
        """Return whether a switch was interrupted between the label writes of unchanged files."""
        return not self.is_reported_synced(secret)

    longest_gap = 2.0
    """Seconds for which an alias may be missing: an unanswered write is retried after a pause."""

    def has_a_value_for(self, secret: str) -> bool:
        """Return whether Vault can give a value that an alias may have."""
        raise NotImplementedError

    # --- teardown --------------------------------------------------------------------------------

    def trouble_ends(self) -> None:
        self.loop, self.every = self.every, 0
        super().trouble_ends()

    def servers(self) -> list[str]:
        """Return the ids of the services whose tasks never exit by design."""
        return [raw["ID"] for raw in self.swarm.services()]

    def deploys_restart_nothing(self) -> None:
        """The first deploy after a rotation moves services to the alias; later ones do nothing."""
        failed = self.failed_deploys
        updates = [write for write in self.swarm.writes if write.startswith("update")]
        self.deployed()
        self.seconds_pass(30, rest=3)
        tasks = {task["ID"] for task in self.swarm.tasks(self.servers())}
        self.deployed()
        self.seconds_pass(5)
        assert self.failed_deploys == failed
        assert {task["ID"] for task in self.swarm.tasks(self.servers())} <= tasks
        assert [write for write in self.swarm.writes if write.startswith("update")] == updates


def _with_aliases(secret: DesiredSecret) -> DesiredSecret:
    files = sorted(file for file, _ in secret.content.files)
    aliases = tuple((file, f"{secret.name}_{file}") for file in files)
    return replace(secret, aliases=aliases or (("", secret.name),))


def _removed_versions(view: SwarmView) -> dict[str, Json]:
    """Return the versions that a clean-up has removed, as the engine would list them."""
    removed = (secret for secret in view.secrets if secret.removed)
    return {s.id: {"ID": s.id, "Spec": {"Name": s.name, "Labels": s.labels}} for s in removed}


def _would_run_again(spec: Json) -> bool:
    return is_job(spec) and (count_of(spec) > 0 or "ReplicatedJob" in spec["Mode"])


def _labels(raw: Json) -> dict[str, str]:
    return raw["Spec"]["Labels"]


def _secret_of(raw: Json) -> str:
    return _labels(raw)[f"{PREFIX}secret"]
