"""Values in environment variables: their copy to Vault, and their use in a half-moved stack.

``Lab`` searches all output for the values.
"""

import json
import subprocess
import tarfile

import pytest
import yaml

from bridge.setup.command_values import CommandValue, Form
from bridge.setup.stack_edit import ServiceToEdit, describe_edits
from tests.integration.vault_status import as_operator, enable, wait
from tests.support.images import docker, static_busybox
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery

FREED = "may be revoked"


def set_variables(lab, service, *variables):
    def change(spec):
        spec["TaskTemplate"]["ContainerSpec"]["Env"] = list(variables)

    lab.swarm.update_service(lab.name(service), change)


def run_printed(lab, edit):
    """Run an edit's command, which returns once the new tasks are healthy."""
    script = edit.replace("docker service update", "docker service update -q --no-resolve-image")
    environ = {"DOCKER_HOST": lab.swarm.host, "PATH": "/usr/local/bin:/usr/bin:/bin"}
    subprocess.run(["sh", "-c", script], env=environ, check=True)


def test_a_password_in_a_url_is_in_use_until_that_variable_is_gone(lab):
    password = lab.rotate("key")
    url = f"DATABASE_URL=postgresql://shop:{password}@db/shop"
    lab.swarm.create_secret(lab.name("key_v1"), password.encode())
    lab.service("backup", replicas=1, secrets=[(lab.name("key_v1"), "key")])
    lab.service("web", replicas=1, Env=[url, "LOG_LEVEL=info"])
    lab.secret("key", {})
    web = lab.name("web")
    lab.behind_guard()
    enable(lab, lab.mount, trigger=False)

    assert "DATABASE_URL" in lab.cli("check", "--docker-host", lab.swarm.host, code=None)
    assert "the guard hides variables" in lab.run("adopt", "--dry-run").stderr
    assert f"DATABASE_URL of {web}" in as_operator(lab, "adopt")[0]
    lab.start().wait_for("wish_done")
    lab.cli("sync")
    assert lab.status()["key"]["reason"] == "HandMadeInUse"

    new = lab.rotate("key")
    eventually(lambda: lab.swarm.read(lab.name("backup"), "key") == [new])
    set_variables(lab, "web", f"{url}?connect_timeout=5", "LOG_LEVEL=debug")
    lab.cli("sync", code=None)
    output = " ".join(
        wait(lab, "--until", "unused", "--assume-tested", "--timeout", "5s", code=3).split()
    )
    assert FREED not in output
    assert "DATABASE_URL" in output
    assert web in lab.cli("status", lab.name("key"), code=3)

    set_variables(lab, "web", "LOG_LEVEL=debug")
    eventually(lambda: FREED in wait(lab, "--until", "unused", "--assume-tested", code=None))
    lab.swarm.roll_back(web)
    eventually(
        lambda: (
            FREED
            not in wait(lab, "--until", "unused", "--assume-tested", "--timeout", "2s", code=None)
        )
    )


