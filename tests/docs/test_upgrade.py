"""A running stack of the previous release is upgraded by the changelog's commands alone."""

import json
import re
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from bridge.model.configuration.desired import Rollout
from bridge.model.swarm.task_history import RECOVERY_PERIOD
from tests.docs.pages import blocks, for_a_test, instead, script_of, sections, steps
from tests.docs.stack_edits import merge_printed_edit
from tests.docs.stack_site import Site
from tests.support.images import docker, import_bridge
from tests.support.lab import ROOT, Lab
from tests.support.logins import HEALTH, LoginLoad
from tests.support.prechecks import HEADERS, serving_api
from tests.support.processes import eventually
from tests.support.relay import Relay
from tests.support.swarm import IMAGE, PrivateSwarm

pytestmark = [pytest.mark.acceptance, pytest.mark.timeout(3600)]

PREVIOUS = "9c384efc"
"""The commit of the release that is upgraded."""

_WITH_HAPROXY = "e4295564"
"""Release 0.10.0, whose `init --write-stack` puts HAProxy before the engine."""

_FORMER_IMAGE = "vault-swarm-bridge:former"
"""Not the release's own tag, which this checkout shares until its version is raised."""

_SECRETS = """\
  slow_key: {kv: {mount: secret, path: slow/key, field: key}, alias: true}
  down_key: {kv: {mount: secret, path: down/key, field: key}}
  queue_key: {kv: {mount: secret, path: queue/key, field: key}, alias: true}
  shop_db:
    database: {mount: database, role: shop}
    format: json
    alias: true
    lease: {grace: 2s}
    services: {shop_worker: {kind: worker}}
"""

_DATABASE = """\
psql -c 'CREATE ROLE shop_app LOGIN' -c 'CREATE DATABASE shop OWNER shop_app' postgres
psql -c 'SET ROLE shop_app' -c 'CREATE TABLE orders (id int)' shop
vault-bridge database setup --kind postgresql --database shop --user shop_app \\
  --address "$PGHOST:$PGPORT" --tls disable > setup.sh
sh setup.sh
"""

_PICKY = f"""\
docker service create --name picky --secret db_password --no-resolve-image --endpoint-mode dnsrr \\
  --stop-signal KILL {IMAGE} sh -c '! grep -q bad /run/secrets/db_password && exec sleep 1d'
"""

_SLOW = f"""\
docker service create --name slow --secret slow_key --no-resolve-image --endpoint-mode dnsrr \\
  --stop-signal KILL {IMAGE} sleep 1d
"""

_CREATE = "docker service create --no-resolve-image --endpoint-mode dnsrr --stop-signal KILL"

_BY_HAND = f"""\
printf older | docker secret create mail_key_v6 -
printf first | docker secret create mail_key_v7 -
{_CREATE} --name mail --secret source=mail_key_v7,target=mail_key {IMAGE} sleep 1d
{_CREATE} --name forgotten --secret source=mail_key_v6,target=mail_key {IMAGE} sleep 1d
for file in cert key; do printf first | docker secret create tls_${{file}}_v4 -; done
{_CREATE} --name web --secret tls_cert_v4 --secret tls_key_v4 {IMAGE} sleep 1d
vault kv put secret/web/tls cert=first key=first
"""

_ADOPTED = """\
  mail_key: {kv: {mount: secret, path: mail/key, field: key}}
  tls:
    kv: {mount: secret, path: web/tls}
    files: {cert: {field: cert}, key: {field: key}}
    alias: true
"""

_QUEUE = f"{_CREATE} --detach --name queue --secret queue_key {IMAGE} sleep 10\n"
"""A worker of which the configuration says nothing."""

_UPDATE_FORGOTTEN = """\
docker service update --no-resolve-image --secret-rm mail_key_v6 \\
  --secret-add source=mail_key_v7,target=mail_key forgotten
"""

_UPDATE_WEB = """\
docker service update --no-resolve-image --secret-rm tls_cert_v4 --secret-rm tls_key_v4 \\
  --secret-add tls_cert --secret-add tls_key web
"""

_DOWN = f"""\
docker service create --name down --secret source=down_key_v1,target=down_key --no-resolve-image \\
  --endpoint-mode dnsrr --stop-signal KILL --mount source=down,target=/state \\
  {IMAGE} sh -c 'busybox mkdir /state/lock && exec sleep 1d'
"""
"""Only its first task runs, so after an update it fails on every version."""

_METRICS = f"""\
for id in $(docker ps -q -f label=com.docker.swarm.service.name=bridge_bridge); do
  docker run --rm --network container:$id {IMAGE} busybox wget -qO- http://127.0.0.1:9180/metrics |
    grep ^vault_bridge_service_ || true  # a standby may have none
done
"""

_SLOW_CHECK = """\
docker service update --no-resolve-image --health-cmd true --health-interval 10s \
  --health-timeout 140s --health-retries 3 slow
"""
"""Needs 460 s to fail, so that a bake outlasts the upgrade even on a busy machine."""


