"""A manager with only Docker, on which the pages about the stack are followed."""

import json
import shlex
import shutil
import signal
import subprocess
import tempfile
from contextlib import ExitStack, closing, contextmanager
from functools import cached_property
from pathlib import Path
from urllib.parse import unquote, urlsplit

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from bridge import __version__
from tests.docs.pages import (
    blocks,
    for_a_test,
    instead,
    script_of,
    sections,
    steps,
    yaml_blocks,
)
from tests.support.certificates import Authority
from tests.support.database import Database
from tests.support.images import docker, import_bridge, import_haproxy
from tests.support.lab import ROOT
from tests.support.log_lines import log_lines
from tests.support.manager import Manager
from tests.support.node_shell import ssh_to_nodes
from tests.support.nodes import MultiNodeSwarm
from tests.support.prefix import ReverseProxy
from tests.support.processes import eventually
from tests.support.relay import Relay
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

STACK = "docs/how-to/run-as-a-stack.md"
ADD = "docs/how-to/add-a-secret.md"
DATABASE = "docs/how-to/rotate-database-credentials.md"
CERTIFICATES = "docs/how-to/renew-certificates.md"
IN_THE_SWARM = "docs/how-to/database-in-the-swarm.md"
LEAVE = "docs/how-to/leave.md"
IMAGE, NEXT = f"vault-swarm-bridge:{__version__}", "vault-swarm-bridge:next"
_NOT_DEPLOYED = "`vault-bridge deploy` applies it"
APPLY = script_of(ADD, "3. Extend the policy, and deploy")

EXAMPLE, _INSTALLATION, SHOP, ROTATE = blocks(sections("README.md")["Deploy"])
INSTALL = shlex.join(["sh", str(ROOT / "image/install.sh"), IMAGE])
"""The README's `install.sh` without the build, since a site has the image."""
_WITHOUT_BUILD = instead(_INSTALLATION, {"sh image/install.sh": INSTALL})
INIT, _, DEPLOY = _WITHOUT_BUILD.strip().rpartition("\n")


