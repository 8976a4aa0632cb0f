"""A row's services on a fake swarm, and what people do to them. The twin has such a stack too."""

from contextlib import suppress
from functools import partial

from bridge.errors import SwarmRefused
from bridge.model.content.payload import Concealed
from tests.days.rows import (
    CHECKS,
    CONNECTIONS,
    CROWDS,
    RESTARTS,
    SLOW_START,
    START_PERIOD,
    UPDATES,
    Row,
    is_split,
)
from tests.support.fakes.application import Application, WithoutLogin
from tests.support.fakes.cluster import BROKEN_IMAGE, LARGE_IMAGE
from tests.support.fakes.store import count_of, forced, references, secrets_of, with_count
from tests.support.pem import NEW, OLD

NANO = 10**9
SWARM_DEFAULTS = {
    "Parallelism": 1,
    "Monitor": 5 * NANO,
    "Order": "stop-first",
    "FailureAction": "pause",
}
SLOW_NEIGHBOUR, SLOW_TASKS = Row.named("slow-start,pool"), 5

HALVES = ("crt", "pem")
"""The secrets that hold a certificate and its private key."""

_TEXTS = {"crt1": OLD.cert, "pem1": OLD.key, "crt2": NEW.cert, "pem2": NEW.key}
_VALUES = {text: value for value, text in _TEXTS.items()}


def text_of(value):
    """Return the content of a value's file. That of a password is its name."""
    return _TEXTS.get(value, value)


def value_of(text):
    return _VALUES.get(text, text)


def secrets_by_service(row):
    """With a pair, ``api`` has both halves, and ``web`` only the certificate."""
    services = _passwords_by_service(row)
    if row.has_pair:
        services["api"] += HALVES
        if "web" in services:
            services["web"].append("crt")
    return services


def _passwords_by_service(row):
    if row.neighbour in CROWDS:
        return {name: ["db"] for name in ("api", *(f"web{number}" for number in range(1, 7)))}
    return {
        "alone": {"api": ["db"]},
        "shared": {"api": ["db"], "web": ["db"], "jobs": ["db"]},
        "broken": {"api": ["db"], "broken": ["db"]},
        "slow": {"api": ["db"], "slow": ["other"]},
    }.get(row.neighbour, {"api": ["db", "key"]})


