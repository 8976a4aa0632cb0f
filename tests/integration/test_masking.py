"""No output contains a value, although the engine and the database quote it (I6)."""

import json
import uuid
from contextlib import closing

import pytest
import requests

from bridge.config import load
from bridge.errors import VaultError
from bridge.servers.vault import Vault
from bridge.sources.database.source import DatabaseRole
from tests.integration.vault_status import enable, wait
from tests.support.lab import Lab
from tests.support.processes import eventually
from tests.support.scrapes import Scrapes

pytestmark = pytest.mark.delivery

EXPANSION = "failed to expand templated secret"


def word(lab: Lab) -> str:
    """Return a canary that Go parses as one identifier, and so quotes whole."""
    lab.canaries.append(f"Canary{uuid.uuid4().hex}")
    return lab.canaries[-1]


def templated(lab: Lab, **service) -> Scrapes:
    """Put a service on the first version of a template, with all outputs of the bridge on."""
    scrapes = Scrapes()
    lab.secret("key", {"api": {"target": "key"}}, template_driver="golang")
    lab.settings(
        http={"listen": f"127.0.0.1:{scrapes.port}"},
        audit={"file": str(lab.folder / "audit.jsonl")},
    )
    lab.swarm.create_secret(lab.name("other"), word(lab).encode())
    lab.service("api", replicas=1, secrets=[(lab.name("other"), "other")], **service)
    enable(lab, lab.mount, trigger=False)
    lab.rotate("key")
    lab.sync()
    return scrapes


def labels(lab: Lab) -> str:
    objects = [*lab.swarm.call("GET", "/secrets"), *lab.swarm.call("GET", "/configs")]
    return json.dumps([item["Spec"].get("Labels") for item in objects])


def in_vault(lab: Lab) -> str:
    """Return all versions of the secret's status, and the note on its path."""
    path = f"bridge-status/{lab.name('bridge')}/secrets/{lab.name('key')}"
    versions = lab.vault.get(f"{lab.mount}/metadata/{path}")["versions"]
    documents = [
        lab.vault.get(f"{lab.mount}/data/{path}?version={version}") for version in versions
    ]
    return json.dumps([documents, lab.vault.get(f"{lab.mount}/metadata/key")["custom_metadata"]])


def outputs(lab: Lab, scrapes: Scrapes) -> dict[str, str]:
    """Return the outputs of a running bridge and its commands; the lab searches the log."""
    texts = {path: scrapes.get(path)[1] for path in ("/", "/status.json", "/readyz", "/metrics")}
    for command in ("status", f"status {lab.name('key')}", "status --json", "plan", "check"):
        texts[command] = lab.cli(*command.split(), code=None)
    texts["report"] = lab.cli("evidence", "--report", code=None)
    texts["wait"] = wait(lab, "--timeout", "1s", code=None)
    texts["evidence"] = (lab.folder / "audit.jsonl").read_text()
    return texts | {"labels": labels(lab), "vault": in_vault(lab)}


def leaking(lab: Lab, texts: dict[str, str]) -> list[str]:
    return [name for name, text in texts.items() if any(canary in text for canary in lab.canaries)]


@pytest.mark.parametrize(
    ("template", "on_failure", "cause"),
    [
        ("pw{{NAME}}x", "pause", "line 1: an unknown function"),
        # Go prints what the template has read, without quotation marks.
        ('\n{{ range secret "other" }}NAME{{ end }}', "rollback", "line 2: an action fails"),
    ],
)
def test_template_error_is_masked_in_every_output(lab, inbox, template, on_failure, cause):
    scrapes = templated(lab, update={"FailureAction": on_failure})
    lab.notify(f"json://{inbox.address}/hook")
    bridge = lab.start()
    wait(lab, "--instance", lab.name("bridge"))
    lab.vault.write(lab.mount, "key", password=template.replace("NAME", word(lab)))
    eventually(lambda: EXPANSION in labels(lab) and EXPANSION in in_vault(lab))
    eventually(lambda: EXPANSION in json.dumps(inbox.got))

    assert leaking(lab, {"engine": json.dumps(lab.swarm.call("GET", "/tasks"))}) == ["engine"]
    texts = outputs(lab, scrapes) | {"log": bridge.log.read_text()}
    assert leaking(lab, texts | {"notifications": json.dumps(inbox.got)}) == []
    status = lab.status(code=None)["key"]
    assert status["reason"] == "CannotStart"
    assert cause in status["message"]
    assert "`template_driver`" in status["message"]

    value = lab.rotate("key")
    bridge.wait_for("good", version=3)
    assert lab.swarm.read(lab.name("api"), "key") == [value]


