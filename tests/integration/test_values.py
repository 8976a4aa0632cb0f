"""On real servers, the bridge follows values across paths, into nested JSON and from old copies."""

import pytest

from tests.integration.vault_status import enable, wait

pytestmark = pytest.mark.delivery

UNUSED = ("--until", "unused", "--assume-tested")


def test_a_password_is_unused_once_no_path_has_it(lab):
    old, new = lab.canary(), lab.canary()

    def write(path, **fields):
        lab.vault.write(lab.mount, path, **fields)

    write("key", password=old)
    write("nested", db={"host": "db", "password": old})
    write("url", DATABASE_URL=f"postgres://shop:{old}@db/shop")
    lab.service("api", replicas=1)
    lab.secret("key", {"api": {}})
    lab.secret("nested", {"api": {}}, format="json")
    lab.secret("url", {"api": {}}, format="dotenv")
    lab.settings(rollout={"bake": "1s"})
    lab.sync()

    # Each `sync` is a new process, which knows no digest, and `status` never has any.
    write("key", password=new)
    lab.sync()
    assert f"db.password of {lab.mount}/nested" in " ".join(lab.cli("status").split())
    assert lab.status()["key"]["unused"] == []

    enable(lab, lab.mount)
    lab.start()
    output = wait(lab, *UNUSED, "--instance", lab.name("bridge"), code=3)
    assert f"DATABASE_URL of {lab.mount}/url and db.password of {lab.mount}/nested" in output

    write("nested", db={"host": "db", "password": old, "pasword": new})
    assert "db.pasword was added" in wait(lab, *UNUSED, path="nested", code=3)
    write("nested", db={"password": new})
    assert "'db.host' is gone" in wait(lab, *UNUSED, path="nested", code=3)
    write("nested", db={"host": "db", "password": new, "pasword": new})
    assert f"DATABASE_URL of {lab.mount}/url" in wait(lab, *UNUSED, path="nested", code=3)

    write("url", DATABASE_URL=f"postgres://shop:{new}@db/shop")
    wait(lab, path="url")
    assert "of version 1 may be revoked" in wait(lab, *UNUSED)


def test_neither_an_old_copy_nor_a_patch_after_a_rollback_brings_a_value_back(lab):
    leaked, working, wrong = (lab.canary() for _ in range(3))

    def write(password, mail):
        lab.vault.write(lab.mount, "app", password=password, mail=mail)

    def file_of_the_task():
        [text] = lab.swarm.read(lab.name("api"), "env")
        return text

    lab.service("api", replicas=1)
    lab.secret("app", {"api": {"target": "env"}}, format="dotenv")
    lab.settings(rollout={"bake": "1s"}, retain={"versions": 5})
    for password in (leaked, working):
        write(password, "first-token")
        lab.sync()

    write(leaked, "second-token")
    lab.cli("sync", code=3)
    status = lab.status(code=3)["app"]
    assert status["reason"] == "ContentDamaged"
    assert "'password' has an unused value again" in status["message"]
    assert working in file_of_the_task()

    for password, mail in ((wrong, "first-token"), (wrong, "third-token")):
        write(password, mail)
        lab.sync()
    lab.cli("rollback", lab.name("app"), "--to", "2")
    lab.cli("sync", code=3)
    write(wrong, "fourth-token")
    lab.cli("sync", code=3)
    assert lab.status(code=3)["app"]["reason"] == "SetAside"
    assert working in file_of_the_task()
