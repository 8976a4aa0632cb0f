"""What Vault's own client makes of a binary file or an unset variable is not confirmed."""

import subprocess

import pytest

from tests.support.pem import OLD
from tests.support.processes import eventually
from tests.support.requirements import vault_binary

pytestmark = pytest.mark.delivery


def _put(lab, value):
    file = lab.folder / "key.bin"
    file.write_bytes(value)
    environ = lab.environ(VAULT_ADDR=lab.vault.address, VAULT_TOKEN=lab.vault.token)
    command = [vault_binary(), "kv", "put", f"{lab.mount}/db", f"password=@{file}"]
    subprocess.run(command, env=environ, check=True, capture_output=True)


def _words(text):
    return " ".join(text.split())


def test_a_damaged_value_is_held_until_it_is_approved(lab):
    first = lab.rotate("db")
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {"target": "db"}})
    auth = {"method": "token", "token_file": str(lab.token_file)}
    lab.settings(vault={"address": lab.vault.address, "auth": auth, "status": {"mount": lab.mount}})
    lab.sync()
    _put(lab, lab.canary().encode() + b"\xff\xfe")
    assert "decode: base64" in _words(lab.cli("check", "--values", code=3))

    def wait(version, code):
        arguments = f"{lab.mount}/db", "--version", version, "--timeout", "40s"
        environ = {"VAULT_ADDR": lab.vault.address, "VAULT_TOKEN": lab.vault.token}
        result = lab.run("wait", *arguments, code=code, **environ)
        return _words(result.stdout + result.stderr)

    lab.start()
    eventually(lambda: lab.status(code=None)["db"]["reason"] == "ContentDamaged")
    assert "U+FFFD" in wait("2", code=3)
    _put(lab, b"\n")
    assert "white space" in wait("3", code=3)
    assert lab.swarm.read(lab.name("api"), "db") == [first]

    lab.cli("approve", lab.name("db"), "--wait")
    wait("3", code=0)
    assert lab.versions("db") == {1, 3}


def test_adopt_and_check_name_the_damage_of_a_first_version(lab):
    value = lab.canary().encode() + b"\xff\xfe"
    lab.swarm.create_secret(lab.name("db_v1"), value)
    _put(lab, value)
    lab.secret("db", {})
    assert "decode: base64" in _words(lab.run("adopt", code=3).stderr)
    assert "U+FFFD" in lab.cli("check", "--values", code=None)


def test_check_names_a_field_that_has_lost_its_certificate(lab):
    _put(lab, OLD.cert.encode())
    lab.secret("db", {})
    lab.sync()
    _put(lab, b"tls.crt")
    assert "ContentDamaged" in lab.cli("check", "--values", code=3)
