"""Records a release's fixtures: ``RELEASE=COMMIT pytest tests/compatibility/record.py``.

Record on OpenBao. HashiCorp Vault adds keys to the evidence, which tests on OpenBao would miss.
"""

import json
import os
import re
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from tests.compatibility.story import (
    document_keys,
    json_keys,
    status_documents,
    vault_environ,
)
from tests.support.lab import ROOT
from tests.support.leases import ROTATE_ON_PATH

HERE = Path(__file__).parent


class Release:
    """Runs the code of a commit, on a host that is called ``manager-1``."""

    def __init__(self, lab, commit, code):
        archive = subprocess.check_output(["git", "archive", commit, "bridge"])
        subprocess.run(["tar", "-x", "-C", code], input=archive, check=True)
        self._lab = lab
        self._code = str(code)
        on_manager = ("unshare", "--uts", "sh", "-c", 'hostname manager-1; exec "$@"', "-")
        # `python -m` prefers the working directory to PYTHONPATH.
        self._within = ("env", "-C", self._code, *on_manager)
        self.planned_configuration = None
        assert self.python("-c", "import bridge; print(bridge.__file__)").startswith(self._code)

    def python(self, *words, **environ):
        return subprocess.run(
            [*self._within, sys.executable, *words],
            env=self._lab.environ(PYTHONPATH=self._code, **environ),
            stdout=subprocess.PIPE,
            text=True,
            check=False,
        ).stdout

    def run(self, *words, **environ):
        self._lab.cli("--version")  # waits for the services, and writes the configuration
        if words[:2] == ("plan", "--out"):
            self.planned_configuration = self._lab.config.read_text()
        return self.python("-m", "bridge", "-c", self._lab.config, *words, **environ)

    def start(self):
        return self._lab.start(within=self._within, PYTHONPATH=self._code)


def test_record(lab, leased_database, api, tmp_path_factory):
    commit = os.environ["RELEASE"]
    release = Release(lab, commit, tmp_path_factory.mktemp("release"))
    folder = tmp_path_factory.mktemp("recording")

    lab.prefix = "shop-"
    database = leased_database(services=(), default_ttl="10m").database
    keys = json_keys(lab, database, api, release.run)
    assert keys
    (folder / "swarm.json").write_text(_swarm_objects(lab))
    (folder / "values.json").write_text(release.python(HERE / "stored.py", folder))
    (folder / "surface.txt").write_text(release.python(HERE / "surface.py"))
    for name in ("audit.jsonl", "plan.json"):
        shutil.copy(lab.folder / name, folder)
    (folder / "bridge.yaml").write_text(_with_example_places(lab, release.planned_configuration))
    status = _status_in_vault(lab, database, release)
    (folder / "vault.json").write_text(json.dumps(status, indent=1) + "\n")
    keys |= document_keys(status["documents"])
    (folder / "json-keys.txt").write_text("\n".join(sorted(keys)) + "\n")

    for file in folder.iterdir():
        _must_be_publishable(lab, file)
    shutil.copytree(folder, HERE / "releases" / commit, dirs_exist_ok=True)


def _swarm_objects(lab):
    state = lab.swarm.call("GET", "/configs/vault-bridge.shop-bridge.state")
    listed = {kind: lab.swarm.call("GET", f"/{kind}") for kind in ("secrets", "services")}
    stored = json.dumps({**listed, "config": state}, indent=1)
    return re.sub(r'(creds/app/|accessor": ")(\w{4})[\w.]+', r"\1example\2", stored) + "\n"


def _with_example_places(lab, configuration):
    return (
        configuration.replace(str(lab.folder), "/etc/vault-bridge")
        .replace(lab.docker_host, "unix:///var/run/docker.sock")
        .replace(lab.vault_address, "https://vault.example.net:8200")
    )


def _status_in_vault(lab, database, release):
    """Return the documents of a running bridge, and what ``wait`` and ``list`` made of them."""
    paths = ("login", "pw", "key", "refused", "apps/mail", ROTATE_ON_PATH)
    questions = [(f"{lab.mount}/{path}",) for path in paths]
    questions.append((f"{database.mount}/creds/app", "--version", "1"))

    def ask_all():
        return [
            _wait(lab, release, *question, "--until", until)
            for question in questions
            for until in ("running", "unused")
        ]

    bridge = release.start()
    words = ("list", "--status", f"{lab.mount}/bridge-status", "--json")
    for _ in range(5):  # until the rollouts that the story has left open have ended
        ask_all()
        documents = status_documents(lab)
        listed = json.loads(release.run(*words, **vault_environ(lab)))
        printed = {"answers": ask_all(), "listed": listed}
        documents_afterwards = status_documents(lab)
        del documents_afterwards["bridge"]  # the heartbeat names the last trigger
        if documents_afterwards.items() <= documents.items():
            break
    else:
        pytest.fail("the answers are of other documents")
    assert bridge.stop() == 0
    stopped = status_documents(lab)["bridge"]
    return {"documents": documents, "stopped_heartbeat": stopped, **printed}


def _wait(lab, release, path, *flags):
    """Return what ``wait --json`` printed, with Vault's date of the version if it has one."""
    words = ("wait", path, *flags, "--status", f"{lab.mount}/bridge-status", "--timeout", "90s")
    printed = json.loads(release.run(*words, "--json", **vault_environ(lab)))
    mount, _, below = path.partition("/")
    created = None
    if mount == lab.mount:
        versions = lab.vault.get(f"{mount}/metadata/{below}")["versions"]
        created = versions[str(printed["version"])]["created_time"]
    return {"created": created, "printed": printed}


def _must_be_publishable(lab, file):
    text = file.read_text()
    assert text, f"the release wrote no {file.name}"
    places = (lab.folder.parent, ROOT, lab.docker_host, lab.vault_address)
    for private in (*map(str, places), *lab.canaries, lab.vault.token):
        assert private not in text, file.name
    assert not re.search(rf"\b{re.escape(socket.gethostname())}\b", text), file.name
