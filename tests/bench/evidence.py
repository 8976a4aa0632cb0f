"""Measures how `evidence --report` scales: ``python -m tests.bench.evidence``."""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from bridge.evidence.chain import chain_head_after, next_record
from bridge.model.stored.audit_head import AuditHead
from bridge.model.text.times import timestamp
from tests.bench.figures import ROOT, Figure, print_table


def _acts(version):
    """Yield one rotation of a leased credential, by an operator. Every tenth one fails."""
    former = version - (2 if version % 10 == 1 else 1)
    yield "asked", version, {}
    yield "minted", version, {}
    yield "rolling", version, {"service": "api", "former": former}
    if version % 10:
        yield "converged", version, {"service": "api"}
        yield "good", version, {}
        yield "credential_ended", former, {}
    else:
        yield "set_aside", version, {"service": "api", "asked_by": {"kind": "bridge"}}
        yield "converged", former, {"service": "api"}
        yield "credential_ended", version, {}


def write_log(file, rotations):
    """Write the evidence of one secret, the worst case for a report."""
    head = AuditHead()
    with file.open("w") as out:
        for rotation in range(1, rotations + 1):
            by = {"kind": "operator", "command": "rotate", "reason": f"ticket {rotation}"}
            for act, version, more in _acts(rotation):
                body = {
                    "at": timestamp(1_700_000_000 + 60 * head.seq),
                    "instance": "default",
                    "bridge": "manager-1",
                    "act": act,
                    "outcome": "done",
                    "secret": "shop_db",
                    "version": version,
                    "rotation": f"shop_db@{version}-aaaa",
                    "docker_secret": f"shop_db_v{version}",
                    "message": f"generation {version} of shop_db: {act}",
                    "asked_by": by,
                }
                record = next_record(body | more, head)
                head = chain_head_after(record, head)
                out.write(json.dumps(record) + "\n")


def _measure(rotations):
    """Return the command's processor seconds and peak MiB, and the MiB of its file."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "audit.jsonl")
        write_log(file, rotations)
        command = ["-m", "bridge", "-c", f"{folder}/none.yaml", "evidence", "--report", file]
        command.append("--offline")
        with subprocess.Popen([sys.executable, *command], cwd=ROOT, stdout=subprocess.PIPE) as run:
            page = run.stdout.read().decode()
            _, status, used = os.wait4(run.pid, 0)
        assert status == 0
        assert f"- Rotations: {rotations} " in page
        return used.ru_utime + used.ru_stime, used.ru_maxrss / 1024, file.stat().st_size / 2**20


def all_figures():
    (small, _, _), (large, memory, size) = _measure(1000), _measure(10_000)
    title = "evidence --report, 10,000 rotations"
    yield Figure(
        what=f"{title}: CPU", ours=large, unit="s", limit=11, control="for 1,000", theirs=small
    )
    yield Figure(
        what=f"{title}: memory", ours=memory, unit="MiB", limit=6, control="of log", theirs=size
    )


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__).parse_args()
    print_table(all_figures())
