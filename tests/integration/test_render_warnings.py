"""`render` warns where a deploy with its output would surprise."""

from bridge.model.swarm.service import STACK_LABEL


def test_render_names_assumed_keys_and_no_held_version(lab):
    lab.secret("db", {})
    lab.rotate("db")
    lab.sync()
    assert not lab.run("render").stderr
    # As from `{source: db_v1, target: db}`, which an override of the key `db` does not change.
    lab.service("api", replicas=0, runs=False, secrets=[(lab.name("db_v1"), lab.name("db"))])
    lab.swarm.update_service(
        lab.name("api"), lambda spec: spec.update(Labels={STACK_LABEL: "shop"})
    )
    assumed = lab.run("render").stderr
    assert not lab.run("render", "--env").stderr
    lab.cli("pause")
    lab.rotate("db")
    lab.cli("sync", code=3)
    assert "render COMPOSE_FILE" in assumed
    assert lab.cli("render", "--env").endswith("_VERSION=1\n")
