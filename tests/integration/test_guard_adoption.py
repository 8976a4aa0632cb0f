"""`adopt` behind the guard: a name that it refuses is refused at once, and holds no rotation."""

import pytest
import yaml

from bridge.model.reasons import Reason
from tests.support.lab import Lab

pytestmark = pytest.mark.delivery


def _by_hand(lab: Lab, name: str, path: str) -> None:
    """Create a hand-made Docker secret with a path's value, and a service that has it."""
    lab.swarm.create_secret(lab.name(name), lab.rotate(path).encode())
    lab.service(path.removeprefix("tree/"), replicas=0, secrets=[(lab.name(name), "pw")])


def _tree(lab: Lab) -> None:
    tree = {"kv": {"mount": lab.mount, "prefix": "tree/"}, "name": lab.name("{path}")}
    lab.settings(trees=[{**tree, "field": "password"}])


def _paste(lab: Lab, refusal: str) -> None:
    ((name, entry),) = yaml.safe_load(refusal.splitlines()[-1]).items()
    lab.issued(name.removeprefix(lab.prefix), {}, **entry)


def _is_adopted(lab: Lab, name: str) -> bool:
    return "vault-bridge.adopted" in (lab.swarm.secret(lab.name(name))["Spec"].get("Labels") or {})


def test_a_tree_or_a_pattern_is_refused_at_once_with_the_entry_that_works(lab: Lab) -> None:
    lab.behind_guard()
    _tree(lab)
    lab.secret("key", {})
    lab.secret("plain", {})
    for name, path in (("db_v1", "tree/db"), ("key.7", "key"), ("plain_v1", "plain")):
        _by_hand(lab, name, path)

    result = lab.json("adopt", code=3)
    assert (list(result["secrets"]), list(result["refused"])) == (
        [lab.name("plain")],
        [lab.name("db")],
    )
    _paste(lab, result["refused"][lab.name("db")])
    said = lab.run("adopt", lab.name("key"), "--pattern", lab.name("key.*"), code=3).stderr
    line = yaml.safe_load(said.splitlines()[-1])
    assert line == {"adopt_names": [lab.name("key.7")]}
    lab.secret("key", {}, **line)

    lab.cli("adopt")
    lab.cli("sync")
    for service, name in (("db", "db_v1"), ("key", "key.7"), ("plain", "plain_v1")):
        assert _is_adopted(lab, name)
        assert lab.swarm.references(lab.name(service)) == {"pw": lab.name(name)}


def test_a_stored_request_that_the_guard_refuses_is_shown_and_holds_no_rotation(lab: Lab) -> None:
    """One then ends with its Docker secret, and one is carried out once its entry is there."""
    _tree(lab)
    lab.secret("key", {"key": {"target": "other"}})
    for name, path in (("db", "tree/db"), ("key.7", "key")):
        _by_hand(lab, name, path)
    lab.docker_host = lab.swarm.host
    lab.cli("adopt", lab.name("db"))
    lab.cli("adopt", lab.name("key"), "--pattern", lab.name("key.*"))
    lab.behind_guard(may_refuse=True)

    lab.rotate("key")
    lab.cli("sync", code=3)
    assert lab.swarm.references(lab.name("key"))["other"] == lab.name("key_v2")
    status = lab.status(code=3)
    assert (status["db"]["reason"], status["key"]["state"]) == (Reason.WISH_REFUSED, "Synced")
    assert "rule `owner`" in status["db"]["message"]
    assert "rule `owner`" in lab.cli("status", lab.name("key"), code=3)

    _paste(lab, lab.json("adopt", lab.name("db"), code=3)["refused"][lab.name("db")])
    lab.swarm.call("DELETE", f"/services/{lab.name('key')}")
    lab.swarm.call("DELETE", f"/secrets/{lab.name('key.7')}")
    lab.secret("key", {})
    lab.cli("sync")
    assert _is_adopted(lab, "db")
    assert lab.swarm.references(lab.name("db")) == {"pw": lab.name("db")}
    assert lab.versions("db") == set()
