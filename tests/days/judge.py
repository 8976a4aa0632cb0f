"""The promises. They are judged from a day's record, without any of the bridge's code."""

from collections import Counter
from functools import partial
from itertools import groupby
from math import inf
from typing import NamedTuple

from tests.days.rows import UPDATES, is_split


class Breach(NamedTuple):
    """A broken promise, and the seconds by which it was missed."""

    promise: str
    text: str
    seconds: float = 0


def breaches(record):
    promises = (
        truth,
        true_status,
        no_return,
        whole_pairs,
        no_harm,
        a_harmless_burst,
        one_try,
        a_harmless_typo,
        no_needless_rollback,
        an_end,
        an_alarm,
        isolation,
        no_delayed_leak,
        quiet,
    )
    return [breach for promise in promises for breach in promise(record)]


def truth(record):
    for at, secret, code in record.waits:
        if code:
            continue
        tasks = [task for name in record.seconds for task in record.second(name, at).tasks]
        has_correction = any("corrected" in value for task in tasks for value in task.values)
        *former, latest = record.row.values_of(secret, at)
        if record.row.is_wrong(latest) and not has_correction:
            yield Breach("truth", f"at {at}, `wait` confirms a wrong value")
            return
        if used := [value for value in former if any(value in task.values for task in tasks)]:
            yield Breach("truth", f"at {at}, `wait` calls {used[0]} unused, and a task has it")
            return


def true_status(record):
    for at, secret in record.synced:
        tasks = (task for name in record.seconds for task in record.second(name, at).tasks)
        if secret == "db" and any(record.row.is_wrong(task.values[0]) for task in tasks):
            yield Breach("truth", f"at {at}, a wrong value is `Synced`")
            return


def no_return(record):
    if record.row.secret != "leak" or record.row.value == "wrong":
        return
    for update in record.updates:
        returns = "db1" in update.after and "db1" not in update.before
        if returns and not _failures(record, update.service, update.at):
            yield Breach("truth", f"at {update.at}, {update.service} returns to the leaked value")


def whole_pairs(record):
    """I18. People deploy only the aliases or what a service has, so no task has a split pair."""
    holders = [
        (update.at, f"an update of {update.service}", update.after) for update in record.updates
    ]
    holders += [(at, "the set of aliases", values) for at, values in record.aliases]
    for name, seconds in record.seconds.items():
        holders += [(s.at, f"a task of {name}", task.values) for s in seconds for task in s.tasks]
    for at, holder, values in sorted(holders):
        if is_split(values):
            yield Breach("a pair", f"at {at}, {holder} has {'+'.join(values)}")
            return


def a_harmless_burst(record):
    """Find an outage of a service that no single wrong value could take down."""
    row = record.row
    starts_first = UPDATES[row.update].get("Order") == "start-first"
    check_is_true = row.check != "no-check" and row.without_login in ("crashes", "unhealthy")
    is_undisturbed = row.event in ("calm", "new-leader", "sealed") and not record.writes
    is_revoked = row.value == "revoked" or row.neighbour == "second-key-revoked"
    if row.has_burst and starts_first and check_is_true and is_undisturbed and not is_revoked:
        for name in _healthy_services(record):
            if down := [second.at for second in record.seconds[name] if not second.works]:
                yield Breach("a burst", f"from {down[0]}, no task of {name} works", len(down))


def no_harm(record):
    row = record.row
    allowed = 120 + row.time_to_fail + row.time_to_start
    for name in _healthy_services(record):
        for outage in _outages(record.seconds[name], lambda second: second.works):
            lost = sum(s.twin_works and not s.has_cause and not s.pulls for s in outage)
            if lost > allowed:
                text = f"from {outage[0].at}, {name} is down for {lost} s while its twin works"
                yield Breach("no harm", text, lost - allowed)


def one_try(record):
    row = record.row
    is_alone = row.event == "calm" and not row.has_second_secret
    if row.value != "wrong" or not is_alone or record.writes:
        return
    updates = (update for update in record.updates if update.at <= record.deadline)
    tries = Counter((each.service, each.after) for each in updates if "db1" not in each.after)
    for (name, values), count in tries.items():
        if count > 1 and name in _healthy_services(record):
            yield Breach("one try", f"{name} gets the wrong value {values} {count} times")


def a_harmless_typo(record):
    """Find a wrong value that passes its precheck, although every service is up."""
    row = record.row
    for update in record.updates if row.has_precheck else ():
        if any(map(row.is_wrong, update.after)):
            before = (
                s for seconds in record.seconds.values() for s in seconds if s.at <= update.at
            )
            if all(second.works for second in before):
                yield Breach("a typo", f"at {update.at}, {update.service} gets a wrong value")
            return


