"""The variables of `bao` lead each command into the same namespace."""

import json

import pytest

from tests.support.lab import Lab


def test_init_writes_into_the_namespace_of_bao(lab: Lab) -> None:
    if not lab.vault.has_namespaces():
        pytest.skip("this Vault has no namespaces")
    team, file = lab.name("team"), lab.folder / "first" / "bridge.yaml"
    lab.vault.put(f"sys/namespaces/{team}")
    bao = {"BAO_ADDR": lab.vault.address, "BAO_NAMESPACE": team, "BAO_TOKEN": lab.vault.token}
    answers = ["--run-as", "machine", "--instance", team, "--secret", "db=db:password"]
    apply = ["--apply", "--admin-token-env", "BAO_TOKEN", "--docker-host", lab.swarm.host]
    lab.run("init", "-c", str(file), *answers, *apply, **bao)

    def policies(namespace: str) -> list[str]:
        return list(lab.vault.call("LIST", f"{namespace}sys/policies/acl")["data"]["keys"])

    assert f"swarm-bridge-{team}" in policies(f"{team}/")
    assert f"swarm-bridge-{team}" not in policies("")
    output = lab.cli("check", "-c", str(file), "--json", code=3, BAO_SKIP_VERIFY="1", **bao)
    levels = [(finding["where"], finding["level"]) for finding in json.loads(output)["findings"]]
    assert ("vault", "ok") in levels
    assert levels.count(("environment", "warning")) == 1
