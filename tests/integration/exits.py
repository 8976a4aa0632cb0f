"""A service whose tasks exit with 0."""

import json


def on_the_first_version(lab, script, delay=3, action="continue", order="start-first", **container):
    """Create a service on v1 that Swarm restarts after a delay, and never rolls back by itself."""
    lab.secret("key", {})
    lab.rotate("key")
    lab.sync()
    secrets, update = [(lab.name("key_v1"), "key")], {"FailureAction": action, "Order": order}
    command, is_timer = ["sh", "-c", script], delay > 60
    fields = {"command": command, "secrets": secrets, "update": update, **container}
    lab.service("api", runs=not is_timer, replicas=1, **fields)
    policy = {"Condition": "any", "Delay": delay * 10**9}
    lab.swarm.update_service(
        lab.name("api"), lambda spec: spec["TaskTemplate"].update(RestartPolicy=policy)
    )


def tasks(lab):
    return lab.swarm.call("GET", "/tasks", filters=json.dumps({"service": [lab.name("api")]}))


def task_ids(lab):
    return {task["ID"] for task in tasks(lab)}


def exits(lab):
    return sum(task["Status"]["State"] == "complete" for task in tasks(lab))
