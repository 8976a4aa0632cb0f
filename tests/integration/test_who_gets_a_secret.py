"""After moving in, stack files decide who has a secret, or `status` says that a list does."""

from uuid import uuid4

import pytest
import yaml

from tests.support.images import docker
from tests.support.processes import eventually
from tests.support.swarm import IMAGE

pytestmark = pytest.mark.delivery


class Shop:
    """A stack with hand-made secrets, whose keys are their Docker names, behind the guard."""

    def __init__(self, lab, **secrets_by_service):
        self.lab = lab
        self.values = {
            name: lab.canary() for name in sorted(set().union(*secrets_by_service.values()))
        }
        for name, value in self.values.items():
            lab.swarm.create_secret(lab.name(name), value.encode())
        self.secrets = {lab.name(name): {"external": True} for name in self.values}
        self.services = {
            service: {
                "image": IMAGE,
                "command": "sleep 1d",
                "stop_signal": "KILL",
                "deploy": {
                    "endpoint_mode": "dnsrr",
                    "update_config": {"monitor": "1s"},
                    "restart_policy": {"delay": "100ms"},
                },
                "secrets": [{"source": lab.name(n), "uid": "70", "mode": 0o400} for n in names],
            }
            for service, names in secrets_by_service.items()
        }
        lab.behind_guard()

    def service(self, key):
        return self.lab.swarm.service(self.lab.name(f"shop_{key}"))

    def files(self, key):
        references = self.service(key)["Spec"]["TaskTemplate"]["ContainerSpec"].get("Secrets", ())
        return {reference["File"]["Name"]: reference["File"] for reference in references}

    def deploy(self):
        file = self.lab.folder / "stack.yml"
        stack = {"version": "3.8", "services": self.services, "secrets": self.secrets}
        file.write_text(yaml.dump(stack))
        options = "--resolve-image=never", "--prune", f"-c={file}"
        docker(self.lab.swarm, "stack", "deploy", *options, self.lab.name("shop"))

    def convert(self, *options):
        """Include the entries, write the newest values, and return the advised edits."""
        lab = self.lab
        options += "--stack", lab.name("shop"), "--mount", lab.mount, "--path", "{name}"
        result = lab.run("config", "convert", *options)
        self.entries = yaml.safe_load(result.stdout)["secrets"]
        self.include()
        for name, value in {n.partition("_v")[0]: v for n, v in self.values.items()}.items():
            lab.vault.write(lab.mount, lab.name(name), password=value)
        edits = (line for line in result.stderr.splitlines() if line.startswith("  "))
        return yaml.safe_load("\n".join(edits))

    def include(self):
        file = self.lab.folder / f"{uuid4()}.yaml"  # the guard reloads only for a changed main file
        file.write_text(yaml.dump({"secrets": self.entries}))
        self.lab.settings(include=[str(file)])


def test_without_lists_the_stack_file_decides(lab):
    shop = Shop(lab, api=("db", "key_v3"), pay=("key_v1",), migrate=("db",))
    shop.services["migrate"]["command"] = "true"
    shop.services["migrate"]["deploy"]["restart_policy"] = {"condition": "on-failure"}
    shop.deploy()
    for key in ("api", "pay"):
        lab.swarm.wait_running(lab.name(f"shop_{key}"), 1)
    files = {key: shop.files(key) for key in shop.services}
    edits = shop.convert("--no-services")
    assert not any("services" in entry for entry in shop.entries.values())
    located = lab.json("adopt", "--locate")["files"]
    assert {file["name"] for file in located} == shop.entries.keys()

    assert "vault-bridge adopt" in lab.cli("check")
    lab.cli("adopt")
    eventually(lambda: "`kind: job`" in lab.cli("check"))
    plan = lab.cli("plan", code=None)
    assert "vault-bridge adopt" not in plan + lab.cli("check")
    assert f"vault-bridge resume {lab.name('key')}" in plan  # for the forgotten service

    job = {"kind": "job", "on_finished_job": "scale_to_zero"}
    lab.settings(rollout={"bake": "1s", "services": {lab.name("shop_migrate"): job}})
    lab.sync()
    new = lab.rotate(lab.name("key"))
    lab.sync()
    assert lab.swarm.read(lab.name("shop_pay"), lab.name("key_v1")) == [new]
    assert {key: shop.files(key) for key in shop.services} == files

    shop.secrets |= edits
    shop.services["migrate"]["secrets"] = []
    del shop.services["pay"]
    shop.deploy()
    lab.sync()
    assert (shop.files("api"), shop.files("migrate")) == (files["api"], {})
    assert {secret["reason"] for secret in lab.status().values()} == {"UpToDate"}


