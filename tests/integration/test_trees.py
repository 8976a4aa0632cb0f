"""Secrets of a tree: found by listing, mirrored once a service needs them, kept if deleted."""

from collections import Counter
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

import pytest
import yaml
from requests import HTTPError

from bridge.config import load
from bridge.errors import VaultRefused
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.model.reasons import Reason
from bridge.model.versions.documents import PathList
from bridge.report.policy.rules import bridge_token_policies
from bridge.servers.vault import Vault
from bridge.servers.vault.documents import KvDocumentStore
from bridge.sources.kv.source import KvPrefix
from tests.contract.sides import new_mount
from tests.support.lab import Lab
from tests.support.processes import eventually
from tests.support.proxy import Proxy
from tests.support.vault import VaultServer


def _values_read(lab: Lab, vault: Proxy) -> set[str]:
    paths = (urlsplit(exchange.path).path for exchange in vault.exchanges)
    start = f"/v1/{lab.mount}/data/"
    return {path.removeprefix(start) for path in paths if path.startswith(start)}


def _label(lab: Lab, service: str, *names: str) -> None:
    def ask(spec: Any) -> None:
        spec["Labels"] = {f"vault-bridge.{lab.name(name)}": "" for name in names}

    lab.swarm.update_service(lab.name(service), ask)


@pytest.mark.parametrize("limit", [1, 3, 7])
def test_a_pagination_limit_hides_no_name(vault: VaultServer, tmp_path: Path, limit: int) -> None:
    mount = new_mount()
    rule = f'capabilities = ["list"]\npagination_limit = {limit}'
    try:
        vault.policy(mount, f'path "{mount}/metadata/*" {{ {rule} }}')
    except HTTPError:
        pytest.skip("only OpenBao has `pagination_limit`")
    vault.mount_kv(mount)
    paths = ("a&b", "c", "c-d", "c/w", "c/x", "c/y", "c/z", "c0", "n o+", "é")
    for path in paths:
        vault.write(mount, f"apps/{quote(path)}", password="x")
    (tmp_path / "token").write_text(vault.make_token(mount))
    settings = VaultSettings(address=vault.address, auth=TokenFile(str(tmp_path / "token")))
    with closing(Vault(settings)) as client:
        assert client.kv.list_paths(KvPrefix("", mount, "apps")).paths == paths
        # `wait` finds the instances in this way, and must overlook none.
        documents = KvDocumentStore(client.session, mount)
        assert documents.names("apps/c/") == ["w", "x", "y", "z"]
        assert documents.names("none/") == []
    vault.unmount(mount)


def test_an_entry_with_the_name_of_a_folder_does_not_hide_it(
    vault: VaultServer, tmp_path: Path
) -> None:
    mount = new_mount()
    vault.mount_kv(mount)
    for path in ("shop", "shop/api", "shop/api/key", "shopping"):
        vault.write(mount, path, password="x")
    entries = {
        name: {"kv": {"mount": mount, "path": path, "field": "password"}}
        for name, path in (("root", "shop"), ("folder", "shop/api"), ("other", "shopping"))
    }
    auth = {"method": "token", "token_file": str(tmp_path / "token")}
    document = {
        "vault": {"address": vault.address, "auth": auth},
        "secrets": entries,
        "trees": [
            {"kv": {"mount": mount, "prefix": "shop/"}, "name": "t_{path}", "format": "json"}
        ],
    }
    (tmp_path / "bridge.yaml").write_text(yaml.safe_dump(document))
    configuration = load(str(tmp_path / "bridge.yaml"), {})
    (policy,) = bridge_token_policies(configuration.desired, configuration.settings.vault).values()
    vault.policy(mount, policy)
    (tmp_path / "token").write_text(vault.make_token(mount))
    with closing(Vault(configuration.settings.vault)) as client:
        assert client.kv.list_paths(KvPrefix("", mount, "shop")).paths == ("api", "api/key")
        other = f"{mount}/metadata/shopping"
        assert set(client.capabilities([other])[other]) == {"read"}
    vault.unmount(mount)


