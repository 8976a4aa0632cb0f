"""Files that come and go with the fields of a path, through the guard."""

from tests.support.lab import Lab


def _task_ids(lab, service):
    return {task["ID"] for task in lab.swarm.tasks(lab.name(service))}


def test_a_listed_service_gets_every_field_that_has_a_usable_name(lab: Lab):
    lab.behind_guard()
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}}, files="all", alias=True)
    lab.vault.write(lab.mount, "db", user="u")
    lab.cli("check", "--values")
    lab.cli("plan")
    lab.cli("sync", lab.name("db_user"))

    lab.vault.write(lab.mount, "db", user="u", **{"pass word": lab.canary()})
    assert "'pass word'" in lab.cli("check", code=3)
    assert "'pass word'" in lab.cli("sync", code=3)

    password = lab.rotate("db", user="u")
    lab.cli("sync", lab.name("db_password"))
    assert lab.swarm.read(lab.name("api"), lab.name("db_password")) == [password]
    assert lab.name("db_password_v3") in lab.cli("status", lab.name("db_user"))
    assert "there is no secret" in lab.run("sync", lab.name("db_pasword"), code=2).stderr


def test_a_file_that_is_added_to_the_list_can_be_deployed_at_once(lab: Lab):
    lab.behind_guard()
    files = {"user": {"field": "user"}}
    lab.secret("db", {}, files=files, alias=True)
    password = lab.rotate("db", user="u")
    lab.sync()
    lab.service("api", replicas=1, secrets=[(lab.name("db_user"), "user")])
    lab.sync()
    tasks = _task_ids(lab, "api")

    lab.change("db", files=files | {"password": {"field": "password"}})
    lab.cli("sync", lab.name("db_password"))
    lab.service("worker", replicas=1, secrets=[(lab.name("db_password"), "password")])
    lab.sync()
    assert lab.swarm.read(lab.name("worker"), "password") == [password]
    assert _task_ids(lab, "api") == tasks


def test_further_fields_cost_no_request_at_rest(lab: Lab):
    proxies = lab.through_proxies()
    tree = {"kv": {"mount": lab.mount, "prefix": "apps/"}, "name": lab.name("{path}")}
    lab.settings(trees=[tree | {"files": "all", "alias": True, "mirror": "always"}])

    def requests_of_a_plan(fields):
        for path in ("a", "b", "c"):
            lab.vault.write(lab.mount, f"apps/{path}", **{f"F{n}": "x" for n in range(fields)})
        lab.sync()
        assert lab.name(f"c_F{fields - 1}") in lab.swarm.secret_names()
        for proxy in proxies:
            proxy.exchanges.clear()
        with lab.loop() as loop:
            assert not loop.plan()[1].chains
        # A set, since a slow run polls twice. The fakes count requests.
        return {each.path.partition("?")[0] for proxy in proxies for each in proxy.exchanges}

    one = requests_of_a_plan(1)
    assert requests_of_a_plan(10) <= one


def test_a_rollback_lasts_until_the_field_that_it_undid_is_replaced(lab: Lab):
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}}, files="all", alias=True)
    first = lab.rotate("db", user="u")
    lab.sync()
    second = lab.rotate("db", user="u")
    lab.sync()
    lab.cli("rollback", lab.name("db"))
    lab.cli("sync", code=3)
    for others in ({"user": "u2"}, {"user": "u3", "host": "h"}):
        lab.vault.write(lab.mount, "db", password=second, **others)
        lab.cli("sync", code=3)
        assert lab.status(code=3)["db"]["reason"] == "SetAside"
    assert lab.swarm.read(lab.name("api"), lab.name("db_password")) == [first]

    third = lab.rotate("db", **others)
    lab.sync()
    assert lab.swarm.read(lab.name("api"), lab.name("db_password")) == [third]
