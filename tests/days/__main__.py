"""Plays rows by their names or draws them from a seed, or compares two saved runs."""

import argparse
import json
import sys
import traceback
from functools import partial
from itertools import islice
from multiprocessing import get_context
from pathlib import Path

from tests.days.accepted import unaccepted
from tests.days.cases import NAMED
from tests.days.day import play
from tests.days.judge import Breach
from tests.days.outcomes import differences, outcome_of, summary
from tests.days.rows import Row, covering_all_pairs, drawn


def judged(row, **settings):
    try:
        record = play(row, **settings)
        return str(row), outcome_of(record), unaccepted(record), record.timeline
    except Exception:  # noqa: BLE001 - it fails this row, and the others are still played
        outcome = {"faults": row.faults, "result": "failed"}
        return str(row), outcome, [Breach("an error", traceback.format_exc())], []


def rows_named(name):
    if name == "cases":
        return NAMED
    return covering_all_pairs() if name == "pairs" else [Row.named(name)]


def saved_run(path):
    try:
        return json.loads(Path(path).read_text())
    except (OSError, ValueError) as error:
        raise argparse.ArgumentTypeError(f"{path} is no saved run: {error}") from None


def play_all(rows, *, shows_timelines, **settings):
    """Return the outcomes by the rows' names. A failed row always prints its timeline."""
    outcomes = {}
    judge = partial(judged, **settings)
    with get_context("fork").Pool() as pool:  # others cannot import from a package's __main__
        for name, outcome, breaches, timeline in pool.imap(judge, rows):
            outcomes[name] = outcome
            if breaches or shows_timelines:
                print(f"--- {name}", *timeline, sep="\n")
            for breach in breaches:
                print(f"FAILED {name}: {breach.promise}: {breach.text}", flush=True)
    return outcomes


def main(arguments=None):
    parser = argparse.ArgumentParser(prog="python -m tests.days", description=__doc__)
    parser.add_argument("rows", nargs="*", help="such as 3-tasks,wrong,deploys; or cases, or pairs")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=1000)
    parser.add_argument("--guess", action="store_true", help="set rollout.guess_workers to true")
    parser.add_argument(
        "--one-at-a-time", action="store_true", help="max_in_flight: 1, without start_with_one"
    )
    parser.add_argument("--crowds", action="store_true", help="draw rows with seven services")
    parser.add_argument("--together", action="store_true", help="draw rows with a pair or a burst")
    parser.add_argument("--prechecks", action="store_true", help="draw rows with a precheck")
    parser.add_argument("--save", type=Path, metavar="FILE", help="write each row's outcome")
    parser.add_argument("--compare", type=saved_run, nargs=2, metavar=("BEFORE", "AFTER"))
    options = parser.parse_args(arguments)
    if options.compare:
        before, after = options.compare
        print(*differences(before, after), sep="\n")
        return before != after
    try:
        named = [row for name in options.rows for row in rows_named(name)]
        if options.save:
            options.save.touch()  # a wrong path must not show only after the run
    except (ValueError, OSError) as error:
        parser.error(str(error))
    random_rows = drawn(
        options.seed, crowds=options.crowds, together=options.together, prechecks=options.prechecks
    )
    rows = named or list(islice(random_rows, options.count))
    shows_timelines = len(rows) == len(options.rows)
    outcomes = play_all(
        rows,
        shows_timelines=shows_timelines,
        guesses_workers=options.guess,
        one_at_a_time=options.one_at_a_time,
    )
    if options.save:
        options.save.write_text(json.dumps(outcomes) + "\n")
    failed = [name for name, outcome in outcomes.items() if outcome["result"] == "failed"]
    print(*failed, *summary(outcomes), f"{len(failed)} of {len(outcomes)} rows failed", sep="\n")
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main())
