"""``check`` names errors and their remedies; ``policy`` grants exactly enough."""

import re
from collections import Counter

from tests.support.lab import Lab
from tests.support.swarm import IMAGE, SLEEPER


def _findings(lab: Lab, code: int = 0) -> dict[str, list[str]]:
    by_key: dict[str, list[str]] = {}
    for finding in lab.json("check", code=code)["findings"]:
        where = finding["where"].replace(lab.prefix, "")
        by_key.setdefault(where, []).append(f"{finding['level']}: {finding['message']}")
    return by_key


def test_printed_policy_is_sufficient_and_minimal(lab: Lab) -> None:
    """A rotation and all commands work with that policy, without Vault's default one."""
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}})
    lab.secret("user", {"api": {}}, kv={"path": "db", "field": "user"})
    lab.secret("deep", {"api": {}}, kv={"path": 'deep/er/a "quoted" name'})
    lab.rotate("db", user="shop")
    lab.rotate('deep/er/a "quoted" name')
    hcl = lab.cli("policy")
    paths = re.findall(r'^path "(.+)" \{ capabilities = \["(\w+)"\] \}', hcl, re.MULTILINE)
    assert sorted(paths) == sorted(
        [
            (f"{lab.mount}/metadata/db", "read"),
            (f"{lab.mount}/data/db", "read"),
            (f"{lab.mount}/subkeys/db", "read"),
            (rf"{lab.mount}/subkeys/deep/er/a \"quoted\" name", "read"),
            (rf"{lab.mount}/metadata/deep/er/a \"quoted\" name", "read"),
            (rf"{lab.mount}/data/deep/er/a \"quoted\" name", "read"),
            ("auth/token/lookup-self", "read"),
            ("auth/token/renew-self", "update"),
            ("sys/capabilities-self", "update"),
        ]
    )
    policy = lab.name("policy")
    lab.vault.policy(policy, hcl)
    lab.token_file.write_text(lab.vault.make_token(policy, no_default_policy=True))
    for command in ("plan", "sync", "status"):
        lab.cli(command)
    assert "error" not in lab.cli("check")
    value = lab.rotate("db", user="shop")
    lab.cli("sync")
    assert lab.swarm.read(lab.name("api"), lab.name("db")) == [value]

    for path, capability in paths:
        rule = f'path "{path}" {{ capabilities = ["{capability}"] }}'
        lab.vault.policy(policy, hcl.replace(rule, ""))
        output = _vault_findings_text(lab)
        assert rule in output, output


def _vault_findings_text(lab: Lab) -> str:
    findings = lab.json("check", code=None)["findings"]
    return "\n".join(f"{f['level']}: {f['message']}" for f in findings if f["where"] != "docker")


def test_missing_capabilities_come_with_their_policy_line(lab: Lab) -> None:
    lab.secret("db", {})
    lab.secret("key", {})
    lab.rotate("db")
    lab.rotate("key")
    policy = lab.name("policy")
    lab.vault.policy(policy, f'path "{lab.mount}/metadata/db" {{ capabilities = ["read"] }}')
    lab.token_file.write_text(lab.vault.make_token(policy))
    findings = _findings(lab, code=3)
    (version_note, db), (key,) = findings["secrets.db"], findings["secrets.key"]
    (names,) = [line for line in findings["vault"] if "subkeys" in line]
    assert names.startswith("note: the values were not checked")
    assert "at version 1" in version_note
    assert f'path "{lab.mount}/data/db" {{ capabilities = ["read"] }}' in db
    assert f'path "{lab.mount}/metadata/key" {{ capabilities = ["read"] }}' in key
    assert f'path "{lab.mount}/data/key" {{ capabilities = ["read"] }}' in key


def _printed(lab: Lab, *options: str, code: int) -> Counter[str]:
    """Count the printed findings by level."""
    output = lab.cli("check", *options, code=code)
    print(output)
    return Counter(re.findall(r"^(ok|note|warning|error) ", output, re.MULTILINE))


def test_one_cause_is_printed_once_and_json_has_every_finding(lab: Lab) -> None:
    names = [f"s{number}" for number in range(20)]
    lab.service("api", replicas=0)
    auth = {"method": "token", "token_file": str(lab.token_file)}
    lab.settings(vault={"address": lab.vault_address, "auth": auth, "status": {"mount": lab.mount}})
    for name in names:
        lab.secret(name, {"api": {}})
        lab.rotate(name)
    assert _printed(lab, code=0)["ok"] < 10
    assert _printed(lab, "--verbose", code=0)["ok"] > 40

    lab.token_file.write_text(lab.vault.make_token("default"))
    assert _printed(lab, code=3)["error"] == 1
    findings = _findings(lab, code=3)
    assert all("PermissionDenied" in findings[f"secrets.{name}"][0] for name in names)

    lab.token_file.write_text("not-a-token")
    assert "vault.status" in _findings(lab, code=4)
    assert "vault.status" not in lab.cli("check", code=4)
    lab.token_file.write_text(lab.vault.token)

    for name in names:
        lab.remove_from_config(name)
        lab.secret(name, {"absent": {}}, kv={"mount": lab.name("absent")})
    assert _printed(lab, code=3)["error"] == 2  # the mount, and the service


