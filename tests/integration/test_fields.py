"""A path with several fields: only a replaced value is freed, and a dropped field is held."""

import pytest

pytestmark = pytest.mark.delivery


def test_a_typo_a_rotation_a_leak_and_a_put_on_one_path(lab):
    fields = {name: lab.canary() for name in ("DB_PASSWORD", "STRIPE_KEY")}
    lab.settings(rollout={"bake": "1s"}, audit={"file": str(lab.folder / "audit.jsonl")})
    lab.service("api", replicas=1)
    kv = {"path": "app"}
    lab.secret("env", {"api": {"target": "env"}}, kv=kv, format="dotenv")
    lab.secret("files", {"api": {}}, kv=kv, files={name: {"field": name} for name in fields})
    lab.secret("db", {"api": {"target": "db"}}, kv=kv | {"field": "DB_PASSWORD"})

    def patch(*names):
        fields.update({name: lab.canary() for name in names})
        lab.vault.write(lab.mount, "app", **fields)
        lab.cli("sync")

    def unused():
        return {name: (row["unused"], row["unused_fields"]) for name, row in lab.status().items()}

    patch()
    patch("STRIPE_KYE")
    assert unused() == dict.fromkeys(("env", "files", "db"), ([], {}))
    assert "- Rotations: 0." in lab.run("evidence", "--report").stdout

    patch("STRIPE_KEY")
    newest = {name: (whole, parts.get("v2")) for name, (whole, parts) in unused().items()}
    assert newest == {"env": ([], ["STRIPE_KEY"]), "files": ([], ["STRIPE_KEY"]), "db": ([], None)}
    report = lab.run("evidence", "--report").stdout.replace("\\", "")
    assert "- Rotations: 1 (1 good)." in report  # one write, which two secrets have got
    assert "good; replaced STRIPE_KEY" in report

    lab.vault.put(f"{lab.mount}/destroy/app", versions=[1, 2])
    lab.cli("sync")
    for whole, by_version in unused().values():
        assert whole == []
        assert all(names == ["STRIPE_KEY"] for names in by_version.values())

    before = lab.swarm.read(lab.name("api"), "env")
    lab.vault.write(lab.mount, "app", DB_PASSWORD=fields["DB_PASSWORD"])
    assert "'STRIPE_KEY' is gone" in " ".join(lab.cli("check", "--values", code=None).split())
    lab.cli("sync", code=3)
    assert lab.status(code=3)["env"]["reason"] == "ContentDamaged"
    assert lab.swarm.read(lab.name("api"), "env") == before