def test_all_folders_are_listed_by_one_request_or_one_by_one(
    vault: VaultServer, tmp_path: Path
) -> None:
    """OpenBao lists them together where `scan` is granted; a folder that is denied is named."""
    mount = new_mount()
    vault.mount_kv(mount)
    paths = ("a", "b/a%b", "b/c/n o", "b/c/é", "d/e")
    for path in (*paths, "x"):
        vault.write(mount, f"apps/{quote(path)}" if path != "x" else "x", password="x")
    apps, listings = KvPrefix("", mount, "apps"), list[PathList]()
    rules = f'path "{mount}/metadata/apps/*" {{ capabilities = ["list"] }}\n'
    deny = "".join(
        f'path "{mount}/metadata/apps/b{end}" {{ capabilities = ["deny"] }}\n' for end in ("", "/*")
    )
    for more in ("", deny):
        vault.policy(mount, rules + more)
        (tmp_path / "token").write_text(vault.make_token(mount))
        client = Vault(
            VaultSettings(address=vault.address, auth=TokenFile(str(tmp_path / "token")))
        )
        listings.append(client.kv.list_paths(apps))
        for prefix, reason in (
            (KvPrefix("", mount, "nowhere"), Reason.PERMISSION_DENIED),
            (KvPrefix("", mount, "apps/none"), Reason.PATH_MISSING),
        ):
            with pytest.raises(VaultRefused) as refused:
                client.kv.list_paths(prefix)
            assert refused.value.reason == reason
        client.close()
    (tmp_path / "token").write_text(vault.token)
    root = Vault(VaultSettings(address=vault.address, auth=TokenFile(str(tmp_path / "token"))))
    whole = root.kv.list_paths(KvPrefix("", mount, ""))
    root.close()
    vault.unmount(mount)
    assert listings == [PathList(paths, (), 4), PathList(("a", "d/e"), ("b/",), 3)]
    assert whole.paths == (*(f"apps/{path}" for path in paths), "x")
    assert whole.requests in (1, 5)


def test_tree_mirrors_requested_paths_and_keeps_deleted_ones(lab: Lab) -> None:
    """Of 40 paths in nested folders, only those that a service requests are read."""
    vault, _ = lab.through_proxies()
    lab.docker_host = lab.swarm.host  # behind the proxy events come late
    lab.service("api", replicas=1)
    lab.settings(
        discovery={"allow_services": [lab.name("*")]},
        trees=[
            {
                "kv": {"mount": lab.mount, "prefix": "apps/"},
                "name": lab.name("{path}"),
                "field": "password",
                "exclude": ["*/draft"],
            }
        ],
    )
    for number in range(36):
        lab.rotate(f"apps/s{number % 6}/key{number}")
    for path in ("a/b", "a_b", "s1/draft", "n o"):
        lab.rotate(f"apps/{path}")
    lab.vault.write(lab.mount, "apps/s2/key2", login="x")
    _label(lab, "api", "s1_key1", "s2_key2")
    findings = lab.json("check", "--values", code=3)["findings"]
    messages = {finding["where"]: finding["message"] for finding in findings}
    assert messages["trees.0"].endswith("/apps/s1/key1 was read, and fits")
    assert messages["trees.0.field"].startswith("FieldMissing: version 2 of ")
    assert "correct `field`" in messages["trees.0.field"]
    assert not any("LookingAgain" in message for message in messages.values())  # sync mirrors it
    assert _values_read(lab, vault) == {"apps/s1/key1", "apps/s2/key2"}
    vault.exchanges.clear()
    _label(lab, "api")
    process = lab.start()
    process.wait_for("held", secret=lab.name("a_b"), reason="NameClash")
    process.wait_for("held", secret=lab.name("n o"), reason="NameClash")
    assert not _values_read(lab, vault)

    _label(lab, "api", "s1_key1", "new", "s1_draft")
    process.wait_for("good", docker_secret=lab.name("s1_key1_v1"))
    assert _values_read(lab, vault) == {"apps/s1/key1"}
    value = lab.rotate("apps/new")  # requested before it was written
    process.wait_for("good", docker_secret=lab.name("new_v1"))
    assert lab.swarm.read(lab.name("api"), lab.name("new")) == [value]
    findings = lab.status(code=3)
    assert {name: secret["reason"] for name, secret in findings.items()} == {
        "s1_key1": "UpToDate",
        "new": "UpToDate",
        "s1_draft": "LabelMistaken",
        "a_b": "NameClash",
        "n o": "NameClash",
    }
    assert lab.name("new_v1") in lab.cli("render")

    lab.vault.call("DELETE", f"{lab.mount}/metadata/apps/new")
    process.wait_for("held", secret=lab.name("new"), reason="PathMissing")
    value = lab.rotate("apps/s1/key1")
    process.wait_for("good", docker_secret=lab.name("s1_key1_v2"))
    assert lab.swarm.references(lab.name("api")) == {
        lab.name("new"): lab.name("new_v1"),
        lab.name("s1_key1"): lab.name("s1_key1_v2"),
    }
    assert process.stop() == 0
    assert _values_read(lab, vault) == {"apps/s1/key1", "apps/new"}


