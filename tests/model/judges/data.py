"""Judges what restarts do to data and majorities, from the fake swarm's tasks alone."""

from collections import Counter

SHARED_FOLDER = "/mnt/nfs"
"""The one folder that the nodes really share, whether or not the bridge is told."""


def place_of(task):
    """Return where a task's writable mount keeps its files; None without one."""
    for mount in task["Spec"]["ContainerSpec"].get("Mounts", ()):
        options = mount.get("VolumeOptions", {}).get("DriverConfig", {}).get("Options", {})
        source = options.get("device", mount["Source"])
        is_shared = options.get("type") == "nfs" or source.startswith(SHARED_FOLDER)
        return ("everywhere" if is_shared else task["NodeID"]), source
    return None


class DataJudge:
    """Takes the running tasks as sound, and compares each later second with them.

    Attributes:
        tolerant: Sources of the mounts that any number of tasks may write to.
    """

    def __init__(self, swarm, member_ids):
        self._swarm = swarm
        self._member_ids = set(member_ids)
        self._writers = self._count_writers()
        self.tolerant = set()

    def running(self):
        return [task for task in self._swarm.live_tasks() if task["Status"]["State"] == "running"]

    def members_up(self):
        return len(self._member_ids.intersection(task["ServiceID"] for task in self.running()))

    def _count_writers(self):
        return Counter(filter(None, map(place_of, self.running())))

    def check(self):
        for place, count in self._count_writers().items():
            assert place in self._writers, f"a task runs without its data: {place}"
            can_share = self._writers[place] > 1 or place[1] in self.tolerant
            assert count == 1 or can_share, f"two tasks write to {place}"
        assert 2 * self.members_up() > len(self._member_ids), "the cluster has no majority"
