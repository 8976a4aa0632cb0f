"""A stack with MariaDB and Redis follows "Move in" as printed, and then rotates each credential.

That happens through the guard and under requests, twice, with an unchanged deploy in between.
"""

import re
import shlex
import shutil
import uuid
from collections import Counter
from pathlib import Path

import pytest
import yaml

from tests.docs.hand_rotated import CONVERT, COPY, PAGE, adopt, install
from tests.docs.pages import for_a_test, instead, script_of, sections, steps
from tests.docs.printed import assert_shows_the_examples
from tests.docs.stack_edits import merge_printed_edit
from tests.docs.stack_site import IMAGE, IN_THE_SWARM, site
from tests.support.backends import installed
from tests.support.processes import eventually

__all__ = ["site"]  # fixtures

pytestmark = [pytest.mark.delivery, pytest.mark.acceptance, pytest.mark.timeout(1800)]

_STACK = """\
version: "3.8"
services:
  web:
    image: shop:local
    environment:
      DATABASE_URL: mysql://shop:{db}@db:3306/shop
      REDIS_URL: redis://:{redis}@cache:6379/0
      AWS_ACCESS_KEY_ID: id0
      AWS_SECRET_ACCESS_KEY: {s3}
    healthcheck: {{interval: 3s, timeout: 10s, retries: 5, start_period: 300s}}
    deploy:
      endpoint_mode: dnsrr
      update_config: {{order: start-first, failure_action: rollback, monitor: 1s}}
  dump:
    image: busybox:local
    command: sh -c 'until mariadb-dump -h db -ushop shop; do sleep 1; done; sleep 1d'
    environment: {{MYSQL_PWD: {db}, PATH: "/bin:/usr/bin"}}
    volumes: &system {system}
    stop_signal: KILL
    deploy: &quick {{endpoint_mode: dnsrr, update_config: {{monitor: 1s}}}}
  db:
    image: mariadb:local
    environment: {{MYSQL_ROOT_PASSWORD: {root}, MYSQL_USER: shop, MYSQL_PASSWORD: {db}}}
    volumes: {with_data}
    deploy: *quick
  cache:
    image: redis:local
    command: redis-server --save "" --requirepass {redis}
    healthcheck: {{test: "redis-cli -a {redis} ping | grep PONG", interval: 2s, start_period: 60s}}
    volumes: *system
    deploy: *quick
volumes: {{db: {{}}}}
"""

# As the official image does, this reads the passwords only for an empty data directory.
_MARIADB = """\
options='--no-defaults --datadir=/var/lib/mysql --user=root --skip-name-resolve'
options="$options --innodb-log-file-size=4M"
mkdir -p /run/mysqld /tmp
if [ ! -d /var/lib/mysql/mysql ]; then
  mariadb-install-db $options --basedir=/usr --skip-test-db --force
  cat > /tmp/first.sql <<SQL
ALTER USER root@localhost IDENTIFIED BY '$MYSQL_ROOT_PASSWORD';
CREATE DATABASE shop;
CREATE TABLE shop.s3_keys (id TEXT, secret TEXT);
CREATE USER $MYSQL_USER IDENTIFIED BY '$MYSQL_PASSWORD';
GRANT ALL ON shop.* TO $MYSQL_USER;
SQL
  options="$options --init-file=/tmp/first.sql"
fi
exec mariadbd $options
"""

