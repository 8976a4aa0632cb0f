"""An operator removes all that Docker calls unused, with the whole bridge on servers in memory."""

import json
from dataclasses import replace

import pytest

from bridge.errors import Exit, SwarmRefused
from bridge.model.configuration.desired import Content, Format, LeaseRules
from bridge.model.configuration.window import Window
from bridge.model.reasons import Reason, State
from bridge.model.stored.copies import LabelCopy, removed_versions, write_label_copy
from bridge.model.swarm.service import STACK_LABEL
from bridge.model.versions.labels import ALIAS_OF, COPY, INSTANCE
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import Operator
from bridge.report.status.exits import exit_code
from bridge.setup.render import current_names
from bridge.sources.database.source import DatabaseRole
from tests.support.builders import secret_of
from tests.support.fakes import POISON, Crash
from tests.support.fakes.store import secrets_of
from tests.unit.decide.aliases.stack import Stack

TTL = 30
TEAMS = "io.portainer.accesscontrol.teams"
FILES = pytest.mark.parametrize("files", [(), ("user", "password")], ids=["one file", "two files"])


class Shop(Stack):
    """As in the README, the configuration lists no service."""

    def __init__(self, *files, takes=slice(None), **more):
        self.takes = takes
        super().__init__(*files, **more)
        self.configure(services=())
        self.cycles_come_to_rest()

    def configure(self, **fields):
        self.desired = replace(self.desired, secrets=(replace(self.desired.secrets[0], **fields),))

    def references(self):
        return super().references()[self.takes]

    def cycles_come_to_rest(self):
        if self.desired.secrets[0].services and self.takes != slice(None):
            self.configure(services=())  # a listed service would get every file
        super().cycles_come_to_rest()

    def clean_up(self, *, stopped=False):
        self.swarm.remove_unused_secrets()
        if stopped:
            self.restart()
        self.cycles_come_to_rest()

    def deployed(self):
        self.deploy()
        self.cycles_come_to_rest()

    def until_a_service_has(self, name):
        while name not in self.specs:
            self.seconds_pass(1)

    def labels(self, name):
        return self.swarm.secret(self.id_of(name))["Spec"]["Labels"]

    def relabel(self, name, labels):
        raw = self.swarm.secret(self.id_of(name))
        self.swarm.set_secret_labels(raw["ID"], raw["Version"]["Index"], name, labels)

    def remove_stack(self):
        for service_id in self.ids.values():
            self.swarm.remove_service(service_id)
        self.cycles_come_to_rest()

    @property
    def names(self):
        return {raw["Spec"]["Name"] for raw in self.swarm.secrets()}

    @property
    def passwords(self):
        running = (t for t in self.swarm.tasks() if t["Status"]["State"] == "running")
        references = (ref for task in running for ref in secrets_of(task["Spec"]))
        wanted = (ref for ref in references if ref["File"]["Name"] != "db_user")
        return {self.swarm.value(ref["SecretID"]) for ref in wanted}


class LeasedShop(Shop):
    """The secret is a dynamic role, and every second a login of each task is checked."""

    def write(self, password, user="u"):
        if not self.desired.secrets[0].leased:
            self.vault.leases.set_role("db", TTL, 1e5)
            content = self.desired.secrets[0].content
            files = tuple(
                (file, Content(format=Format.RAW, field=file.replace("user", "username")))
                for file, _ in content.files
            )
            self.configure(
                source=DatabaseRole("", "db", "db"),
                content=replace(content, files=files),
                lease=LeaseRules(1 / 3, None, None, 3.0, 40.0),
            )
        else:
            operator = Operator(self.swarm, self.desired, clock=self.clock)
            operator.rotate("db", "", at_once=False, first=False)

    def tick(self):
        super().tick()
        assert self.passwords <= self.valid, "a login is refused"

    @property
    def valid(self):
        leases = self.vault.leases
        users = dict(leases.users)  # a question removes those that have expired
        return {password for user, password in users.items() if leases.valid(user)}

    @property
    def numbers(self):
        created = [write.split()[-1] for write in self.swarm.writes if write.startswith("create")]
        return [name.rpartition("_v")[2] for name in created if "_v" in name and "user" not in name]


