"""`approve` for a database's own password, with whole cycles on servers in memory."""

from dataclasses import replace

import pytest

from bridge.decide.commands.selection import SecretSelection
from bridge.decide.inputs.inferred import with_mirrored_tree_secrets
from bridge.errors import Exit
from bridge.model.configuration.desired import Content, Format
from bridge.model.reasons import Reason
from bridge.model.swarm.variables import Place
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import Operator
from bridge.report.next_step import next_step
from bridge.report.status.exits import sync_exit_code
from bridge.setup.render import current_names
from tests.support.fakes.cluster import POISON
from tests.support.fakes.store import secrets_of
from tests.unit.decide.aliases.stack import NAMES, Stack, make_database
from tests.unit.decide.inputs.fields_shop import Shop

DATABASE = NAMES[0]


def make_member(spec):
    make_database(spec)
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Target"] = "/data"


class StackWithDatabase(Stack):
    def __init__(self, **rollout):
        super().__init__(**rollout)
        self.swarm.edit(self.ids[DATABASE], make_database)
        self.seconds_pass(60)

    @property
    def values(self):
        return [self.value_of(name) for name in NAMES]

    def remove(self):
        for service_id in self.ids.values():
            self.swarm.remove_service(service_id)
        self.seconds_pass(30)

    def create(self):
        self.ids = {n: self.swarm.deploy(n, 2, "pause", secrets=self.references()) for n in NAMES}
        self.swarm.edit(self.ids[DATABASE], make_database)
        self.seconds_pass(60)

    def rendered(self):
        name = current_names(self.desired, self.look()).current["db"].docker_name
        return self.swarm.value(self.id_of(name))

    def value_of(self, name):
        (reference,) = secrets_of(self.swarm.service(self.ids[name])["Spec"]["TaskTemplate"])
        return self.swarm.value(reference["SecretID"])

    def approve(self, name="db", **options):
        said = Operator(self.swarm, self.desired, clock=self.clock).approve(name, "", **options)
        self.seconds_pass(60)
        return said


def test_an_approval_is_for_one_version():
    stack = StackWithDatabase()
    with pytest.raises(RequestRefused):
        stack.approve()
    stack.rotate("p2")
    assert (stack.values, stack.alias, stack.rendered()) == (["p1"] * 3, "p1", "p1")
    assert stack.condition.reason == Reason.RESTART_UNSAFE

    assert DATABASE in stack.approve()
    assert (stack.values, stack.alias, stack.rendered()) == (["p2"] * 3, "p2", "p2")
    assert not stack.look().approvals

    stack.rotate("p3")
    assert stack.values == ["p2"] * 3


@pytest.mark.parametrize("is_listed", [False, True])
@pytest.mark.parametrize("is_written_first", [False, True])
def test_the_hold_outlasts_the_stack(is_listed, is_written_first):
    stack = StackWithDatabase()
    if not is_listed:
        (secret,) = stack.desired.secrets
        stack.desired = replace(stack.desired, secrets=(replace(secret, services=()),))
    if is_written_first:
        stack.rotate("p2")
    stack.remove()
    stack.rotate("p2")
    assert (stack.alias, stack.rendered()) == ("p1", "p1")
    assert Reason.RESTART_UNSAFE in {hold.reason for hold in stack.plan.holds}

    stack.create()
    assert stack.values == ["p1"] * 3
    stack.approve()
    assert (stack.values, stack.alias) == (["p2"] * 3, "p2")


@pytest.mark.parametrize("is_rotated", [False, True])
def test_listed_services_that_are_deployed_without_the_file_get_the_accepted_value(is_rotated):
    stack = StackWithDatabase()
    if is_rotated:
        stack.rotate("p2")
    stack.remove()
    stack.ids = {name: stack.swarm.deploy(name, 2, "pause") for name in NAMES}
    stack.swarm.edit(stack.ids[DATABASE], make_database)
    stack.seconds_pass(120)
    assert stack.values == ["p1"] * 3


def test_a_database_that_has_the_value_in_a_variable_holds_its_clients():
    stack = StackWithDatabase()
    (secret,) = stack.desired.secrets
    stack.desired = replace(stack.desired, secrets=(replace(secret, services=()),))

    def use_variable(spec):
        spec["TaskTemplate"]["ContainerSpec"] |= {"Secrets": [], "Env": ["PASSWORD=p1"]}

    stack.swarm.edit(stack.ids[DATABASE], use_variable)
    stack.seconds_pass(30)
    record = Place(service=DATABASE, name="PASSWORD", at=stack.clock())
    Operator(stack.swarm, stack.desired, clock=stack.clock).record_variables({"db": [record]})
    stack.rotate("p2")
    assert (stack.value_of("b"), stack.alias) == ("p1", "p1")
    stack.approve()
    assert stack.value_of("b") == "p2"


