"""`leased`: credentials of any engine, with exactly the printed policy."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.database import Database
from tests.support.granted import grant, labels_of
from tests.support.lab import Lab
from tests.support.postgres import Postgres
from tests.support.processes import eventually


@pytest.fixture
def ssh(lab: Lab) -> Iterator[str]:
    """Return the mount of an engine that takes a POST, and whose leases cannot be renewed."""
    mount = f"team/ssh-{lab.prefix}x"
    lab.vault.put(f"sys/mounts/{mount}", type="ssh", config={"default_lease_ttl": "1h"})
    lab.vault.put(f"{mount}/roles/otp", key_type="otp", default_user="u", cidr_list="127.0.0.0/8")
    yield mount
    lab.vault.unmount(mount)


def _otp(mount: str, **more: Any) -> dict[str, Any]:
    return {"path": f"{mount}/creds/otp", "method": "POST", "data": {"ip": "127.0.0.1"}, **more}


def _file(lab: Lab, secret: str) -> dict[str, str]:
    fields: dict[str, str] = json.loads(lab.swarm.read(lab.name("api"), secret)[0])
    lab.canaries.append(fields.get("password") or fields["key"])
    return fields


def test_credential_is_rotated_and_the_former_one_expires(
    lab: Lab, database: Database, postgres: Postgres
) -> None:
    database.role("app")
    section = {"path": f"{database.mount}/creds/app", "ready_after": "2s"}
    lab.issued(
        "db", {"api": {"target": "db"}}, leased=section, format="json", lease={"grace": "1s"}
    )
    lab.service("api")
    grant(lab)
    lab.cli("check")
    lab.sync()
    first = _file(lab, "db")
    bridge = lab.start()
    bridge.wait_for("leads")
    lab.cli("rotate", lab.name("db"), "--wait=ended")
    second = _file(lab, "db")
    assert not postgres.login_error(second["username"], second["password"], database=database.name)
    assert database.users() == {second["username"]} != {first["username"]}
    assert bridge.lines("lease_shortened")


def test_a_lease_that_cannot_be_renewed_is_revoked_after_its_grace(lab: Lab, ssh: str) -> None:
    lab.service("api")
    lab.issued("otp", {"api": {}}, leased=_otp(ssh), format="json", lease={"grace": "1s"})
    grant(lab)
    bridge = lab.start()
    bridge.wait_for("good")
    (lease,) = lab.status()["otp"]["leases"]
    assert lease["hard_end"] == lease["lease_ends"]
    lab.cli("rotate", lab.name("otp"), "--wait=ended")
    left = lab.vault.call("LIST", f"sys/leases/lookup/{ssh}/creds/otp")["data"]["keys"]
    assert left == [labels_of(lab, "otp")[2]["lease"].rpartition("/")[2]]
    assert bridge.lines("lease_revoked")
    assert not bridge.lines("failed")


def test_configuration_error_is_named_and_holds_only_its_secret(lab: Lab, ssh: str) -> None:
    wrong = {
        "role": (_otp(ssh, path=f"{ssh}/creds/otb"), f"there is no role at {ssh}/roles/otb"),
        "mount": (_otp("nothing"), "no engine in Vault serves nothing/creds/otp"),
        "path": (_otp(ssh, path=f"{ssh}/cred/otp"), f"no engine in Vault serves {ssh}/cred/otp"),
        "method": (_otp(ssh, method="GET"), "takes no GET: set `method: POST`"),
    }
    for name, (section, _) in wrong.items():
        lab.issued(name, {}, leased=section, format="json")
    lab.rotate("plain")
    lab.issued("kv", {}, leased={"path": f"{lab.mount}/data/plain"}, format="json")
    lab.issued("late", {}, leased=_otp(ssh, ready_after="40m"), format="json")
    lab.service("api")
    lab.issued("right", {"api": {}}, leased=_otp(ssh, ready_after="20m"), format="json")
    grant(lab)
    findings = lab.json("check", code=3)["findings"]
    errors = {f["where"]: f["message"] for f in findings if f["level"] == "error"}
    assert errors.keys() == {f"secrets.{lab.name(name)}" for name in wrong}
    for name, (_, message) in wrong.items():
        assert message in errors[f"secrets.{lab.name(name)}"]
    bridge = lab.start()
    bridge.wait_for("custody_permanent", secret=lab.name("right"))
    for message in ("answers without a lease", "more than twice `ready_after`", "correct `method`"):
        eventually(lambda message=message: message in bridge.log.read_text())  # type: ignore[misc]
    assert lab.swarm.secret_names(lab.prefix) == {lab.name("right_v1")}
    assert lab.status(code=3)["right"]["reason"] == "Settling"
    assert not lab.swarm.references(lab.name("api"))