@FILES
@pytest.mark.parametrize("stopped", [False, True])
def test_services_on_the_alias_are_not_restarted_and_get_the_next_version(files, stopped):
    shop = Shop(*files)
    tasks = shop.task_ids
    shop.clean_up(stopped=stopped)
    assert shop.names == {name for _, name in shop.aliases}
    assert (shop.condition.state, shop.condition.running_version) == (State.SYNCED, 1)
    assert "_v1" in shop.condition.message
    assert shop.task_ids == tasks
    shop.rotate("p2")
    assert shop.passwords == {"p2"}
    freed = [(name.number, fields) for name, fields in shop.condition.unused_fields]
    # With two files, the user name of version 1 is still in use.
    assert (shop.condition.unused, freed) == (((), [(1, ("password",))]) if files else ((1,), []))
    assert shop.alias.endswith("p2")


@FILES
@pytest.mark.parametrize("stopped", [False, True])
def test_the_lease_is_renewed_and_later_revoked(files, stopped):
    shop = LeasedShop(*files)
    tasks = shop.task_ids
    shop.clean_up(stopped=stopped)
    shop.seconds_pass(2 * TTL)
    assert shop.task_ids == tasks
    shop.rotate("")
    assert shop.numbers == ["1", "2"]
    assert shop.valid == shop.passwords
    assert len(shop.vault.leases.tokens) == 1  # the former custody token would last for days


@pytest.mark.parametrize("stopped", [False, True])
@pytest.mark.parametrize("cycles", [2, 5, 11, 17])
def test_a_clean_up_in_the_middle_of_a_rotation_locks_nobody_out(cycles, stopped):
    shop = LeasedShop()
    shop.write("")
    for _ in range(cycles):
        shop.seconds_pass(1)
    shop.clean_up(stopped=stopped)
    shop.deployed()
    assert shop.condition.state == State.SYNCED
    assert len(set(shop.numbers)) == len(shop.numbers) > 1
    assert shop.valid == shop.passwords == {shop.alias}


def test_a_generation_that_is_removed_before_its_rollout_is_replaced():
    shop = LeasedShop()
    shop.write("")
    while "db_v2" not in shop.names:
        shop.seconds_pass(1)
    shop.ask("pause")
    shop.seconds_pass(2)
    shop.swarm.remove_unused_secrets()
    shop.ask("resume")
    shop.cycles_come_to_rest()
    assert (shop.numbers, shop.specs, shop.valid) == (["1", "2", "3"], {"db_v3"}, shop.passwords)


@pytest.mark.parametrize("shop_class", [Shop, LeasedShop])
@pytest.mark.parametrize("takes", [slice(1), slice(1, 2)], ids=["first file", "second file"])
def test_the_alias_of_a_file_that_nobody_takes_returns_without_a_restart(shop_class, takes):
    shop = shop_class("user", "password", takes=takes)
    if shop_class is LeasedShop:
        shop.rotate("")  # the change of the configuration has restarted the bridge
        shop.deployed()
    tasks, alias = shop.task_ids, shop.alias
    shop.clean_up()
    assert (shop.task_ids, shop.alias, shop.condition.state) == (tasks, alias, State.SYNCED)


@pytest.mark.parametrize("shop_class", [Shop, LeasedShop])
def test_a_part_keeps_the_labels_of_its_version_without_any_alias(shop_class):
    shop = shop_class("user", "password", takes=slice(1, 2))
    shop.rotate("p2")
    shop.configure(aliases=())
    tasks = shop.task_ids
    shop.clean_up(stopped=True)
    shop.seconds_pass(2 * TTL)
    assert (shop.names, shop.task_ids) == ({"db_password_v2"}, tasks)
    shop.rotate("p3")
    assert shop.specs == {"db_password_v3"}