def _image_in(commands: str) -> str:
    (image,) = set(re.findall(r"vault-swarm-bridge:[\w.]+", commands))
    return image


def _initialise_release(site: Site, commit: str) -> str:
    """Follow a release's README up to its `deploy`, and return that command."""
    release = site.folder / "release"
    release.mkdir()
    parts = ("bridge", "docs/how-to", "image", "README.md")
    archive = subprocess.check_output(["git", "archive", commit, *parts], cwd=ROOT)
    subprocess.run(["tar", "-x"], input=archive, cwd=release, check=True)
    example, installation, *_ = blocks(sections(str(release / "README.md"))["Deploy"])
    import_bridge(site.swarm, _FORMER_IMAGE, release / "bridge")

    site.sh(example)
    init, _, deploy = installation.strip().rpartition("\n")
    install = f"sh {release}/image/install.sh {_FORMER_IMAGE}"
    if commit == _WITH_HAPROXY:
        site.sh("mkdir /etc/vault-bridge && cp $VAULT_CACERT /etc/vault-bridge/ca.pem")
        options = "--write-stack --ca /etc/vault-bridge/ca.pem"
        site.sh(instead(init, {"make install": install, "--guard": options}))
    else:
        site.sh(instead(init, {"sh image/install.sh": install}))
    site.hurry()
    return deploy


def _install_previous_release(site: Site) -> None:
    """Follow that release's README, and set up a database with its script."""
    deploy = _initialise_release(site, PREVIOUS)
    site.sh(_DATABASE)
    site.sh("for name in slow mail down queue; do vault kv put secret/$name/key key=first; done")
    site.sh("""echo 'http: {listen: "127.0.0.1:9180"}' >> /etc/vault-bridge/bridge.yaml""")
    site.manager.edit("bridge.yaml", "  db_password:\n", f"{_SECRETS}  db_password:\n")
    site.manager.edit("bridge.yaml", "# custody: {}", "custody: {}")
    site.sh(f"vault-bridge policy --commands | sh\n{deploy} --force")  # the worker comes later
    eventually(
        lambda: {"shop_db", "slow_key", "queue_key", "down_key_v1"} <= site.swarm.secret_names()
    )


def _move_in(site: Site) -> None:
    """Adopt a key of which one service has an older value, and renew a hand-made certificate."""
    site.sh(_BY_HAND)
    site.manager.edit("bridge.yaml", "  db_password:\n", f"{_ADOPTED}  db_password:\n")
    site.sh("vault-bridge policy --commands | sh; vault-bridge adopt; vault-bridge deploy")
    eventually(lambda: _has_label(site, "mail_key_v7", "adopted"))
    eventually(lambda: "tls_cert" in site.swarm.secret_names())
    site.sh("vault kv put secret/web/tls cert=second key=second")
    eventually(lambda: "tls_cert_v2" in site.swarm.secret_names())


def _leave_a_version_unconfirmed(site: Site) -> None:
    states = "docker service ps --format '{{.CurrentState}}' queue"
    eventually(lambda: site.sh(states).count("Complete") >= 2)
    site.sh("vault kv put secret/queue/key key=second")
    eventually(lambda: "queue_key_v2" in site.swarm.secret_names())
    eventually(lambda: _is_good(site, "queue_key_v2"))
    assert _reason(site, "queue_key") == "KindUnknown"


def _set_a_version_aside(site: Site) -> None:
    site.sh("vault kv put secret/shop/db password=bad; vault-bridge wait secret/shop/db", 5)
    site.sh("vault-bridge sync", 5)
    eventually(lambda: site.swarm.read("picky", "db_password") == ["first"])


def _assert_that_nothing_new_is_confirmed(site: Site) -> None:
    assert _reason(site, "queue_key") == "KindUnknown"
    assert _reason(site, "tls") == "HandMadeInUse"
    for path in ("queue/key", "web/tls"):
        wait = f"vault-bridge wait secret/{path} --until unused --assume-tested"
        assert "may be revoked" not in site.sh(wait, 3)
    for version in ("queue_key_v1", "tls_cert_v1", "mail_key_v6"):
        assert not _has_label(site, version, "unused")


def _finish_moving_in(site: Site) -> None:
    """Update the two services by hand; the bridge must send neither of them back."""
    site.sh(_UPDATE_FORGOTTEN + _UPDATE_WEB)
    task = _task_of(site, "forgotten")
    site.sh("vault-bridge sync mail_key tls; vault-bridge wait secret/web/tls")
    assert _task_of(site, "forgotten") == task
    assert site.swarm.references("forgotten") == {"mail_key": "mail_key_v7"}
    assert site.swarm.read("web", "tls_cert") == ["second"]


def _rotate_kv_values(site: Site) -> None:
    site.sh("docker service rm down; vault kv put secret/down/key key=third")
    site.sh("vault kv put secret/mail/key key=second; vault-bridge wait secret/mail/key")
    assert site.swarm.read("mail", "mail_key") == ["second"]
    assert site.swarm.read("forgotten", "mail_key") == ["second"]
    site.sh("vault kv put secret/shop/db password=third; vault-bridge wait secret/shop/db")


