"""The fixture of a shop, whose administrator is also Vault's."""

import shutil
import subprocess
import tempfile
from contextlib import closing
from pathlib import Path

import pytest

from tests.backends.conftest import require, stage  # noqa: F401 - fixtures
from tests.support.shops.mysql import MariaDbShop, MysqlShop
from tests.support.shops.postgresql import PostgresShop
from tests.support.shops.shop import DATABASE


def _shop_class(request, vault):
    if request.param == "postgresql":
        request.getfixturevalue("postgres")  # skips where no server can run
        return PostgresShop
    if request.param == "mongodb":
        if "mongodb-database-plugin" not in vault.get("sys/plugins/catalog")["database"]:
            pytest.skip("OpenBao has no plugin for MongoDB; HashiCorp Vault runs this test")
        from tests.support.shops.mongodb import MongoShop as Shop  # noqa: PLC0415 - a slow import
    else:
        Shop = {"mysql": MysqlShop, "mariadb": MariaDbShop}[request.param]  # noqa: N806
    request.getfixturevalue("require")(Shop.program)
    return Shop


@pytest.fixture
def shop(request, run_directory, vault):
    folder = Path(tempfile.mkdtemp(dir=run_directory))
    folder.chmod(0o711)
    mounts = vault.get("sys/mounts").keys()
    with closing(_shop_class(request, vault)(folder)) as shop:
        shop.environ |= {"VAULT_ADDR": vault.address, "VAULT_TOKEN": vault.token}
        yield shop
        for path, mount in vault.get("sys/mounts").items():
            if mount["type"] == "database" and path not in mounts:
                vault.put(f"sys/leases/revoke-force/{path.rstrip('/')}")
                vault.unmount(path.rstrip("/"))
    shutil.rmtree(folder)


@pytest.fixture
def postgresql_of(request, run_directory):
    """Return a function that downloads a major version, and returns the folder of its programs."""

    def programs(version):
        request.getfixturevalue("require")("micromamba")
        prefix = run_directory / f"postgresql-{version}"
        if not prefix.exists():
            create = ["micromamba", "create", "--quiet", "--yes", "--prefix", str(prefix)]
            subprocess.run([*create, "-c", "conda-forge", f"postgresql={version}"], check=True)
        return prefix / "bin"

    return programs


@pytest.fixture
def issue(vault):
    """Return a function that takes a credential, and returns its login and its revocation."""

    def new(mount="database", role=DATABASE):
        lease = vault.call("GET", f"{mount}/creds/{role}")
        login = lease["data"]["username"], lease["data"]["password"]
        return login, lambda: vault.put("sys/leases/revoke", lease_id=lease["lease_id"], sync=True)

    return new
