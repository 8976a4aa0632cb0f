"""Runs the named parts of the benchmark, or all: make bench PARTS="scale rest"."""

import argparse
import subprocess
import sys

from tests.bench.figures import ROOT

PARTS = {
    "decisions": "one decision, against an earlier release; without servers",
    "scale": "start, polls and memory with many secrets; without servers",
    "idle": "the idle minute with 5,000 paths, against an earlier release; without servers",
    "growth": "memory over many cycles; without servers",
    "evidence": "a report of many rotations; without servers",
    "rest": "requests and processor time at rest",
    "audit": "the size of a poll in Vault's audit log",
    "speed": "the time from a write to the updated spec, and the cost of polls",
    "bulk": "rotations in a large swarm",
    "shared": "a rotation beside a secret that all services share",
    "fields": "a change of many fields of one path",
    "tree": "a tree of 5,000 fields in the stack: time, memory and an urgent rotation",
    "rotation": "one rotation, against the same by hand",
    "waiting": "how soon `wait` exits",
    "guard": "a rotation behind the guard",
    "guard_reads": "the guard's own reads",
    "turns": "many services, at once and in turn",
    "advised": "ten services with the README's settings, against the same by hand",
    "hundred": "the same with a hundred services; without servers",
    "commands": "the commands, the page and the metrics, with 10 to 1,000 secrets",
    "zero_downtime": "failed requests during a rotation",
    "dual_validity": "failed logins during a rotation",
    "deploys": "task starts in a stack with an alias",
    "recovery": "the replacement of lost leases",
    "outages": "a rotation during a database outage",
    "endurance": "memory and failed logins over 1,000 rotations",
}
"""The modules of this package that are parts, and their subjects."""


def main() -> None:
    """Run each part in a process of its own, so that a failure spares the later ones."""
    listing = "".join(f"  {name:15}{subject}\n" for name, subject in PARTS.items())
    parser = argparse.ArgumentParser(
        prog="python -m tests.bench",
        description=__doc__,
        epilog=f"parts:\n{listing}\nFor a part's own options: python -m tests.bench.PART --help",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("parts", nargs="*", metavar="PART", default=list(PARTS))
    parts = parser.parse_args().parts
    for name in parts:
        if name not in PARTS:
            parser.error(f"there is no part {name!r}; choose from {', '.join(PARTS)}")

    failed = []
    for name in parts:
        print(f"\n## {name}: {PARTS[name]}\n", flush=True)
        if subprocess.call([sys.executable, "-m", f"tests.bench.{name}"], cwd=ROOT):
            failed.append(name)
    if failed:
        sys.exit(f"These parts failed: {' '.join(failed)}")


if __name__ == "__main__":
    main()
