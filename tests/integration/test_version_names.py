"""A team that moves in on `key_v3` sees its own names; `wait` and `list` count as Vault does."""

import json
import re

import pytest

from tests.integration.vault_status import enable, wait
from tests.support.scrapes import Scrapes

pytestmark = pytest.mark.delivery


def move_in(lab, scrapes):
    """Adopt `key_v3` of `api`, `key_v2` of the forgotten `pay`, and the long retired `key_v1`."""
    lab.behind_guard()
    lab.settings(audit={"file": str(lab.folder / "audit.jsonl")})
    lab.settings(http={"listen": f"127.0.0.1:{scrapes.port}"})
    for number, value in enumerate((lab.canary(), lab.canary(), lab.rotate("key")), 1):
        lab.swarm.create_secret(lab.name(f"key_v{number}"), value.encode())
    lab.service("api", replicas=1, secrets=[(lab.name("key_v3"), "key")])
    lab.service("pay", replicas=1, secrets=[(lab.name("key_v2"), "key")])
    lab.secret("key", {})
    enable(lab, lab.mount)
    lab.cli("adopt")
    lab.start()


def test_every_output_has_the_names_that_the_team_knows(lab):
    scrapes = Scrapes()
    move_in(lab, scrapes)
    retired, forgotten, current = (lab.name(f"key_v{number}") for number in (1, 2, 3))
    adopted = f"{current} (version 1 in Vault)"

    page = scrapes.wait_for("/", 200, f"still uses the hand-made {forgotten}")
    rows = re.findall(r'title="in the log: [^>]*>\s*(.*?)\s*</th>', page, re.DOTALL)
    assert rows == [current, forgotten, retired]
    table = lab.cli("status", "--wide", code=3)
    assert re.search(rf"api +{current} ", table)
    assert re.search(rf"pay +{forgotten} \(hand-made\) ", table)
    held = wait(lab, "--until", "unused", "--assume-tested", code=3)
    assert f"{forgotten} and v1 are in use" in held
    assert current not in held
    for output in (page, table, held, lab.cli("status", lab.name("key"), code=3)):
        assert not re.findall(r"\bv0\b|set aside|failed on|may be revoked", output)

    as_reader = {"VAULT_ADDR": lab.vault.address, "VAULT_TOKEN": ""}
    lab.rotate("key")
    done = wait(lab, "--until", "unused", "--assume-tested")
    (new,) = lab.swarm.references(lab.name("pay")).values()
    assert new not in done
    assert done.count(current) == 1
    assert f"of version 1 (was {current} in Docker) and the hand-made {forgotten} may be" in done
    listed = lab.cli("list", "--status", f"{lab.mount}/bridge-status", **as_reader)
    assert re.search(r" v2 .* Synced", listed)
    output = wait(lab, "--until", "unused", "--assume-tested", "--json")
    result = json.loads(output[output.index("{") :])
    assert result["may_revoke"] == ["v1"]
    freed = [(value["docker_secret"], value["version"]) for value in result["freed"]]
    assert freed == [(current, 1), (forgotten, None)]
    (unused,) = re.findall(r"Unused: .*", lab.cli("status"))
    assert re.findall(r"(?:Unused:|,) (.*?) \(replaced by version \d\)", unused) == [
        retired,
        forgotten,
        adopted,
    ]
    assert lab.status()["key"]["unused"] == [0, 1]

    report = lab.cli("evidence", "--report")
    for name in (retired, forgotten, adopted):
        assert f"{name} was adopted" in report
    assert f"in use is {new} (version 2 in Vault)" in report