def _declare_the_worker(site: Site) -> None:
    declared = "\nrollout:\n  services: {queue: {kind: worker}}\n"
    site.manager.edit("bridge.yaml", "\nrollout:\n", declared)
    site.sh("vault-bridge deploy")
    eventually(lambda: _has_label(site, "queue_key_v1", "unused"))


def _begin_an_outage(site: Site) -> None:
    eventually(lambda: _is_good(site, "down_key_v1"))
    site.sh("vault kv put secret/down/key key=second")
    eventually(lambda: _paging(site) == {"down", "picky"})


def _paging(site: Site) -> set[str]:
    """Return the services with a sample that makes the alert ``VaultBridgeRollFailed`` fire."""
    pages = r'(?m)^vault_bridge_service_(?:down_after_update|state.*"RollFailed").* 1(?:\.0)?$'
    samples = re.findall(pages, site.sh(_METRICS))
    return set(re.findall(r'service="(\w+)"', "".join(samples)))


def _begin_a_bake(site: Site) -> None:
    eventually(lambda: _is_good(site, "slow_key_v1"))
    site.sh(_SLOW_CHECK)
    site.sh("vault kv put secret/slow/key key=second")
    eventually(lambda: site.swarm.read("slow", "slow_key") == ["second"])
    eventually(lambda: _reason(site, "slow_key") == "Baking")


def _is_good(site: Site, version: str) -> bool:
    return _has_label(site, version, "good")


def _has_label(site: Site, version: str, label: str) -> bool:
    return f"vault-bridge.{label}" in site.swarm.secret(version)["Spec"]["Labels"]


def _reason(site: Site, name: str) -> str:
    status = json.loads(site.sh("vault-bridge status --json 2>/dev/null || true"))
    (secret,) = (secret for secret in status["secrets"] if secret["name"] == name)
    return secret["reason"]


def _task_of(site: Site, service: str) -> str:
    (task,) = site.swarm.tasks(service)
    return task["ID"]


def _untouched(site: Site) -> list[object]:
    """Return the tasks of the healthy servers, and the specs of the services whose tasks end."""
    tasks = [_task_of(site, name) for name in ("slow", "mail", "forgotten", "web")]
    ending = ("shop_migrate", "shop_worker", "queue")
    return [*tasks, *(site.swarm.service(name)["Spec"]["TaskTemplate"] for name in ending)]


def _users(site: Site) -> set[tuple[str]]:
    return set(site.postgres.rows("select rolname from pg_roles where rolname ~ '^v-'"))


class Shop:
    """A stack that names the alias, with a migration, a worker, and two tasks that log in."""

    def __init__(self, site: Site, load: LoginLoad) -> None:
        self.site = site
        self.load = load
        volumes = [
            f"{mount['Source']}:{mount['Target']}:{'ro' if mount['ReadOnly'] else 'rw'}"
            for mount in load.mounts
        ]
        update = {"order": "start-first", "failure_action": "rollback", "monitor": "2s"}
        # Each retry would lengthen each proof by the timeout.
        health = {"test": HEALTH["Test"], "interval": "1s", "timeout": "90s", "retries": 1}
        health["start_period"] = "300s"
        api = {
            "image": IMAGE,
            "command": load.command,
            "environment": {"TASK": "{{.Task.ID}}"},
            "volumes": volumes,
            "secrets": [{"source": "shop_db", "target": "db"}],
            "healthcheck": health,
            "deploy": {"replicas": 2, "endpoint_mode": "dnsrr", "update_config": update},
        }
        services = {"api": api}
        for name, command, restart in (
            ("migrate", "true", "none"),
            ("worker", "sleep 10", "any"),
        ):
            services[name] = {
                "image": IMAGE,
                "command": command,
                "stop_signal": "KILL",
                "secrets": ["shop_db"],
                "deploy": {"endpoint_mode": "dnsrr", "restart_policy": {"condition": restart}},
            }
        secrets = {"shop_db": {"external": True}}
        stack = {"version": "3.8", "services": services, "secrets": secrets}
        (site.manager.home / "shop.yml").write_text(json.dumps(stack))

    def deploy(self) -> None:
        """Deploy the unchanged file, and wait until the tasks log in with the alias."""
        self.site.sh("docker stack deploy --resolve-image never -c shop.yml shop")
        eventually(lambda: list(self.tasks().values()) == ["shop_db"] * 2)
        self.site.sh("vault-bridge sync")
        self.keep_logging_in()

    def rotate(self) -> None:
        (former,) = _users(self.site)
        self.site.sh("vault-bridge rotate shop_db --wait=ended")
        eventually(lambda: former not in _users(self.site))
        self.deploy()

    def tasks(self) -> dict[str, str]:
        """Return the Docker secret of each running task."""
        return {
            task["ID"]: task["Spec"]["ContainerSpec"]["Secrets"][0]["SecretName"]
            for task in self.site.swarm.tasks("shop_api")
        }

    def keep_logging_in(self) -> None:
        self.load.wait_for(self.load.totals().ok + 10)