@pytest.mark.drift("takes the secret, or one of its `files`, from a listed service")
def test_status_says_that_a_list_has_put_files_back(lab):
    """``db`` is its own alias, and ``pay`` is held on an older version."""
    shop = Shop(lab, api=("db", "key_v3"), pay=("key_v2",))
    shop.deploy()
    shop.convert()
    lab.cli("adopt")
    lab.sync()
    files = {key: shop.files(key) for key in shop.services}

    password = shop.services["api"]["secrets"].pop(0)
    shop.services["pay"]["secrets"] = []
    shop.deploy()
    lab.sync()
    assert {key: shop.files(key) for key in shop.services} == files
    assert lab.status(code=None)["db"]["reason"] == "StaleDeploy"
    status = " ".join(lab.cli("status", code=None).split())
    for secret, service in (("db", "shop_api"), ("key", "shop_pay")):
        assert f"remove {lab.name(service)} from the `services` of {lab.name(secret)}" in status

    # One service follows each half of the advice.
    shop.services["api"]["secrets"].append(password)
    del shop.entries[lab.name("key")]["services"]
    shop.include()
    assert f"`services` of {lab.name('key')}" not in lab.cli("status", code=None)
    shop.deploy()
    lab.sync()
    assert shop.files("pay") == {}
    assert {secret["reason"] for secret in lab.status().values()} == {"UpToDate"}


def test_status_says_that_one_of_several_files_was_put_back(lab):
    lab.secret("db", {"api": {}}, files={"user": {"field": "user"}, "pw": {"field": "password"}})
    lab.rotate("db", user="app")
    lab.service("api", replicas=0)
    lab.sync()
    api = lab.name("api")
    references = lab.swarm.references(api)
    docker(lab.swarm, "service", "update", "--detach", "--secret-rm", lab.name("db_pw_v1"), api)
    lab.sync()
    assert lab.swarm.references(api) == references
    assert lab.status()["db"]["reason"] == "StaleDeploy"


@pytest.mark.drift(
    "gives the file's name to another secret",
    "changes the file's name, owner or mode",
    "removes a listed service",
)
def test_other_deploys_stand_once_the_lists_are_removed_as_advised(lab):
    shop = Shop(lab, api=("db_v1",), pay=("key_v1",), mail=("smtp_v1",))
    for service in shop.services.values():
        service["deploy"]["replicas"] = 0
    shop.deploy()
    shop.convert()
    lab.cli("adopt")
    lab.sync()

    other = lab.name("other")
    lab.swarm.create_secret(other, lab.canary().encode())
    shop.secrets[lab.name("db_v1")]["name"] = other
    shop.services["pay"]["secrets"][0]["uid"] = "71"
    del shop.services["mail"]
    shop.deploy()
    lab.cli("sync", code=3)
    reasons = {"db": "TargetTaken", "key": "FieldsChanged", "smtp": "ServiceMissing"}
    status = lab.status(code=3)
    for name, reason in reasons.items():
        assert [service["reason"] for service in status[name]["services"]] == [reason]
        assert "`services`" in lab.cli("status", lab.name(name), code=None)
        del shop.entries[lab.name(name)]["services"]

    shop.include()
    lab.sync()
    assert lab.swarm.references(lab.name("shop_api")) == {lab.name("db_v1"): other}
    assert shop.files("pay")[lab.name("key_v1")]["UID"] == "71"
    assert {secret["reason"] for secret in lab.status().values()} == {"UpToDate"}
