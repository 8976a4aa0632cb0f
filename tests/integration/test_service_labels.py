"""Services that request secrets by label, deployed as a real stack."""

import subprocess

from tests.support.lab import Lab
from tests.support.processes import eventually

STACK = """
version: "3.8"
x-app: &app
  image: busybox:local
  command: [sleep, infinity]
  stop_grace_period: 0s
x-quick: &quick
  update_config: {monitor: 1s}
  restart_policy: {delay: 300ms}
services:
  api:
    <<: *app
    command: [sh, -c, "test -s /run/secrets/app.key && exec sleep infinity"]
    deploy:
      <<: *quick
      labels:
        vault-bridge.{db}: target=app.key,uid=1000,mode=0400
        vault-bridge.{smtp}: ""
  worker:
    <<: *app
    deploy:
      <<: *quick
      labels:
        - vault-bridge.{db}
        - vault-bridge.{smtp}=mode=400
  stranger:
    <<: *app
    deploy:
      labels: [vault-bridge.{db}]
"""


def test_stack_services_get_the_secrets_that_their_labels_request(lab: Lab) -> None:
    """The deploy's event triggers it, for allowed services; a bad label holds only itself.

    One service cannot even start without its file. A service whose label is removed keeps its
    version, and gets the next one too.
    """
    db, smtp, shop = lab.name("db"), lab.name("smtp"), lab.name("shop")
    lab.secret("db", {})
    lab.secret("smtp", {})
    lab.settings(discovery={"allow_services": [f"{shop}_api", f"{shop}_worker"]})
    value, mail = lab.rotate("db"), lab.rotate("smtp")
    process = lab.start()
    process.wait_for("state", secret=smtp, state="Synced")
    file = lab.folder / "stack.yml"
    file.write_text(STACK.replace("{db}", db).replace("{smtp}", smtp))
    subprocess.run(
        ["docker", "stack", "deploy", "--resolve-image", "never", "-c", str(file), shop],
        env={**lab.environ(), "DOCKER_HOST": lab.swarm.host},
        capture_output=True,
        check=True,
    )

    process.wait_for("good", docker_secret=f"{db}_v1")
    assert lab.swarm.read(f"{shop}_api", "app.key") == [value]
    assert lab.swarm.read(f"{shop}_api", smtp) == [mail]
    assert lab.swarm.read(f"{shop}_worker", db) == [value]
    assert lab.swarm.references(f"{shop}_worker") == {db: f"{db}_v1"}
    assert lab.swarm.references(f"{shop}_stranger") == {}
    status = lab.status(code=3)
    reasons = {
        (name, service["name"].removeprefix(shop)): service["reason"]
        for name, secret in status.items()
        for service in secret["services"]
    }
    assert reasons == {
        ("db", "_api"): "UpToDate",
        ("db", "_worker"): "UpToDate",
        ("db", "_stranger"): "LabelNotAllowed",
        ("smtp", "_api"): "UpToDate",
        ("smtp", "_worker"): "LabelMistaken",
    }

    lab.swarm.update_service(f"{shop}_api", lambda spec: spec["Labels"].clear())
    value = lab.rotate("db")
    process.wait_for("good", docker_secret=f"{db}_v2")
    eventually(lambda: lab.swarm.read(f"{shop}_api", "app.key") == [value])
    plan = lab.json("plan", code=None)
    assert not plan["changes"]
    (api,) = (s for s in lab.status(code=3)["db"]["services"] if s["name"] == f"{shop}_api")
    assert api["asked_by"] == "reference"
    assert process.stop() == 0
