"""What `adopt` records of a variable that moves in: its age, and a database's first-start copy."""

from dataclasses import replace

import pytest

from bridge.cli.adopt_variables import _in_use_and_changed
from bridge.cli.wait.follow import closing_lines
from bridge.model.content.payload import Concealed
from bridge.model.swarm.variables import Place, read_places
from bridge.model.text.times import timestamp
from bridge.operate.requests import Operator
from bridge.operate.variables import (
    KnownValue,
    KnownValues,
    first_seen_times,
    place_of,
    places_after_adoption,
    places_in_services,
)
from bridge.report.vault_status.verdict import WaitGoal
from bridge.setup.credential_variables import Variable, variables_in_spec
from tests.model.harness.status import Status
from tests.unit.decide.aliases.stack import Stack

DAY = 86400.0


def record_variables_of(stack, service_id, since=0.0):
    service = stack.swarm.service(service_id)
    found = variables_in_spec(service["Spec"])
    places = (replace(place_of(each, service["Spec"]), since=since) for each in found)
    records = places_after_adoption((), places, (), Place(name="", at=stack.clock()))
    Operator(stack.swarm, stack.desired, clock=stack.clock).record_variables({"db": records})
    stack.seconds_pass(10)


def with_database(name="POSTGRES_PASSWORD", **container):
    stack = Stack()
    service_id = stack.swarm.deploy("pg", 1, "pause", secrets=[])

    def change(spec):
        mount = {"Type": "bind", "Source": "/srv/db", "Target": "/var/lib/postgresql/data"}
        spec["TaskTemplate"]["ContainerSpec"] |= {"Image": "postgres", "Mounts": [mount]}
        spec["TaskTemplate"]["ContainerSpec"] |= {"Env": [f"{name}=p1"], **container}

    stack.swarm.edit(service_id, change)
    stack.seconds_pass(30)
    record_variables_of(stack, service_id)
    return stack


def last_lines_of_wait(stack):
    """Return what `wait --until unused` ends with; None unless it frees the former value."""
    status = Status(stack.desired, stack.former, stack.plan)
    seen = status.documents["secrets/db"].seen
    goal = WaitGoal("kv/db", seen, seen, until_unused=True)
    verdicts = {("default", name): verdict for name, verdict in status.verdicts(goal).items()}
    return " ".join(closing_lines(goal, verdicts)) if status.is_done(goal) else None


def check(script):
    return {"Healthcheck": {"Test": ["CMD-SHELL", script]}}


@pytest.mark.parametrize(
    "container", [{}, check("pg_isready"), check("mysqladmin -p$POSTGRES_PASSWORD ping")]
)
def test_a_first_start_copy_holds_nothing_and_is_mentioned(container):
    stack = with_database(**container)
    stack.rotate("p2")
    assert stack.alias == "p2"
    assert "stays in POSTGRES_PASSWORD of pg" in last_lines_of_wait(stack)


@pytest.mark.parametrize(
    ("name", "container"),
    [
        ("AWS_SECRET_ACCESS_KEY", {}),
        ("POSTGRESQL_REPLICATION_PASSWORD", {}),
        ("POSTGRES_PASSWORD", check("PGPASSWORD=${POSTGRES_PASSWORD} psql -c 'select 1'")),
        ("POSTGRES_PASSWORD", check("mysql -pp1 -e 'select 1'")),
        ("PGPASSWORD", check("psql -c 'select 1'")),
        ("POSTGRES_PASSWORD", {"Image": "postgres", "Mounts": []}),
    ],
)
def test_a_copy_that_the_database_reads_again_keeps_the_value_in_use(name, container):
    stack = with_database(name, **container)
    stack.rotate("p2")
    assert last_lines_of_wait(stack) is None


