"""Convert, adopt, rotate, render and deploy, without editing the stack."""

import subprocess

import pytest
import yaml

from tests.support.processes import eventually

pytestmark = pytest.mark.delivery

STACK = """\
version: "3.3"
services:
  web:
    image: busybox:local
    command: [sh, -c, 'trap "exit 0" TERM; sleep 99999 & wait']
    deploy: {endpoint_mode: dnsrr, update_config: {monitor: 1s}}
    secrets:
      - token
      - {source: token, target: again}
      - {source: one, uid: "${OWNER:-1000}", mode: 0440}
      - {source: two, mode: "${MODE-0400}"}
      - long
      - plain
      - numbered
  idle:
    image: busybox:local
    deploy: {endpoint_mode: dnsrr, replicas: 0}
    secrets: [token, {source: token, target: last}, one]
secrets:
  token: {external: {name: "${P}blog_token_v1"}}
  one: {external: {name: "${P}shard_1"}}
  two: {external: {name: replaced}}
  long: {external: {name: $LONG}}
  plain: {external: {name: "${P}db"}}
  numbered: {external: {name: "${P}db_v2"}}
"""
SECOND = """\
version: "3.3"
services:
  idle:
    secrets: [{source: one, target: moved}, tls]
secrets:
  two: {external: {name: "${P}shard_2"}}
  tls: {external: {name: "${P}tls-key.7"}}
"""


def test_a_converted_stack_keeps_the_new_versions(lab):
    stack, environ = lab.name("blog"), {"P": lab.prefix, "LONG": lab.name("").ljust(56, "x")}
    web, idle = f"{stack}_web", f"{stack}_idle"

    def write(name, text):
        (lab.folder / name).write_text(text)
        return str(lab.folder / name)

    def deploy(*files):
        words = ["docker", "stack", "deploy", "--resolve-image=never", *(f"-c={f}" for f in files)]
        env = lab.environ(DOCKER_HOST=lab.swarm.host, **environ)
        subprocess.run([*words, stack], env=env, check=True)

    def templates():
        return [lab.swarm.service(name)["Spec"]["TaskTemplate"] for name in (web, idle)]

    def references():
        return [lab.swarm.references(name) for name in (web, idle)]

    names = ("blog_token_v1", "shard_1", "shard_2", "db", "db_v2", "tls-key.7")
    values = {name: lab.canary() for name in (*map(lab.name, names), environ["LONG"])}
    for name, value in values.items():
        lab.swarm.create_secret(name, value.encode())
    files = write("stack.yml", STACK), write("second.yml", SECOND)
    deploy(*files)
    lab.swarm.wait_running(web, 1)
    deployed, by_hand = templates(), references()

    text = lab.cli("config", "convert", *files, "--stack", stack, "--mount", lab.mount, **environ)
    lab.settings(include=[write("converted.yaml", text)])
    entries = yaml.safe_load(text)["secrets"].values()
    paths = {entry["stack_keys"][stack][0]: entry["kv"]["path"] for entry in entries}
    for key, path in paths.items():
        lab.vault.write(lab.mount, path, password=values[(by_hand[0] | by_hand[1])[key]])
    lab.cli("adopt")
    lab.cli("sync")
    assert templates() == deployed  # so the bridge read every target, owner and mode as Docker did

    new = {key: lab.rotate(path) for key, path in paths.items()}
    lab.cli("sync")
    rotated = references()
    assert not values.keys() & {name for each in rotated for name in each.values()}
    for arguments in (("--compose-version", "3.3"), files):
        deploy(*files, write("override.yml", lab.cli("render", *arguments, **environ)))
        assert references() == rotated
    for target, key in (("again", "token"), ("two", "two")):
        eventually(lambda t=target, k=key: lab.swarm.read(web, t) == [new[k]])

    deploy(*files)  # the control: without the override it goes back
    assert references() == by_hand
