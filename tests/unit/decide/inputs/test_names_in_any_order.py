"""Whatever paths are written, in any order, no Docker name misleads."""

import random
from dataclasses import replace

import pytest

from bridge.decide.commands.selection import SecretSelection
from bridge.decide.status.advice import advice_steps_for
from bridge.model.advice.sentences import format_steps
from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    Format,
    Retain,
    Tree,
)
from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason
from bridge.model.versions.documents import PathList
from bridge.model.versions.outcome import Version
from bridge.operate.requests import Operator
from bridge.report.status.exits import sync_exit_code
from bridge.report.vault_status.verdict import WaitGoal, WaitResult
from bridge.sources.kv.source import KvPath, KvPrefix
from tests.model.harness.bench import Bench
from tests.model.harness.status import Status
from tests.support.rollout_rules import serial_rollout

TREE = Tree(
    folder=KvPrefix("", "kv", "swarm"),
    name="shop_{path}",
    content=Content(format=Format.RAW, field="value"),
    mirror_all=True,
    alias=True,
)
FAMILIES = (
    ("key", "Key", "key_v1", "key_v2", "KEY_V2", "key/v2", "key_v3", "key_v2_v1", "key-"),
    ("a/b", "a_b", "A/b", "a", "a/b_v1", "a_b/v2", "a b"),
    ("tls", "tls_key", "tls/Cert", "tls_key_v1", "tls_cert_v2", "tls_key_v2", "pw", "Pw_v1"),
)
FILES = ("key", "cert", "key_v1", "key_v2", "cert_v3")


class Folder(Bench):
    """The folder, beside an entry with several files and one with an alias of another name."""

    def __init__(self, files, kept_versions=2):
        super().__init__()
        self.vault.list_paths = self._list
        content = tuple((file, Content(format=Format.RAW, field=file)) for file in files)
        tls = DesiredSecret(
            name="shop_tls",
            source=KvPath("", "kv", "tls"),
            content=Content(format=Format.FILES, files=content),
            aliases=tuple((file, f"shop_tls_{file}") for file in files),
        )
        db = replace(TREE.secret("db", KvPath("", "kv", "db")), aliases=(("", "shop_pw"),))
        self.entries_by_path = {"tls": tls, "db": db}
        self.desired = Desired(
            instance="default",
            secrets=(tls, db),
            trees=(TREE,),
            rollout=serial_rollout(bake=0.0),
            retain=Retain(kept_versions, 0.0),
        )
        self.live = set()
        for path in self.entries_by_path:
            self.write(path)

    def _list(self, _prefix, **_):
        below = (path for path in sorted(self.vault.documents) if path.startswith("swarm/"))
        return PathList(tuple(path.removeprefix("swarm/") for path in below))

    def a_plan_is_made(self, world, plan):
        super().a_plan_is_made(world, plan)
        self.decided = world, plan

    def secret_of(self, path):
        name = TREE.name_of(path.removeprefix("swarm/"))
        return self.entries_by_path.get(path) or TREE.secret(name, KvPath("", "kv", path))

    def parts_of(self, path):
        """Return the ordinary secrets that the path becomes."""
        return [self.secret_of(path)]

    def write(self, path):
        """Write values that say where they are from."""
        number = self.vault.current(path) + 1
        fields = (c.field for part in self.parts_of(path) for c in part.content.by_file.values())
        self.vault.put(path, {field: f"{path}:{field}:{number}" for field in fields})
        self.live.add(path)

    def delete(self, path, *, metadata):
        if metadata:
            self.vault.delete_metadata(path)
        else:
            self.vault.delete(path, self.vault.current(path))
        self.live.discard(path)

    def has_its_names(self, path):
        swarm = self.look()
        for secret, (file, alias) in ((s, a) for s in self.parts_of(path) for a in s.aliases):
            holder = swarm.secret_by_lower_name.get(alias.lower())
            value = f"{path}:{secret.content.by_file[file].field}:{self.vault.current(path)}"
            if not holder or (holder.name, self.swarm.value(holder.id)) != (alias, value):
                return False
        return True

    def explains(self, message):
        return message.startswith((Reason.NAME_CLASH, Reason.ALIAS_UNMANAGED))

    def check(self):
        """Return the paths that are refused, after checking what `wait` and `sync` say of each."""
        self.cycles_come_to_rest()
        world, plan = self.decided
        status, refused = Status(self.desired, world, plan), set()
        for path in sorted(self.live):
            number = self.vault.current(path)
            version = Version(
                number, self.vault.documents[path]["versions"][str(number)]["created_time"]
            )
            verdicts = status.verdicts(WaitGoal(f"kv/{path}", version, version)).values()
            results = {verdict.result for verdict in verdicts}
            if results == {WaitResult.DONE}:
                assert self.has_its_names(path), path
                continue
            refused.add(path)
            assert results == {WaitResult.HELD}, (path, verdicts)
            assert all(self.explains(verdict.message) for verdict in verdicts), verdicts
            selection = SecretSelection(self.desired, [self.secret_of(path).name])
            assert sync_exit_code(selection.filter_plan(plan, self.clock())), path
        assert bool(sync_exit_code(plan)) == bool(refused), plan.holds
        shown = {condition.reason for condition in plan.conditions}
        assert not refused or any(map(self.explains, shown))
        return refused


