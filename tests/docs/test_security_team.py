"""The security team's pages and advice work with its own rights, on a company's Vault.

The bridge runs behind the guard, with the files that `init` writes.
"""

import json
import re

import pytest

from tests.docs import leak_page
from tests.docs.pages import blocks, for_a_test, instead, sections, steps
from tests.docs.security_team import SecurityTeam
from tests.docs.stack_site import ADD, APPLY, SHOP, site
from tests.docs.team import Team, for_the_company
from tests.support.company import MOUNT, Company
from tests.support.processes import eventually

__all__ = ["site"]  # fixtures

pytestmark = [pytest.mark.delivery, pytest.mark.timeout(3000)]

FROM_VAULT = "docs/how-to/rotate-from-vault.md"
TREE = "docs/how-to/hundreds-of-secrets.md"
LEAK = (leak_page.PAGE, "A value in KV")
ROTATE = (FROM_VAULT, "Rotate and retire the old value", "kv patch")
API = {"shop/db": "shop/api"}
SET_UP, WRITE, NAME = (
    "Set a folder up once",
    "Write a secret to the folder",
    "Name it in the stack file",
)
FOLDER, TOKEN = "secret/shop/swarm", "shop_api_MAIL_TOKEN"
PICKY = "sh -c '! grep -rq typo /run/secrets && exec sleep 1d'"


def _set_the_folder_up(site, team):
    """The folder is still empty, which fails no command."""
    assert "no path below" in site.follow(TREE, SET_UP)
    assert re.search("warning.*no path below", site.sh("vault-bridge check"))
    eventually(lambda: "no path below" in site.sh("vault-bridge status"))
    assert "status '" not in site.sh("vault-bridge status")
    site.sh(f"vault-bridge sync {TOKEN}", 2)
    team.sh("vault-bridge list")


def _task_ids(site, service):
    return {task["ID"] for task in site.swarm.tasks(service)}


def _write_a_new_secret(site, team, value):
    """The path gets a further field while the service `pay` mounts another."""
    bridges = site.bridges()
    for file, text in (("db-password", "d-1"), ("stripe-key", "s-1"), ("new-key", value)):
        (team.folder / file).write_text(text)
    team.follow(TREE, WRITE, "kv put")
    site.sh("vault-bridge sync shop_api_STRIPE_KEY")
    site.swarm.create_service("pay", replicas=1, secrets=[("shop_api_STRIPE_KEY", "key")])
    eventually(lambda: site.swarm.read("pay", "key") == ["s-1"])
    site.sh("vault-bridge sync shop_api")  # only a service that is known to work keeps its tasks
    tasks = _task_ids(site, "pay")
    team.follow(TREE, WRITE, "kv patch")
    assert TOKEN in site.swarm.secret_names()
    assert (site.bridges(), _task_ids(site, "pay")) == (bridges, tasks)
    team.sh(f"vault kv get {FOLDER}/api", 2)


def _rotate_one_field(site, team):
    tasks = _task_ids(site, "pay")
    (team.folder / "new-key").write_text("m-2")
    team.follow(TREE, WRITE, "kv patch")
    assert site.file(TOKEN) == "m-2"
    assert _task_ids(site, "pay") == tasks
    site.sh(f"vault-bridge status {TOKEN} && vault-bridge resume {TOKEN}")
    assert "there is no secret" in site.sh("vault-bridge sync shop_api_MAIL_TOKN", 2)


def _destroyed(site, path):
    versions = site.vault.get(f"{MOUNT}/metadata/{path}")["versions"]
    return [int(number) for number in versions if versions[number]["destroyed"]]


