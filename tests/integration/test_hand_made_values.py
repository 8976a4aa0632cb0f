"""A bridge that runs before `adopt` meets hand-made names, and the newline of `echo`."""

import pytest

from tests.integration.vault_status import enable, wait

pytestmark = pytest.mark.delivery

FREED = "may be revoked"


def start_by_hand(lab, value, name="key_v2"):
    lab.swarm.create_secret(lab.name(name), f"{value}\n".encode())
    lab.service("api", replicas=1, secrets=[(lab.name(name), "key")])


def test_status_advises_the_adoption_as_sync_does(lab):
    start_by_hand(lab, lab.canary(), "key_v1")
    lab.secret("key", {})
    lab.rotate("key")
    lab.start().wait_for("held", reason="NotOwned")
    for command in (["sync"], ["status"], ["status", "--vault"], ["status", lab.name("key")]):
        output = lab.cli(*command, code=3)
        assert f"vault-bridge adopt {lab.name('key')}" in output
        assert "take it out" not in output


@pytest.mark.parametrize(
    ("name", "is_listed"),
    [
        ("key_v2", False),
        pytest.param("key_v2", True, marks=pytest.mark.acceptance),
        pytest.param("key", False, marks=pytest.mark.acceptance),
        pytest.param("key", True, marks=pytest.mark.acceptance),
    ],
)
def test_the_value_without_its_newline_is_no_rotation(lab, name, is_listed):
    lab.behind_guard()
    lab.settings(audit={"file": str(lab.folder / "audit.jsonl")})
    value = lab.rotate("key")
    start_by_hand(lab, value, name)
    lab.secret("key", {"api": {"target": "key"}} if is_listed else {}, alias=True)
    enable(lab, lab.mount, trigger=False)
    assert "newline" in lab.run("adopt", code=3).stderr
    bridge = lab.start()
    bridge.wait_for("mirrored")
    lab.cli("sync", code=None)
    if is_listed:
        assert FREED not in wait(
            lab, "--until", "unused", "--assume-tested", "--timeout", "5s", code=None
        )

    assert "version 1 in Vault but for a trailing newline" in lab.cli("adopt")
    bridge.wait_for("wish_done")
    if not is_listed:
        status = lab.cli("status", lab.name("key"), code=3)
        assert "only in a trailing newline" in status
        assert "v0 yet" not in status
        lab.cli("resume", lab.name("key"))
    lab.cli("sync")
    assert lab.swarm.read(lab.name("api"), "key") == [value]
    assert lab.status()["key"]["unused"] == []
    assert "- Rotations: 0" in lab.cli("evidence", "--report")
    assert FREED not in wait(lab, "--until", "unused", "--assume-tested", code=3)

    lab.rotate("key")
    assert FREED in wait(lab, "--until", "unused", "--assume-tested")


@pytest.mark.acceptance
def test_a_hand_made_file_does_not_hold_the_renewal_of_its_number(lab):
    lab.behind_guard()
    start_by_hand(lab, "old", "site_crt_v2")
    files = {"key": {"field": "password"}, "crt": {"field": "crt"}}
    lab.secret("site", {"api": [{"file": "crt", "target": "key"}]}, files=files)
    lab.rotate("site", crt="old\n")
    assert f"Not adopted: {lab.name('site_crt_v2')}" in lab.run("adopt").stderr
    assert "has several files" in lab.run("adopt", lab.name("site"), code=3).stderr
    lab.cli("sync")
    lab.rotate("site", crt="renewed")
    lab.cli("sync")
    assert lab.swarm.read(lab.name("api"), "key") == ["renewed"]


def test_an_adopted_alias_from_its_first_restart_to_its_removal(lab):
    value = lab.rotate("key")
    lab.swarm.create_secret(lab.name("key"), value.encode())
    lab.service("api", replicas=1, secrets=[(lab.name("key"), "key")])
    lab.service("web", replicas=1)
    lab.secret("key", {"web": {"target": "key"}}, alias=True)
    assert f"restarts {lab.name('web')}." in lab.cli("adopt", "--dry-run")
    assert f"That restarts {lab.name('web')}." in lab.cli("adopt")
    lab.cli("sync")
    assert lab.swarm.read(lab.name("web"), "key") == [value]

    lab.remove_from_config("key")
    for service in ("api", "web"):
        lab.swarm.remove_service(lab.name(service))
    lab.swarm.call("DELETE", f"/secrets/{lab.swarm.secret(lab.name('key'))['ID']}")
    assert "nothing to forget" in lab.cli("forget", lab.name("key"))


def test_a_first_deploy_beside_an_unrelated_secret_with_sync_alone(lab):
    start_by_hand(lab, "theirs", "smtp")
    lab.secret("smtp", {}, files={"password": {"field": "password"}}, alias=True)
    lab.rotate("smtp")
    lab.cli("sync")
    lab.service("mail", replicas=1, secrets=[(lab.name("smtp_password"), "pw")])
    assert lab.status()["smtp"]["reason"] == "Baking"
    lab.cli("sync")

    lab.rotate("smtp")
    assert "nothing to adopt" in lab.cli("adopt")
    lab.cli("sync")
    assert lab.status()["smtp"]["unused"] == [1]
    assert lab.swarm.read(lab.name("api"), "key") == ["theirs\n"]
