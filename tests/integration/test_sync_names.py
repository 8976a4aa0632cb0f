"""`sync NAME...` for one of several teams that share a bridge."""


def sync(lab, *names, code=0):
    return lab.run("sync", *map(lab.name, names), "--timeout", "90s", code=code)


def test_a_leader_answers_for_the_names_and_finishes_all_rollouts(lab):
    lab.rotate("ours")
    theirs = lab.rotate("theirs")
    lab.secret("ours", {})
    lab.secret("theirs", {"api": {"target": "key"}})
    lab.secret("typo", {})
    lab.service("api", replicas=1)

    assert f"did you mean {lab.name('ours')}?" in sync(lab, "ours", "uors", code=2).stderr
    assert not lab.versions("theirs")

    assert "typo" not in sync(lab, "ours").stdout
    assert lab.versions("ours") == {1}
    assert lab.status(code=None)["theirs"]["state"] == "Synced"
    assert lab.swarm.read(lab.name("api"), "key") == [theirs]
    sync(lab, "ours", "typo", code=3)

    vault, _ = lab.through_proxies()
    vault.close()
    sync(lab, "ours", code=4)


def test_beside_a_leader_it_waits_for_the_names_alone(lab):
    lab.rotate("ours")
    lab.rotate("theirs")
    lab.secret("ours", {"web": {"target": "key"}})
    lab.secret("theirs", {"api": {"target": "key"}})
    lab.service("web", replicas=1)
    lab.service("api", replicas=2)
    slowly = {"Parallelism": 1, "Delay": 3600 * 10**9}
    lab.swarm.update_service(lab.name("api"), lambda spec: spec.update(UpdateConfig=slowly))
    lab.start().wait_for("good", 60)
    assert lab.status(code=None)["theirs"]["state"] == "Rolling"

    value = lab.rotate("ours")
    answer = lab.json("sync", lab.name("ours"))
    assert answer["finished"]
    assert [(s["name"], s["state"]) for s in answer["secrets"]] == [(lab.name("ours"), "Synced")]
    assert lab.swarm.read(lab.name("web"), "key") == [value]
    lab.cli("sync", lab.name("theirs"), "--timeout", "1s", code=3)


def test_names_from_trees_and_labels(lab):
    for path in ("asked", "spare"):
        lab.rotate(f"apps/{path}")
    kv = {"mount": lab.mount, "prefix": "apps/"}
    lab.settings(
        trees=[{"kv": kv, "name": lab.name("{path}"), "field": "password"}],
        discovery={"allow_services": [lab.name("*")]},
    )
    lab.service("api", replicas=1)
    labels = {f"vault-bridge.{lab.name(name)}": "" for name in ("asked", "typo")}
    lab.swarm.update_service(lab.name("api"), lambda spec: spec.update(Labels=labels))

    assert f"{lab.name('spare')} is not mirrored" in sync(lab, "asked", "spare").stderr
    assert lab.versions("asked") == {1}
    assert "LabelMistaken" in sync(lab, "typo", code=3).stdout
    sync(lab, "unknown", code=2)

    lab.vault.policy(lab.name("nothing"), 'path "nothing" { capabilities = ["read"] }')
    lab.token_file.write_text(lab.vault.make_token(lab.name("nothing")))
    assert "PermissionDenied" in sync(lab, "spare", code=3).stdout