@pytest.mark.parametrize(
    ("name", "container", "is_copy"),
    [
        ("MYSQL_PASSWORD", {}, True),
        ("MYSQL_PASSWORD", check("healthcheck.sh --connect --innodb_initialized"), True),
        ("MYSQL_PASSWORD", check("mysqladmin ping -h localhost 2>&1 || exit 1"), True),
        ("MYSQL_PASSWORD", {"Image": "acme/xtrabackup-cron"}, False),
        ("MYSQL_PASSWORD", check("/opt/bitnami/scripts/mariadb/healthcheck.sh"), False),
        ("MYSQL_PASSWORD", check("mysqladmin ping && /login.sh"), False),
        ("MYSQL_PWD", check("mysqladmin status"), False),
        ("PGPASSWORD", {"Args": ["sh", "-c", "pg_basebackup -h primary; exec postgres"]}, False),
    ],
)
def test_only_a_server_with_no_other_reader_has_a_first_start_copy(name, container, is_copy):
    mount = {"Type": "volume", "Source": "db", "Target": "/var/lib/mysql"}
    container = {"Image": "mariadb:local", "Mounts": [mount]} | container
    spec = {"Name": "db", "TaskTemplate": {"ContainerSpec": container}}
    assert place_of(Variable("db", name, "canary-1"), spec).is_for_first_start is is_copy


def test_a_ping_needs_no_working_password():
    known = KnownValues([KnownValue("db", "canary-1", "")], {})

    def places_with(script):
        spec = {"Name": "db", "TaskTemplate": {"ContainerSpec": check(script)}}
        return list(places_in_services(known, [{"ID": "1", "Spec": spec}]))

    assert not places_with("mysqladmin -pcanary-1 ping")
    assert places_with("mysqladmin -pcanary-1 ping | grep alive")
    assert places_with("mysqladmin ping && mysql -pcanary-1 -e 'select 1'")


def test_a_moved_value_is_as_old_as_its_spec_until_it_is_rotated():
    stack = Stack()
    (secret,) = stack.desired.secrets
    stack.desired = replace(stack.desired, secrets=(replace(secret, max_age=90 * DAY),))
    web = stack.swarm.deploy("web", 1, "pause", secrets=[])
    stack.swarm.edit(web, lambda s: s["TaskTemplate"]["ContainerSpec"].update(Env=["KEY=p1"]))
    since = float(int(stack.clock()) - 100 * DAY)
    record_variables_of(stack, web, since)
    assert (stack.condition.created, stack.condition.overdue) == (since, True)

    stack.swarm.remove_service(web)
    Operator(stack.swarm, stack.desired, clock=stack.clock).record_variables({"db": []})
    stack.rotate("p1", user="another")
    assert (stack.condition.created, stack.condition.overdue) == (since, True)
    stack.rotate("p2")
    assert not stack.condition.overdue


def test_the_oldest_task_with_the_value_dates_it():
    def template(*variables):
        return {"ContainerSpec": {"Env": list(variables)}}

    spec = {"Name": "web", "TaskTemplate": template("A=1", "B=2", "C=3")}
    tasks = [
        {"ServiceID": "1", "CreatedAt": timestamp(100), "Spec": template("A=1", "B=0")},
        {"ServiceID": "1", "CreatedAt": timestamp(200), "Spec": template("A=1", "B=2")},
    ]
    times = first_seen_times([{"ID": "1", "UpdatedAt": timestamp(300), "Spec": spec}], tasks)
    assert [times[Variable("web", *each)] for each in ("A1", "B2", "C3")] == [100, 200, 300]


def test_a_record_of_the_first_format_opens():
    stored = '[["web", "KEY", "5ca2f1", 5.0]]'
    assert read_places(stored) == (Place(service="web", name="KEY", at=5.0),)


def test_a_docker_secret_keeps_its_record_until_it_is_made_anew():
    stack = Stack()
    secret_id = stack.swarm.create_secret("other_env", Concealed(b"PW=p1"), {})
    place = Place(name="other_env", at=stack.clock() + 1, written=timestamp(stack.clock()))
    Operator(stack.swarm, stack.desired, clock=stack.clock).record_variables({"db": [place]})
    stack.seconds_pass(10)

    def changes_if_nothing_is_found():
        known = KnownValues([], {"db": {place.written}})
        return _in_use_and_changed({}, known, stack.look(), ())[1]

    assert changes_if_nothing_is_found() == {}
    stack.swarm.remove_secret(secret_id)
    stack.swarm.create_secret("other_env", Concealed(b"PW=p2"), {})
    assert changes_if_nothing_is_found() == {"db": []}