def test_label_of_an_earlier_release_is_masked_and_rewritten(lab):
    scrapes = templated(lab)
    lab.vault.write(lab.mount, "key", password=f"pw{{{{{word(lab)}}}}}x")
    lab.cli("sync", code=None)
    errors = (task["Status"].get("Err", "") for task in lab.swarm.call("GET", "/tasks"))
    error = next(error for error in errors if lab.canaries[-1] in error)
    secret = lab.swarm.secret(lab.name("key_v2"))
    label = f"vault-bridge.blocked.{lab.swarm.service(lab.name('api'))['ID']}"
    mark = json.loads(secret["Spec"]["Labels"][label])
    secret["Spec"]["Labels"][label] = json.dumps(mark | {"why": f"{error}; 1 of 1 task runs"})
    path, index = f"/secrets/{secret['ID']}/update", secret["Version"]["Index"]
    lab.swarm.call("POST", path, secret["Spec"], version=index)

    texts = {command: lab.cli(command, code=None) for command in ("status", "plan", "check")}
    assert leaking(lab, texts | {"labels": labels(lab)}) == ["labels"]

    lab.start()
    eventually(lambda: not leaking(lab, {"labels": labels(lab)}))
    scrapes.wait_for("/status.json", 200, EXPANSION)
    wait(lab, "--instance", lab.name("bridge"), code=3)
    assert leaking(lab, outputs(lab, scrapes)) == []
    assert lab.status(code=None)["key"]["reason"] == "CannotStart"


STATEMENTS = {
    'SELECT "{{password}}"': "42703",
    'SET ROLE "{{password}}"': "22023",
    "SET statement_timeout = '{{password}}'": "22023",
    "SELECT '{{password}}'::int[]": "22P02",
    "SELECT '{{password}}'::regclass": "42P01",
    "CREATE ROLE x PASSWORD {{password}}": "42601",
    "DO $$ BEGIN RAISE EXCEPTION 'weak: %', '{{password}}'; END $$": "P0001",
}


def test_password_in_a_refused_statement_is_masked(lab, database):
    """A one-letter alphabet makes the password recognisable however the database mangles it."""
    policy = 'length = 20\nrule "charset" { charset = "z" }'
    lab.vault.put(f"sys/policies/password/{lab.name('z')}", policy=policy)
    lab.vault.put(f"{database.mount}/config/pg", password_policy=lab.name("z"))
    with closing(Vault(load(str(lab.write_config()), {}).settings.vault)) as vault:
        for statement, code in STATEMENTS.items():
            role = f"{database.mount}/roles/app"
            lab.vault.put(role, db_name="pg", creation_statements=[statement])
            with pytest.raises(requests.HTTPError) as answered:
                lab.vault.get(f"{database.mount}/creds/app")
            assert "zzz" in answered.value.response.text

            with pytest.raises(VaultError) as raised:
                vault.leases._issue_with_custody_token(  # noqa: SLF001
                    DatabaseRole("", database.mount, "app"), lab.vault.token, ""
                )
            assert "zzz" not in str(raised.value)
            assert f"SQLSTATE {code}" in str(raised.value)
            assert "`creation_statements`" in str(raised.value)