def _running_images(site: Site) -> set[str]:
    """Return the ids of the images in which the bridges and the guard run."""
    tasks = [*site.swarm.tasks("bridge_bridge"), *site.swarm.tasks("bridge_proxy")]
    containers = [task["Status"]["ContainerStatus"]["ContainerID"] for task in tasks]
    return set(docker(site.swarm, "inspect", "--format", "{{.Image}}", *containers).split())


def _upgrade_command() -> str:
    _, newest, *_ = sections("CHANGELOG.md").values()
    (commands,) = blocks(newest)
    upgrade = re.sub(r"sh image/.*\n", "", commands)
    assert upgrade.strip() == f"vault-bridge deploy --image {_image_in(commands)}"
    return upgrade


def _build_this_release(site: Site) -> str:
    """Stand in for the build, and return the image's id."""
    image = _image_in(_upgrade_command())
    import_bridge(site.swarm, image)
    new = docker(site.swarm, "image", "inspect", "--format", "{{.Id}}", image).strip()
    assert new not in _running_images(site)
    return new


def test_the_previous_release_is_upgraded_without_a_refused_login(run_directory, clean):
    upgrade = _upgrade_command()
    with ExitStack() as exit_stack:
        site = Site(exit_stack, Path(tempfile.mkdtemp(dir=run_directory)), 1, clean)
        lab = exit_stack.enter_context(closing(Lab(site.folder, site.swarm, site.vault)))
        _install_previous_release(site)
        site.sh(_SLOW + _DOWN + _PICKY)
        load = LoginLoad(lab, clean, SimpleNamespace(name="shop"), "shop", secret="", create=False)
        shop = Shop(site, load)
        shop.deploy()
        shop.rotate()
        site.sh(_QUEUE)
        _move_in(site)
        _leave_a_version_unconfirmed(site)
        _set_a_version_aside(site)
        picky = _task_of(site, "picky")
        tasks, users = shop.tasks(), _users(site)
        configuration = site.sh("cat /etc/vault-bridge/bridge.yaml")

        new = _build_this_release(site)
        _begin_an_outage(site)
        _begin_a_bake(site)
        untouched = _untouched(site)
        site.sh(upgrade)
        eventually(lambda: _running_images(site) == {new})
        assert not _is_good(site, "slow_key_v2")  # the new release has to finish this bake
        eventually(lambda: _paging(site) == {"down", "picky"})

        # A further try would be due once the task has stayed up, and no event says that none comes.
        time.sleep(RECOVERY_PERIOD)
        assert "version 1 may be revoked" in site.sh(
            "vault-bridge wait secret/slow/key --until unused --assume-tested"
        )
        site.sh("vault-bridge sync", 5)
        assert _reason(site, "db_password") == "RollFailed"
        _assert_that_nothing_new_is_confirmed(site)
        assert (_task_of(site, "picky"), _untouched(site)) == (picky, untouched)
        eventually(lambda: _paging(site) == {"down", "picky"})

        _finish_moving_in(site)
        _rotate_kv_values(site)

        # So far nothing needed an edit. Only its `kind` lets the worker confirm a version.
        assert site.sh("cat /etc/vault-bridge/bridge.yaml") == configuration
        _declare_the_worker(site)

        # The new release takes the credential over as it is.
        site.sh("vault-bridge check; vault-bridge sync; vault-bridge status")
        shop.keep_logging_in()
        assert (shop.tasks(), _users(site)) == (tasks, users)

        shop.rotate()
        print(load.totals())
        assert len(load.users_seen()) == 3
        assert load.refusals() == load.others() == []
        assert site.refusals() == []


_HALF_WAY = f"""\
{_CREATE} --name shop_worker --secret shop_db {IMAGE} sleep 1d
{_CREATE} --name pair --secret db_password --replicas 2 --update-delay 50m \\
  --no-healthcheck {IMAGE} sleep 1d
"""
"""An update of `pair` replaces one task, and then waits."""

_AUDITOR = "docs/how-to/what-an-auditor-asks.md"
_EVIDENCE = """\
mount -t tmpfs own /var/lib  # only this node sees it
install -d -o 65532 -g 65532 -m 0750 /var/lib/vault-bridge
vault secrets enable transit
vault write -f transit/keys/swarm-bridge-audit type=ed25519
vault-bridge policy --commands | sh
vault-bridge deploy
"""


def _leases(site: Site) -> dict[str, str]:
    """Return when each lease of the database's role ends."""
    folder = "database/creds/shop/"
    names = site.vault.call("LIST", f"sys/leases/lookup/{folder}")["data"]["keys"]
    leases = (site.vault.put("sys/leases/lookup", lease_id=folder + name) for name in names)
    return {lease["data"]["id"]: lease["data"]["expire_time"] for lease in leases}