LARGE = pytest.param(300, 40, 500, 100, marks=(pytest.mark.acceptance, pytest.mark.alone))


@pytest.mark.parametrize(("services", "stacks", "paths", "at_once"), [(20, 4, 40, 12), LARGE])
def test_two_trees_serve_the_services_of_many_stacks(
    lab: Lab, services: int, stacks: int, paths: int, at_once: int
) -> None:
    """With 30 lines of configuration, each service is updated once for simultaneous writes."""
    half = paths // 2
    names = [(f"t{n % stacks}_s{n}", f"a{n % half}", f"b_{n * 7 % half}") for n in range(services)]
    for service, *asks in names:
        labels = dict.fromkeys((f"vault-bridge.{lab.name(name)}" for name in asks), "")
        lab.service(service, replicas=0, runs=False, labels=labels)
    for number in range(half):
        lab.rotate(f"apps/a{number}")
        lab.rotate(f"infra/b/{number}")
    trees = [
        {
            "kv": {"mount": lab.mount, "prefix": prefix},
            "name": lab.name("{path}"),
            "field": "password",
        }
        for prefix in ("apps/", "infra/")
    ]
    lab.settings(
        discovery={"allow_services": [lab.name("t*")]},
        rollout={"bake": "0s", "max_in_flight": 50, "settle": "2s"},
        trees=[{**tree, "max_secrets": half - 1} for tree in trees],
    )
    lab.cli("sync", code=3)
    assert not lab.swarm.secret_names(lab.prefix)

    lab.settings(trees=trees)
    _, engine = lab.through_proxies()
    process = lab.start()
    document = yaml.safe_load(lab.config.read_text())
    assert len(yaml.safe_dump(document, default_flow_style=None, width=100).splitlines()) <= 30
    wanted = {
        lab.name(service): {f"{lab.name(a)}_v1", f"{lab.name(b)}_v1"} for service, a, b in names
    }
    _wait_for(lab, wanted)
    assert _rolls(lab, engine) == dict.fromkeys(wanted, 1)
    plan = lab.json("plan", code=None)  # from the local bridge's snapshot
    assert (plan["changes"], plan["held"], plan["vault"]["from"]) == ([], [], "bridge")

    writes_before = len(lab.writes(engine))
    last, name = lab.name(f"t{(half - 1) % stacks}_s{half - 1}"), lab.name(f"a{half - 1}")
    lab.rotate(f"apps/a{half - 1}")
    wanted[last] = wanted[last] - {f"{name}_v1"} | {f"{name}_v2"}
    _wait_for(lab, wanted)
    assert _rolls(lab, engine, writes_before) == {last: 1}
    assert sum("/secrets/create" in write for write in lab.writes(engine)[writes_before:]) == 1

    writes_before, changed = len(lab.writes(engine)), set[str]()
    for number in range(at_once // 2):
        lab.rotate(f"apps/a{number}")
        lab.rotate(f"infra/b/{number}")
        changed |= {lab.name(f"a{number}"), lab.name(f"b_{number}")}
    newer = {f"{name}_v1": f"{name}_v2" for name in changed}
    rolled = {service for service, held in wanted.items() if held & newer.keys()}
    wanted = {
        service: {newer.get(secret_name, secret_name) for secret_name in held}
        for service, held in wanted.items()
    }
    _wait_for(lab, wanted, 300)
    assert _rolls(lab, engine, writes_before) == dict.fromkeys(rolled, 1)
    assert process.stop() == 0


def _wait_for(lab: Lab, wanted: Mapping[str, set[str]], seconds: float = 300) -> None:
    """Wait until each service refers to these Docker secrets."""

    def have_references() -> bool:
        references = {
            raw["Spec"]["Name"]: {
                ref["SecretName"]
                for ref in raw["Spec"]["TaskTemplate"]["ContainerSpec"].get("Secrets") or ()
            }
            for raw in lab.swarm.call("GET", "/services")
        }
        return all(references[service] == held for service, held in wanted.items())

    eventually(have_references, seconds)


def _rolls(lab: Lab, engine: Proxy, since: int = 0) -> dict[str, int]:
    """Return how often each service was updated, after the first ``since`` writes."""
    names = {raw["ID"]: raw["Spec"]["Name"] for raw in lab.swarm.call("GET", "/services")}
    written = (write.partition("/services/")[2] for write in lab.writes(engine)[since:])
    return dict(Counter(names[path.partition("/")[0]] for path in written if path))
