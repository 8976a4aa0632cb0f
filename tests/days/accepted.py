"""The breaches that are accepted, each with its reason and its price. None is a false success."""

from collections.abc import Callable
from math import inf
from typing import NamedTuple

from tests.days.cases import NAMED, PRICES
from tests.days.judge import breaches
from tests.days.record import Record
from tests.days.rows import OUTAGES, UPDATES

OPERATOR = inf
"""The price of a case that lasts until somebody acts. `status` must then not exit with 0."""

BINDS_EVERY_ROW = frozenset(("truth", "a pair", "an alarm", "advice"))


class Accepted(NamedTuple):
    """A case, and the most seconds by which it may miss each of some promises."""

    why: str
    applies: Callable[[Record], bool]
    prices: dict[str, float]

    @property
    def name(self):
        return self.applies.__name__.strip("_").replace("_", " ")


def _a_neighbour_stays_broken(record):
    return record.row.neighbour == "broken"


def _deploys_must_stop(record):
    return "no deploys" in record.followed


def _all_work_when_helped(record):
    names = (name for name in record.seconds if name != "broken")
    return record.helped_at and all(record.second(name, record.helped_at).works for name in names)


def _looks_like_a_wrong_value(record):
    row = record.row
    has_cause = row.event in (*OUTAGES, "kill", "stop") or row.neighbour == "second-key-revoked"
    return has_cause and bool(record.failures) and _all_work_when_helped(record)


def _was_stopped_on_trial(record):
    stopped = (values for _, _, values in record.failures)
    has_new_value = any(value[-1] != "1" for values in stopped for value in values)
    return record.row.event == "stop" and has_new_value


def _swarm_has_given_up(record):
    return "--force" in record.followed


def _awaits_the_next_credential(record):
    row = record.row
    return row.is_leased and row.restart == "3-attempts" and row.event in OUTAGES


def _release_meets_a_failure(record):
    row = record.row
    is_held = record.helped_at or row.value == "wrong"
    return row.event in ("release", "slow-pull", "bad-release") and record.failures and is_held


def _a_release_fails_on_the_revoked_value(record):
    row = record.row
    return (row.event, row.value, row.check) == ("release", "revoked", "slow-start")


def _a_second_secret_meets_a_wrong_leak(record):
    row = record.row
    has_company = (row.secret, row.value, row.neighbour) == ("leak", "wrong", "second-key")
    return has_company and (_updates_take_minutes(record) or row.time_to_fail > 300)


def _deploys_bring_a_revoked_second_secret_back(record):
    row = record.row
    return (row.event, row.neighbour) == ("deploys", "second-key-revoked") and bool(record.failures)


def _a_restart_has_left_one_task(record):
    row = record.row
    if (row.value, row.event) != ("revoked", "force") or not record.helped_at or row.count == 1:
        return False
    return sum(task.works for task in record.second("api", record.helped_at).tasks) == 1


def _others_restart_doomed_tasks(record):
    row = record.row
    return row.faults > 0 and (record.writes or row.has_second_secret)


def _deploys_cut_two_secrets_short(record):
    row = record.row
    return (row.check, row.event, row.neighbour) == ("slow-start", "deploys", "second-key-revoked")


def _deploys_cut_a_leak_short(record):
    row = record.row
    return (row.check, row.event, row.secret) == ("slow-start", "deploys", "leak")


def _a_second_secret_waits_for_a_leak(record):
    row = record.row
    has_company = row.value == "wrong" and row.neighbour.startswith("second-key")
    return has_company and row.count > 1 and _deploys_cut_a_leak_short(record)


def _looks_healthy_after_a_seal(record):
    row = record.row
    looks_healthy = (row.value, row.without_login) == ("revoked", "one-probe")
    return looks_healthy and (row.neighbour, row.event) == ("slow", "sealed")


def _updates_take_minutes(record):
    row = record.row
    is_slow = row.check == "slow-start" or row.update == "monitor-180s"
    follows_a_restart = row.event in ("force", "bad-release") and row.begins == "before"
    return is_slow and len(record.updates) + follows_a_restart > 1


def _deploys_cut_a_second_secret_short(record):
    row = record.row
    has_company = row.is_leased and (row.value, row.neighbour) == ("wrong", "second-key")
    return has_company and (row.check, row.event) == ("slow-start", "deploys")


def _deploys_keep_a_service_down(record):
    row = record.row
    if UPDATES[row.update].get("Order") == "start-first" or row.check != "slow-start":
        return False
    replaces_tasks = row.event in ("deploy", "force", "release", "slow-pull")
    return row.event == "deploys" or (replaces_tasks and (row.begins, row.count) == ("during", 1))


