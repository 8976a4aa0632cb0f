"""Brings real servers into a state with failures, leases, holds and requests."""

import json

from tests.integration.test_failure import POISON


def json_keys(lab, run, *, first_release=False):
    """Play the story, and return the keys of all JSON that was printed.

    Args:
        lab: Has the leased secret ``db``.
        run: Runs a command of the bridge and returns its output.
        first_release: Leave out what bc1d07f lacks.
    """
    found = set()

    def show(*words):
        if not first_release or words in (("status",), ("plan",)):
            printed = json.loads(run(*words, "--json"))
            found.update(key.replace(lab.prefix, "shop-") for key in _keys(printed, words[0]))
        else:
            run(*words)

    if not first_release:
        lab.settings(audit={"file": str(lab.folder / "audit.jsonl")})
    rule = f'path "{lab.mount}/*" {{ capabilities = ["read", "list"] }}'
    granted = lab.json("policy")["policies"]["swarm-bridge"]
    lab.vault.policy(lab.name("swarm-bridge"), granted + rule)
    if first_release:
        lab.settings(vault={k: v for k, v in lab.vault_settings().items() if k != "policy"})
    lab.settings(retain={"versions": 5}, rollout={"bake": "2s"})
    for name, services in (("pw", {"api": {"target": "pw"}}), ("key", {"web": {"target": "key"}})):
        lab.secret(name, services)
        lab.rotate(name)
    lab.service("api", command=POISON, replicas=1)
    lab.service("web", replicas=1)
    show("plan")
    run("sync")
    lab.vault.write(lab.mount, "pw", password="poison")
    lab.secret("refused", {})
    lab.rotate("refused", field="another")
    show("rotate", lab.name("db"))
    show("sync")
    lab.rotate("key")
    run("plan", "--out", str(lab.folder / "plan.json"))
    show("plan")
    show("status")
    show("status", lab.name("pw"))
    show("pause", lab.name("key"), "--reason", "a freeze")
    show("retry", lab.name("pw"))
    show("plan")
    for words in ("check", "health", "policy", "policy --engine", "render", "completion bash"):
        show(*words.split())
    show("evidence")
    lab.swarm.create_secret(lab.name("old_v1"), lab.rotate("old").encode())
    lab.secret("old", {"old": {"target": "old"}})
    lab.service("old", replicas=1, secrets=[(lab.name("old_v1"), "old")])
    show("adopt", "--dry-run")
    address, new = lab.vault_address, str(lab.folder / "new.yaml")
    show("init", "-c", new, "--address", address, "--secret", "a=b:c@d", "--yes")
    return found


def _keys(value, path):
    if isinstance(value, dict):
        for key, part in value.items():
            yield f"{path}.{key}"
            yield from _keys(part, f"{path}.{key}")
    elif isinstance(value, list):
        for part in value:
            yield from _keys(part, f"{path}[]")