def test_an_approval_forgets_a_database_that_is_gone():
    stack = StackWithDatabase()
    stack.swarm.remove_service(stack.ids[DATABASE])
    (secret,) = stack.desired.secrets
    stack.desired = replace(stack.desired, secrets=(replace(secret, services=()),))
    stack.rotate("p2")
    assert stack.value_of("b") == "p1"
    stack.approve()
    stack.rotate("p3")
    assert stack.value_of("b") == "p3"


@pytest.mark.parametrize("is_held_already", [False, True])
def test_a_secret_of_its_own_frees_only_later_values(is_held_already):
    stack = StackWithDatabase()
    (secret,) = stack.desired.secrets
    stack.desired = replace(stack.desired, secrets=(replace(secret, services=()),))
    if is_held_already:
        stack.rotate("p2")
    stack.swarm.edit(stack.ids[DATABASE], lambda spec: secrets_of(spec["TaskTemplate"]).clear())
    stack.seconds_pass(30)
    stack.rotate("p2")
    assert stack.value_of("b") == ("p1" if is_held_already else "p2")


def test_a_deploy_that_names_the_new_version_frees_nothing():
    stack = StackWithDatabase()
    stack.rotate("p2")

    def name_it(spec):
        (reference,) = secrets_of(spec["TaskTemplate"])
        reference |= {"SecretID": stack.id_of("db_v2"), "SecretName": "db_v2"}

    for service_id in stack.ids.values():
        stack.swarm.edit(service_id, name_it)
    stack.seconds_pass(120)
    assert (stack.condition.reason, stack.alias) == (Reason.RESTART_UNSAFE, "p1")
    assert not stack.version("db_v1").unused
    stack.approve()
    assert stack.version("db_v1").unused


def test_clients_are_held_through_another_entry_for_the_same_field():
    stack = StackWithDatabase()
    (db,) = stack.desired.secrets
    listed = db.services
    url = Content(format=Format.TEMPLATE, template="postgresql://{{ user }}:{{ password }}@db")
    secrets = (
        replace(db, services=listed[:1]),
        replace(db, name="url", content=url, aliases=(("", "url"),), services=listed[1:2]),
        replace(
            db,
            name="user",
            content=replace(db.content, field="user"),
            aliases=(),
            services=listed[2:],
        ),
    )
    stack.desired = replace(stack.desired, secrets=secrets)
    for name in NAMES[1:]:
        stack.swarm.edit(stack.ids[name], lambda spec: secrets_of(spec["TaskTemplate"]).clear())
    stack.seconds_pass(120)
    before = stack.values

    stack.rotate("p2", "other")
    assert stack.values == [*before[:2], "other"]
    assert stack.swarm.value(stack.id_of("url")) == before[1]
    url_condition = next(each for each in stack.plan.conditions if each.name == "url")
    assert "`vault-bridge approve db`" in next_step(url_condition)
    with pytest.raises(RequestRefused, match="held with db"):
        stack.approve("url")
    stack.approve()
    assert stack.values == ["p2", "postgresql://other:p2@db", "other"]


def test_clients_that_fail_on_an_approved_value_return_to_the_former():
    stack = StackWithDatabase()
    stack.rotate(POISON)
    stack.approve()
    stack.seconds_pass(120)
    assert stack.values == ["p1"] * 3


@pytest.mark.parametrize("has_alias", [False, True])
def test_sync_lets_a_deploy_follow_once_the_alias_exists(has_alias):
    stack = StackWithDatabase()
    stack.rotate("p2")
    (secret,) = stack.desired.secrets
    desired = replace(
        stack.desired, secrets=(secret if has_alias else replace(secret, aliases=()),)
    )
    plan = SecretSelection(desired, ["db"]).without_holds_that_leave_deploys_safe(
        stack.plan, stack.look()
    )
    assert sync_exit_code(plan) == (Exit.DONE if has_alias else Exit.HELD)


def test_sync_still_fails_for_a_value_that_no_deploy_mends():
    stack = StackWithDatabase()
    stack.rotate("")
    selection = SecretSelection(stack.desired, ["db"])
    assert sync_exit_code(selection.without_holds_that_leave_deploys_safe(stack.plan, stack.look()))


