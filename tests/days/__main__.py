"""Plays rows by their names, or draws them from a seed."""

from __future__ import annotations

import argparse
import sys
import traceback
from itertools import islice
from multiprocessing import Pool

from tests.days.accepted import unaccepted
from tests.days.day import play
from tests.days.judge import Breach
from tests.days.rows import Row, drawn


def judged(row):
    try:
        record = play(row)
        return row, unaccepted(record), record.timeline
    except Exception:  # noqa: BLE001 - it fails this row, and the others are still played
        return row, [Breach("an error", traceback.format_exc())], []


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.days", description=__doc__)
    parser.add_argument("rows", nargs="*", help="such as 3-tasks,wrong,deploys")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=1000)
    options = parser.parse_args()
    try:
        named = [Row.named(name) for name in options.rows]
    except ValueError as error:
        parser.error(str(error))
    rows = named or list(islice(drawn(options.seed), options.count))
    failed = []
    with Pool() as pool:
        for row, breaches, timeline in pool.imap(judged, rows):
            if breaches or named:
                print(f"--- {row}", *timeline, sep="\n")
            for breach in breaches:
                print(f"FAILED {row}: {breach.promise}: {breach.text}", flush=True)
            if breaches:
                failed.append(row)
    print(*failed, f"{len(failed)} of {len(rows)} rows failed", sep="\n")
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main())