class Stack:
    """The services of one stack file.

    Attributes:
        names: The Docker secret that the file names for each target. Without an entry the file is
            rendered anew for each deploy, and names what the service has.
    """

    def __init__(self, row, swarm, logs_in, names):
        self.row = row
        self.swarm = swarm
        self.names = names
        self.targets = secrets_by_service(row)
        self.images = dict.fromkeys(self.targets, "first")
        self.ids = {}
        for name in self.targets:
            own = self.row_of(name)
            swarm.applications[name] = Application(
                logs_in=partial(_starts_and_logs_in, logs_in, name),
                without_login=WithoutLogin(own.without_login),
                start=SLOW_START if own.check == "slow-start" else 2,
                connections=0 if name == "broken" else CONNECTIONS[own.connections],
            )
            self.ids[name] = swarm.create(self._spec(name, ()))

    def row_of(self, name):
        return SLOW_NEIGHBOUR if name == "slow" else self.row

    def _spec(self, name, present):
        row = self.row_of(name)
        container = {"Image": self.images[name], "Secrets": list(present)}
        if self.names:
            container["Secrets"] = [self._reference(target) for target in self.targets[name]]
        if CHECKS[row.check]:
            interval, timeout, retries = CHECKS[row.check]
            container["Healthcheck"] = {
                "Test": ["CMD", "probe"],
                "Interval": interval * NANO,
                "Timeout": timeout * NANO,
                "Retries": retries,
                "StartPeriod": START_PERIOD * NANO if row.check == "slow-start" else 0,
            }
        mode = {"Replicated": {"Replicas": {"api": row.count, "slow": SLOW_TASKS}.get(name, 1)}}
        if (name, row.tasks) == ("api", "global"):
            mode = {"Global": {}}
        restart = {"Condition": "any", "Delay": 5 * NANO} | RESTARTS[row.restart]
        return {
            "Name": name,
            "Labels": {"com.docker.stack.namespace": "other" if name == "slow" else "shop"},
            "TaskTemplate": {"ContainerSpec": container, "RestartPolicy": restart},
            "Mode": mode,
            "UpdateConfig": SWARM_DEFAULTS | UPDATES[row.update],
            "RollbackConfig": dict(SWARM_DEFAULTS),
        }

    def _reference(self, target):
        ids = {raw["Spec"]["Name"]: key for key, raw in self.swarm.stored_secrets().items()}
        name = self.names[target]
        file = {"Name": target, "UID": "0", "GID": "0", "Mode": 0o444}
        return {"File": file, "SecretID": ids[name], "SecretName": name}

    def _write(self, name):
        def change(spec):
            counter = spec["TaskTemplate"].get("ForceUpdate")
            spec.update(self._spec(name, references(spec)))
            if counter:
                spec["TaskTemplate"]["ForceUpdate"] = counter  # a deploy keeps it

        self.swarm.edit(self.ids[name], change)

    # --- what people do --------------------------------------------------------------------------

    def deploy(self):
        for name in self.ids:
            if name != "slow":
                self._write(name)

    def release(self):
        self.images["api"] = "second"
        self.deploy()

    def release_a_large_image(self):
        self.images["api"] = LARGE_IMAGE
        self.deploy()

    def release_a_bug(self):
        self.images["api"] = BROKEN_IMAGE
        self.deploy()

    def force(self, name="api"):
        with suppress(SwarmRefused):  # Swarm's rollback may have led to a removed secret
            self.swarm.edit(self.ids[name], lambda spec: spec.update(forced(spec)))

    def scale(self):
        def change(spec):
            is_scaled_up = count_of(spec) > self.row.count
            spec.update(with_count(spec, self.row.count + (not is_scaled_up)))

        self.swarm.edit(self.ids["api"], change)

    def kill(self):
        started = (t for t in self.tasks("api") if t["DesiredState"] == "running")
        with suppress(StopIteration):
            self.swarm.kill(next(started)["ID"])

    def stop(self):
        for task in self.tasks("api"):
            if task["Status"]["State"] == task["DesiredState"] == "running":
                self.swarm.stop(task["ID"])
                return

    def lose_node(self):
        self._lost = next((task["NodeID"] for task in self.tasks("api")), "n1")
        self.swarm.node_down(self._lost)

    def bring_node(self):
        self.swarm.node_up(self._lost)

    def rotate_by_hand(self, values):
        """Give each service its share of some values, by their targets, in one update."""
        for value in values.values():
            self.swarm.create_secret(value, Concealed(text_of(value).encode()), {})
        self.names.update(values)

        def change(spec):
            for reference in references(spec):
                if reference["File"]["Name"] in values:
                    reference.update(self._reference(reference["File"]["Name"]))

        for name, targets in self.targets.items():
            if values.keys() & targets:
                self.swarm.edit(self.ids[name], change)

    # --- what they see ---------------------------------------------------------------------------

    def tasks(self, name):
        return [task for task in self.swarm.live_tasks() if task["ServiceID"] == self.ids[name]]

    def values_in(self, template):
        values = []
        for reference in secrets_of(template):
            with suppress(KeyError):  # the Docker secret is gone, and no node has it
                values.append(value_of(self.swarm.value(reference["SecretID"])))
        return tuple(values)

    def values_in_aliases(self):
        names = {raw["Spec"]["Name"]: key for key, raw in self.swarm.stored_secrets().items()}
        return tuple(value_of(self.swarm.value(names[name])) for name in HALVES if name in names)


def _starts_and_logs_in(logs_in, service, texts):
    values = set(map(value_of, texts))
    return not is_split(values) and logs_in(service, values)