def test_rotate_on_path_needs_no_right_to_its_values(lab: Lab) -> None:
    on = {"rotate_on": {"mount": lab.mount, "path": "go"}}
    lab.leased("db", {}, {"mount": "none", "roles": ["a", "b"]}, lease=on)
    lab.token_file.write_text(lab.vault.make_token("default"))
    (go,) = _findings(lab, code=3)["secrets.db.lease.rotate_on"]
    assert f"{lab.mount}/metadata/go" in go
    assert f"{lab.mount}/data/go" not in go


def test_the_rule_to_list_a_folder_is_optional(lab: Lab) -> None:
    """Without it, the paths are read individually and nothing fails."""
    for name in "abcd":
        lab.secret(name, {}, kv={"path": f"apps/{name}"})
        lab.rotate(f"apps/{name}")
    hcl, policy = lab.cli("policy"), lab.name("policy")
    rule = f'path "{lab.mount}/detailed-metadata/apps/" {{ capabilities = ["list"] }}'
    assert rule in hcl
    for line in (rule, ""):
        lab.vault.policy(policy, hcl.replace(rule, line))
        lab.token_file.write_text(lab.vault.make_token(policy, no_default_policy=True))
        assert _findings(lab).keys() >= {f"secrets.{name}" for name in "abcd"}
        assert lab.status(code=3).keys() == set("abcd")  # no bridge has mirrored them


def test_kv_v1_mount_and_dead_token_are_reported(lab: Lab) -> None:
    old = f"{lab.mount}-v1"
    lab.vault.mount_kv(old, version=1)
    lab.secret("db", {}, kv={"mount": old, "path": "one"})
    (db,) = _findings(lab, code=3)["secrets.db"]
    assert "NotKvV2" in db
    assert f"vault kv enable-versioning {old}/" in db
    lab.vault.unmount(old)
    lab.token_file.write_text("not-a-token")
    (vault,) = _findings(lab, code=4)["vault"]
    assert "does not know the bridge's token" in vault


def test_warnings_about_the_file_are_findings(lab: Lab) -> None:
    lab.secret("db", {})
    lab.rotate("db")
    lab.settings(include=["conf.d/*.yml"])
    assert "no file matches this pattern" in _findings(lab)["configuration"][-1]
    assert "no warnings" not in lab.cli("check")


def test_risky_update_settings_are_reported(lab: Lab) -> None:
    health = {"Test": ["CMD", "true"], "Interval": 1_000_000_000}
    stop_first = {"Order": "stop-first"}
    lab.settings(rollout={})  # the tests' short bake would get a warning of its own
    lab.service("good", replicas=2, Healthcheck=health, update=stop_first | {"Delay": 10**10})
    lab.service("one", replicas=1, Healthcheck=health, update=stop_first)
    lab.service("ill", replicas=1)
    lab.service("stuck", replicas=2, Healthcheck=health, update={"FailureAction": "pause"})
    bare = {"TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Command": SLEEPER}}}
    lab.swarm.call("POST", "/services/create", {"Name": lab.name("bare"), **bare})
    job = {"Mode": {"ReplicatedJob": {"TotalCompletions": 1}}, **bare}
    lab.swarm.call("POST", "/services/create", {"Name": lab.name("job"), **job})
    lab.swarm.create_secret(lab.name("db_v1"), b"by hand")
    lab.service(
        "stacked",
        replicas=2,
        Healthcheck=health,
        secrets=[(lab.name("db_v1"), "db")],
        labels={"com.docker.stack.namespace": "shop"},
    )
    names = ("good", "one", "ill", "stuck", "bare", "job", "stacked")
    lab.secret("db", {name: {"target": "db"} for name in names})
    lab.rotate("db")
    findings = _findings(lab)
    assert "good" not in findings
    for name in ("one", "ill", "stuck", "bare"):
        note = findings[name].pop()
        assert note.startswith("note: ")
        assert "delay: 10s" in note
        assert ("replicas: 2" in note) == (name != "stuck")
    (one,), (unchecked,), (stuck,) = findings["one"], findings["ill"], findings["stuck"]
    assert "a rotation interrupts it" in one
    assert "start-first" in one
    assert "no health check" in unchecked
    assert "stays paused" in stuck
    assert len(findings["bare"]) == 3  # the engine's defaults count
    assert "WouldRerun" in findings["secrets.db.services.job"][0]
    assert "job" not in findings
    stacked = "\n".join(findings["stacked"])
    assert "note: it belongs to the stack shop" in stacked
    assert f"give {lab.name('db')} `alias: true`" in stacked
    assert lab.name("db_v1") not in stacked  # the swarm does not know the stack's file
    assert "vault-bridge render" in stacked
    assert any("autolock" in line for line in findings["docker"])