ACCEPTED = (
    Accepted(
        "A neighbour with the same secret stays broken, and may still need the former value.",
        _a_neighbour_stays_broken,
        {"an end": OPERATOR},
    ),
    Accepted(
        "Something else fails a rollout, and tasks work on the former value. That looks like a"
        " wrong value, and another try could stop the last working tasks.",
        _looks_like_a_wrong_value,
        {"an end": OPERATOR},
    ),
    Accepted(
        "Somebody stops a new task before its proof. A health check's stop looks the same.",
        _was_stopped_on_trial,
        {"quiet": OPERATOR},
    ),
    Accepted(
        "Swarm has used up `max_attempts`, and the bridge restarts nothing without a change.",
        _swarm_has_given_up,
        {"an end": OPERATOR},
    ),
    Accepted(
        "Swarm has given up during an outage, and the next credential waits for `rollout.timeout`.",
        _awaits_the_next_credential,
        {"no harm": 600},
    ),
    Accepted(
        "Deploys let no task come up, and the alias would give the untried value to others.",
        _deploys_must_stop,
        {"an end": OPERATOR, "no harm": OPERATOR},
    ),
    Accepted(
        "Tasks fail after a release. An update would take `docker service rollback` away.",
        _release_meets_a_failure,
        {"an end": OPERATOR, "no harm": OPERATOR},
    ),
    Accepted(
        "A release fails on the revoked value. The update waits until the former release's last"
        " task has lost its connections, and each new task then takes minutes to start.",
        _a_release_fails_on_the_revoked_value,
        {"an end": 300},
    ),
    Accepted(
        "A leak's wrong successor fails while a second secret is on trial. Each is then tried"
        " alone, and each try takes minutes.",
        _a_second_secret_meets_a_wrong_leak,
        {"an end": 1200},
    ),
    Accepted(
        "Deploys bring a second secret's revoked value back through its alias. That fails the"
        " first secret's rollout, which then waits for its next try.",
        _deploys_bring_a_revoked_second_secret_back,
        {"an end": 600},
    ),
    Accepted(
        "`--force` on a revoked password has left one task, on its open connections. Swarm may"
        " begin an update with that one, so only an operator's `retry` risks it.",
        _a_restart_has_left_one_task,
        {"an end": OPERATOR},
    ),
    Accepted(
        "A deploy, `--force` or another secret replaces a task before it has failed.",
        _others_restart_doomed_tasks,
        {"no harm": 420},
    ),
    Accepted(
        "Deploys come faster than a task starts, so two secrets get their aliases in turn.",
        _deploys_cut_two_secrets_short,
        {"no harm": 900},
    ),
    Accepted(
        "Deploys come faster than a task starts, and a leak cannot wait for them to stop.",
        _deploys_cut_a_leak_short,
        {"no harm": 240},
    ),
    Accepted(
        "A leak's wrong successors come before a second secret, and each update takes ten minutes."
        " `status` reports each failure, and progress in between.",
        _a_second_secret_waits_for_a_leak,
        {"an end or an alarm": 3000},
    ),
    Accepted(
        "Tasks fail only while Vault is sealed. The next ones look healthy, and wait their turn.",
        _looks_healthy_after_a_seal,
        {"no harm": 240},
    ),
    Accepted(
        "Several updates take turns, and Swarm needs minutes for each.",
        _updates_take_minutes,
        {"an end": 900},
    ),
    Accepted(
        "A second secret takes its turn between two wrong credentials. Each update takes ten"
        " minutes, and deploys start it again.",
        _deploys_cut_a_second_secret_short,
        {"an end": 1200},
    ),
    Accepted(
        "A deploy or `--force` replaces a task that is still starting, so the bridge's update"
        " begins a real outage. The promise of an alarm demands the alert then.",
        _deploys_keep_a_service_down,
        {"quiet": 600},
    ),
)


def binds(promise, row):
    return promise in BINDS_EVERY_ROW or row.faults <= 1 or row in NAMED


def excuse_for(breach, record):
    """Return the name of the first excuse that covers a breach; None if it fails the row."""
    prices = {case.name: case.prices for case in ACCEPTED if case.applies(record)}
    prices["a named case"] = PRICES.get(record.row, {})
    for name, price in prices.items():
        if breach.seconds <= price.get(breach.promise, -inf):
            return name
    return None if binds(breach.promise, record.row) else "several faults"


def unaccepted(record):
    """Return the breaches that fail a row."""
    return [breach for breach in breaches(record) if excuse_for(breach, record) is None]


def excuses_of(record):
    """Return the kinds of excuse that a row needs, each as the excuse and the broken promise."""
    excuses = ((excuse_for(breach, record), breach.promise) for breach in breaches(record))
    return {(excuse, promise) for excuse, promise in excuses if excuse}
