"""A user who has only Vault and the printed policies steers a bridge with the manual's commands."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from tests.docs.pages import bash, blocks, sections, tools
from tests.integration.vault_status import PAGE, token_for, wait
from tests.support.processes import eventually


def enable(lab, audit):
    """Set the bridge up; return a shell with the team's token, and a reader of the answers."""
    mount, instance = lab.mount, lab.name("bridge")
    lab.rotate("key", "key")
    lab.secret("key", {"api": {"target": "key"}}, kv={"field": "key"})
    lab.service("api", replicas=1)
    auth = {"method": "token", "token_file": str(lab.token_file)}
    folders = {"status": {"mount": mount}, "requests": {"mount": mount}}
    lab.settings(vault={"address": lab.vault_address, "auth": auth, **folders})
    lab.settings(audit={"file": str(audit)})
    lab.token_file.write_text(token_for(lab, "bridge"))
    (lab.folder / ".vault-token").write_text(token_for(lab, "reader", "--reader"))
    token_for(lab, "requester", "--requester")
    lab.vault.policy(lab.name("team"), f'path "{mount}/data/key" {{ capabilities = ["patch"] }}')
    token = lab.vault.make_token(lab.name("requester"), lab.name("team"), no_default_policy=True)
    environ = lab.environ(PATH=tools(lab.folder), VAULT_ADDR=lab.vault.address, VAULT_TOKEN=token)
    names = {"secret/": f"{mount}/", "shop/api": "key", "default": instance}

    def shell(script):
        for old, new in (names | {"api_key": lab.name("key")}).items():
            script = script.replace(old, new)
        return bash(f"set -e\n{script}", lab.folder, environ)

    def answer(version):
        def read():
            document = lab.vault.get(f"{mount}/data/bridge-status/{instance}/requests")["data"]
            assert not [canary for canary in lab.canaries if canary in json.dumps(document)]
            return next((a for a in document["answers"] if a["version"] == version), None)

        eventually(read)
        return read()["result"]

    return shell, answer


@pytest.mark.delivery
def test_pause_rotate_resume_a_leak_in_a_closed_window_and_a_mistyped_request(lab):
    mount, instance, api = lab.mount, lab.name("bridge"), lab.name("api")
    path, audit = f"bridge-requests/{instance}", lab.folder / "audit.jsonl"
    shell, answer = enable(lab, audit)
    pause, resume = blocks(sections(PAGE)["Pause and resume"])
    lab.vault.write(mount, path, command="pause")
    bridge = lab.start()
    wait(lab, "--instance", instance)
    assert answer(1) == "skipped"
    assert f"{mount}/{path} is read" in lab.cli("check", code=None)

    shell(pause)
    value = lab.rotate("key", "key")
    assert answer(2) == "done"
    wait(lab, code=3)
    assert lab.swarm.read(api, "key") != [value]

    # Without a bridge: a value in place of the name, and a resume.
    assert bridge.stop() == 0
    lab.vault.write(mount, path, command="resume", secret=lab.canary(), password=lab.canary())
    shell(resume)
    bridge = lab.start()
    assert (answer(3), answer(4)) == ("refused", "done")
    shell("vault kv destroy -versions=3 secret/bridge-requests/default")
    wait(lab)
    assert lab.swarm.read(api, "key") == [value]

    assert bridge.stop() == 0
    day = f"{datetime.now(UTC) + timedelta(days=3):%a}"
    lab.settings(rollout={"bake": "1s", "windows": [{"allow": f"{day} 01:00-02:00"}]})
    bridge = lab.start()
    (lab.folder / "new-key").write_text(value := lab.canary())
    shell(*blocks(sections(PAGE)["Pass a closed window"]))
    assert answer(5) == "done"
    wait(lab, "--until", "unused", "--assume-tested")
    assert lab.swarm.read(api, "key") == [value]
    lab.rotate("key", "key")
    wait(lab, code=3)

    status = lab.json("status", code=3)
    assert status["secrets"][0]["reason"] == "WindowClosed"
    assert [a["version"] for a in status["requests"]["answers"]] == [5, 4, 3, 2, 1]
    assert "Request 3" in lab.cli("status", code=3)
    records = [json.loads(line) for line in audit.read_text().splitlines()]
    asked = [record["asked_by"] for record in records if record["act"] == "asked"]
    assert [(by["command"], by["name"].split()[:2]) for by in asked] == [
        (command, [f"vault:{mount}/{path}", version])
        for command, version in (("pause", "v2"), ("resume", "v4"), ("approve", "v5"))
    ]
    assert [r["version"] for r in records if r.get("approved_by", {}).get("outside_windows")] == [3]
    assert not bridge.lines("status_write_failed") + bridge.lines("outlet_failed")
