"""Prints the figures of a run, and keeps the evidence of its violations."""

import shutil
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from datetime import datetime
from pathlib import Path

from tests.chaos import audit
from tests.chaos.guards import REFUSAL
from tests.chaos.judge import Violation
from tests.chaos.record import Record
from tests.chaos.scene import Scene

Entry = tuple[float, str, str]
"""A line of the history: its time, its secret unless it concerns all, and its text."""

_OMITTED = ("timestamp", "bridge", "level", "event", "instance", "rotation", "docker_secret")
JUDGEMENTS = (
    "refused login",
    "not recovered",
    "user left over",
    "false claim",
    "job disturbed",
    "needless rollback",
    audit.JUDGEMENT,
    REFUSAL,
)


def print_figures(record: Record, times: dict[str, str], violations: Sequence[Violation]) -> None:
    results = Counter(use.result for use in record.uses)
    refused_at: dict[str, float] = defaultdict(float)
    for use in record.uses:
        if use.result == "refused" and use.credential in record.kills:
            refused_at[use.credential] = max(refused_at[use.credential], use.at)
    lockouts = sorted(at - record.kills[name].at for name, at in refused_at.items()) or [0.0]
    counts = Counter(violation.judgement for violation in violations)
    rows = {
        "credentials that tasks had": len({use.credential for use in record.uses}),
        "of these, killed or bad by the schedule": len(record.kills),
        "tasks started": len({use.task for use in record.uses}),
        "runs of jobs, timers and workers: ended; stopped": (
            f"{len(record.finished_runs)}; {len(record.stopped_runs)}"
        ),
        "logins": len(record.uses),
        "refused; failed otherwise": f"{results['refused']}; {results['other']}",
        "kill to last refusal: median; longest": (
            f"{lockouts[len(lockouts) // 2]:.0f} s; {lockouts[-1]:.0f} s"
        ),
        **times,
        "claims of `Synced` checked": sum(claim.state == "Synced" for claim in record.claims),
        "claims of `unused` checked": sum(bool(claim.unused) for claim in record.claims),
        **{f"violations: {judgement}": counts[judgement] for judgement in JUDGEMENTS},
    }
    print(f"\n| {'figure':48} | value |\n| {'-' * 48} | ----- |")
    for figure, value in rows.items():
        print(f"| {figure:48} | {value} |")


def print_violations(
    scene: Scene, record: Record, violations: Sequence[Violation], folder: Path
) -> None:
    """Print each violation, the first of each secret with its history around that time."""
    history = _history(scene, record)
    explained = set()
    for violation in violations:
        secrets = ", ".join(violation.secrets)
        print(f"\n{violation.judgement.upper()} at {record.clock(violation.at)} ({secrets})")
        print(f"  {violation.message}")
        if violation.secrets not in explained:
            explained.add(violation.secrets)
            related = [e for e in history if not e[1] or e[1] in violation.secrets]
            before = [entry for entry in related if entry[0] <= violation.at]
            for at, _, text in related[max(0, len(before) - 15) : len(before) + 5]:
                print(f"  {record.clock(at):>9}  {text[:200]}")
    print(f"\nThe whole history, the bridges' logs and the tasks are in {folder}.")


def keep_evidence(scene: Scene, record: Record, folder: Path) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    lines = (f"{record.clock(at):>9}  {text}\n" for at, _, text in _history(scene, record))
    (folder / "history.txt").write_text("".join(lines))
    for bridge in scene.all_bridges:
        shutil.copy(bridge.log, folder)
    services = scene.nodes.engine("m1").describe(scene.lab.prefix)
    (folder / "tasks.txt").write_text("".join(f"{n}\n{text}\n\n" for n, text in services.items()))
    (folder / "report.md").write_text(scene.command("evidence", "--report"))
    (folder / "status.txt").write_text(scene.command("status", "--wide"))


def _history(scene: Scene, record: Record) -> list[Entry]:
    steps = [(at, "", f"SCHEDULE {step}") for at, step in record.steps]
    entries = sorted([*steps, *_changes(record), *_log_lines(scene)])
    return [(at, secret, text.replace(scene.lab.prefix, "")) for at, secret, text in entries]


def _changes(record: Record) -> Iterator[Entry]:
    """Yield each change of a claim, of a spec, and of whether a credential works."""
    latest: dict[tuple[str, ...], str] = {}

    def has_changed(value: str, *key: str) -> bool:
        changed = latest.get(key) != value
        latest[key] = value
        return changed

    for claim in record.claims:
        text = f"{claim.state} ({claim.reason}), v{claim.running_version}, unused {claim.unused}"
        if has_changed(text, claim.source, claim.secret):
            yield (
                claim.asked,
                claim.secret,
                f"{claim.source}: {claim.secret} {text} {claim.message}",
            )
    for snapshot in record.snapshots:
        for service, spec in snapshot.specs.items():
            for secret, version in spec.items():
                name = f"v{version}" if version else "the alias"
                if has_changed(name, service, secret):
                    yield snapshot.at, secret, f"engine: {service} names {name} of {secret}"
    for use in sorted(record.uses, key=lambda use: use.at):
        if has_changed(use.result, use.credential):
            yield use.at, use.secret, f"login: {use.credential} {use.result}, task {use.task[:8]}"


def _log_lines(scene: Scene) -> Iterator[Entry]:
    for bridge in scene.all_bridges:
        for line in bridge.lines():
            if line["event"] == "audit":
                continue  # it repeats the line of its action
            at = datetime.fromisoformat(line["timestamp"]).timestamp()
            fields = " ".join(f"{key}={line[key]}" for key in line if key not in _OMITTED)
            secret = line.get("secret", "").removeprefix(scene.lab.prefix)
            yield at, secret, f"{bridge.log.stem}: {line['event']} {fields}"
