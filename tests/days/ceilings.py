"""How many of the fixed random days may need each kind of excuse.

An excuse covers a row by its circumstances, and half of all rows have several faults. So without
these ceilings, a lost rule would only move rows from "clean" to "excused" or "counted".

Lower a ceiling when a change ends some of its rows. Raise one only with the reason in the commit.
"""

from collections import defaultdict

SEED, COUNT = 15801, 60

CEILINGS = {
    ("a neighbour stays broken", "an end"): 9,
    ("looks like a wrong value", "an end"): 2,
    ("others restart doomed tasks", "no harm"): 3,
    ("release meets a failure", "an end"): 1,
    ("release meets a failure", "no harm"): 2,
    ("updates take minutes", "an end"): 1,
    ("several faults", "an end"): 1,
}
"""The most rows for each excuse and broken promise. A kind that is not listed has none."""


def exceeded(excuses_by_row):
    """Return a line for each kind of excuse that more rows need than its ceiling allows."""
    rows_by_kind = defaultdict(list)
    for name, excuses in excuses_by_row.items():
        for kind in excuses:
            rows_by_kind[kind].append(name)
    return [
        f"{len(rows)} rows need {kind}, and {CEILINGS.get(kind, 0)} may: {' '.join(rows)}"
        for kind, rows in sorted(rows_by_kind.items())
        if len(rows) > CEILINGS.get(kind, 0)
    ]