@pytest.mark.parametrize("seed", range(12))
def test_each_source_has_its_name_or_a_finding_that_wait_reports(seed):
    chance = random.Random(seed)
    folder = Folder(chance.sample(FILES, 3), kept_versions=chance.choice((1, 2, 9)))
    paths = [f"swarm/{path}" for path in chance.sample(FAMILIES[seed % len(FAMILIES)], 5)]
    served = set()
    for _ in range(14):
        path = chance.choice((*paths, *paths[:2], "tls"))
        if path in folder.live and path in paths and chance.random() < 0.3:
            folder.delete(path, metadata=chance.random() < 0.5)
            served.discard(path)
        else:
            folder.write(path)
        if chance.random() < 0.1:
            folder.restart()
        if chance.random() < 0.6:
            refused = folder.check()
            assert not refused & {*served, "db"}, "a later write has taken a secret's name"
            served = folder.live - refused
    folder.check()


FIELD_TREE = replace(TREE, content=Content(format=Format.FILES, every_field=True))
FIELD_PATHS = ("a_b", "a/b/c", "A/B_v1", "tls/key")
FIELDS = ("b", "c", "C", "b_c", "B_c", "c_v2", "b_c_v1", "b c")


class FolderOfFields(Folder):
    """The folder with `files: all`. Each write adds a field to those that the path has."""

    def __init__(self, chance):
        self.chance, self.fields = chance, {"db": {"value"}}
        super().__init__(("key",), kept_versions=chance.choice((1, 9)))
        self.desired = replace(self.desired, trees=(FIELD_TREE,))

    def secret_of(self, path):
        name = TREE.name_of(path.removeprefix("swarm/"))
        return self.entries_by_path.get(path) or FIELD_TREE.secret(name, KvPath("", "kv", path))

    def parts_of(self, path):
        secret = self.secret_of(path)
        if not secret.content.every_field:
            return [secret]
        return secret.secrets_of_fields(tuple(sorted(self.fields[path])))

    def write(self, path):
        self.fields.setdefault(path, set()).add(self.chance.choice(FIELDS))
        super().write(path)

    def drop_refused_fields(self, path):
        aliased = {v.secret for v in self.look().versions if v.identity.source.path == path}
        aliased &= {alias.secret for alias in self.look().alias_by_id.values()}
        own = {part.content.field for part in self.parts_of(path) if part.name in aliased}
        self.fields[path] = own or {"x"}
        super().write(path)

    def explains(self, message):
        return Reason.NAME_CLASH in message or Reason.FORMAT_CANNOT_HOLD in message

    def sources_by_alias(self):
        aliases = self.look().alias_by_id.values()
        return {a.name.lower(): self.swarm.value(a.id).rpartition(":")[0] for a in aliases}


@pytest.mark.parametrize("seed", range(8))
def test_no_docker_name_serves_two_fields(seed):
    chance = random.Random(seed)
    folder = FolderOfFields(chance)
    paths = [f"swarm/{path}" for path in ("a", "a/b", chance.choice(FIELD_PATHS))]
    sources = {}
    for _ in range(6):
        for path in chance.sample(paths, 2):  # both may be mirrored by one plan
            folder.write(path)
        if chance.random() < 0.2:
            folder.restart()
        refused = folder.check()
        assert not refused & {"db", "tls"}
        for path in refused:
            folder.drop_refused_fields(path)
        assert folder.sources_by_alias().items() >= sources.items()
        sources = folder.sources_by_alias()
        owners = {}
        for version in folder.look().versions:
            source = version.identity.source, version.field_of
            assert owners.setdefault(version.secret.lower(), source) == source


def test_a_file_does_not_get_the_name_of_an_earlier_version_of_another_file():
    folder = Folder(("key", "cert"), kept_versions=9)
    assert not folder.check()
    later = Folder(("key", "cert", "key_v1"))
    folder.entries_by_path = later.entries_by_path
    folder.desired = replace(folder.desired, secrets=later.desired.secrets)
    folder.write("tls")
    assert folder.check() == {"tls"}


def test_an_alias_gets_its_name_once_the_version_is_pruned():
    folder = Folder(("key",))
    for path, refused in (("key", ()), ("key_v1", ("key_v1",)), ("key", ("key_v1",)), ("key", ())):
        folder.write(f"swarm/{path}")
        assert folder.check() == {f"swarm/{name}" for name in refused}


@pytest.mark.parametrize("labels", [{}, {"vault-bridge.instance": "other"}])
def test_a_path_is_refused_while_a_stranger_has_its_name(labels):
    folder = Folder(("key",))
    folder.swarm.create_secret("Shop_mail", Concealed(b"theirs"), labels)
    folder.write("swarm/mail")
    assert folder.check() == {"swarm/mail"}


def test_forget_frees_the_name_of_a_deleted_path():
    folder = Folder(("key",))
    folder.write("swarm/a/b")
    folder.check()
    folder.delete("swarm/a/b", metadata=False)
    folder.write("swarm/a_b")
    assert folder.check() == {"swarm/a_b"}
    (condition,) = (each for each in folder.plan.conditions if each.name == "shop_a_b")
    assert "forget shop_a_b" in format_steps(advice_steps_for(condition), "shop_a_b")

    Operator(folder.swarm, folder.desired, clock=folder.clock).forget("shop_a_b", "")
    folder.restart()
    folder.swarm.remove_secret(folder.look().secret_by_lower_name["shop_a_b"].id)
    assert not folder.check()