class Shop:
    """The README's installation with a folder, an entry and a database role."""

    def __init__(self, site):
        self.site, run = site, site.sh
        site.sh = lambda script, code=0: run(for_the_company(script), code)
        site.init()
        site.database.role("shop", default_ttl="72h", max_ttl="720h")
        role = f"{{mount: {site.database.mount}, role: shop}}"
        lease = f"{{grace: 1s, rotate_on: {{mount: {MOUNT}, path: rotate/shop}}}}"
        entry = f"  db: {{database: {role}, format: json, lease: {lease}}}\n"
        site.manager.edit("bridge.yaml", "  db_password:\n", f"{entry}  db_password:\n")
        for key in ("custody", "requests"):
            site.manager.edit("bridge.yaml", f"# {key}:", f"{key}:")
        site.sh("vault-bridge policy --requester | vault policy write swarm-bridge-requester -")
        self.team = SecurityTeam(site)

    def add_secrets(self):
        site = self.site
        site.follow(ADD, *steps(ADD)[:2])
        _set_the_folder_up(site, self.team)
        _write_a_new_secret(site, self.team, "m-1")
        stack, _, _ = instead(SHOP, {"sleep 1d": PICKY}).partition("vault-bridge sync")
        site.sh(for_a_test(stack))
        site.follow(TREE, NAME)
        site.wait_for(TOKEN)
        site.follow(ADD, steps(ADD)[3])
        site.wait_for("api_key")
        site.swarm.create_service("reports", replicas=1, secrets=[("db_v1", "db")])
        assert (site.file(TOKEN), site.file("api_key")) == ("m-1", "k-123")
        _rotate_one_field(site, self.team)

    def write_key(self, value, code):
        (self.team.folder / "new-password").write_text(value)
        return self.team.follow(*ROTATE, code, names=API | {"password=": "key="})

    def rotate_and_go_back(self):
        site, team = self.site, self.team
        assert "The new one is untested" in self.write_key("k-2", 3)
        tested = team.follow(FROM_VAULT, "Without a precheck", "wait", names=API, version=2)
        assert "may be revoked" in tested
        assert "api_key" in team.follow(FROM_VAULT, "See what you have", "list")
        self.write_key("typo", 5)
        team.follow(FROM_VAULT, "Go back", "kv rollback", names=API)
        assert site.file("api_key") == "k-2"
        (former,) = site.database.users()
        team.follow(FROM_VAULT, "Rotate a database credential now", "kv put")
        assert former not in site.database.users()

    def replace_a_password(self):
        site, team = self.site, self.team
        team.sh("vault kv patch secret/shop/db password=second && vault-bridge wait secret/shop/db")
        team.sh("vault kv patch secret/shop/db note=copied && vault-bridge wait secret/shop/db")
        team.follow(*LEAK, "kv patch", typed='{"password": "third"}', field="password")
        team.follow(leak_page.PAGE, leak_page.PROOF, "kv destroy", leaked="2,3")
        assert _destroyed(site, "shop/db") == [2, 3]
        assert site.file("db_password") == "third"

    def arrives(self, value):
        self.team.sh("vault-bridge wait secret/shop/api")
        assert self.site.file("api_key") == value

    def take_advice(self):
        site, team = self.site, self.team
        fields = team.folder / "fields.json"
        team.take_advice(self.write_key("typo", 5), "kv rollback")
        self.arrives("k-2")

        team.follow(FROM_VAULT, "Pause and resume", "command=pause")
        answer = "vault kv get -field=summary secret/bridge-status/default/requests"
        eventually(lambda: "is done" in team.sh(answer, None))
        team.take_advice(self.write_key("k-3", 3), "command=resume")
        eventually(lambda: "(resume api_key) is done" in team.sh(answer, None))
        self.arrives("k-3")
        team.follow(FROM_VAULT, "Pause and resume", "command=resume")

        site.vault.call("DELETE", f"{MOUNT}/data/shop/api")
        team.take_advice(team.advice("kv undelete"), "kv undelete")
        current = site.vault.get(f"{MOUNT}/metadata/shop/api")["current_version"]
        site.vault.put(f"{MOUNT}/destroy/shop/api", versions=[current])
        fields.write_text(json.dumps({"kye": "k-4"}))
        team.take_advice(team.advice("VersionDestroyed"), "@fields.json")
        fields.write_text(json.dumps({"key": "k-4"}))
        team.take_advice(team.advice("FieldMissing"), "@fields.json")
        self.arrives("k-4")

    def pass_a_closed_window(self):
        site, team = self.site, self.team
        day = site.sh("LC_ALL=C date -u -d '3 days' +%a").strip()
        windows = f"\nrollout:\n  windows: [allow: '{day} 00:00-00:01']\n"
        site.manager.edit("bridge.yaml", "\nrollout:\n", windows)
        site.sh(APPLY)
        (team.folder / "new-key").write_text("k-5")
        team.follow(FROM_VAULT, "Pass a closed window", "command=approve")
        eventually(lambda: site.swarm.read("shop_api", "api_key") == ["k-5"] * 2)


