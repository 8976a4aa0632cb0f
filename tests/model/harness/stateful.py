"""A stack with mounts and a cluster on five nodes, whose every second is judged."""

import re
from copy import deepcopy
from dataclasses import replace

from bridge.decide.commands.selection import SecretSelection
from bridge.errors import Exit
from bridge.model.configuration.desired import Content, Desired, DesiredSecret, Format, Rollout
from bridge.model.reasons import Reason
from bridge.report.status.exits import sync_exit_code
from bridge.setup.render import current_names
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.model.judges.data import SHARED_FOLDER, DataJudge, place_of
from tests.support.fakes import POISON, FakeSwarm
from tests.support.fakes.store import secrets_of

MEMBERS = ("m1", "m2", "m3")
"""The cluster's members, on the nodes 1 to 3."""


def volume(source, **options):
    driver = {"VolumeOptions": {"DriverConfig": {"Options": options}}} if options else {}
    return {"Type": "volume", "Source": source, "Target": "/data", **driver}


def bind(source):
    return {"Type": "bind", "Source": source, "Target": "/data"}


def on_node(number):
    return {"Constraints": [f"node.hostname == node{number}"]}


LAST_TWO = {"Constraints": [f"node.hostname != node{number}" for number in (1, 2, 3)]}
ONE_EACH = LAST_TWO | {"MaxReplicas": 1}

SERVICES = {
    # name: mount, replicas, order, placement
    "web": (None, 2, "start-first", {}),
    "pinned": (volume("pinned"), 1, "stop-first", on_node(4)),
    "one_each": (volume("one_each"), 2, "stop-first", ONE_EACH),
    "nas": (volume("nas", type="nfs", device=":/nas"), 2, "start-first", {}),
    "store": (volume("store"), 1, "stop-first", LAST_TWO),
    "bound": (bind("/srv/data"), 1, "stop-first", LAST_TWO),
    "device": (volume("device", type="none", o="bind", device="/srv/d"), 1, "stop-first", LAST_TWO),
    "spread": (volume("spread"), 2, "stop-first", LAST_TWO),
    "uploads": (bind(f"{SHARED_FOLDER}/uploads"), 2, "start-first", {}),
    "api": (volume("api"), 1, "start-first", on_node(5)),
}
HARMLESS = ("web", "pinned", "one_each", "nas", *MEMBERS)


