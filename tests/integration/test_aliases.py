"""An alias gives a new service the newest proven value, whatever the source."""

import json
import subprocess

import pytest

from tests.support.granted import grant
from tests.support.lab import ROOT
from tests.support.processes import eventually


def _read_by_new_service(lab, service, *aliases):
    """Deploy a new service, and return the values that it reads from these aliases."""
    lab.service(service, secrets=[(lab.name(alias), alias) for alias in aliases])
    eventually(lambda: bool(lab.swarm.tasks(lab.name(service))))
    return [lab.swarm.read(lab.name(service), alias)[0] for alias in aliases]


def test_a_hand_made_secret_is_replaced_only_after_adopt(lab):
    by_hand = lab.canary()
    lab.swarm.create_secret(lab.name("db"), by_hand.encode())
    lab.rotate("db")
    lab.service("api")
    lab.secret("db", {"api": {"target": "db"}}, alias=True)
    lab.sync()
    assert f"vault-bridge adopt {lab.name('db')}" in lab.cli("status", lab.name("db"), code=None)
    assert _read_by_new_service(lab, "early", "db") == [by_hand]

    assert f"--discard {lab.name('db')}" in lab.run("adopt", code=3).stderr
    lab.sync()
    assert _read_by_new_service(lab, "unchanged", "db") == [by_hand]

    output = " ".join(lab.cli("adopt", "--discard", lab.name("db")).split())
    assert "The first rotation replaces it" in output
    assert "kept" not in output
    lab.sync()
    value = lab.rotate("db")
    lab.sync()
    assert _read_by_new_service(lab, "late", "db") == [value]
    assert set(lab.swarm.read(lab.name("early"), "db")) == {value}


@pytest.mark.parametrize("is_in_vault", [False, True])
def test_a_hand_made_file_becomes_an_alias_only_if_vault_has_its_value(lab, is_in_vault):
    lab.behind_guard()
    value, alias = lab.rotate("db"), lab.name("db_password")
    by_hand = lab.swarm.create_secret(alias, (value if is_in_vault else lab.canary()).encode())
    lab.secret("db", {}, files={"password": {"field": "password"}}, alias=True)
    lab.run("adopt", code=0 if is_in_vault else 3)
    lab.cli("sync", code=None)
    assert (lab.swarm.secret(alias)["ID"] != by_hand) == is_in_vault


def test_the_alias_of_a_static_pair_logs_in_after_a_rotation(lab, leased_database):
    leased = leased_database(static=("a", "b"))
    lab.change("db", alias=True)
    lab.service("api")
    lab.sync()
    former = leased.credential()
    leased.ask()
    lab.sync()  # another process, which has no value in memory

    fields = json.loads(_read_by_new_service(lab, "late", "db")[0])
    lab.canaries.append(fields["password"])
    assert fields["username"] != former[0]
    assert leased.can_login((fields["username"], fields["password"]))


def test_the_aliases_of_a_certificate_and_its_key_are_switched_together(lab):
    mount = f"pki-{lab.prefix}x"
    lab.vault.put(f"sys/mounts/{mount}", type="pki", config={"max_lease_ttl": "100h"})
    lab.vault.put(f"{mount}/root/generate/internal", common_name="root", ttl="50h", key_type="ec")
    lab.vault.put(f"{mount}/roles/web", allow_any_name=True, key_type="ec", ttl="10h")
    files = {
        "crt": {"field": "certificate"},
        "key": {"field": "private_key", "alias": lab.name("tls-key")},
    }
    section = {"mount": mount, "role": "web", "common_name": "www.shop.test"}
    lab.issued("tls", {"web": {}}, pki=section, files=files, alias=True)
    lab.service("web")
    grant(lab)

    def served():
        return [lab.swarm.read(lab.name("web"), lab.name(f"tls_{file}"))[0] for file in files]

    lab.sync()
    first = served()
    lab.cli("rotate", lab.name("tls"))
    lab.sync()
    assert served() != first
    assert _read_by_new_service(lab, "late", "tls_crt", "tls-key") == served()
    lab.vault.unmount(mount)


@pytest.mark.acceptance
def test_the_release_before_aliases_removes_none(lab, tmp_path):
    archive = ["git", "archive", "--prefix", "release/", "bbce4c0", "bridge"]
    code = subprocess.run(archive, cwd=ROOT, capture_output=True, check=True).stdout
    subprocess.run(["tar", "-x"], input=code, cwd=tmp_path, check=True)

    def released(*arguments):
        lab.write_config()
        environ = lab.environ(PYTHONPATH=str(tmp_path / "release"))
        command = lab.command(*arguments)
        return subprocess.run(command, cwd=tmp_path, env=environ, capture_output=True, check=False)

    adopted = lab.rotate("adopted")
    lab.swarm.create_secret(lab.name("adopted"), adopted.encode())
    created = lab.rotate("made")
    lab.secret("adopted", {}, alias=True)
    lab.secret("made", {}, alias=True)
    lab.cli("adopt")
    lab.sync()
    assert b"alias" in released("check").stderr  # the old release runs: it lacks the key

    lab.secret("adopted", {})
    lab.secret("made", {})
    lab.settings(retain={"versions": 1, "min_age": "0s"})
    for _ in range(3):
        lab.rotate("adopted")
        lab.rotate("made")
        assert released("sync", "--timeout", "5s").returncode in (0, 3)
    lab.remove_from_config("adopted")
    lab.remove_from_config("made")
    released("forget", lab.name("made"))
    released("sync", "--timeout", "5s")
    assert _read_by_new_service(lab, "late", "adopted", "made") == [adopted, created]
