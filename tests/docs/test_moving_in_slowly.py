"""A team takes its time over "Move in", so that the bridge could undo each step before the next."""

import json
import time

import pytest
import yaml

from tests.docs import hand_rotated
from tests.docs.hand_rotated import CONVERT, COPY, KINDS, PAGE
from tests.docs.stack_site import site
from tests.docs.team import Team
from tests.support import pem
from tests.support.company import Company
from tests.support.processes import eventually

__all__ = ["site"]  # fixtures

pytestmark = [pytest.mark.delivery, pytest.mark.acceptance, pytest.mark.timeout(3000)]

PAUSE = 120
"""Seconds after each step; twice the time for which a task must run to count as staying up."""

FILES = {
    "shop_api": ("db_password_v2", "api_key", "tls.crt", "tls.key"),
    "shop_pay": ("db_password_v2", "api_key"),
}


def read_later(team):
    """Return what all tasks read after the pause; a hand-made value is its Docker secret's name."""
    time.sleep(PAUSE)
    values = []
    for service, targets in FILES.items():
        for target in targets:
            (value,) = set(team.swarm.read(service, target))
            values.append(value.splitlines()[0].removeprefix(f"{team.canary}-"))
    return " ".join(values)


def status_of(team, name, code):
    status = team.sh(f"vault-bridge status {name} --json 2>/dev/null", code)
    (secret,) = json.loads(status)["secrets"]
    return secret


def copy_with_one_entry_for_the_pair(team):
    """Follow steps 1 and 2, but give the certificate and its key one entry with two files."""
    hand_rotated.install(team.site)
    team.site.follow(PAGE, CONVERT)
    entries = yaml.safe_load(team.entries_file().read_text())
    mount = entries["secrets"].pop("tls_cert")["kv"]["mount"]
    del entries["secrets"]["tls_key"]
    entries["secrets"]["tls"] = {
        "kv": {"mount": mount, "path": "shop/tls"},
        "files": {"cert": {"field": "cert"}, "key": {"field": "key"}},
        "alias": True,
    }
    team.entries_file().write_text(yaml.safe_dump(entries))
    team.site.manager.edit("bridge.yaml", "\nrollout:\n", f"\n{KINDS}")
    team.site.follow(PAGE, COPY)


def test_each_task_reads_what_the_page_says_after_each_step(site):
    team = Team(site(1, company=Company))
    tasks = team.task_ids()
    team.move_in()
    api = "db_password_v2 api_key_v3 tls_cert_v4 tls_key_v4"
    assert read_later(team) == f"{api} db_password_v2 api_key_v2"
    assert team.task_ids() == tasks

    team.deploy_the_edited_file()
    tasks = team.task_ids()
    assert read_later(team) == f"{api} db_password_v2 api_key_v3"
    assert team.task_ids() == tasks
    team.settle()

    assert "hand-made api_key_v2 may be revoked" in " ".join(team.rotate("second").split())
    rotated = "db_password_v2 second {} db_password_v2 second"
    assert read_later(team) == rotated.format("tls_cert_v4 tls_key_v4")
    team.replace_the_certificate()
    assert read_later(team) == rotated.format("new-cert new-key")
    team.settle()


def test_a_certificate_that_is_renewed_before_step_4_holds_the_secret(site):
    team = Team(site(1, company=Company))
    copy_with_one_entry_for_the_pair(team)
    assert "tls has several files" in " ".join(hand_rotated.adopt(team.site).split())
    team.settle(3)  # for the forgotten service
    tls = status_of(team, "tls", 0)
    assert (tls["state"], tls["reason"]) == ("Synced", "HandMadeInUse")

    for name, content in {"new.crt": pem.NEW.cert, "new.key": pem.NEW.key}.items():
        (team.site.manager.home / name).write_text(content)
    team.sh("vault kv put secret/shop/tls cert=@new.crt key=@new.key")
    team.sh("vault-bridge resume api_key --wait")
    team.sh("vault-bridge sync; vault-bridge plan")
    assert "shop_api" in team.sh("vault-bridge check")
    tls = status_of(team, "tls", 3)
    assert (tls["state"], tls["reason"]) == ("Held", "HandMadeInUse")
    assert [service["name"] for service in tls["services"]] == ["shop_api"]
    assert "name the alias" in tls["to_do"]
    for command in ("list", "wait secret/shop/tls --timeout 20s"):
        script = f'vault-bridge {command} || echo "exit code $?"'
        output = " ".join(team.as_security_team(script).split())
        assert "exit code 3" in output
        assert "shop_api" in output
        assert "name the alias" in output

    team.stack["secrets"]["tls_cert_v4"]["name"] = "tls_cert"
    team.stack["secrets"]["tls_key_v4"]["name"] = "tls_key"
    team.stack["secrets"]["api_key_v2"]["name"] = "api_key"
    team.deploy()
    team.settle()
    team.as_security_team("vault-bridge wait secret/shop/tls")
    assert team.site.file("tls.crt").strip() == pem.NEW.cert.strip()


def test_a_manual_rollback_after_step_4_stays(site):
    team = Team(site(1, company=Company))
    team.move_in()
    team.deploy_the_edited_file()
    eventually(lambda: status_of(team, "api_key", 0)["unused"], seconds=300)
    team.sh("docker service rollback --detach shop_pay")
    assert read_later(team).endswith(" api_key_v2")
    assert status_of(team, "api_key", 3)["reason"] == "SetAside"
    assert team.site.refusals() == []


@pytest.mark.parametrize("is_postponed", [False, True])
def test_a_pair_with_the_aliases_names_announces_its_restart(site, is_postponed):
    team = Team(site(1, company=Company))
    for name in ("tls_cert", "tls_key"):
        team.swarm.create_secret(name, f"{team.canary}-{name}\n".encode())
        team.stack["secrets"][f"{name}_v4"]["name"] = name
    team.deploy()
    for name in ("tls_cert_v4", "tls_key_v4"):
        team.sh(f"docker secret rm {name}")
    copy_with_one_entry_for_the_pair(team)
    team.sh("vault-bridge policy --commands | sh")
    tasks, certificate = team.task_ids(), team.site.file("tls.crt")
    assert "restarts shop_api" in " ".join(team.sh("vault-bridge adopt --dry-run").split())

    if is_postponed:
        assert "No service is restarted" in team.sh("vault-bridge adopt api_key db_password")
        team.sh("vault-bridge deploy")
        team.sh("vault-bridge sync", 3)  # for the forgotten service
        assert team.task_ids() == tasks
        assert "That restarts shop_api." in team.sh("vault-bridge adopt tls")
    else:
        assert "That restarts shop_api." in team.sh("vault-bridge adopt")
        plan = " ".join(team.sh("vault-bridge deploy").split())
        assert "shop_api tls_cert, tls_key -> tls_cert_v1, tls_key_v1" in plan
    eventually(lambda: team.swarm.references("shop_api")["tls.crt"] == "tls_cert_v1")
    team.as_security_team("vault-bridge wait secret/shop/tls")
    assert team.site.file("tls.crt") == certificate
    assert team.site.refusals() == []