@pytest.mark.parametrize("shop_class", [Shop, LeasedShop])
def test_a_file_that_a_later_service_awaits_is_made_again(shop_class):
    shop = shop_class("user", "password", takes=slice(1), max_in_flight=1)
    password = Stack.references(shop)[1:]
    shop.swarm.deploy("z", 1, "rollback", secrets=password)
    shop.cycles_come_to_rest()
    former = shop.passwords
    shop.write("p2", "u2")
    shop.until_a_service_has("db_user_v2")
    shop.clean_up()
    assert shop.condition.state == State.SYNCED
    assert shop.passwords.isdisjoint(former)


@FILES
@pytest.mark.parametrize("action", ["rollback", "pause"])
def test_a_bad_version_is_rolled_back_to_the_alias_of_a_removed_one(files, action):
    shop = Shop(*files, action=action)
    shop.clean_up()
    shop.rotate(POISON)
    assert (shop.passwords, shop.condition.reason) == ({"p1"}, Reason.ROLL_FAILED)


def test_the_rollback_target_of_an_open_rollout_returns_as_the_alias():
    shop = Shop(action="pause", max_in_flight=3)
    shop.write(POISON)
    shop.until_a_service_has("db_v2")
    shop.clean_up()
    assert (shop.passwords, shop.specs) == ({"p1"}, {"db"})


@pytest.mark.parametrize("on_alias", [True, False])
def test_a_failed_version_is_mirrored_again_only_after_retry(on_alias):
    shop = Shop()
    shop.rotate("p2")
    if on_alias:
        shop.deployed()
    else:
        shop.configure(aliases=())
    shop.swarm.rejected.add("p3")
    shop.rotate("p3")
    tasks = shop.task_ids
    shop.clean_up(stopped=True)
    assert "db_v3" not in shop.names
    assert (shop.task_ids, shop.condition.reason) == (tasks, Reason.ROLL_FAILED)
    shop.swarm.rejected.clear()
    shop.ask("retry")
    shop.cycles_come_to_rest()
    assert (shop.specs, shop.condition.state) == ({"db_v3"}, State.SYNCED)


@pytest.mark.parametrize("on_alias", [True, False])
def test_the_loss_of_the_rollback_target_is_reported_and_a_rollback_refused(on_alias):
    shop = Shop()
    shop.rotate("p2")
    if on_alias:
        shop.deployed()
    shop.clean_up()
    assert shop.condition.state == State.SYNCED
    assert "db_v1" in shop.condition.message
    for to in (None, 1):
        with pytest.raises(RequestRefused):
            shop.ask("rollback", to)


def test_without_any_service_the_lease_is_revoked_and_its_number_not_used_again():
    shop = LeasedShop()
    shop.remove_stack()
    shop.clean_up(stopped=True)
    assert (shop.numbers, shop.valid) == (["1", "2"], {shop.alias})
    assert len(shop.vault.leases.tokens) == 1
    shop.swarm.deploy("a", 1, "rollback", secrets=shop.references())
    shop.cycles_come_to_rest()
    assert not shop.look().copies


def test_without_any_service_a_failed_version_stays_set_aside():
    shop = Shop()
    shop.rotate(POISON)
    shop.remove_stack()
    shop.clean_up(stopped=True)
    assert (shop.alias, shop.condition.reason) == ("p1", Reason.ROLL_FAILED)


def test_generations_for_a_removed_alias_obey_the_retry_budget():
    shop = LeasedShop(timeout=20.0)
    shop.rotate("")
    shop.vault.leases.passwords = [POISON] * 20
    shop.swarm.remove_unused_secrets()
    shop.restart()
    for _ in range(90):
        shop.swarm.tick()
        shop.cycle()
    assert shop.numbers == ["1", "2", "3", "4", "5"]


