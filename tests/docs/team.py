"""A team that owns the stack of the page on moving in, and has a company's Vault."""

import re
import uuid

import yaml

from tests.docs import hand_rotated
from tests.docs.diffs import patched
from tests.docs.hand_rotated import (
    ADOPT,
    CONVERT,
    COPY,
    ENTRIES,
    KINDS,
    NAME_ALIASES,
    PAGE,
    ROTATE,
)
from tests.docs.pages import blocks, for_a_test, script_of, sections, steps, yaml_blocks
from tests.docs.printed import assert_shows_the_examples
from tests.docs.stack_site import DATABASE, LEAVE
from tests.support import pem
from tests.support.company import MOUNT
from tests.support.processes import eventually
from tests.support.swarm import IMAGE

NAMESPACE = "retail"
_LOGIN_STEPS = ("vault write", "docker secret create")


def example_of(step, language):
    (text,) = re.findall(rf"```{language}\n(.*?)```", sections(PAGE)[step], re.DOTALL)
    return text


def assert_shows_the_example(output, step):
    assert_shows_the_examples(output, sections(PAGE)[step])


def for_the_company(text):
    """Change a page's commands or entries as the page on rights says for such a mount."""
    text = re.sub(r"(?<![\w/-])secret/", f"{MOUNT}/", text)
    text = re.sub(r"mount: secret\b", f"mount: {MOUNT}", text)
    text = re.sub(
        r"vault-bridge init (?!.*--existing)", f"vault-bridge init --mount {MOUNT} ", text
    )
    current = r"vault kv metadata get \2 2>/dev/null | sed -n 's/^current_version *//p' | grep ."
    write = r"(vault kv (?:put|patch)(?: -\S+)*) (\S+)"
    return re.sub(write, rf"\1 -cas=$({current} || echo 0) \2", text)


