"""The AWS engine, against the mock moto on loopback with dummy credentials."""

import io
from collections.abc import Iterator

import pytest
from dotenv import dotenv_values

from tests.backends.scene import Source
from tests.support.granted import grant
from tests.support.holders import Holders
from tests.support.moto import MOTO, Moto

pytestmark = pytest.mark.backends

POLICY = '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}'


@pytest.fixture
def moto(lab, require) -> Iterator[Moto]:
    require(str(MOTO))
    if "aws" not in lab.vault.get("sys/plugins/catalog")["secret"]:
        pytest.skip("this OpenBao has no AWS engine built in; HashiCorp Vault runs these tests")
    mock, mount = Moto(lab.folder), lab.name("aws")
    try:
        lab.vault.put(f"sys/mounts/{mount}", type="aws")
        endpoints = {"iam_endpoint": mock.address, "sts_endpoint": mock.address}
        dummy = {"access_key": "dummy", "secret_key": "dummy", "region": "us-east-1"}
        lab.vault.put(f"{mount}/config/root", **endpoints, **dummy)
        lab.vault.put(f"{mount}/config/lease", lease="10h", lease_max="24h")
        lab.vault.put(f"{mount}/roles/shop", credential_type="iam_user", policy_document=POLICY)
        role = {"credential_type": "assumed_role", "role_arns": "arn:aws:iam::123456789012:role/a"}
        lab.vault.put(f"{mount}/roles/session", **role)
        yield mock
        lab.vault.unmount(mount)
    finally:
        mock.server.kill()


def _variables(files):
    return dotenv_values(stream=io.StringIO(files["value"]))


def test_iam_users_rotate_as_dotenv_and_former_ones_are_deleted(lab, moto, stage):
    source = Source(
        entry={"leased": {"path": f"{lab.name('aws')}/creds/shop"}, "format": "dotenv"},
        accepts=lambda files: moto.knows(_variables(files)["access_key"]),
        secrets=lambda files: [_variables(files)["secret_key"]],
    )
    scene = stage(source, Holders(lab, replicas=2), pause=0.2)
    lab.cli("check")
    assert _variables(scene.holders.held())["session_token"] == ""
    lab.start().wait_for("leads")
    for _ in range(3):
        former = scene.holders.held()
        scene.load.wait_for(former)
        lab.cli("rotate", scene.name, "--wait=ended")
        scene.must_have_left(former)
        assert len(moto.users()) == 1


def test_split_credential_is_reported_and_files_join_it(lab, moto):
    leased = {"path": f"{lab.name('aws')}/creds/shop"}
    fields = ("access_key", "secret_key")
    lab.service("api", replicas=1)
    for field in fields:
        lab.issued(field, {"api": {"target": field}}, leased=leased, template=f"{{{{ {field} }}}}")
    grant(lab)
    assert "`files`" in lab.cli("check", code=3)
    lab.cli("sync", code=3)
    assert {secret["reason"] for secret in lab.status(code=3).values()} == {"CredentialSplit"}

    for field in fields:
        lab.remove_from_config(field)
    lab.issued("aws", {}, leased=leased, files={field: {"field": field} for field in fields})
    targets = [{"file": field, "target": field} for field in fields]
    lab._secrets[lab.name("aws")]["services"] = {lab.name("api"): targets}  # noqa: SLF001
    lab.cli("check")
    lab.cli("sync", code=None)
    assert lab.swarm.references(lab.name("api")) == {f: lab.name(f"aws_{f}_v1") for f in fields}


@pytest.mark.usefixtures("moto")
def test_a_session_is_written_as_dotenv(lab):
    leased = {"path": f"{lab.name('aws')}/sts/session", "method": "POST"}
    lab.service("api", replicas=1)
    lab.issued("aws", {"api": {"target": "value"}}, leased=leased, format="dotenv")
    grant(lab)
    lab.cli("sync")
    variables = _variables({"value": lab.swarm.read(lab.name("api"), "value")[0]})
    lab.canaries += [variables["secret_key"], variables["session_token"]]
    assert variables["session_token"]
    assert variables["ttl"].isdecimal()
