"""Measures what a secret that all services share adds to the rotation of one service's own secret.

The set-up is that of ``bulk``, but two services have a task.
"""

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial

from tests.bench.bulk import Options, measure
from tests.bench.figures import Figure, print_table
from tests.bench.subject import Subject, sizes_and_subject

SIZES = (60, 400)


def all_figures(sizes: Sequence[int] = SIZES, subject: Subject | None = None) -> Iterator[Figure]:
    """Measure each size with the shared secret, and without."""
    subject = subject or Subject()
    shared = Options(subject=subject, running=2, shared=True)
    apart = replace(subject, profiles=subject.profiles and subject.profiles / "control")
    without = Options(subject=apart, running=2)
    for size in sizes:
        with ThreadPoolExecutor() as pool:  # at the same time, so that both meet the same load
            control, results = pool.map(partial(measure, size, measures=["one"]), (without, shared))
        yield Figure(
            what=f"one rotation, {size} services share a secret",
            ours=results["one"],
            unit="CPU-s",
            limit=1.1,
            control="without that secret",
            theirs=control["one"],
        )


if __name__ == "__main__":
    print_table(all_figures(*sizes_and_subject(__doc__, SIZES)))
