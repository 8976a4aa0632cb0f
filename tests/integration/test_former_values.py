"""Whatever contains a value has it, and waits with it. The bridge is behind the guard."""

import json
from urllib.parse import quote

import pytest

from tests.integration.postgres_service import set_up, sql, start_postgres
from tests.integration.vault_status import as_operator, enable, wait
from tests.support.prechecks import HEADERS, serving_api
from tests.support.processes import eventually
from tests.support.swarm import SLEEP

pytestmark = pytest.mark.delivery

UNUSED = ("--until", "unused", "--assume-tested")
STACK = {"com.docker.stack.namespace": "old"}


def start(lab):
    lab.behind_guard()
    enable(lab, lab.mount)
    bridge = lab.start()
    wait(lab, "--instance", lab.name("bridge"))
    return bridge


def refusal(lab, *flags):
    said = " ".join(wait(lab, *UNUSED, *flags, code=3).split())
    assert "may be revoked" not in said
    assert "You can revoke" not in " ".join(lab.cli("status", code=None).split())
    return said


def test_a_value_is_in_use_inside_each_other_secret(lab):
    password = f"{lab.canary()}/+"
    copies = {
        "JAVA_OPTS": "-Xmx1g -Ddb.password={}",
        "env": "LEVEL=info\nDB_PASSWORD={}\n",
        "pgpass": "db:5432:shop:shop:{}",
        "dsn": "shop:{}@tcp(db:3306)/shop",
        "odbc": "Server=db;Uid=shop;Pwd={};",
    }
    copies = {name: text.format(password) for name, text in copies.items()}
    copies["url"] = f"https://api.example.net/?key={quote(password, safe='')}"
    lab.vault.write(lab.mount, "key", password=password)
    lab.vault.write(lab.mount, "other", **copies)
    lab.secret("key", {"api": {"target": "key"}})
    lab.secret("other", {"web": {"target": "other"}}, format="json")
    lab.service("api", replicas=1)
    lab.service("web", replicas=1)
    start(lab)
    lab.rotate("key")
    for name in sorted(copies):
        eventually(lambda name=name: f"still in {name} of" in refusal(lab))
        copies[name] = "nothing"
        lab.vault.write(lab.mount, "other", **copies)
        wait(lab, path="other")
    eventually(lambda: "may be revoked" in wait(lab, *UNUSED, code=None))