def test_an_approval_that_may_mean_something_else_restarts_no_database():
    stack = StackWithDatabase()
    stack.desired = replace(stack.desired, max_services=1)
    stack.rotate("p2")
    assert "a further" in stack.approve()
    assert [stack.value_of(name) for name in NAMES] == ["p1"] * 3
    stack.approve(all_waves=True)
    stack.approve("")
    assert stack.value_of(DATABASE) == "p1"

    stack.approve()
    assert stack.value_of(DATABASE) == "p2"


def test_the_others_do_not_wait_on_the_alias_after_a_deploy():
    stack = StackWithDatabase()

    def make_vault(spec):
        spec["TaskTemplate"]["ContainerSpec"] |= {"Image": "vault", "Mounts": []}

    stack.swarm.edit(stack.ids[DATABASE], make_vault)
    stack.seconds_pass(60)
    stack.rotate("p2")
    stack.deploy()
    stack.seconds_pass(120)
    assert [stack.value_of(name) for name in NAMES] == ["p1", "p2", "p2"]


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_rollback_needs_an_approval_of_its_own(is_deleted):
    stack = StackWithDatabase()
    stack.rotate("p2")
    stack.approve()
    operator = Operator(stack.swarm, stack.desired, clock=stack.clock)
    assert "RestartUnsafe" in operator.rollback("db", 1, "")
    stack.seconds_pass(60)
    assert [stack.value_of(name) for name in NAMES] == ["p2"] * 3
    assert stack.alias == "p2"
    if is_deleted:
        stack.vault.delete("db", 2)
    stack.seconds_pass(30)

    assert "Version 1" in stack.approve()
    assert (stack.values, stack.alias) == (["p1"] * 3, "p1")


@pytest.mark.parametrize(("rotated", "is_held"), [("DB", True), ("KEY", False)])
def test_of_several_files_only_those_of_the_database_are_held(rotated, is_held):
    shop = Shop()
    shop.services["api"] = shop.deploy("api", "DB")
    shop.swarm.edit(shop.services["db"], make_database)
    shop.cycles_come_to_rest()
    shop.patch(**{rotated: "new"})
    assert shop.mounted("db") == shop.mounted("api") == {"DB": "db-1"}
    assert (Reason.RESTART_UNSAFE in shop.holds) == is_held

    shop.patch(KEY="key-3")
    assert shop.mounted("pay") == {"KEY": "key-3"}
    assert shop.mounted("db") == shop.mounted("api") == {"DB": "db-1"}

    names = current_names(with_mirrored_tree_secrets(shop.desired, shop.look()), shop.look())
    stored = shop.look().secret_by_lower_name
    rendered = {shop.swarm.value(stored[v.docker_name.lower()].id) for v in names.current.values()}
    assert {"db-1", "key-3"} <= rendered
    assert not names.absent


def test_the_approval_of_a_trees_secret_works_while_its_database_is_removed():
    shop = Shop()
    shop.services["api"] = shop.deploy("api", "DB")
    shop.swarm.edit(shop.services["db"], make_database)
    shop.cycles_come_to_rest()
    shop.swarm.remove_service(shop.services["db"])
    shop.patch(DB="new")
    assert shop.mounted("api") == {"DB": "db-1"}
    Operator(shop.swarm, shop.desired, clock=shop.clock).approve("shop_api", "")
    shop.cycles_come_to_rest()
    assert shop.mounted("api") == {"DB": "new"}


def test_members_of_a_cluster_with_secrets_of_their_own_are_updated_in_turn():
    shop = Shop()
    rollout = replace(shop.desired.rollout, max_in_flight=5)
    shop.desired = replace(shop.desired, rollout=rollout)
    members = ["m1", "m2", "m3"]
    for name in members:
        shop.vault.put(f"swarm/{name}", {"K": "1"})
    shop.cycles_come_to_rest()
    for name in members:
        alias = shop.look().secret_by_lower_name[f"shop_{name}_k"]
        file = {"Name": "K", "UID": "0", "GID": "0", "Mode": 0o444}
        secrets = [{"SecretID": alias.id, "SecretName": alias.name, "File": file}]
        shop.services[name] = shop.swarm.deploy(name, 1, "rollback", secrets=secrets)
        shop.swarm.edit(shop.services[name], make_member)
    shop.seconds_pass(60)

    for name in members:
        shop.vault.put(f"swarm/{name}", {"K": "2"})
        shop.seconds_pass(1)
    for _ in range(90):
        updates = [shop.look().service_by_name[name].update for name in members]
        assert updates.count("updating") <= 1
        shop.seconds_pass(1)
    assert [shop.mounted(name) for name in members] == [{"K": "2"}] * 3
    named = [shop.look().service_by_name[name].references[0].secret_name for name in members]
    assert named == [f"shop_{name}_K" for name in members]
