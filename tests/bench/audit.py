"""Measures what one poll adds to Vault's audit log, against the size that `check` assumes."""

import argparse
from collections.abc import Iterator
from contextlib import closing

from bridge.check.folder_lists import AUDIT_BYTES
from tests.bench.figures import Figure, print_table
from tests.support.audit_log import AuditedVault
from tests.support.processes import RunDirectory


def all_figures() -> Iterator[Figure]:
    """Read the metadata of a path with one version, and of one with ten."""
    with (
        closing(RunDirectory()) as directory,
        closing(AuditedVault(directory.path / "vault")) as vault,
    ):
        vault.start()
        vault.mount_kv("kv")
        log = directory.path / "vault" / "audit.log"
        for versions, assumed in zip((1, 10), AUDIT_BYTES, strict=True):
            for number in range(versions):
                vault.write("kv", f"db{versions}", password=str(number))
            before = log.stat().st_size
            vault.get(f"kv/metadata/db{versions}")
            yield Figure(
                what=f"one poll, {versions} versions",
                ours=log.stat().st_size - before,
                unit="B",
                limit=1.1,
                control="by `check`",
                theirs=assumed,
            )


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__).parse_args()
    print_table(all_figures())
