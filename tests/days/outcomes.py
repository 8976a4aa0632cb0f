"""A day's outcome as JSON, the summary of many, and the differences between two runs.

``make days`` ends with a table of these results, by the number of faults:

- clean: keeps all promises.
- excused: breaks a promise that binds it, within the price of an accepted exception.
- counted: breaks only promises that do not bind it.
- failed: breaks a promise that binds it, and no exception covers that.
"""

from collections import Counter, defaultdict
from itertools import groupby
from operator import attrgetter

from tests.days.accepted import binds, unaccepted
from tests.days.judge import breaches

RESULTS = ("clean", "excused", "counted", "failed")


def result_of(record):
    """Return one of ``RESULTS``. A counted row breaks only promises that do not bind it."""
    if unaccepted(record):
        return "failed"
    broken = breaches(record)
    if not broken:
        return "clean"
    return "excused" if any(binds(each.promise, record.row) for each in broken) else "counted"


def outcome_of(record):
    """Return the facts of a day that a change of the rules may move, without any wording."""
    outcome = {
        "faults": record.row.faults,
        "result": result_of(record),
        "broken promises": sorted({breach.promise for breach in breaches(record)}),
        "ended at": record.ended_at,
        "followed advice": record.followed,
        "updates": [f"{u.at} {u.service} {'+'.join(u.after)}" for u in record.updates],
        "exit codes of the leader": _changes(record.exit_codes),
    }
    waits = defaultdict(list)
    for at, secret, code in record.waits:
        waits[secret].append((at, code))
    for secret, codes in waits.items():
        outcome[f"exit codes of wait for {secret}"] = _changes(codes)
    for name, seconds in record.seconds.items():
        codes = [(second.at, second.status) for second in seconds if second.status is not None]
        outcome[f"exit codes of status while {name} is down"] = _changes(codes)
        outcome[f"downtime of {name}"] = _periods(seconds, lambda second: not second.works)
        outcome[f"alert for {name}"] = _periods(seconds, attrgetter("is_alerted"))
    return outcome


def _changes(codes):
    """Return the first second of each run of one exit code, with that code."""
    return [[next(run)[0], int(code)] for code, run in groupby(codes, key=lambda pair: pair[1])]


def _periods(seconds, holds):
    runs = [list(run) for is_held, run in groupby(seconds, holds) if is_held]
    return {"seconds": sum(map(len, runs)), "periods": [[run[0].at, run[-1].at] for run in runs]}


def summary(outcomes):
    """Yield a table that counts the results by the rows' number of faults."""
    counts = Counter((outcome["faults"], outcome["result"]) for outcome in outcomes.values())
    yield "faults" + "".join(f"{result:>9}" for result in RESULTS)
    for faults in sorted({faults for faults, _ in counts}):
        yield f"{faults:6}" + "".join(f"{counts[faults, result]:9}" for result in RESULTS)


def differences(before, after):
    """Yield the facts in which two runs differ, row by row, and then the counts."""
    for name in sorted(before.keys() ^ after.keys()):
        yield f"only {'before' if name in before else 'after'}: {name}"
    common = [name for name in before if name in after]
    changed = [name for name in common if before[name] != after[name]]
    rows_by_fact = Counter()
    for name in sorted(changed, key=lambda name: after[name]["faults"]):
        old, new = before[name], after[name]
        yield f"--- {name} (faults: {new['faults']})"
        for fact in old | new:
            if old.get(fact) != new.get(fact):
                rows_by_fact[fact] += 1
                yield from (f"  {fact}", f"    - {old.get(fact)}", f"    + {new.get(fact)}")
    yield f"{len(changed)} of {len(common)} rows differ"
    for fact, count in sorted(rows_by_fact.items()):
        yield f"{count:6} in {fact}"