class Site:
    """Managers, a Vault with a private CA, and the steps of an operator on the first manager.

    Args:
        company: Sets up that Vault as a ``Company``. Without it, the operator has root's token.
    """

    def __init__(
        self, exit_stack, folder, managers, postgres, *, workers=0, company=None, **engine
    ):
        nodes = MultiNodeSwarm(folder / "nodes", managers=managers, workers=workers, **engine)
        self.nodes, self.folder = exit_stack.enter_context(closing(nodes)), folder
        self.swarm = nodes.engine("m1")
        for node in nodes.managers:
            import_bridge(nodes.engine(node), IMAGE)
            nodes.show_socket(node, "/run/docker.sock")
        self.authority, address = Authority(folder / "ca"), PrivateSwarm.ADDRESS
        ca = self.authority.file
        self.vault = VaultServer(folder / "vault", (*self.authority.issue("vault", address), ca))
        exit_stack.enter_context(closing(self.vault)).start()
        port = urlsplit(self.vault.address).port
        for server in ((address, port), (postgres.host, postgres.port)):
            exit_stack.enter_context(closing(Relay(nodes.namespace("m1"), *server)))
        self.exit_stack, self.postgres = exit_stack, postgres
        login = {"VAULT_ADDR": f"https://{address}:{port}", "VAULT_TOKEN": self.vault.token}
        if company:
            self.company = company(self.vault)
            login["VAULT_TOKEN"] = self.company.administrator
        if self.vault.namespace:
            login["VAULT_NAMESPACE"] = self.vault.namespace
        login |= postgres.environ()
        self.manager = Manager(nodes, "m1", folder / "home", VAULT_CACERT=str(ca), **login)
        self.sh = self.manager.sh
        exit_stack.enter_context(ssh_to_nodes(nodes, self.manager.home / "tools/ssh"))
        if not company:
            self.sh("vault secrets list | grep ^secret/ || vault secrets enable -path=secret kv-v2")

    @cached_property
    def database(self):
        """A database with an engine of its own, for tests that do not follow the database page."""
        database = Database(self.vault, self.postgres, "stackpages")
        return self.exit_stack.enter_context(closing(database))

    def follow(self, page, *titles):
        """Run sections of a page; by default its numbered steps."""
        titles = titles or steps(page)
        if page == DATABASE and steps(page)[2] in titles:
            self.start_database_service()
        return self.sh(for_a_test(script_of(page, *titles)))

    def start_database_service(self):
        """Start `db` on the network `data`, as the page has it; it forwards to PostgreSQL."""
        outside = PrivateSwarm.ADDRESS, self.postgres.port
        self.exit_stack.enter_context(closing(Relay(self.nodes.namespace("m1"), *outside)))
        self.sh(
            "docker network create --driver overlay data\n"
            "docker service create --quiet --no-resolve-image --name db --endpoint-mode dnsrr"
            " --network data --update-monitor 1s --stop-grace-period 0s"
            f" busybox:local nc -ll -p 5432 -e nc {outside[0]} {outside[1]}"
        )
        self.sh(script_of(IN_THE_SWARM, steps(IN_THE_SWARM)[1]))

    def set_up(self, options=""):
        self.init(options)
        self.deploy_and_rotate()

    @contextmanager
    def reverse_proxy(self, prefix):
        """Serve Vault below a path prefix, with TLS, and point the operator's shell there."""
        files = self.authority.issue("gateway", PrivateSwarm.ADDRESS)
        proxy = ReverseProxy(
            self.folder / "gateway", self.vault, prefix, files, self.authority.file
        )
        with closing(proxy):
            relay = Relay(self.nodes.namespace("m1"), PrivateSwarm.ADDRESS, proxy.port)
            address = f"https://{PrivateSwarm.ADDRESS}:{proxy.port}{prefix}/"
            self.manager.environ["VAULT_ADDR"] = address
            with closing(relay):
                yield

    def add_haproxy(self):
        for node in self.nodes.names:
            import_haproxy(self.nodes.engine(node), "haproxy:3.0")

    def run_init(self, options=""):
        self.sh(EXAMPLE)
        if "--publish" in options:
            self.add_haproxy()
        output = self.sh(instead(INIT, {" init ": f" init {options} "}))
        assert "does not expire" in output
        assert output.endswith("vault-bridge deploy\n")
        assert "vault write" not in output

    def init(self, options="", *, at_rest="1s"):
        """Run `init`, and shorten the waits in its files; ``test_as_installed`` keeps them."""
        self.run_init(options)
        self.hurry()
        self.manager.edit("bridge.yaml", "at_rest: 30s", f"at_rest: {at_rest}")
        if (
            "# at_rest" in self.manager.file("bridge.yaml").read_text()
        ):  # 0.10.0 has no comment sign
            self.manager.edit("bridge.yaml", "# at_rest", "at_rest")
        self.manager.edit("bridge.yaml", "\nrollout:\n", "\naudit: {}\nrollout:\n  bake: 1s\n")

    def deploy_and_rotate(self):
        assert "of audit log a day" in self.sh(DEPLOY)
        self.sh(for_a_test(SHOP))
        assert self.sh(for_a_test(ROTATE)).endswith("second")
        self.wait_for("db_password")
        assert self.swarm.read("shop_api", "db_password") == ["second"] * 2
        status = json.loads(self.sh("vault-bridge status --vault --json 2>/dev/null"))
        assert status["credential"] == {"ends": None}

    def log_of(self, service):
        """Read each container: `docker service logs` sometimes never ends (moby/moby#38640)."""
        label = f"label=com.docker.swarm.service.name={service}"
        output = ""
        for engine in map(self.nodes.engine, self.nodes.names):
            for container in docker(engine, "ps", "--all", "--quiet", "--filter", label).split():
                command = ["docker", "--host", engine.host, "logs", container]
                # Swarm may have removed the container of a former task since the listing.
                result = subprocess.run(command, capture_output=True, text=True, check=False)
                output += result.stdout + result.stderr
        return output

    def guards_log(self, event):
        return [line for line in log_lines(self.log_of("bridge_proxy")) if line["event"] == event]

    def refusals(self):
        return [line["rule"] for line in self.guards_log("guard_refused")]

    def adopt_into_a_tree(self):
        """The entry that `adopt` prints is pasted, adopted and deployed; no service is rolled."""
        tree = "{kv: {mount: secret, prefix: apps/}, name: 'app_{path}', field: key}"
        self.sh(f'echo "trees: [{tree}]" >> /etc/vault-bridge/bridge.yaml')
        self.sh("vault kv put secret/apps/mail key=k; printf k | docker secret create app_mail -")
        self.swarm.create_service("shop_mail", replicas=0, secrets=[("app_mail", "key")])
        self.sh(APPLY)
        entry = self.sh("vault-bridge adopt app_mail 2>&1 >/dev/null", 3).splitlines()[-1]
        self.manager.edit("bridge.yaml", "  db_password:\n", f"{entry}\n  db_password:\n")
        self.sh("vault-bridge adopt app_mail")
        eventually(lambda: self.refusals() == ["owner"])  # the running guard lacks the entry
        self.sh("vault-bridge deploy")
        eventually(
            lambda: "vault-bridge.adopted" in self.swarm.secret("app_mail")["Spec"]["Labels"]
        )
        assert self.swarm.references("shop_mail") == {"key": "app_mail"}

    def wait_for(self, *names):
        """Wait until both tasks of the shop have these Docker secrets, among others."""

        def have_them():
            specs = [task["Spec"]["ContainerSpec"] for task in self.swarm.tasks("shop_api")]
            held = [{secret["SecretName"] for secret in spec["Secrets"]} for spec in specs]
            update = self.swarm.service("shop_api").get("UpdateStatus") or {}
            is_updating = update.get("State") == "updating"
            return not is_updating and [set(names) <= each for each in held] == [True, True]

        eventually(have_them)

    def file(self, target):
        """Return the content that all tasks of the shop have in a file."""
        (content,) = set(self.swarm.read("shop_api", target))
        return content

    def hurry(self):
        """Shorten the stack's waits, but not a bridge's start period."""
        for old, new in (
            ("interval: 30s", "interval: 4s"),
            ("start_period: 30s", "start_period: 300s"),
            ("monitor: 30s", "monitor: 2s"),
            ("monitor: 10s", "monitor: 2s"),
        ):
            self.manager.edit("bridge.yml", old, new)

    def add(self, page, title):
        entry = yaml_blocks(sections(page)[title])[0]
        self.manager.edit("bridge.yaml", "  db_password:\n", f"{entry}  db_password:\n")

    def bridges(self):
        return {task["ID"] for task in self.swarm.tasks("bridge_bridge")}

    def rotate_database_credentials(self):
        *set_up, rotate = steps(DATABASE)
        self.follow(DATABASE, *set_up)
        self.wait_for("shop_dsn")
        former = self.logs_in()
        self.follow(DATABASE, rotate)
        user = self.logs_in()
        assert user != former
        assert self.postgres.rows("select rolname from pg_roles where rolname ~ '^v-'") == [(user,)]

    def logs_in(self):
        """Log in with the credential that the tasks have, and return its user."""
        dsn = urlsplit(self.file("shop_dsn"))
        refusal = self.postgres.login_error(dsn.username, unquote(dsn.password), database="shop")
        assert not refusal
        return dsn.username

    def add_kv_and_forget_to_deploy(self):
        self.follow(ADD, *steps(ADD)[:2])
        before = self.bridges()
        assert 'path "secret/data/shop/api"' in self.sh("vault-bridge deploy", 3)
        assert self.bridges() == before
        assert "shop/api" in self.sh("vault-bridge policy")
        for command in ("check", "plan"):
            output = self.sh(f"vault-bridge {command}", 3)
            assert "shop/api" in output
            assert _NOT_DEPLOYED in output
        for command, code in (("status api_key", 2), ("wait secret/shop/api", 3)):
            assert _NOT_DEPLOYED in self.sh(f"vault-bridge {command}", code)

    def renew_certificates_and_finish_kv(self):
        """The page's deploy also applies the entry that was forgotten."""
        before = self.bridges()
        *set_up, renew = steps(CERTIFICATES)
        assert "+ api_key_v1" in self.follow(CERTIFICATES, *set_up)
        assert not self.bridges() & before
        self.wait_for("shop_tls_cert", "shop_tls_key")
        former = self.certificate()
        self.follow(CERTIFICATES, renew)
        assert self.certificate() != former
        serial = former.serial_number.to_bytes(20).lstrip(b"\0").hex(":")
        assert self.vault.get(f"pki/cert/{serial}")["revocation_time"]
        self.follow(CERTIFICATES, "Remove expired certificates")
        eventually(lambda: self.vault.get("pki/tidy-status")["state"] == "Finished")

        assert _NOT_DEPLOYED not in self.follow(ADD, steps(ADD)[3])
        self.wait_for("api_key")
        assert self.file("api_key") == "k-123"

    def certificate(self):
        """Return the tasks' certificate, which must fit their key and the page's CA."""
        certificate = x509.load_pem_x509_certificate(self.file("shop_tls_cert").encode())
        authority = x509.load_pem_x509_certificate((self.manager.home / "shop-ca.pem").read_bytes())
        certificate.verify_directly_issued_by(authority)
        key = load_pem_private_key(self.file("shop_tls_key").encode(), None)
        assert key.public_key() == certificate.public_key()
        return certificate

    def replace_a_user_file_and_a_password_file(self):
        self.sh("for name in pg_user pg_password; do echo old | docker secret create $name -; done")
        file = self.manager.home / "shop.yml"
        stack = yaml.safe_load(file.read_text())
        stack["services"]["api"]["secrets"] += ["pg_user", "pg_password"]
        stack["secrets"] |= {name: {"external": True} for name in ("pg_user", "pg_password")}
        deploy = for_a_test("docker stack deploy -c shop.yml shop")
        file.write_text(yaml.safe_dump(stack))
        self.sh(deploy)

        title = "From a user file and a password file"
        self.follow(DATABASE, *steps(DATABASE)[:2])
        self.manager.edit("bridge.yaml", "# custody: {}", "custody: {}")
        self.add(DATABASE, title)
        self.start_database_service()
        self.manager.edit("bridge.yaml", "rotate/shop}\n", "rotate/shop}\n      grace: 1s\n")
        self.sh(f"{APPLY}\nvault-bridge sync")
        stack["secrets"] |= yaml.safe_load(yaml_blocks(sections(DATABASE)[title])[1])["secrets"]
        file.write_text(yaml.safe_dump(stack))
        self.sh(deploy)
        self.sh(
            "request=$(vault kv put -field=version secret/rotate/shop why=audit)\n"
            'vault-bridge wait secret/rotate/shop --version "$request" --until unused'
        )
        login = self.file("pg_user"), self.file("pg_password")
        assert not self.postgres.login_error(*login, database="shop")

    def trust_a_new_ca(self):
        """Vault has the new certificate already, which is the harder of the page's two cases."""
        authority = Authority(self.folder / "new-ca")
        for new in authority.issue("vault", PrivateSwarm.ADDRESS):
            shutil.copyfile(new, self.folder / "ca" / new.name)
        shutil.copyfile(self.authority.file, self.manager.home / "former-ca.pem")
        shutil.copyfile(authority.file, self.manager.home / "new-ca.pem")
        self.manager.environ["VAULT_CACERT"] = str(authority.file)
        self.vault._server.process.send_signal(signal.SIGHUP)  # noqa: SLF001
        self.sh("until vault status; do sleep 0.2; done")
        self.sh("vault-bridge check", 4)
        script = script_of(STACK, "Trust a new CA for Vault")
        edit, deploy, _ = script.partition("vault-bridge deploy")
        self.sh(edit)
        # The bridge cannot reach Vault until the deploy, so its heartbeat may have run out.
        output = self.sh('vault-bridge list && echo "exit 0" || echo "exit $?"')
        assert _NOT_DEPLOYED in output
        assert output.endswith("exit 4\n" if "default is absent" in output else "exit 0\n")
        self.sh(deploy)
        self.sh("vault kv put secret/shop/db password=third; vault-bridge wait secret/shop/db")
        assert self.file("db_password") == "third"

    def deploy_bad_files(self):
        self.sh("cp $VAULT_CACERT /etc/vault-bridge/ca.pem")  # only the containers lack it
        before = self.swarm.service("bridge_bridge")["Version"]
        for file, old, new, code, message in (
            ("bridge.yaml", "field: key}", "feld: key}", 2, "feld"),
            ("bridge.yaml", "/run/secrets/vault_ca", "./ca.pem", 2, "containers have no"),
            ("bridge.yml", "vault_ca: {", "vault_ca: {name: absent, ", 3, "do not exist: absent"),
        ):
            self.manager.edit(file, old, new)
            assert message in self.sh(script_of(STACK, "Apply a change"), code)
            assert "Synced" in self.sh("vault-bridge status")
            self.manager.edit(file, new, old)
        assert self.swarm.service("bridge_bridge")["Version"] == before

    def deploy_a_stale_copy(self):
        """The copy in /etc/stale was made before the latest edit, and has an edit of its own."""
        before = self.swarm.service("bridge_bridge")["Version"]
        self.sh("echo '# an edit' >> /etc/stale/bridge.yaml")
        output = self.sh("/etc/stale/vault-bridge deploy", 3)
        assert "stale copy: the stack was changed from m1:/etc/vault-bridge" in output
        assert self.swarm.service("bridge_bridge")["Version"] == before
        self.sh("cp /etc/vault-bridge/* /etc/stale; echo '# an edit' >> /etc/stale/bridge.yaml")
        assert "stale copy" not in self.sh("/etc/stale/vault-bridge policy")

    def open_page(self):
        token = self.manager.file("http_token").read_text()
        urls = [f"http://10.123.0.{n + 1}:9180/" for n in range(len(self.nodes.managers))]
        for text in self.manager.browse(urls * 2, token):
            assert "db_password" in text
        for url in urls:
            assert "401" in self.sh(f"busybox wget -qO- {url}metrics", 1)
            header = '--header "Authorization: Bearer $(cat /etc/vault-bridge/http_token)"'
            self.sh(f"busybox wget -qO- {header} {url}metrics | grep '^vault_bridge_leader 1'")

    def check_without_root(self):
        user = "--reuid 65534 --regid $(stat -Lc %g /run/docker.sock) --clear-groups"
        assert "accepts the bridge's login" in self.sh(f"cd /; setpriv {user} vault-bridge check")

    def roll_back(self):
        self.sh(script_of(STACK, "Run commands"))
        assert self.swarm.read("shop_api", "db_password") == ["first"] * 2
        (self.manager.home / "log.jsonl").write_text(self.log_of("bridge_bridge"))
        assert "ops@m1 (declared)" in self.sh("vault-bridge evidence log.jsonl")

    def update_image(self):
        for engine in map(self.nodes.engine, self.nodes.names):
            container = docker(engine, "create", IMAGE).strip()
            docker(engine, "commit", "--change", "LABEL next=1", container, NEXT)
        update = script_of(STACK, "Update the image")
        self.sh(instead(update, {f"registry.example.net/{IMAGE}": NEXT}))
        tasks = self.swarm.tasks("bridge_bridge")
        assert [task["Spec"]["ContainerSpec"]["Image"] for task in tasks] == [NEXT] * 2
        self.sh("vault-bridge deploy")
        assert self.bridges() == {task["ID"] for task in tasks}  # I5

    def uninstall(self):
        self.sh("docker service ls -q -f name=db | xargs -r docker service rm")
        self.sh(script_of(LEAVE, "2. Uninstall"))
        assert (
            self.sh("docker service ls --format '{{.Name}}'; docker config ls -q") == "shop_api\n"
        )
        left = self.sh("vault policy list; vault kv list secret")
        assert "bridge" not in left
        # The shop has not returned to a static user, so the next step must revoke nothing.
        assert "in use" in self.sh(script_of(LEAVE, "3. Revoke the custody tokens"), 1)
        self.logs_in()


@pytest.fixture
def site(run_directory, clean, stack_can_run):
    with ExitStack() as exit_stack:
        folder = Path(tempfile.mkdtemp(dir=run_directory))
        for each in (run_directory, folder):
            each.chmod(0o711)  # a remapped root has to reach the engine's data
        yield lambda managers, **engine: Site(exit_stack, folder, managers, clean, **engine)