class Team:
    """Owns the page's stack. Its services run on the swarm's last node."""

    def __init__(self, site):
        self.site = site
        self.swarm = site.swarm
        self.canary = uuid.uuid4().hex
        self.file = site.manager.home / "shop.yml"
        self.done = []
        """Parts of the commands that no output may advise any more."""
        self.needless_advice = []
        self._run = site.sh
        site.sh = self.sh
        (self.example,) = yaml_blocks(sections(PAGE)[""])
        self.stack = self._runnable(self.example)
        blocks_of = {"tls_cert_v4": pem.OLD.cert, "tls_key_v4": pem.OLD.key}
        for name in self.stack["secrets"]:
            value = f"{self.canary}-{name}\n{blocks_of.get(name, '')}"
            self.swarm.create_secret(name, value.encode())
        self.deploy()

    def sh(self, script, code=0):
        """Run a page's commands, and return their output with the page's name for the mount."""
        output = self._run(for_the_company(script), code)
        assert self.canary not in output
        assert self.site.manager.environ["VAULT_TOKEN"] not in output
        assert not re.search(r"(?<![\w/-])secret/|mount: .?secret\b", output)
        self.site.company.assert_other_team_is_untouched()
        output = output.replace(MOUNT, "secret").replace(f" (namespace {NAMESPACE})", "")
        # `deploy` shows the edits of the configuration as a diff.
        messages = re.sub(r"(?m)^@@.*\n(?:[-+ ].*\n)*", "", output)
        self.needless_advice += [(script, step) for step in self.done if step in messages]
        return output

    def as_security_team(self, script):
        environ = self.site.manager.environ
        administrator = environ["VAULT_TOKEN"]
        reader_policy = self._run("vault-bridge policy --reader 2>/dev/null")
        environ["VAULT_TOKEN"] = self.site.company.security_token(reader_policy)
        try:
            return self.sh(script)
        finally:
            environ["VAULT_TOKEN"] = administrator

    def _runnable(self, text):
        stack = yaml.safe_load(text)
        for name, service in stack["services"].items():
            command = "true" if name == "migrate" else "sleep 1d"
            service |= {"image": IMAGE, "command": command, "stop_signal": "KILL"}
            service["deploy"] = service.get("deploy", {}) | {
                "replicas": 2 if name == "api" else 1,
                "endpoint_mode": "dnsrr",
                "update_config": {"parallelism": 2, "monitor": "1s"},
                "placement": {"constraints": [f"node.hostname=={self.site.nodes.names[-1]}"]},
            }
        return stack

    def save(self):
        self.file.write_text(yaml.safe_dump(self.stack, default_flow_style=None))

    def deploy(self):
        self.save()
        self.sh(for_a_test("docker stack deploy --prune -c shop.yml shop"))
        eventually(self.tasks_are_updated)

    def servers(self):
        return [f"shop_{name}" for name in self.stack["services"] if name != "migrate"]

    def tasks_are_updated(self):
        for name in self.servers():
            spec = self.swarm.service(name)["Spec"]
            wanted = spec["TaskTemplate"]["ContainerSpec"].get("Secrets")
            held = [task["Spec"]["ContainerSpec"].get("Secrets") for task in self.swarm.tasks(name)]
            if held != [wanted] * spec["Mode"]["Replicated"]["Replicas"]:
                return False
        return True

    def task_ids(self):
        return {task["ID"] for name in self.servers() for task in self.swarm.tasks(name)}

    def assert_files_follow_the_stack_file(self):
        eventually(self.tasks_are_updated)
        for name, service in self.stack["services"].items():
            files = [{"target": s} if isinstance(s, str) else s for s in service["secrets"]]
            assert set(self.swarm.references(f"shop_{name}")) == {file["target"] for file in files}
            given = {f"{f['target']} {f.get('uid', 0)} {f.get('mode', 0o444):o}" for f in files}
            if name != "migrate":
                stat = "cd /run/secrets && stat -c '%n %u %a' *"
                (listing,) = set(self.swarm.run(f"shop_{name}", "sh", "-c", stat))
                assert set(listing.splitlines()) == given

    def settle(self, code=0):
        self.sh("vault-bridge sync", code)
        self.sh("vault-bridge status", code)
        self.assert_files_follow_the_stack_file()
        assert self.site.refusals() == []

    def entries_file(self):
        (file,) = self.site.manager.file("").glob("moved-*.yaml")
        return file

    def move_in(self):
        tasks = self.task_ids()
        hand_rotated.install(self.site)
        output = self.site.follow(PAGE, CONVERT)
        proposed = yaml.safe_load(self.entries_file().read_text())
        assert proposed == yaml.safe_load(for_the_company(ENTRIES))
        for line in example_of(NAME_ALIASES, "diff").splitlines():
            assert not line.startswith("+") or line[1:] in output
        self.site.manager.edit("bridge.yaml", "\nrollout:\n", f"\n{KINDS}")
        self.done.append("kind: job")

        copy = script_of(PAGE, COPY)
        if self.site.nodes.workers:
            copy = self.sh(copy, 3).splitlines()[-1]
        assert_shows_the_example(self.sh(copy), COPY)

        self.done += ["vault-bridge adopt", "`adopt", *_LOGIN_STEPS]
        assert_shows_the_example(hand_rotated.adopt(self.site), ADOPT)
        self.settle(3)  # for the forgotten service
        assert self.task_ids() == tasks

    def rotate(self, value):
        output = self.as_security_team(f"new={value}\n{script_of(PAGE, ROTATE)}")
        for name in self.servers():
            assert set(self.swarm.read(name, "api_key")) == {value}
        self.settle()
        return output

    def deploy_the_edited_file(self):
        targets = ("db_password_v2", "api_key", "tls.crt", "tls.key")
        contents = [self.site.file(target) for target in targets]
        self.stack = self._runnable(patched(self.example, example_of(NAME_ALIASES, "diff")))
        self.deploy()
        self.done.append("external: true, name:")
        self.settle()
        assert [self.site.file(target) for target in targets] == contents
        # The forgotten service has the current key now, and the bridge must leave it there.
        (key,) = set(self.swarm.read("shop_pay", "api_key"))
        assert key.strip() == f"{self.canary}-api_key_v3"

    def replace_the_certificate(self):
        files = {"tls.crt": f"new-cert\n{pem.NEW.cert}", "tls.key": f"new-key\n{pem.NEW.key}"}
        for name, content in files.items():
            (self.site.manager.home / name).write_text(content)
        step = "Replace the certificate"
        assert_shows_the_example(self.as_security_team(script_of(PAGE, step)), step)
        for name, content in files.items():
            assert self.site.file(name).strip() == content.strip()

    def take_a_secret_away_and_remove_a_service(self):
        self.stack["services"]["pay"]["secrets"].remove("db_password_v2")
        del self.stack["services"]["migrate"]
        self.deploy()
        self.settle()
        self.as_security_team("vault-bridge wait secret/shop/db_password")

    def move_to_a_dynamic_role(self):
        script, role, entry, policy, alias, rotate = steps(DATABASE)
        self.sh("createdb shop")
        self._run(for_a_test(script_of(DATABASE, script, role)))  # its dry run lists `vault write`
        self.site.follow(DATABASE, entry, policy)
        self.stack["services"]["api"]["secrets"].append("shop_dsn")
        self.stack["secrets"]["shop_dsn"] = {"external": True}
        self.save()
        self.sh(for_a_test(*blocks(sections(DATABASE)[alias])))
        self.settle()
        former = self.site.logs_in()
        self.site.follow(DATABASE, rotate)
        assert self.site.logs_in() != former

    def remove_the_former_entry(self):
        entries = yaml.safe_load(self.entries_file().read_text())
        del entries["secrets"]["db_password"]
        self.entries_file().write_text(yaml.safe_dump(entries))
        self.stack["services"]["api"]["secrets"].remove("db_password_v2")
        del self.stack["secrets"]["db_password_v2"]
        self.save()
        deploy, forget = blocks(sections(DATABASE)["Remove the former entry"])
        self.sh(for_a_test(deploy))
        eventually(self.tasks_are_updated)
        self.sh(forget)
        self.done.append("vault-bridge forget")
        self.settle()

    def publish_the_page(self):
        self.site.add_haproxy()
        self.sh(script_of("docs/how-to/status-page.md"))
        self.settle()
        secret_ids = self.site.vault.call("LIST", "auth/approle/role/swarm-bridge/secret-id")
        assert len(secret_ids["data"]["keys"]) == 1
        token = self.site.manager.file("http_token").read_text()
        (text,) = self.site.manager.browse(["http://10.123.0.1:9180/"], token)
        assert "api_key" in text
        assert "shop_dsn" in text

    def leave(self):
        for step in steps(LEAVE):
            self.site.follow(LEAVE, step)
        self.assert_files_follow_the_stack_file()
        assert self.site.logs_in() == "shop_static"
        assert sorted(self.sh("docker service ls --format '{{.Name}}'").split()) == self.servers()
        assert self.site.vault.call("LIST", f"{MOUNT}/metadata")["data"]["keys"] == ["shop/"]