_IMAGES = f"""\
image() {{  # NAME BASE COMMAND CHANGE...
  docker run --name new --user 0 --network none --entrypoint /busybox -v /bin/busybox:/busybox:ro \\
    -v "$PWD:/files:ro" "$2" sh -c "$3"
  name=$1; shift 3
  docker commit "${{@/#/--change=}}" new "$name"; docker rm new
}}
path='ENV PATH=/bin:/usr/bin:/usr/sbin'
image mariadb:local busybox:local 'cp /files/mariadb.sh /' "$path" \\
  'ENTRYPOINT ["sh", "-e", "/mariadb.sh"]'
image redis:local busybox:local 'echo "exec \\"\\$@\\"" > /docker-entrypoint.sh' "$path" \\
  'ENTRYPOINT ["sh", "/docker-entrypoint.sh"]'
image shop:local {IMAGE} \\
  'cp /files/app.py /; mkdir -p /bin; cp /busybox /bin/busybox; /bin/busybox --install -s /bin' \\
  'ENV PATH=/opt/vault-bridge/bin:/bin' 'ENTRYPOINT ["python"]' 'CMD ["/app.py"]' \\
  'HEALTHCHECK CMD wget -qO- http://127.0.0.1:8000/ | grep ^ok'
"""

_CUSTOMER = """\
docker service create --detach --no-resolve-image --name customer --network shop_default \\
  --endpoint-mode dnsrr busybox:local sh -c \\
  'while :; do echo "$(wget -qO- http://web:8000/ 2>&1 || echo failed)"; sleep 0.3; done'
"""
_IN_DB = 'docker exec -i "$(docker ps -q -f label=com.docker.swarm.service.name=shop_db)" sh -c'
_DEPLOY = for_a_test("docker stack deploy -c shop.yml shop")


def new_value():
    return f"x{uuid.uuid4().hex}"


class Shop:
    """The stack, its customer, and what its team does at the servers."""

    def __init__(self, site):
        self.site, self.file, self._seen = site, site.manager.home / "shop.yml", 0
        self.values = {name: new_value() for name in ("db", "root", "redis", "s3")}
        (site.manager.home / "mariadb.sh").write_text(_MARIADB)
        shutil.copy(Path(__file__).with_name("three_servers.py"), site.manager.home / "app.py")
        site.sh(_IMAGES)
        paths = ("/usr", "/lib", "/lib64", "/etc/passwd", "/etc/alternatives")
        system = [f"{path}:{path}:ro" for path in paths if Path(path).exists()]
        with_data = [*system, "db:/var/lib/mysql"]
        self.file.write_text(_STACK.format(**self.values, system=system, with_data=with_data))
        site.sh(_DEPLOY)
        site.swarm.wait_running("shop_db", 1)
        self.sql(f"INSERT INTO shop.s3_keys VALUES ('id0', '{self.values['s3']}')")
        eventually(lambda: site.swarm.tasks("shop_web"), seconds=300)
        site.sh(_CUSTOMER)

    def sql(self, statements):
        client = f"{_IN_DB} 'mariadb -p\"$MYSQL_ROOT_PASSWORD\"' <<< {shlex.quote(statements)}"
        self.site.sh(f"for _ in $(seq 60); do {client} && exit; sleep 1; done; false")

    def answers(self):
        """Wait for ten good answers in a row; return the last, and count the new failures."""

        def lines():
            return self.site.log_of("customer").splitlines()

        count = len(lines())
        eventually(lambda: [each[:2] for each in lines()[count:][-10:]] == ["ok"] * 10)
        answers, self._seen = lines()[self._seen :], count
        return answers[-1], Counter(each for each in answers if not each.startswith("ok"))

    def rotate(self, path, password, user=None, *options):
        """Write the password from a file, with the newline that an editor adds."""
        (self.site.manager.home / "new").write_text(f"{password}\n")
        fields = f"password=@new username={user}" if user else "password=@new"
        return self.site.sh(
            f"version=$(vault kv patch -field=version secret/shop/{path} {fields})\n"
            f'vault-bridge wait secret/shop/{path} --version "$version" --until unused'
            f" {' '.join(options)}"
        )

    def deploy(self, script):
        self.site.sh(script)

        def is_settled(name):
            update = self.site.swarm.service(f"shop_{name}").get("UpdateStatus") or {}
            return update.get("State") == "completed"

        eventually(lambda: all(map(is_settled, ("web", "dump", "cache"))), seconds=300)


