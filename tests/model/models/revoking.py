"""A team that does what the bridge says: it revokes each value as soon as any output allows that.

The judge knows a provider that accepts a set of values, and the bytes that tasks have. It reads
only the outputs of the bridge, and none of its labels or rules.
"""

import copy
import itertools
from dataclasses import replace
from unittest.mock import patch
from urllib.parse import quote

from bridge.cli import adopt_variables
from bridge.cli.wait.follow import (
    closing_lines,
    result_as_json,
    with_untested_values_held,
    with_values_assumed_tested,
)
from bridge.decide.inputs.inferred import resolve_without_vault
from bridge.model.configuration.desired import Content, Desired, DesiredSecret, Format, Rollout
from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.swarm.service import STACK_LABEL
from bridge.model.versions.outcome import Version
from bridge.report.revocation import revocation_lines
from bridge.report.status.table import status_json
from bridge.report.vault_status.verdict import WaitGoal
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.model.harness.providers import Providers
from tests.model.harness.runs import EITHER, step
from tests.model.harness.status import Status
from tests.support.commands import local_operator
from tests.support.fakes.store import secrets_of

APP, OTHER = KvPath("", "kv", "app"), KvPath("", "kv", "other")
DB = Precheck(engine=Engine.REDIS, host="db", port=6379, user_field="", password_field="DB")
KEY = replace(DB, host="pay", password_field="KEY")

EMBEDDINGS = (
    "-Xmx1g -Ddb.password={raw} -Dlevel=info",
    "LEVEL=info\nSECRET={raw}\nNAME=shop",
    "db:5432:shop:shop:{raw}",
    "shop:{raw}@tcp(db:3306)/shop",
    "Server=db;Uid=shop;Pwd={raw};",
    "mysql -h db -p{raw} shop",
    '{{"urls":["redis://:{encoded}@cache/0"]}}',
    "https://api.example.net/v1?key={encoded}&format=json",
)


def secret(name, source=APP, checks=(), **content):
    content = content or {"format": Format.RAW, "field": name}
    name = f"shop_{name}" if name else "shop"
    return DesiredSecret(
        name=name,
        source=source,
        content=Content(**content),
        aliases=(("", name),),
        prechecks=checks,
    )


def secrets_and_mounts(form, checks):
    """Return the entries of the path ``app``, and the aliases that each service names."""
    if form == "all":
        whole = secret("", checks=checks, format=Format.FILES, every_field=True)
        return [whole], {"api": ["DB", "KEY"], "web": ["URL"]}
    if form == "template":
        entries = [
            secret("DB", checks=checks[:1]),
            secret("KEY", checks=checks[1:]),
            secret("URL"),
            secret("DSN", format=Format.TEMPLATE, template="shop:{{ DB }}@tcp(db)/shop"),
        ]
        return entries, {"api": ["DB", "KEY"], "web": ["URL", "DSN"]}
    whole = secret("ENV", checks=checks, format=Format.JSON)
    return [whole, secret("URL")], {"api": ["ENV"], "web": ["URL"]}


def url_with(password):
    return f"postgres://shop:{quote(password, safe='')}@db/shop"


class EngineOfOperator:
    """The fake engine as `adopt` opens it, without the guard."""

    def __init__(self, swarm):
        self.services, self.tasks = swarm.services, swarm.tasks
        self.version = self.info = self.close = dict


