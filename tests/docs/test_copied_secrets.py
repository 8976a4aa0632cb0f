"""The migration page copies hand-made secrets from a task into Vault, byte for byte."""

import pytest

from tests.docs.pages import bash, instead, script_of, tools

pytestmark = pytest.mark.delivery

COPY = script_of("docs/how-to/from-hand-rotation.md", "Copy a value from a running task")


def copy_from_task(lab, values, code=0):
    for name, value in values.items():
        lab.swarm.create_secret(lab.name(f"{name}_v1"), value)
    lab.service("api", secrets=[(lab.name(f"{name}_v1"), name) for name in values])
    lab.swarm.wait_running(lab.name("api"), 2)
    environ = lab.environ(
        PATH=tools(lab.folder),
        DOCKER_HOST=lab.swarm.host,
        VAULT_ADDR=lab.vault.address,
        VAULT_TOKEN=lab.vault.token,
    )
    script = instead(COPY, {"shop_api": lab.name("api"), "secret/shop": lab.mount})
    return bash(script, lab.folder, environ, code)


def test_adopt_finds_the_copies_equal(lab):
    password = lab.canary()
    values = {"smtp_password": f"@ä {password}\r\n\n".encode(), "keystore": bytes(range(256)) * 9}
    assert password not in copy_from_task(lab, values)

    lab.secret("smtp_password", {}, kv={"path": "smtp"})
    lab.secret("keystore", {}, kv={"path": "keystore", "field": "content"}, decode="base64")
    for name in values:
        assert "version 1 in Vault, the current one" in lab.cli(
            "adopt", lab.name(name), "--dry-run"
        )


def test_a_missing_file_writes_nothing(lab):
    for path in ("smtp", "keystore"):
        lab.rotate(path)
    copy_from_task(lab, {}, code=1)
    for path in ("smtp", "keystore"):
        assert lab.vault.get(f"{lab.mount}/metadata/{path}")["current_version"] == 1