def move_in(site, shop):
    install(site)
    assert "is not on the network shop_default" in site.sh("vault-bridge config convert")
    join = script_of(IN_THE_SWARM, steps(IN_THE_SWARM)[1])
    site.sh(instead(join, {"data]": "shop_default]", "  data:": "  shop_default:"}))
    site.sh("vault-bridge deploy")

    output = site.follow(PAGE, CONVERT, COPY)
    assert_shows_the_examples(output, sections(PAGE)["Variables"])
    merge_printed_edit(shop.file, output)
    adopted = adopt(site)
    assert "HandMadeInUse" not in adopted
    assert len(re.findall("edit that `adopt --copy`", " ".join(adopted.split()))) == 1
    shop.deploy(for_a_test(script_of(PAGE, "Variables")))

    entries = site.sh("cat /etc/vault-bridge/moved-*.yaml")
    specs = site.sh(
        "docker service inspect --format '{{json .Spec}}' shop_web shop_dump shop_cache"
    )
    assert not [value for value in shop.values.values() if value in output + entries + specs]
    return yaml.safe_load(entries)["secrets"]


def test_each_moved_credential_is_rotated_with_one_write(site):
    if not (installed("mariadbd") and installed("redis-server")):
        pytest.skip("MariaDB or Redis is not installed: run `make long-servers` as root")
    site = site(1)
    shop = Shop(site)
    assert shop.answers() == ("ok shop id0", {})
    (database,) = site.swarm.tasks("shop_db")

    entries = move_in(site, shop)
    assert entries["shop_database_url"]["precheck"] == "mysql://shop_db:3306/shop"
    paths = site.vault.call("LIST", "secret/metadata/shop")["data"]["keys"]
    assert paths == ["aws_secret_access_key", "cache_password", "db_password"]
    assert shop.answers()[1].keys() <= {"failed: redis"}  # the edit restarts Redis
    findings = site.sh("vault-bridge sync; vault-bridge check")
    assert not re.search("RestartUnsafe|variable|Redis server", findings)

    for number, (former, user) in enumerate([("shop", "shop2"), ("shop2", "shop")], start=1):
        password, secret = f"{new_value()}/@ :", new_value()
        shop.sql(
            f"CREATE USER {user} IDENTIFIED BY '{password}'; GRANT ALL ON shop.* TO {user};"
            f" INSERT INTO shop.s3_keys VALUES ('id{number}', '{secret}')"
        )
        freed = " ".join(shop.rotate("db_password", password, user).split())
        assert "may be revoked" in freed
        assert "MYSQL_PASSWORD of shop_db" in freed
        shop.rotate("aws_secret_access_key", secret, f"id{number}", "--assume-tested")
        shop.sql(f"DROP USER {former}; DELETE FROM shop.s3_keys WHERE id != 'id{number}'")
        assert shop.answers() == (f"ok {user} id{number}", {})

        # Redis accepts one password at a time.
        shop.rotate("cache_password", f"{new_value()}/@ $x", None, "--assume-tested")
        failures = shop.answers()[1]
        print(f"while Redis was rotated: {failures}")
        assert failures.keys() <= {"failed: redis"}

        shop.deploy(_DEPLOY)
        answer, failures = shop.answers()
        assert (answer, failures.keys() - {"failed: redis"}) == (f"ok {user} id{number}", set())
        (dump,) = site.swarm.tasks("shop_dump")
        logs = f"docker logs {dump['Status']['ContainerStatus']['ContainerID']}"
        eventually(lambda logs=logs: "Dump completed" in site.sh(logs))

    assert "id2" in site.sh(f"{_IN_DB} 'mariadb-dump -p\"$MYSQL_ROOT_PASSWORD\" shop'")
    assert [task["ID"] for task in site.swarm.tasks("shop_db")] == [database["ID"]]
    assert site.guards_log("guard_allowed")
    assert site.refusals() == []
    print(f"{len(site.log_of('customer').splitlines())} requests")