def test_every_command_of_its_pages_and_the_printed_advice(site):
    shop = Shop(site(1, company=Company))
    shop.add_secrets()
    shop.rotate_and_go_back()
    shop.replace_a_password()
    shop.take_advice()
    shop.pass_a_closed_window()
    texts = [*sections(FROM_VAULT).values(), sections(LEAK[0])[LEAK[1]]]
    assert {block for text in texts for block in blocks(text)} <= shop.team.followed
    assert shop.site.refusals() == []


@pytest.mark.acceptance
def test_a_week_after_moving_in(site):
    """After the set-up, the operators only deploy the stack that uses the new secret."""
    site = site(1, company=Company)
    operators, team = Team(site), SecurityTeam(site)
    operators.move_in()
    operators.deploy_the_edited_file()
    _set_the_folder_up(site, team)
    site.manager.edit("bridge.yaml", "files: all", "field: value")  # a folder of single values
    site.sh(APPLY)
    team.sh(f"vault kv put {FOLDER}/mail_token value=m-1 && vault-bridge wait {FOLDER}/mail_token")
    operators.stack["services"]["api"]["secrets"].append("shop_mail_token")
    operators.stack["services"]["api"]["command"] = PICKY
    operators.stack["secrets"]["shop_mail_token"] = {"external": True}
    site.sh("vault-bridge sync shop_mail_token")
    operators.deploy()

    path = "secret/shop/swarm/mail_token"
    (rotate,) = blocks(sections(FROM_VAULT)[ROTATE[1]])
    names = {"secret/shop/db": path, "password=@new-password": "value=@new-key"}
    rotate = instead(rotate, names | {"unused": "unused --assume-tested"})
    assert re.search(
        r"value of version 1 may be revoked", team.sh(f"printf m-2 > new-key\n{rotate}")
    )
    assert site.file("shop_mail_token") == "m-2"

    failure = team.sh(f"printf typo > new-key\n{rotate}", 5)
    (team.folder / "fields.json").write_text('{"value": "m-4"}')
    team.take_advice(failure, "@fields.json")
    output = team.sh(f"vault-bridge wait {path} --version 4 --until unused --assume-tested")
    assert re.search(r"value of version 2 may be revoked", output)

    replace = instead(leak_page.leak_block("value: write"), {"secret/shop/db": path})
    output = team.sh(f"""echo '{{"value": "m-5"}}' > typed; exec <typed\nfield=value\n{replace}""")
    assert re.search(r"value of version 4 may be revoked", output)
    assert site.file("shop_mail_token") == "m-5"

    _mistype_a_new_secret(team)
    _share_a_folder_with_the_entries(site, team)
    assert site.refusals() == []


def _mistype_a_new_secret(team):
    path = "secret/shop/swarm/sms"
    output = team.sh(f"vault kv put {path} vaule=s-1 && vault-bridge wait {path}", 3)
    team.take_advice(output, "@fields.json")
    team.sh(f"vault-bridge wait {path} --version 2")

    path = "secret/shop/swarm/sms+"  # Docker allows no such name
    assert "NameClash" in team.sh(f"vault kv put {path} value=s-1 && vault-bridge wait {path}", 3)
    team.sh(
        f"vault kv metadata delete {path}", further=[("delete", "secret/metadata/shop/swarm/x")]
    )
    eventually(lambda: "NameClash" not in team.sh("vault-bridge list", None))


def _share_a_folder_with_the_entries(site, team):
    tree = (
        f"{{kv: {{mount: {MOUNT}, prefix: shop/}}, name: '{{path}}', exclude: [swarm/*],"
        " field: password, alias: true, mirror: always}"
    )
    site.manager.edit("bridge.yaml", "\ntrees:\n", f"\ntrees:\n  - {tree}\n")
    site.sh(APPLY)
    for name in ("api_key", "further"):
        path = f"secret/shop/{name}"
        team.sh(f"vault kv put {path} password=k-2 && vault-bridge wait {path}")
    assert site.file("api_key") == "k-2"
    site.sh("vault-bridge sync further")
    team.sh("vault-bridge list")