def test_a_wrong_field_is_found_before_a_rotation(lab: Lab) -> None:
    """Field names are checked without reading values; `--values` checks the rest."""
    vault, _ = lab.through_proxies()
    lab.secret("db", {}, kv={"field": "passwort"})
    lab.secret("map", {}, kv={"path": "db", "field": "nested"})
    lab.secret("dsn", {}, kv={"path": "db"}, template="{{ user }}:{{ password | default('') }}")
    lab.secret("key", {}, kv={"path": "db", "field": "key"}, decode="base64")
    value = lab.canary()
    lab.vault.write(lab.mount, "db", password=value, nested={"a": value}, key=f"{value} no base64")
    findings = _findings(lab, code=3)
    (db,) = findings["secrets.db.kv.field"]
    assert db.startswith("error: FieldMissing: version 1 of ")
    assert "has no field 'passwort'; correct `kv.field`, or write a version that has it" in db
    (nested,) = findings["secrets.map.kv.field"]
    assert "FieldNotText" in nested
    (dsn,) = findings["secrets.dsn.template"]
    assert dsn.startswith("warning: FieldMissing")
    assert "secrets.key.kv.field" not in findings
    assert not any("/data/" in exchange.path for exchange in vault.exchanges)

    findings = {}
    for finding in lab.json("check", "--values", code=3)["findings"]:
        findings.setdefault(finding["where"].replace(lab.prefix, ""), []).append(finding["message"])
    reads = [exchange for exchange in vault.exchanges if f"{lab.mount}/data/db" in exchange.path]
    assert len(reads) == 1
    (key,) = findings["secrets.key.kv.field"]
    assert key.startswith("NotBase64: version 1")
    assert "FieldMissing" in findings["secrets.db.kv.field"][0]

    lab.vault.write(
        lab.mount, "db", password=value, passwort=value, nested="x", key="eA==", user="u"
    )
    findings = _findings(lab)
    assert not any("Field" in line for lines in findings.values() for line in lines)
    output = lab.cli("check", "--values")
    assert output.count("was read, and fits") == 4
    assert value not in output


def test_correcting_the_field_clears_a_refusal_that_is_stored(lab: Lab) -> None:
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}}, kv={"field": "passwort"})
    value = lab.rotate("db")
    lab.cli("sync", code=3)
    (stored,) = [line for line in _findings(lab, code=3)["secrets.db"] if "FieldMissing" in line]
    assert "version 1" in stored
    assert lab.cli("check", code=3).count("FieldMissing") == 1
    lab.remove_from_config("db")
    lab.rotate("moved", passwort="x")
    lab.secret("db", {"api": {}}, kv={"path": "moved", "field": "passwort"})
    assert "FieldMissing" not in lab.cli("check")
    lab.remove_from_config("db")
    lab.secret("db", {"api": {}})
    findings = _findings(lab)
    assert not any("FieldMissing" in line for lines in findings.values() for line in lines)
    assert "held" not in lab.cli("plan")
    lab.cli("sync")
    assert lab.swarm.read(lab.name("api"), lab.name("db")) == [value]
    assert lab.status()["db"]["state"] == "Synced"


def test_services_that_request_by_label_are_found_before_the_first_rotation(lab: Lab) -> None:
    """The findings are the same before and after the tree's secret is mirrored."""
    db, key = lab.name("db"), lab.name("app_key")
    labels = {f"vault-bridge.{name}": "" for name in (db, key)}
    lab.service("api", replicas=1, labels=labels)
    lab.secret("db", {})
    lab.rotate("db")
    lab.rotate("apps/key")
    tree = {"kv": {"mount": lab.mount, "prefix": "apps"}, "name": f"{lab.name('app')}_{{path}}"}
    lab.settings(
        discovery={"allow_services": [lab.name("api")]}, trees=[{**tree, "field": "password"}]
    )
    for _ in range(2):
        findings = _findings(lab)
        for name in ("db", "app_key"):
            assert findings[f"api, label vault-bridge.{name}"] == ["ok: 1 task"]
        assert not [line for line in findings.get("api", ()) if line.startswith("ok")]
        lab.sync()