def test_removed_versions_are_pruned_like_others():
    shop = Shop()
    shop.clean_up()
    for password in ("p2", "p3", "p4"):
        shop.rotate(password)
    assert [version.docker_name for version in shop.look().versions] == ["db_v3", "db_v4"]
    assert not shop.condition.message


def test_render_names_only_what_exists():
    shop = Shop()
    shop.clean_up()
    assert current_names(shop.desired, shop.look()).current["db"].docker_name == "db"


def test_an_alias_of_an_earlier_release_gains_the_protection_without_a_restart():
    shop = LeasedShop()
    shop.relabel("db", {k: v for k, v in shop.labels("db").items() if not k.startswith(COPY)})
    tasks, alias = shop.task_ids, shop.id_of("db")
    shop.restart()
    shop.cycle()
    shop.clean_up(stopped=True)
    shop.seconds_pass(2 * TTL)
    assert (shop.task_ids, shop.id_of("db")) == (tasks, alias)


@FILES
@pytest.mark.parametrize(("shop_class", "is_urgent"), [(Shop, False), (LeasedShop, True)])
def test_services_leave_an_alias_of_unknown_content(files, shop_class, is_urgent):
    shop = shop_class(*files)
    opens = int(shop.clock()) // 60 + 3
    window = Window(frozenset(range(7)), opens % 1440, (opens + 60) % 1440)
    shop.desired = replace(shop.desired, rollout=replace(shop.desired.rollout, windows=(window,)))
    aliases = {name for _, name in shop.aliases}
    for name in aliases:
        shop.relabel(name, {**shop.labels(name), ALIAS_OF: "unknown"})
    shop.seconds_pass(40)
    assert shop.specs.isdisjoint(aliases) == is_urgent
    shop.cycles_come_to_rest()
    assert shop.specs.isdisjoint(aliases)
    assert shop.condition.state == State.SYNCED


def test_a_lost_state_config_is_reported_before_any_rollout_is_due():
    shop = Shop()
    shop.swarm.remove_configs()
    shop.cycle()
    assert (shop.condition.state, shop.condition.reason) == (State.HELD, Reason.STATE_LOST)
    assert exit_code(shop.plan) == Exit.HELD
    Operator(shop.swarm, shop.desired, clock=shop.clock).resume("", "")
    shop.cycle()
    assert shop.condition.state == State.SYNCED


COMMANDS = {
    "pause": lambda operator: operator.pause("other", ""),
    "approve": lambda operator: operator.approve("db", "", all_waves=True),
    "adopt": lambda operator: operator.adopt({"other": []}, ""),
    "resync": lambda operator: operator.resync("other", ""),
}


@pytest.mark.parametrize("command", COMMANDS)
def test_no_command_but_resume_lets_rollouts_go_on_after_the_state_is_lost(command):
    shop = Shop()
    (secret,) = shop.desired.secrets
    desired = replace(shop.desired, secrets=(secret, replace(secret, name="other", aliases=())))
    operator = Operator(shop.swarm, desired, clock=shop.clock)
    before = shop.passwords
    operator.pause("db", "")
    shop.rotate("p2")
    shop.swarm.remove_configs()

    reply = COMMANDS[command](operator)
    shop.seconds_pass(30)
    assert shop.passwords == before
    assert "`vault-bridge resume`" in reply
    operator.resume("", "")
    shop.seconds_pass(30)
    assert shop.passwords == {"p2"}


def test_a_rollback_is_carried_out_although_the_state_is_lost():
    shop = Shop()
    before = shop.passwords
    shop.rotate("p2")
    shop.swarm.remove_configs()
    Operator(shop.swarm, shop.desired, clock=shop.clock).rollback("db", None, "")
    shop.seconds_pass(30)
    assert shop.passwords == before
    assert shop.look().pauses.keys() == {""}


