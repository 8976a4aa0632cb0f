"""Records a release's fixtures: ``RELEASE=COMMIT pytest tests/compatibility/record.py``."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from tests.compatibility.story import json_keys

HERE = Path(__file__).parent


def test_record(lab, leased_database, tmp_path_factory):
    release, code = os.environ["RELEASE"], tmp_path_factory.mktemp("release")
    archive = subprocess.check_output(["git", "archive", release, "bridge"])
    subprocess.run(["tar", "-x", "-C", code], input=archive, check=True)
    folder, first = HERE / "releases" / release, release == "bc1d07f"
    folder.mkdir(exist_ok=True)

    def python(*words):
        on_manager = ("unshare", "--uts", "sh", "-c", 'hostname manager-1; exec "$@"', "-")
        return subprocess.run(
            [*on_manager, sys.executable, *words],
            cwd=code,
            env=lab.environ(PYTHONPATH=str(code)),
            stdout=subprocess.PIPE,
            text=True,
            check=False,
        ).stdout

    def run(*words):
        lab.cli("--version")  # waits for the services, and writes the configuration
        return python("-m", "bridge", "-c", lab.config, *words)

    lab.prefix = "shop-"
    leased_database(services=(), default_ttl="10m")
    keys = json_keys(lab, run, first_release=first)
    assert keys
    (folder / "json-keys.txt").write_text("\n".join(sorted(keys)) + "\n")
    state = lab.swarm.call("GET", "/configs/vault-bridge.shop-bridge.state")
    listed = {kind: lab.swarm.call("GET", f"/{kind}") for kind in ("secrets", "services")}
    stored = json.dumps({**listed, "config": state}, indent=1)
    stored = re.sub(r'(creds/app/|accessor": ")(\w{4})[\w.]+', r"\1example\2", stored)
    (folder / "swarm.json").write_text(stored + "\n")
    (folder / "values.json").write_text(python(HERE / "stored.py", folder))
    if release not in ("bc1d07f", "522fd98"):
        (folder / "importable.txt").write_text(python(HERE / "importable.py"))
    if not first:
        (folder / "surface.txt").write_text(python(HERE / "surface.py"))
        for name in ("audit.jsonl", "plan.json"):
            shutil.copy(lab.folder / name, folder)