class Revoking(Bench):
    """The paths ``app`` and ``other``, and services that need each value in their files.

    Attributes:
        revoked: The values that the provider has dropped, each with the output that allowed it.
        refused: The typos in a field with a precheck.
        texts: The fields of each write, by its time. Vault may lose them.
    """

    def __init__(self):
        super().__init__()
        self.providers = Providers(self.needed)
        self.values, self.accepted = [], self.providers.accepted
        self.refused = set()
        self.revoked, self.texts = {}, {}
        self.ids, self.legacy = {}, {}
        self._numbers = itertools.count(1)
        self._judged, self._seen = None, {}

    def _run(self, *args, **options):
        with self.providers.answering():
            return super()._run(*args, **options)

    # --- the team --------------------------------------------------------------------------------

    def new_value(self, *, is_typo=False):
        value = f"s3cr/et+{next(self._numbers):03d}x"
        self.values.append(value)
        if not is_typo:
            self.accepted.add(value)
        return value

    def current(self, path):
        return self.vault.values[path, self.vault.current(path)]

    def write(self, path, **fields):
        self.tick()
        known = self.current(path) if self.vault.current(path) else {}
        number = self.vault.put(path, known | fields)
        self.providers.somebody_asks()
        self.texts[self.created(path, number)] = known | fields

    def created(self, path, number):
        return self.vault.documents[path]["versions"][str(number)]["created_time"]

    @step(form=["all", "template", "json"], checks=[(DB,), (DB, KEY)], embedding=range(8))
    def begin(self, form, checks, embedding):
        entries, self.mounts = secrets_and_mounts(form, checks)
        self.mounts["java"] = ["OPTS"]
        self.checked = {check.password_field for check in checks}
        self.embedding = EMBEDDINGS[embedding]
        secrets = (*entries, secret("OPTS", OTHER))
        self.desired = Desired(instance="default", secrets=secrets, rollout=Rollout(bake=2.0))
        password = self.new_value()
        self.write("app", DB=password, KEY=self.new_value(), URL=url_with(password))
        self.embed(password)
        self.settle()
        for name in self.mounts:
            self.ids[name] = self.swarm.deploy(name, 1, "rollback", secrets=self._aliases(name))
        self.settle()

    def embed(self, value):
        self.write("other", OPTS=self.embedding.format(raw=value, encoded=quote(value, safe="")))

    def settle(self):
        self.seconds_pass(120, rest=6)

    @step(
        field=["DB", "KEY"], with_url=EITHER, is_typo=[False, False, True], waits=[0, 4, 120, 120]
    )
    def a_value_is_written(self, field, with_url, is_typo, waits):
        value = self.new_value(is_typo=is_typo)
        if is_typo and field in self.checked:
            self.refused.add(value)
        url = {"URL": url_with(value)} if with_url and field == "DB" else {}
        self.write("app", **{field: value}, **url)
        self.seconds_pass(waits, rest=6)

    @step(replaces=EITHER)
    def a_field_is_misspelt(self, replaces):
        password = {"DB": self.new_value()} if replaces else {}
        self.write("app", **password, **{f"KYE{len(self.values)}": self.new_value()})
        self.settle()

    @step()
    def the_url_follows(self):
        if (password := self.current("app")["DB"]) in self.accepted:
            self.write("app", URL=url_with(password))
            self.settle()

    @step(field=["DB", "KEY", None])
    def the_other_path_follows(self, field):
        value = self.current("app")[field] if field else self.new_value()
        is_seen_refused = value in self.refused and self.is_at_rest
        if value in self.accepted or is_seen_refused:
            self.embed(value)
            self.settle()

    @property
    def is_at_rest(self):
        return (
            self.plan.finished
            and all(c.vault_version for c in self.plan.conditions)
            and any(
                c.vault_version == self.vault.current("app") and c.reason == "PrecheckFailed"
                for c in self.plan.conditions
            )
        )

    @step(service=["api", "web", "java"])
    def a_stack_is_deployed(self, service):
        aliases = self._aliases(service)

        def name_aliases(spec):
            spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = aliases

        if aliases:
            self.swarm.edit(self.ids[service], name_aliases)
        self.seconds_pass(4)

    @step(part=["Env", "Args"])
    def a_legacy_service_is_adopted(self, part):
        """It has the password in a variable or in its command, and `adopt` looks at it."""
        self.settle()
        password = self.current("app")["DB"]
        if "legacy" in self.legacy or password not in self.accepted or not self.is_in_use(password):
            return
        words = [f"DATABASE_URL={url_with(password)}"] if part == "Env" else ["--pass", password]
        self._deploy_legacy("legacy", {part: words})
        self.adopt()

    @step(change=["timeout", "twin", "follows", "follows and adopt", "removed"])
    def the_legacy_stack_is_deployed(self, change):
        password = self.current("app")["DB"]
        if "legacy" not in self.legacy:
            return
        container = self.swarm.service(self.legacy["legacy"])["Spec"]["TaskTemplate"][
            "ContainerSpec"
        ]
        variables = container["Env"]
        if change == "timeout":
            self._deploy_legacy("legacy", {"Env": [f"{each}?timeout=5" for each in variables]})
        elif change == "twin" and "twin" not in self.legacy:
            self._deploy_legacy("twin", {"Env": variables})
            self._deploy_legacy("legacy", {"Env": []})
        elif change == "removed":
            self.swarm.remove_service(self.legacy.pop("legacy"))
        elif change.startswith("follows") and variables and password in self.accepted:
            self._deploy_legacy("legacy", {"Env": [f"DATABASE_URL={url_with(password)}"]})
        self.settle()
        if change.endswith("adopt"):
            self.adopt()

    def is_in_use(self, value):
        return value in self.needed() and all(c.state == "Synced" for c in self.plan.conditions)

    def _deploy_legacy(self, name, container):
        self.tick()
        if name not in self.legacy:
            self.legacy[name] = self.swarm.deploy(name, 1, "pause", labels={STACK_LABEL: "old"})
        self.swarm.edit(
            self.legacy[name], lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(container)
        )

    def adopt(self):
        view = self.look()
        desired = resolve_without_vault(self.desired, view)
        with patch.object(adopt_variables, "Swarm", lambda _: EngineOfOperator(self.swarm)):
            _, changed = adopt_variables.find_places(desired, None, self.vault, view, (), ())
        local_operator(self).record_variables(changed)
        self.seconds_pass(3)

    @step(name=["shop_URL", "shop_OPTS"], pauses=EITHER)
    def a_secret_is_paused_or_resumed(self, name, pauses):
        if pauses != (name in self.look().pauses):
            (local_operator(self).pause if pauses else local_operator(self).resume)(name, "")
        self.seconds_pass(4)

    @step()
    def the_bridge_restarts(self):
        self.restart()
        self.seconds_pass(2)

    @step(path=["app", "other"])
    def the_former_version_is_destroyed(self, path):
        self.vault.destroy(path, self.vault.current(path) - 1)
        self.seconds_pass(6)

    @step()
    def vault_is_restored_after_two_rotations(self):
        """One owner then patches their field again, as the advice says."""
        self.settle()
        fields = self.current("app")
        if not {fields["DB"], fields["KEY"]} <= self.accepted:
            return
        backup = copy.deepcopy((self.vault.documents["app"], self.vault.values))
        self.write("app", KEY=self.new_value())
        self.settle()
        password = self.new_value()
        self.write("app", DB=password, URL=url_with(password))
        self.settle()
        key = self.current("app")["KEY"]
        self.vault.documents["app"], self.vault.values = backup
        self.settle()
        self.write("app", DB=password, URL=url_with(password))
        self.settle()
        self.write("app", KEY=key)
        self.settle()

    @step(seconds=[3, 30])
    def time_passes(self, seconds):
        self.seconds_pass(seconds, rest=6)

    def _aliases(self, service):
        found = [
            self.look().secret_by_lower_name.get(f"shop_{n}".lower()) for n in self.mounts[service]
        ]
        file = {"UID": "0", "GID": "0", "Mode": 0o444}
        return [
            {"SecretID": alias.id, "SecretName": alias.name, "File": {"Name": alias.name, **file}}
            for alias in found
            if all(found)
        ]

    # --- the judge -------------------------------------------------------------------------------

    def values_in(self, text):
        return {v for v in self.values if v in text or quote(v, safe="") in text}

    def needed(self):
        """Return the values in each task, in each spec, and in each alias that a deploy names."""
        templates = [task["Spec"] for task in self.swarm.live_tasks()]
        templates += [raw["Spec"]["TaskTemplate"] for raw in self.swarm.services()]
        ids = {reference["SecretID"] for each in templates for reference in secrets_of(each)}
        ids |= {alias["SecretID"] for name in self.ids for alias in self._aliases(name)}
        texts = [self.swarm.value(id_) for id_ in ids if id_ in self.swarm.stored_secrets()]
        texts += [str(each["ContainerSpec"].get(k)) for each in templates for k in ("Env", "Args")]
        return self.values_in("\n".join(texts))

    def a_plan_is_made(self, world, plan):
        super().a_plan_is_made(world, plan)
        if self.ids and plan.conditions != self._judged:
            self._judged = plan.conditions
            self.verdicts.kept(self.revoke_what_is_allowed)()

    def a_cycle_has_ended(self):
        self.verdicts.kept(self.nothing_needs_a_value_that_does_not_work)()

    def nothing_needs_a_value_that_does_not_work(self):
        needed = self.needed()
        assert not {value: by for value, by in self.revoked.items() if value in needed}
        assert not needed & self.refused, "a value that its precheck refuses is handed out"
        assert not self.providers.violations, "an account has two refused logins in a row"

    def revoke_what_is_allowed(self):
        allowed = {"status": self.freed_by_status()}
        for path in ("app", "other"):
            works = all(
                self.values_in(text) <= self.accepted for text in self.current(path).values()
            )
            for fields in [(), ("DB",), ("KEY",)] if path == "app" else [()]:
                result = self.wait(path, fields, has_tested=works)
                # Whoever names a field says that they have replaced it.
                is_true = not fields or not set(result["fields"]["not_compared"])
                allowed[f"wait {path} {fields}"] = self.freed_by(result, path) if is_true else set()
        for output, freed in allowed.items():
            for created, field in freed:
                assert self.has_working_successor(created, field), f"{output} frees it for a typo"
                for value in self.values_in(self.texts[created][field]):
                    self.accepted.discard(value)
                    self.revoked.setdefault(value, output)
        self.nothing_needs_a_value_that_does_not_work()

    def has_working_successor(self, created, field):
        """Return whether a later write has a value in this field that is no typo."""
        later = {
            fields[field] for at, fields in self.texts.items() if at > created and field in fields
        }
        right = self.accepted.union(self.revoked)
        return any(self.values_in(text) <= right for text in later - {self.texts[created][field]})

    def wait(self, path, fields=(), *, has_tested=False):
        number = self.vault.current(path)
        current = Version(number, self.created(path, number))
        goal = WaitGoal(f"kv/{path}", current, current, True, fields=fields)
        status = Status(self.desired, self.former, self.plan, checks=False)
        verdicts = {("default", name): v for name, v in status.verdicts(goal).items()}
        if has_tested:
            verdicts = with_values_assumed_tested(verdicts)
        verdicts = with_untested_values_held(goal, verdicts)
        return result_as_json(goal, verdicts) | {"text": "\n".join(closing_lines(goal, verdicts))}

    def freed_by(self, result, path):
        """Return the time of the write and the field of each value that `wait` frees."""
        named = (value for value in result["freed"] if value["version"])
        return {(self.created(path, v["version"]), field) for v in named for field in v["fields"]}

    def freed_by_status(self, write=None):
        freed = set()
        for row in status_json(self.plan.conditions)["secrets"]:
            versions = self.former.swarm.versions_of("default", row["name"])
            by_name = self._seen.setdefault(row["name"], {})  # a pruned version may still be named
            by_name |= {version.name.short: version for version in versions}
            listed = [(n, f) for n, fields in row["unused_fields"].items() for f in fields]
            listed += [(n, f) for n in row["unused_names"] for f in by_name[n].fields.dates]
            named = listed if row["tested"] and write is None else []
            named += [
                (value["name"], value["field"])
                for value in row.get("former", ())
                if value["answer"] == "revoke" and write in (None, value["replaced_by"])
                if write is None or (versions[0].identity.source == APP)
            ]
            freed |= {(by_name[n].identity.created, f) for n, f in named if n in by_name}
        return freed

    def all_outputs_agree(self):
        """At rest, `status` frees a value of the latest write exactly if `wait` does."""

        def values(freed):
            return {self.texts[created][field] for created, field in freed}

        whole, number = self.wait("app"), self.vault.current("app")
        by_wait = values(self.freed_by(whole, "app"))
        by_status = values(self.freed_by_status(number))
        lines = " ".join(revocation_lines([c for c in self.plan.conditions if c.source == APP]))
        assert by_wait <= values(self.freed_by_status()), (whole["text"], lines)
        is_dead = by_wait <= self.revoked.keys() and " refuses " in lines
        assert not by_wait or "You can revoke" in lines or is_dead
        if "Do not revoke the former value." in whole["text"]:
            assert not by_status, (whole["text"], lines)
        for created, field in self.freed_by_status(number):
            asked = self.wait("app", (field,))
            assert asked["exit_code"] == 0, (created, asked["text"], lines)

    def teardown(self):
        self.settle()
        self.all_outputs_agree()