def test_nothing_is_revoked_first_while_a_lost_state_holds_the_replacement():
    shop = LeasedShop()
    shop.swarm.remove_configs()
    operator = Operator(shop.swarm, shop.desired, clock=shop.clock)
    with pytest.raises(RequestRefused):
        operator.rotate("db", "", at_once=True, first=True)
    assert not shop.look().has_state


def test_a_rollback_outlasts_a_clean_up_before_the_next_cycle():
    shop = Shop()
    before = shop.passwords
    operator = Operator(shop.swarm, shop.desired, clock=shop.clock)
    operator.pause("db", "")
    shop.rotate("p2")
    operator.rollback("db", 1, "")
    shop.cycle()
    shop.clean_up(stopped=True)
    operator.resume("db", "")
    shop.cycles_come_to_rest()
    assert shop.passwords == before


def test_a_number_outlasts_a_clean_up_before_the_next_cycle():
    shop = LeasedShop()
    shop.write("")
    while "db_v2" not in shop.names:
        shop.cycle()
    shop.clean_up(stopped=True)
    assert shop.numbers == ["1", "2", "3"]


@pytest.mark.parametrize("write", range(3, 11))
def test_labels_of_others_outlast_a_switch_that_is_cut_short(write):
    shop = Shop()
    shop.write("p2")
    while "db_v2" not in shop.names or not shop.version("db_v2").good:
        shop.seconds_pass(1)
    shop.relabel("db", {**shop.labels("db"), TEAMS: "shop", STACK_LABEL: "shop"})
    shop.cycle_with_trouble(write, done=True, error=Crash())
    shop.cycles_come_to_rest()
    assert (shop.alias, shop.labels("db").get(TEAMS)) == ("p2", "shop")
    assert STACK_LABEL not in shop.labels("db")


@pytest.mark.parametrize("withdrawn", [False, True])
def test_a_removed_alias_returns_with_the_labels_that_it_had_last(withdrawn):
    shop = Shop()
    shop.rotate("p2")
    labels = shop.labels("db")
    shop.relabel("db", {**labels, TEAMS: "shop"})
    shop.cycles_come_to_rest()
    if withdrawn:
        shop.relabel("db", labels)
        shop.cycles_come_to_rest()
    shop.clean_up(stopped=True)
    assert (TEAMS in shop.labels("db")) != withdrawn


def test_a_refused_copy_is_logged_once_and_tried_again():
    shop = Shop()
    shop.relabel("db", {k: v for k, v in shop.labels("db").items() if not k.startswith(COPY)})

    def refuse(_what, _done):
        raise SwarmRefused("not now")

    shop.swarm.trouble = refuse
    shop.seconds_pass(20)
    assert shop.said.getvalue().count("not now") == 1
    shop.no_trouble()
    shop.seconds_pass(20)
    assert COPY + shop.id_of("db_v1") in shop.labels("db")


def _keeper(text):
    return secret_of(2, labels={COPY + "gone": text})


def _copy(revision=0, **labels):
    version = secret_of(1)
    return write_label_copy(
        LabelCopy("gone", "db_v1", 1.0, {**version.labels, **labels}, revision=revision)
    )


def test_the_latest_copy_stands_for_a_removed_version():
    keepers = [_keeper(_copy(revision)) for revision in (1, 3, 2)]
    assert [copy.revision for copy in removed_versions(keepers, (), {})] == [3]
    assert removed_versions(keepers, ["gone"], {}) == []


@pytest.mark.parametrize(
    "text",
    [
        *("", "[]", "{}", json.dumps({**json.loads(_copy()), "labels": 3})),
        _copy(**{INSTANCE: "another"}),
        _copy(**{ALIAS_OF: "x"}),
        _copy(**{"vault-bridge.version": "x"}),
    ],
)
def test_a_damaged_or_foreign_copy_is_no_version(text):
    assert removed_versions([_keeper(text)], (), {}) == []
