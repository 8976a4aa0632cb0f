"""Enabling, reading and waiting for the status in a real Vault."""

import json
import time

from tests.support.processes import WAIT_TIMEOUT
from tests.support.swarm import SLEEP

PAGE = "docs/how-to/rotate-from-vault.md"
PICKY = ["sh", "-c", f"grep -q poison /run/secrets/key && exit 3\n{SLEEP}"]


def token_for(lab, name, *flags):
    lab.vault.policy(lab.name(name), lab.cli("policy", *flags))
    lab.canaries.append(lab.vault.make_token(lab.name(name), no_default_policy=True))
    return lab.canaries[-1]


def enable(lab, mount, *, trigger=True, **vault):
    auth = {"method": "token", "token_file": str(lab.token_file)}
    status = {"mount": mount, "annotate": True}
    lab.settings(vault={"address": lab.vault_address, **vault, "auth": auth, "status": status})
    if trigger:
        lab.settings(poll={"interval": "5m", "trigger": {"mount": mount, "path": "trigger"}})
    lab.token_file.write_text(token_for(lab, "bridge"))
    (lab.folder / ".vault-token").write_text(token_for(lab, "reader", "--reader"))


def start(lab, mount, *, trigger=True, command=PICKY):
    lab.secret("key", {"api": {"target": "key"}}, kv={"mount": mount, "field": "key"})
    lab.settings(rollout={"bake": "3s"})
    lab.service("api", replicas=1, command=command)
    enable(lab, mount, trigger=trigger)
    return lab.start()


def wait(lab, *flags, code=0, path="key"):
    arguments = ("wait", f"{lab.mount}/{path}", "-c", "/nonexistent", "--timeout", "100s", *flags)
    deadline = time.monotonic() + WAIT_TIMEOUT
    while True:
        result = lab.run(*arguments, code=None, VAULT_ADDR=lab.vault.address, VAULT_TOKEN="")
        output = result.stderr + result.stdout
        # On a busy machine, a timeout of seconds may pass before the bridge has answered at all.
        is_too_early = result.returncode == 4 and "has not answered yet" in result.stdout
        if not (code == 3 and is_too_early) or time.monotonic() > deadline:
            break
    assert code is None or result.returncode == code, (result.returncode, output)
    return output


def stored(lab, key="key"):
    folder = f"{lab.mount}/data/bridge-status/{lab.name('bridge')}"
    document = lab.vault.get(f"{folder}/secrets/{lab.name(key)}")["data"]
    assert not [canary for canary in lab.canaries if canary in json.dumps(document)]
    return document


def first(lab, **more):
    lab.rotate("key", "key")
    bridge = start(lab, lab.mount, **more)
    wait(lab, "--instance", lab.name("bridge"))
    return bridge


def as_operator(lab, *words, code=0):
    environ = {"VAULT_ADDR": lab.vault_address, "VAULT_TOKEN": lab.vault.token}
    result = lab.run(*words, code=code, DOCKER_HOST=lab.swarm.host, **environ)
    return result.stdout, result.stderr