def _all_tasks_of_users(site: Site) -> dict[str, str]:
    """Return the state of each task outside the bridge's stack, so that a restart shows."""
    names = ("shop_worker", "pair", "mail", "forgotten", "web")
    ids = {site.swarm.service(name)["ID"] for name in names}
    tasks = (task for task in site.swarm.call("GET", "/tasks") if task["ServiceID"] in ids)
    return {task["ID"]: task["Status"]["State"] for task in tasks}


def _turn_evidence_on(site: Site) -> None:
    """Follow the previous release's page for auditors."""
    page = subprocess.check_output(["git", "show", f"{PREVIOUS}:{_AUDITOR}"], cwd=ROOT, text=True)
    (audit,) = re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)
    site.manager.edit("bridge.yaml", "\nrollout:\n", f"\n{audit}rollout:\n")
    site.manager.edit("bridge.yml", "# - {type: bind, source: /var", "- {type: bind, source: /var")
    site.sh(_EVIDENCE)


def _whole_evidence(site: Site) -> list[dict]:
    evidence = json.loads(site.sh("vault-bridge evidence --json 2>/dev/null"))
    assert evidence["whole"]
    assert evidence["signed"]
    return evidence["records"]


def test_a_rollout_a_lease_and_the_evidence_go_on_without_a_restart(run_directory, clean):
    with ExitStack() as exit_stack:
        site = Site(exit_stack, Path(tempfile.mkdtemp(dir=run_directory)), 1, clean)
        _install_previous_release(site)
        site.sh(_HALF_WAY)
        _turn_evidence_on(site)
        _move_in(site)
        site.manager.edit("bridge.yaml", "\nrollout:\n", "\nrollout:\n  timeout: 1h\n")
        site.sh("vault-bridge deploy")
        # The new release must renew this credential while the test runs.
        site.sh("vault write database/roles/shop default_ttl=4m")
        site.sh("vault-bridge rotate shop_db --wait=ended")
        new = _build_this_release(site)
        site.sh("vault kv put secret/shop/db password=second")
        eventually(lambda: sorted(site.swarm.read("pair", "db_password")) == ["first", "second"])
        tasks, users, (lease,) = _all_tasks_of_users(site), _users(site), _leases(site)
        former_records = _whole_evidence(site)

        files = site.sh("cat /etc/vault-bridge/bridge.y*")
        site.sh(f"{_upgrade_command().strip()} --dry-run")
        assert site.sh("cat /etc/vault-bridge/bridge.y*") == files
        site.sh(_upgrade_command())
        eventually(lambda: _running_images(site) == {new})
        end = _leases(site)[lease]
        eventually(lambda: _leases(site)[lease] > end, seconds=300)
        assert not _is_good(site, "db_password_v2")
        assert _all_tasks_of_users(site) == tasks
        site.sh("vault write database/roles/shop default_ttl=168h")  # or `check` has an error

        # The folder is what is deployed, so a further deploy has nothing to change.
        own = site.bridges(), _task_of(site, "bridge_proxy")
        assert "`vault-bridge deploy` applies it" not in site.sh("vault-bridge check")
        site.sh("vault-bridge deploy")
        assert (site.bridges(), _task_of(site, "bridge_proxy")) == own

        site.swarm.update_service("pair", lambda spec: spec["UpdateConfig"].update(Delay=0))
        site.sh("vault-bridge wait secret/shop/db --version 2")
        assert site.swarm.read("pair", "db_password") == ["second"] * 2
        assert len(_all_tasks_of_users(site).keys() - tasks.keys()) == 1
        assert (_users(site), list(_leases(site))) == (users, [lease])
        login = json.loads(site.swarm.read("shop_worker", "shop_db")[0])
        assert not clean.login_error(login["username"], login["password"], database="shop")
        records = _whole_evidence(site)
        assert len(records) > len(former_records) > 0
        hashes = [record["hash"] for record in former_records]
        assert [record["hash"] for record in records[: len(hashes)]] == hashes
        assert site.refusals() == []


_RENDERED = """\
  proxy_tls:
    kv: {mount: secret, path: proxy/tls}
    files: {cert: {field: cert}, key: {field: key}}
  dsn:
    kv: {mount: secret, path: shop/dsn}
    template: "postgres://{{ username }}:{{ password | urlencode }}@db/shop"
  late_key: {kv: {mount: secret, path: late/key, field: key}}
"""

_NEW_PAIR = """\
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=proxy -keyout key.pem -out cert.pem
vault kv put secret/proxy/tls cert=@cert.pem key=@key.pem
"""