def test_a_service_without_a_stack_moves_by_the_printed_command(lab):
    password, key = f"{lab.canary()}/", f"{lab.canary()} 'ä' $x\n"
    url = f"postgresql://shop:{password[:-1]}%2F@db/shop"
    lab.swarm.create_secret(lab.name("db_v1"), f"{password}\n".encode())
    lab.service("backup", replicas=0, secrets=[(lab.name("db_v1"), "db")])  # no task has the file
    variables = {"DATABASE_URL": url, "API_KEY": key, "discovery.type": "single node"}
    check = {"Test": ["CMD-SHELL", 'test -n "$API_KEY"'], "Interval": 10**9 // 2}
    web = lab.name("web")
    lab.service(
        "web", replicas=1, Env=[f"{n}={v}" for n, v in variables.items()], Healthcheck=check
    )

    options = ("--mount", lab.mount, "--path", "{name}", "--no-services", "--leave", "*")
    options += ("--take", f"{web}:[AD]*")
    entries = yaml.safe_load(as_operator(lab, "config", "convert", *options)[0])["secrets"]
    for name, own in {"db": lab.name("db"), "key": "api_key", "url": "database_url"}.items():
        lab.secret(name, {}, **entries[own])

    dry_run = json.loads(as_operator(lab, "adopt", "--copy", "--dry-run", "--json")[0])
    assert [value["result"] for value in dry_run["values"]] == ["copied"] * 3
    as_operator(lab, "adopt", "--copy")
    repeated = json.loads(as_operator(lab, "adopt", "--copy", "--json")[0])
    assert [value["result"] for value in repeated["values"]] == ["present"] * 3
    paths = lab.vault.call("LIST", f"{lab.mount}/metadata")["data"]["keys"]
    assert sorted(paths) == sorted(["api_key", lab.name("db")])

    lab.cli("adopt", lab.name("db"), lab.name("key"), lab.name("url"))
    lab.cli("sync")
    (edit,) = repeated["edits"]
    run_printed(lab, edit)

    spec = lab.swarm.service(web)["Spec"]["TaskTemplate"]["ContainerSpec"]
    assert spec["Env"] == ["discovery.type=single node"]
    (exported,) = lab.swarm.run(web, "cat", "/proc/1/environ")
    assert {f"{n}={v}" for n, v in variables.items()} <= set(exported.split("\0"))
    lab.cli("sync")
    assert {secret["reason"] for secret in lab.status().values()} == {"UpToDate"}


def test_a_value_in_a_command_moves_with_its_variable_and_is_then_freed(lab):
    password, job, web = lab.canary(), lab.name("job"), lab.name("web")
    lab.service("web", replicas=1, Env=[f"API_TOKEN={password}"], StopSignal="KILL")
    script = f"printf %s '{password}' > /got; exec sleep 1d"
    lab.service("job", replicas=1, command=["sh", "-c", script], StopSignal="KILL")
    options = ("--mount", lab.mount, "--path", "key", "--leave", "*", "--take", f"{web}:*")
    (entry,) = yaml.safe_load(as_operator(lab, "config", "convert", *options)[0])[
        "secrets"
    ].values()
    lab.secret("key", {}, **entry)
    edits = json.loads(as_operator(lab, "adopt", "--copy", "--json")[0])["edits"]
    lab.behind_guard()
    enable(lab, lab.mount, trigger=False)
    as_operator(lab, "adopt")
    findings = json.loads(lab.run("check", "--json", code=None).stdout)["findings"]
    assert [each["where"] for each in findings if "variable" in each["message"]] == [
        f"{job}, {web}"
    ]

    lab.start()
    lab.cli("sync")
    for edit in edits:
        run_printed(lab, edit)
    new = f"{lab.canary()} '$x'"
    lab.vault.write(lab.mount, "key", password=f"{new}\n")
    assert FREED in " ".join(wait(lab, "--until", "unused", "--assume-tested").split())
    assert lab.swarm.run(job, "cat", "/got") == [new]
    assert f"API_TOKEN={new}\0" in lab.swarm.run(web, "cat", "/proc/1/environ")[0]


def test_a_health_check_works_without_a_shell_and_a_stack(lab):
    archive, image, web = lab.folder / "bare.tar", lab.name("bare:local"), lab.name("web")
    with tarfile.open(archive, "w") as tree:
        tree.add(static_busybox().resolve(), "app/busybox")
    docker(lab.swarm, "import", str(archive), image)
    check = ["CMD", "/app/busybox", "grep", "-q", "KEY=first", "/proc/self/environ"]
    lab.swarm.create_secret(lab.name("key"), b"first")
    lab.service(
        "web",
        replicas=1,
        command=["/app/busybox", "sleep", "1d"],
        Image=image,
        Env=["KEY=first"],
        StopSignal="KILL",
        Healthcheck={"Test": check, "Interval": 10**9 // 2},
    )
    spec, secrets = lab.swarm.service(web)["Spec"], {"KEY": lab.name("key")}
    service = ServiceToEdit(
        spec=spec,
        image={},
        has_shell=False,
        secrets=secrets,
        variables=["KEY"],
        values=[CommandValue("KEY", "first", Form.PASSWORD)],
        hidden=(),
    )
    run_printed(lab, *describe_edits([service]))
    (task,) = lab.swarm.tasks(web)
    assert not task["Spec"]["ContainerSpec"].get("Env")


def test_variables_that_differ_are_not_copied_to_one_path(lab):
    for service in ("a", "b"):
        lab.service(service, replicas=0, Env=[f"KEY={lab.canary()}"])
    lab.secret("key", {}, adopt_variables={lab.name("a"): ["KEY"], lab.name("b"): ["KEY"]})
    output, _ = as_operator(lab, "adopt", "--copy", code=3)
    assert output.count("not copied") == 2
    assert "docker service update" not in output

    lab.rotate("key")  # which is the first version only if nothing was copied
    assert lab.vault.get(f"{lab.mount}/data/key")["metadata"]["version"] == 1
    assert "does not have this value" in as_operator(lab, "adopt", "--copy", code=3)[0]


@pytest.mark.delivery
def test_the_edit_keeps_a_service_with_its_volume(two_node_lab):
    lab = two_node_lab
    web, volume = lab.name("web"), {"Type": "volume", "Source": "uploads", "Target": "/uploads"}
    lab.swarm.create_service(web, replicas=1, Env=[f"API_KEY={lab.canary()}"], Mounts=[volume])
    lab.swarm.wait_running(web, 1)
    lab.swarm.run(web, "sh", "-c", "echo kept | tee /uploads/file")
    options = ("--mount", lab.mount, "--path", "{name}", "--no-services")
    (entry,) = yaml.safe_load(as_operator(lab, "config", "convert", *options)[0])[
        "secrets"
    ].values()
    lab.secret("key", {}, **entry)
    (edit,) = json.loads(as_operator(lab, "adopt", "--copy", "--json")[0])["edits"]
    assert "RestartUnsafe" in lab.run("adopt").stderr

    lab.cli("sync")
    script = edit.replace("docker service update", "docker service update -q --no-resolve-image")
    environ = {"DOCKER_HOST": lab.swarm.host, "PATH": "/usr/local/bin:/usr/bin:/bin"}
    subprocess.run(["sh", "-c", script], env=environ, check=True)
    assert lab.swarm.run(web, "cat", "/uploads/file") == ["kept\n"]
    assert "RestartUnsafe" not in lab.cli("check", code=None)