class StatefulStack(Bench):
    """The secrets `user` and `password` of one path, and the services that take both.

    Args:
        takes: Other secrets for some services, by name.
        by_alias: Whether the stack file names aliases. Otherwise `render` gives the names.
    """

    def __init__(self, *names, by_alias=True, takes=None):
        super().__init__()
        self.swarm = FakeSwarm(self.clock, nodes=5)
        self.judge = None
        self.by_alias = by_alias
        secrets = tuple(
            DesiredSecret(
                name=name,
                source=KvPath("", "kv", "db"),
                content=Content(format=Format.RAW, field=name),
                aliases=(("", name),) if by_alias else (),
            )
            for name in ("user", "password")
        )
        self.desired = Desired(instance="default", secrets=secrets, rollout=Rollout(bake=3.0))
        self.write("p1")
        self.cycles_come_to_rest()
        members = {m: (volume(m), 1, "stop-first", on_node(m[1])) for m in MEMBERS}
        kinds = {name: SERVICES[name] for name in names} | members
        self.takes = dict.fromkeys(kinds, ("user", "password")) | (takes or {})
        self.ids = {name: self._create(name, *kind) for name, kind in kinds.items()}
        self.seconds_pass(10)
        self.judge = DataJudge(self.swarm, map(self.ids.get, MEMBERS))

    def _create(self, name, mount, replicas, order, placement):
        update = {"Parallelism": 1, "Monitor": 10**9, "Order": order, "FailureAction": "pause"}
        container = {
            "Image": "member" if name in MEMBERS else name,
            "Secrets": self._references(name, self._names()),
            "Mounts": [mount] if mount else [],
        }
        template = {
            "ContainerSpec": container,
            "RestartPolicy": {"Condition": "any", "Delay": 0},
            "Placement": deepcopy(placement),
        }
        return self.swarm.create(
            {
                "Name": name,
                "Labels": {},
                "TaskTemplate": template,
                "Mode": {"Replicated": {"Replicas": replicas}},
                "UpdateConfig": update,
                "RollbackConfig": dict(update),
            }
        )

    def tick(self):
        super().tick()
        if self.judge:
            self.judge.check()

    def write(self, password):
        self.vault.write("db", password, user=f"user of {password}")

    def _names(self):
        """Return the Docker secret that a deploy names for each secret; None if `render` fails."""
        if self.by_alias:
            return {"user": "user", "password": "password"}
        names = current_names(self.desired, self.look())
        return None if names.absent else {k: v.docker_name for k, v in names.current.items()}

    def _references(self, service, names):
        file, stored = {"UID": "0", "GID": "0", "Mode": 0o444}, self.look().secret_by_lower_name
        return [
            {"File": {"Name": key, **file}, "SecretID": stored[name].id, "SecretName": name}
            for key, name in names.items()
            if key in self.takes[service]
        ]

    def sync(self):
        """Wait as `sync user password` does; return whether it exits with 0."""
        selection = SecretSelection(self.desired, ["user", "password"])
        for _ in range(900):
            self.tick()
            if selection.is_finished(self.cycle(), self.clock(), leads=False):
                plan = selection.without_holds_that_leave_deploys_safe(self.plan, self.look())
                return sync_exit_code(plan) == Exit.DONE
        raise AssertionError(f"`sync` does not end: {self.plan.holds}")

    def deploy(self):
        """Run the pipeline, with `sync` or `render` first; return whether it got to the deploy."""
        names = self._names() if not self.by_alias or self.sync() else None
        if names is None:
            return False
        for name, references in {n: self._references(n, names) for n in self.ids}.items():

            def change(spec, references=references):
                spec["Labels"] = {}
                spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = references

            self.swarm.edit(self.ids[name], change)
            values = self.values_of(name)
            if len(values) == 2:
                assert values["user"] == f"user of {values['password']}", "half of a write"
        return True

    def values_of(self, name):
        references = secrets_of(self.swarm.service(self.ids[name])["Spec"]["TaskTemplate"])
        return {ref["File"]["Name"]: self.swarm.value(ref["SecretID"]) for ref in references}

    def services_without(self, password):
        return {n for n in self.ids if self.values_of(n).get("password", password) != password}

    def drain(self, number):
        """Drain a member's node, unless that alone would cost data or the majority."""
        staying = [t for t in self.swarm.live_tasks() if t["DesiredState"] == "running"]
        places = [place_of(task) for task in staying if task["Status"]["State"] == "running"]
        is_about_to_crash = any(POISON in self.values_of(member).values() for member in MEMBERS)
        if all((f"n{m[1]}", m) in places for m in MEMBERS) and not is_about_to_crash:
            self.swarm.drain(f"n{number}")

    def holds(self):
        return {h.service: h for h in self.plan.holds if h.reason == Reason.RESTART_UNSAFE}

    def follow_cures(self):
        """Do what the holds advise, where its condition is true of the service."""
        for name, hold in self.holds().items():
            advice = " ".join((hold.message, *(step.text for step in hold.steps)))
            if missing := re.search(r"bring the tasks of m(\d) back", advice):
                self.swarm.node_up(f"n{missing[1]}")
            elif name == "uploads" and "`rollout.shared_folders`" in advice:
                rollout = replace(self.desired.rollout, shared_folders=(SHARED_FOLDER,))
                self.desired = replace(self.desired, rollout=rollout)
            else:
                self.swarm.edit(self.ids[name], lambda spec, text=advice: _cure(spec, text))


def _cure(spec, advice):
    placement = spec["TaskTemplate"]["Placement"]
    placement["Constraints"] += re.findall(r"constraint `(node.hostname == \w+)`", advice)
    if "`max_replicas_per_node: 1`" in advice:
        placement["MaxReplicas"] = 1
    if "`order: stop-first`" in advice:
        spec["UpdateConfig"]["Order"] = spec["RollbackConfig"]["Order"] = "stop-first"
