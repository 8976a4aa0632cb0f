"""`wait --until unused` frees only the former value of a field that the write has replaced."""

import json

import pytest

from tests.integration.vault_status import enable, stored, wait

pytestmark = pytest.mark.delivery

UNUSED = ("--until", "unused", "--assume-tested")


def test_a_misspelt_field_a_rotation_a_leak_and_a_mistyped_path(lab):
    fields = {name: lab.canary() for name in ("DB_PASSWORD", "JWT_SECRET", "STRIPE_KEY")}

    def patch(*names):
        fields.update({name: lab.canary() for name in names})
        lab.vault.write(lab.mount, "key", **fields)

    patch()
    check = {"Test": ["CMD-SHELL", "true"], "Interval": 10**9, "Timeout": 10**9, "Retries": 2}
    lab.service("api", replicas=1, Healthcheck=check)
    lab.secret("key", {"api": {"target": "env"}}, format="dotenv")
    tree = {"kv": {"mount": lab.mount, "prefix": "swarm/"}, "name": lab.name("t_{path}")}
    lab.settings(trees=[tree | {"field": "value", "mirror": "always"}], rollout={"bake": "1s"})
    enable(lab, lab.mount)
    lab.start()
    wait(lab, "--instance", lab.name("bridge"))

    patch("STRIPE_KYE")
    output = wait(lab, *UNUSED, code=3)
    assert "STRIPE_KYE was added" in output
    assert "may be revoked" not in output
    assert (stored(lab)["former"], stored(lab)["outcomes"][-1]["freed"]) == ("unchanged", [])

    patch("STRIPE_KEY")
    output = wait(lab, *UNUSED)
    assert (
        "STRIPE_KEY was replaced. Its value of version 2 may be revoked."
        " DB_PASSWORD, JWT_SECRET and STRIPE_KYE are unchanged."
    ) in output
    assert "only the former value of STRIPE_KEY is unused" in stored(lab)["summary"]

    lab.vault.put(f"{lab.mount}/destroy/key", versions=[1, 2])
    output = wait(lab, *UNUSED, "--json")
    result = json.loads(output[output.index("{") :])
    assert result["fields"]["replaced"] == ["STRIPE_KEY"]
    assert [value["fields"] for value in result["freed"]] == [["STRIPE_KEY"]]
    assert stored(lab)["unused"] == []

    patch("JWT_SECRET", "MAIL_TOKEN")
    assert "`--field JWT_SECRET`" in wait(lab, *UNUSED, code=3)
    assert "JWT_SECRET was replaced" in wait(lab, *UNUSED, "--field", "JWT_SECRET")
    wait(lab, "--field", "JWT_SECRET", code=2)

    lab.rotate("swarm/mail_tokn", "value")
    assert "spelling of the path" in wait(lab, *UNUSED, path="swarm/mail_tokn", code=3)
