"""Measures how long a service's tasks take to start, so that a late start can raise an alarm.

Swarm shows only when a task was created, and since when it runs. Say that a task of `api` waited
two minutes for its image, and became healthy 30 s later. If its start counted as 150 s, the alarm
for a typo in the next version would come two minutes late. So the leader remembers such waits. A
new leader does not know them, and errs towards the later alarm.
"""

from bridge.decide.context import Context
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS, Service
from bridge.model.swarm.task_history import CRASH_OUTCOMES

_MIN_DELAY_TO_REMEMBER = 10.0
"""Seconds that a task may wait for its container without that being remembered."""


def task_start_delays(context: Context) -> dict[tuple[str, str], float]:
    """Return how long the live tasks waited before their containers started.

    The keys are pairs of service id and task id. The result becomes ``Memory.start_delays``.
    """
    known = context.memory.start_delays
    delays = {}
    for task in context.swarm.tasks:
        key = (task.service_id, task.id)
        if task.state == "running" and key in known:
            delays[key] = known[key]
        elif task.state == "starting" and 0 < task.created < task.state_at - _MIN_DELAY_TO_REMEMBER:
            delays[key] = task.state_at - task.created
    return delays


def measured_start_seconds(service: Service, context: Context) -> float | None:
    """Return how long the slowest running task took to start; None if no task shows that."""
    starts = []
    for slot in context.swarm.history_of(service).slots:
        for task in slot.tasks:
            if not (task.running and task.created):
                continue
            since = task.created - RECENT_FAILURE_SECONDS
            crashes = slot.tasks_with_outcome(CRASH_OUTCOMES, after=since)
            if sum(crashed.created < task.created for crashed in crashes) > 1:
                continue  # it has ended a crash loop, and so may have waited for its database
            delay = context.memory.start_delays.get((service.id, task.id), 0.0)
            starts.append(max(0.0, task.state_at - task.created - delay))
    return max(starts, default=None)