_FAILS_LATE = f"""\
{_CREATE} --name proxy --secret source=proxy_tls_cert_v1,target=cert \\
  --secret source=proxy_tls_key_v1,target=key --secret source=dsn_v1,target=dsn {IMAGE} sleep 1d
{_CREATE} --name shop_worker --secret shop_db {IMAGE} sleep 1d
{_CREATE} --name idle --replicas 0 --secret source=late_key_v1,target=late_key {IMAGE} sleep 1d
{_CREATE} --name late --secret source=late_key_v1,target=late_key \\
  --mount source=late,target=/state --health-cmd true --health-interval 10s \\
  --health-timeout 140s --health-retries 3 {IMAGE} sh -c \\
  'until grep -q bad /run/secrets/late_key && [ -d /state/fail ]; do sleep 1; done; exit 1'
"""
"""`late` runs on a bad value until its volume has the folder `fail`."""


def test_a_rollout_that_fails_after_the_upgrade_is_rolled_back(run_directory, clean):
    with ExitStack() as exit_stack:
        site = Site(exit_stack, Path(tempfile.mkdtemp(dir=run_directory)), 1, clean)
        _install_previous_release(site)
        site.sh(_NEW_PAIR + "vault kv put secret/late/key key=first")
        site.sh("vault kv put secret/shop/dsn username=shop 'password=a&b'")
        site.manager.edit("bridge.yaml", "  db_password:\n", f"{_RENDERED}  db_password:\n")
        site.sh("vault-bridge policy --commands | sh; vault-bridge deploy --force")
        site.sh("vault-bridge sync proxy_tls dsn late_key")
        site.sh(_FAILS_LATE)
        configuration = site.sh("cat /etc/vault-bridge/bridge.yaml")
        new = _build_this_release(site)

        site.sh("vault kv put secret/late/key key=bad")
        eventually(lambda: site.swarm.references("idle") == {"late_key": "late_key_v2"})
        eventually(lambda: site.swarm.read("late", "late_key") == ["bad"])
        proxy = _task_of(site, "proxy")
        site.sh(_upgrade_command())
        eventually(lambda: _running_images(site) == {new})
        assert not _is_good(site, "late_key_v2")

        # Crashes that begin after the bake get a minute to end, as after a restart of a database.
        time.sleep(Rollout().bake + 5)
        site.sh(f"docker run --rm --mount source=late,target=/s {IMAGE} busybox mkdir /s/fail")
        assert "Do not revoke" in site.sh("vault-bridge wait secret/late/key --version 2", 3)
        eventually(lambda: site.swarm.references("late") == {"late_key": "late_key_v1"})
        site.sh("vault-bridge wait secret/late/key --version 2", 5)
        assert site.swarm.read("late", "late_key") == ["first"]
        eventually(lambda: site.swarm.references("idle") == {"late_key": "late_key_v1"})
        site.sh("vault-bridge sync proxy_tls dsn")
        assert _task_of(site, "proxy") == proxy
        assert site.swarm.read("proxy", "dsn") == ["postgres://shop:a%26b@db/shop"]

        site.sh(_NEW_PAIR + "vault-bridge wait secret/proxy/tls --version 2")
        assert site.swarm.references("proxy")["cert"] == "proxy_tls_cert_v2"
        assert site.sh("cat /etc/vault-bridge/bridge.yaml") == configuration
        assert site.refusals() == []


def test_a_stack_with_haproxy_is_refused_and_goes_on_by_way_of_the_release_that_converts_it(
    run_directory, clean
):
    with ExitStack() as exit_stack:
        site = Site(exit_stack, Path(tempfile.mkdtemp(dir=run_directory)), 1, clean)
        site.add_haproxy()
        site.sh(_initialise_release(site, _WITH_HAPROXY))
        new = _build_this_release(site)

        def installation():
            return site.sh("cat /etc/vault-bridge/*"), site.bridges(), _running_images(site)

        before = installation()
        assert "release 0.11.0" in site.sh(f"{_upgrade_command().strip()} --force --yes", 2)
        assert installation() == before

        archive = subprocess.check_output(["git", "archive", "4893797f", "bridge"], cwd=ROOT)
        subprocess.run(["tar", "-x"], input=archive, cwd=site.folder, check=True)
        import_bridge(site.swarm, "vault-swarm-bridge:converts", site.folder / "bridge")
        site.sh("vault-bridge deploy --image vault-swarm-bridge:converts")
        site.sh(_upgrade_command())
        eventually(lambda: _running_images(site) == {new})
        site.sh("vault-bridge sync db_password")


_STORE = """\
version: "3.8"
services:
  web:
    <<: &idle
      image: busybox:local
      command: sleep 1d
      stop_signal: KILL
      deploy: {{endpoint_mode: dnsrr, update_config: {{monitor: 1s}}}}
    environment:
      DATABASE_URL: postgresql://shop_app:Login-0001@{database}/postgres
      API_KEY: Pay-key-0001
  backup:
    <<: *idle
    secrets: [store_login_v2]
secrets:
  store_login_v2: {{external: true}}
"""

_BEFORE_THE_MOVE = f"""\
psql -c "CREATE ROLE shop_app LOGIN PASSWORD 'Login-0001'" postgres
printf Login-0001 | docker secret create store_login_v2 -
docker stack deploy --resolve-image never -c store.yml store
{_CREATE} --update-monitor 1s --name report --env PAY_KEY=Pay-key-0001 {IMAGE} sleep 1d
vault kv put secret/store/env MAIL=Mail-key-0001 SMS=Sms-key-0001
"""
"""`report` is outside the stack, and keeps the API key in its variable."""

