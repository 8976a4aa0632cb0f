"""`wait` says that a former value may be revoked only if something has tested the new one."""

import json

from psycopg.sql import SQL, Identifier, Literal

from tests.integration.vault_status import enable, first, wait
from tests.support.images import docker
from tests.support.pem import ISSUER, make_pair

_UNUSED = ("--until", "unused")


def _answer(lab, *flags, code):
    output = wait(lab, *_UNUSED, *flags, "--json", code=code)
    result = json.loads(output[output.index("{") :])
    return result["tested"], result["may_revoke"]


def test_neither_a_health_check_nor_a_probe_frees_the_former_value(lab):
    lab.settings(verify={"*": {"exec": ["true"]}})
    first(lab)
    check = ("--health-cmd=test -s /run/secrets/key", "--health-interval=1s")
    docker(lab.swarm, "service", "update", "--quiet", "--no-resolve-image", *check, lab.name("api"))
    lab.rotate("key", "key")
    output = wait(lab, *_UNUSED, code=3)
    assert "No task has the former value" in output
    assert "`precheck`" in output
    assert "`--assume-tested`" in output
    assert "may be revoked" not in output
    assert _answer(lab, code=3) == (False, [])
    assert "test it before you revoke" in " ".join(lab.cli("status").split())
    wait(lab)

    assert "version 1 may be revoked" in wait(lab, *_UNUSED, "--assume-tested")
    assert _answer(lab, "--assume-tested", code=0) == (True, ["v1"])
    wait(lab, "--assume-tested", code=2)


def _start(lab):
    lab.service("api", replicas=1)
    enable(lab, lab.mount)
    lab.start()
    wait(lab, "--instance", lab.name("bridge"))


def test_a_login_counts_only_as_the_tasks_will_make_it(lab, postgres):
    """Only the password's entry has the precheck, and the URL has the first user in its text."""
    users = [lab.name("blue"), lab.name("green")]

    def rotate(user, password):
        postgres.execute(
            SQL("alter role {} password {}").format(Identifier(user), Literal(password))
        )
        lab.vault.write(lab.mount, "key", username=user, password=password)

    server = f"{postgres.host}:{postgres.port}/postgres"
    template = f"postgresql://{users[0]}:{{{{ password }}}}@{server}"
    lab.secret("key", {"api": {"target": "key"}}, precheck=f"postgresql://{server}")
    lab.secret("url", {"api": {"target": "url"}}, kv={"path": "key"}, template=template, alias=True)
    for user in users:
        postgres.execute(SQL("create role {} login").format(Identifier(user)))
    try:
        rotate(users[0], lab.canary())
        _start(lab)
        rotate(users[0], lab.canary())
        assert _answer(lab, code=0)[0]

        working = lab.swarm.read(lab.name("api"), "url")
        rotate(users[0], f"{lab.canary()}/")
        assert "urlencode" in wait(lab, *_UNUSED, code=3)
        assert lab.swarm.read(lab.name("api"), "url") == working

        rotate(users[1], password := lab.canary())
        assert _answer(lab, code=3) == (False, [])
        assert lab.swarm.read(lab.name("api"), "key") == [password]
    finally:
        for user in users:
            postgres.execute(SQL("drop role {}").format(Identifier(user)))


def test_only_a_renewal_frees_the_former_certificate(lab):
    def write(issuer, *names):
        leaf = make_pair("www.example.net", issuer, also=names)
        lab.vault.write(lab.mount, "key", cert=leaf.cert + issuer.cert, key=leaf.key)

    write(ISSUER, "shop.example.net")
    lab.secret("key", {"api": {}}, template="{{ cert }}{{ key }}")
    _start(lab)
    write(ISSUER, "shop.example.net")
    assert _answer(lab, code=0) == (True, ["v1"])
    write(ISSUER)
    assert "no longer valid for 'shop.example.net'" in " ".join(wait(lab, code=3).split())
    write(make_pair("staging", ca=True), "shop.example.net")
    assert "untested" in wait(lab, *_UNUSED, code=3)