def no_needless_rollback(record):
    """Find a good value that is taken away for what happened only after its bake."""
    row = record.row
    restarts = (row.event, row.begins, row.neighbour) == ("away-15s", "after-100s", "alone")
    swarm_copes = row.update != "monitor-180s" and row.restart == "restarts"
    is_one_update = not (row.has_pair or row.has_burst)
    if restarts and swarm_copes and is_one_update and row.value != "wrong":
        for update in record.updates:
            if "db1" in update.after:
                yield Breach("rollback", f"at {update.at}, a restart of the database undoes db2")


def an_end(record):
    if record.ended_at is None:
        yield Breach("advice", f"it does not end, not even after {record.followed}")
    elif record.status_when_helped == 0:
        text = f"at {record.helped_at} it has not ended, and `status` exits with 0"
        late = inf if record.followed else record.ended_at - record.deadline
        yield Breach("an end or an alarm", text, late)
    elif record.helped_at is not None:
        yield Breach(
            "an end", f"at {record.helped_at} it needs an operator: {record.followed}", inf
        )
    elif record.ended_at > record.deadline:
        text = f"it ends at {record.ended_at}, and not by {record.deadline}"
        yield Breach("an end", text, record.ended_at - record.deadline)


def an_alarm(record):
    grace = record.row.time_to_start + 60
    for name, seconds in record.seconds.items():
        for outage in _outages(seconds, partial(_has_a_task, row=record.row)):
            # A pull is part of a start.
            late = [second for second in outage if not second.pulls][grace:]
            if silent := [second.at for second in late if second.status == 0 and not second.runs]:
                yield Breach("an alarm", f"`status` exits with 0 at {silent}, and {name} is down")
            silent = [second.at for second in late if not second.is_alerted]
            if silent and _began_with_an_update(record, name, outage[0].at):
                yield Breach("an alarm", f"no alert for {name} from {silent[0]}", len(silent))


def _has_a_task(second, row):
    """Without a health check, a task runs for a moment even if it is about to crash."""
    if row.check == "no-check":
        return second.works
    return any(task.state == "running" and not task.has_exited for task in second.tasks)


def isolation(record):
    """Find an update that takes a service down in the way that it has taken down a neighbour."""
    row = record.row
    if row.neighbour not in ("shared", "many") or row.secret == "leak" or row.connections != "pool":
        return
    if row.is_leased and row.value == "revoked":
        return  # a credential that has ended cannot wait
    for update in record.updates:
        others = (name for name in record.seconds if name != update.service)
        down = [name for name in others if _is_down_on_both(record, name, update.at)]
        later = [second for second in record.seconds[update.service] if second.at >= update.at]
        stays_down = not any(second.works for second in later[5 : row.time_to_start + 60])
        if down and later[0].works and stays_down:
            text = f"at {update.at}, {update.service} loses its tasks as {down[0]} has"
            yield Breach("isolation", text)


def no_delayed_leak(record):
    if record.replaced_alone_at is None:
        return
    delay = record.replaced_at - record.replaced_alone_at
    if delay > 60:
        yield Breach("isolation", f"the neighbour keeps api on a leak for {delay} s", delay - 60)


def quiet(record):
    if record.row.faults:
        return
    for name, seconds in record.seconds.items():
        if alerted := [second.at for second in seconds if second.is_alerted]:
            text = f"from {alerted[0]}, the alert for {name} is on without a fault"
            yield Breach("quiet", text, len(alerted))


def _is_down_on_both(record, name, at):
    worked_at = max(
        second.at for second in record.seconds[name] if second.works and second.at <= at
    )
    earlier = len(_failures(record, name, worked_at))
    return len(set(_failures(record, name, at)[earlier:])) > 1


def _failures(record, name, until):
    return [values for at, service, values in record.failures if service == name and at <= until]


def _healthy_services(record):
    return [name for name in record.seconds if name != "broken"]


def _outages(seconds, is_up):
    return [list(run) for up, run in groupby(seconds, is_up) if not up]


def _began_with_an_update(record, name, at):
    """Return whether the bridge updated a working service, and no new task has worked since."""
    for update in record.updates:
        if update.service != name or update.at > at:
            continue
        before = record.second(name, update.at - 1).tasks
        if not before or not all(task.works for task in before):
            continue
        if _failures(record, name, update.at) or any(w <= at for w in record.writes):
            continue
        since = (record.second(name, second) for second in range(update.at, at))
        if {task for second in since for task in second.tasks if task.works} <= set(before):
            return True
    return False