_MAILER = f"""\
vault-bridge sync store_env
{_CREATE} --update-monitor 1s --name mailer --secret store_env_MAIL --secret store_env_SMS \\
  {IMAGE} sleep 1d
"""


class Store:
    """A swarm with the README's stack, and a second one that moves in under the former release."""

    def __init__(self, site: Site) -> None:
        self.site = site
        self.file = site.manager.home / "store.yml"
        self.provider = site.exit_stack.enter_context(serving_api())
        self.provider.keys |= {"Pay-key-0001", "Pay-key-0002"}
        self.api = self._address_in_the_swarm(self.provider.server_port)
        self.database = self._address_in_the_swarm(site.postgres.port)

    def _address_in_the_swarm(self, port: int) -> str:
        relay = Relay(self.site.nodes.namespace("m1"), PrivateSwarm.ADDRESS, port)
        self.site.exit_stack.enter_context(closing(relay))
        return f"{PrivateSwarm.ADDRESS}:{port}"

    def follow_the_readme(self) -> None:
        deploy = _initialise_release(self.site, PREVIOUS)
        self.site.manager.edit("bridge.yaml", "# at_rest: 30s", "at_rest: 1s")
        self.site.manager.edit("bridge.yaml", "\nrollout:\n", "\nrollout:\n  bake: 1s\n")
        *_, shop, rotate = blocks(sections(str(self.site.folder / "release/README.md"))["Deploy"])
        self.site.sh(deploy + "\n" + for_a_test(shop + rotate))
        self.site.wait_for("db_password")

    def move_in(self) -> None:
        site, page = self.site, str(self.site.folder / "release/docs/how-to/from-hand-rotation.md")
        convert, copy, adopt, *_ = steps(page)
        self.file.write_text(_STORE.format(database=self.database))
        site.sh(_BEFORE_THE_MOVE)
        eventually(lambda: site.swarm.tasks("store_web") and site.swarm.tasks("store_backup"))

        site.manager.edit("bridge.yaml", "\ninstance:", "\ninclude: [moved-*.yaml]\ninstance:")
        site.sh(instead(script_of(page, convert), {"--no-services": "--no-services --stack store"}))
        self._add_prechecks_and_a_secret_for_each_field()
        merge_printed_edit(self.file, site.sh(script_of(page, copy)))
        assert "PAY_KEY of report" in site.sh(instead(script_of(page, adopt), {" && ": "\n"}))

        stack = yaml.safe_load(self.file.read_text())
        stack["secrets"]["store_login_v2"]["name"] = "store_login"
        self.file.write_text(yaml.safe_dump(stack))
        deploy = instead(script_of(page, "Variables"), {"shop.yml shop": "store.yml store"})
        site.sh(for_a_test(deploy) + _MAILER)
        versions = ("store_database_url_v1", "store_api_key_v1", "store_env_MAIL_v1")
        eventually(lambda: all(_is_good(site, version) for version in versions))
        assert site.swarm.read("store_web", "API_KEY") == ["Pay-key-0001"]

    def _add_prechecks_and_a_secret_for_each_field(self) -> None:
        (file,) = self.site.manager.file("").glob("moved-*.yaml")
        moved = yaml.safe_load(file.read_text())
        entries = moved["secrets"]
        for name in ("store_login", "store_database_url"):
            entries[name]["precheck"] = f"postgresql://shop_app@{self.database}/postgres"
        entries["store_api_key"]["precheck"] = {"url": f"http://{self.api}/me", "headers": HEADERS}
        source = {"mount": "secret", "path": "store/env"}
        entries["store_env"] = {"kv": source, "files": "all", "alias": True}
        file.write_text(yaml.safe_dump(moved))

    def set_password(self, password: str) -> None:
        self.site.sh(f"""psql -c "ALTER ROLE shop_app PASSWORD '{password}'" postgres""")

    def write(self, path: str, field: str) -> None:
        self.site.sh(f"vault kv patch secret/store/{path} {field}")

    def wait(self, path: str, options: str = "", code: int = 0) -> str:
        command = f"vault-bridge wait secret/store/{path} {options}"
        return " ".join(self.site.sh(command, code).split())

    def state(self) -> dict[str, object]:
        """Return the tasks outside the bridge's stack, their files, and the Docker secrets."""
        swarm = self.site.swarm
        names = ("shop_api", "store_web", "store_backup", "report", "mailer")
        specs = {swarm.service(name)["ID"]: swarm.service(name)["Spec"] for name in names}
        tasks = [task for task in swarm.call("GET", "/tasks") if task["ServiceID"] in specs]
        files = "grep -r '' /run/secrets"
        return {
            "tasks": {task["ID"]: task["Status"]["State"] for task in tasks},
            "templates": [spec["TaskTemplate"] for spec in specs.values()],
            "files": [swarm.run(name, "sh", "-c", f"busybox {files} || true") for name in names],
            "secrets": {name: swarm.secret(name)["ID"] for name in swarm.secret_names()},
        }

    def assert_the_answers_of_wait(self) -> None:
        assert "PrecheckFailed" in self.wait("login", "--version 3", 3)
        assert "PAY_KEY" in self.wait("api_key", "--until unused", 3)
        assert "--assume-tested" in self.wait("env", "--until unused", 3)
        assert "may be revoked" in self.wait("env", "--until unused --assume-tested")

    def let_the_former_bridge_lead_behind_the_new_guard(self) -> None:
        """Swarm does that if it rolls the bridges back. New processes have no cached specs."""
        update = "docker service update --no-resolve-image bridge_proxy --image"
        self.site.sh(f"{update} {_image_in(_upgrade_command())}")
        former = self.site.bridges()
        self.site.sh("docker stop $(docker ps -q -f name=bridge_bridge)")
        eventually(lambda: self.site.bridges() - former)
        time.sleep(30)  # no event says that the bridge has freed nothing
        assert "may be revoked" not in self.wait("api_key", "--until unused --timeout 5s || true")
        self.site.sh(f"{update} {_FORMER_IMAGE}")

    def former_values(self, name: str) -> list[dict]:
        status = json.loads(self.site.sh(f"vault-bridge status {name} --json 2>/dev/null || true"))
        (secret,) = status["secrets"]
        return secret["former"]