def test_each_place_that_adopt_has_found_keeps_the_value_in_use(lab):
    password = lab.rotate("key")
    url = f"DATABASE_URL=postgresql://shop:{password}@db/shop"
    check = {"Test": ["CMD", "true", f"http://app:{password}@localhost/"], "Interval": 10**9 // 2}
    lab.swarm.create_secret(lab.name("pgpass"), f"db:5432:shop:shop:{password}\n".encode())
    lab.swarm.create_secret(lab.name("copy"), f"{password}\n".encode())
    lab.secret("key", {"api": {"target": "key"}})
    lab.service("api", replicas=1)
    lab.service("web", replicas=0, Env=[url], labels=STACK)
    lab.service("cache", replicas=0, command=["sh", "-c", SLEEP, "--requirepass", password])
    lab.service("probe", replicas=0, Healthcheck=check)
    lab.service("backup", replicas=1, secrets=[(lab.name("pgpass"), "pgpass")])
    lab.service("idle", replicas=0, secrets=[(lab.name("copy"), "copy")])
    start(lab)
    places = json.loads(as_operator(lab, "adopt", "--json")[0])["places"]
    assert {place["place"] for place in places} == {
        "variable DATABASE_URL",
        "command",
        "health check",
        f"Docker secret {lab.name('pgpass')}",
        f"Docker secret {lab.name('copy')}",
    }

    def edit(service, **container):
        def change(spec):
            spec["TaskTemplate"]["ContainerSpec"].update(container)

        lab.swarm.update_service(lab.name(service), change)

    def is_kept_by(*services):
        (status,) = lab.status(code=None).values()
        held = {s["name"] for s in status["services"] if s["reason"] == "HandMadeInUse"}
        assert held == set(map(lab.name, services))
        assert "hand-made" in refusal(lab)

    lab.rotate("key")
    edit("web", Env=[f"{url}?connect_timeout=5"])
    lab.service("twin", replicas=0, Env=[url], labels=STACK)
    assert "hand-made" in refusal(lab)
    is_kept_by("web", "twin", "cache", "probe", "backup", "idle")

    for service in ("web", "twin"):
        edit(service, Env=[])
    for service in ("backup", "idle"):
        edit(service, Secrets=[])
    edit("probe", Healthcheck=None)
    edit("cache", Command=["sh", "-c", SLEEP])
    is_kept_by("cache")
    as_operator(lab, "adopt", lab.name("key"))
    eventually(lambda: "may be revoked" in wait(lab, *UNUSED, code=None))


def test_a_url_waits_for_the_database_that_holds_its_password(lab):
    def url(password):
        return f"postgresql://admin:{password}@db/postgres"

    first = set_up(lab)
    lab.vault.write(lab.mount, "key", password=first, url=url(first))
    lab.service("web", replicas=1)
    lab.secret("url", {"web": {"target": "url"}}, kv={"path": "key", "field": "url"})
    lab.sync()
    start_postgres(lab, folder="/var/lib/postgresql/data")
    start(lab)

    second = lab.canary()
    lab.vault.write(lab.mount, "key", password=second, url=url(second))
    assert "RestartUnsafe" in refusal(lab)
    assert lab.status(code=3)["url"]["reason"] == "RestartUnsafe"
    assert lab.swarm.read(lab.name("web"), "url") == [url(first)]

    sql(lab, f"alter user admin password '{second}'")
    lab.cli("approve", lab.name("key"))
    eventually(lambda: "may be revoked" in wait(lab, *UNUSED, code=None))
    assert lab.swarm.read(lab.name("web"), "url") == [url(second)]


def test_a_template_and_a_url_wait_with_a_refused_password(lab):
    def write():
        password = lab.canary()
        lab.vault.write(lab.mount, "key", password=password, url=f"redis://:{password}@cache")
        return password

    def files():
        return [*lab.swarm.read(lab.name("web"), "url"), *lab.swarm.read(lab.name("web"), "dsn")]

    with serving_api() as api:
        api.keys.add(first := write())
        precheck = {"url": f"{api.url}/me", "headers": HEADERS}
        lab.secret("key", {"api": {"target": "key"}}, precheck=precheck)
        lab.secret("url", {"web": {"target": "url"}}, kv={"path": "key", "field": "url"})
        lab.secret(
            "dsn", {"web": {"target": "dsn"}}, kv={"path": "key"}, template="u:{{ password }}@db"
        )
        lab.service("api", replicas=1)
        lab.service("web", replicas=1)
        start(lab)

        second = write()
        assert "PrecheckFailed" in refusal(lab)
        eventually(lambda: {s["reason"] for s in lab.status(code=3).values()} == {"PrecheckFailed"})
        assert files() == [f"redis://:{first}@cache", f"u:{first}@db"]

        api.keys.add(second)
        lab.cli("retry", lab.name("key"))
        eventually(lambda: "may be revoked" in wait(lab, *UNUSED, code=None))
        assert files() == [f"redis://:{second}@cache", f"u:{second}@db"]


def test_a_patch_after_a_restore_brings_no_revoked_key_back(lab):
    fields = {"password": lab.canary(), "mail": lab.canary()}
    lab.vault.write(lab.mount, "key", **fields)
    lab.secret("key", {"api": {"target": "key"}}, format="dotenv")
    lab.service("api", replicas=1)
    bridge = start(lab)
    snapshot = lab.vault.snapshot()
    new = {"password": lab.canary(), "mail": lab.canary()}
    for written in (fields | {"password": new["password"]}, new):
        lab.vault.write(lab.mount, "key", **written)
        assert "may be revoked" in wait(lab, *UNUSED)
    delivered = lab.swarm.read(lab.name("api"), "key")
    bridge.stop()

    lab.vault.restore(snapshot)
    lab.vault.write(lab.mount, "key", **fields | {"mail": new["mail"]})
    lab.cli("sync", code=3)
    assert lab.status(code=3)["key"]["reason"] == "ContentDamaged"
    assert lab.swarm.read(lab.name("api"), "key") == delivered

    lab.vault.write(lab.mount, "key", **new)
    lab.cli("sync")
    assert lab.swarm.read(lab.name("api"), "key") == delivered