@contextmanager
def _never_unused(site: Site, version: str) -> Iterator[None]:
    """Watch a version's label, which a later leader could take back before the block ends."""
    done, labelled = threading.Event(), threading.Event()
    inspect = ("secret", "inspect", "--format", "{{json .Spec.Labels}}", version)

    def watch() -> None:
        while not done.wait(0.5):
            if "vault-bridge.unused" in json.loads(docker(site.swarm, *inspect)):
                labelled.set()

    with ThreadPoolExecutor() as threads:
        watcher = threads.submit(watch)
        try:
            yield
        finally:
            done.set()
    watcher.result()
    assert not labelled.is_set(), f"{version} was called unused"


def test_a_swarm_that_has_moved_in_keeps_its_tasks_and_its_values(run_directory, clean):
    with ExitStack() as exit_stack:
        site = Site(exit_stack, Path(tempfile.mkdtemp(dir=run_directory)), 1, clean)
        store = Store(site)
        store.follow_the_readme()
        store.move_in()

        # The former release rotates each kind of value, and holds a typo.
        store.set_password("Login-0002")
        store.write("login", "password=Login-0002")
        store.write("api_key", "password=Pay-key-0002")
        store.write("env", "MAIL=Mail-key-0002")
        store.wait("env")
        store.wait("login", "--until unused")
        eventually(lambda: "store_api_key_v2" in site.swarm.secret_names())
        eventually(lambda: _is_good(site, "store_api_key_v2"))
        store.write("login", "password=Login-typo")
        store.assert_the_answers_of_wait()
        new, before = _build_this_release(site), store.state()

        with _never_unused(site, "store_api_key_v1"):
            store.let_the_former_bridge_lead_behind_the_new_guard()
            site.sh(_upgrade_command())
            eventually(lambda: _running_images(site) == {new})
            store.assert_the_answers_of_wait()
            site.sh("vault-bridge adopt")
            store.assert_the_answers_of_wait()
        eventually(lambda: _has_label(site, "store_api_key_v2", "tried"))
        assert store.former_values("store_login")[0]["answer"] == "revoke"
        assert store.state() == before

        # The new release frees the key once the variable is gone, and sees its revocation.
        site.sh("docker service update --no-resolve-image --env-rm PAY_KEY report")
        eventually(lambda: _has_label(site, "store_api_key_v1", "unused"))
        assert "may be revoked" in store.wait("api_key", "--until unused")
        eventually(lambda: store.former_values("store_api_key")[0]["works"] is True)
        store.provider.keys.remove("Pay-key-0001")
        site.sh("vault-bridge retry store_api_key")
        eventually(lambda: store.former_values("store_api_key")[0]["works"] is False)

        store.set_password("Login-0004")
        store.write("login", "password=Login-0004")
        store.write("env", "SMS=Sms-key-0003")
        assert "may be revoked" in store.wait("login", "--version 4 --until unused")
        store.wait("env", "--version 3")
        (url,) = site.swarm.read("store_web", "DATABASE_URL")
        assert url == f"postgresql://shop_app:Login-0004@{store.database}/postgres"
        assert site.swarm.read("store_backup", "store_login_v2") == ["Login-0004"]
        assert site.swarm.read("mailer", "store_env_MAIL") == ["Mail-key-0002"]
        assert site.swarm.read("mailer", "store_env_SMS") == ["Sms-key-0003"]
        site.sh("vault-bridge check; vault-bridge sync")
        assert site.refusals() == []
