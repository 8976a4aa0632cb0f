"""Over HTTP a bridge shows what the commands show, and is ready only while rotations work."""

import re
import signal

from tests.integration.poison import POISON
from tests.support.lab import Lab
from tests.support.processes import eventually
from tests.support.scrapes import Scrapes


def _wait_until_nothing_changes(lab, bridge, scrapes):
    """The first cycle that is Synced also marks the version good, which only the next one shows."""
    bridge.wait_for("state", state="Synced")
    bridge.wait_for("good")
    good_at = lab.swarm.secret(lab.name("pw_v1"))["Spec"]["Labels"]["vault-bridge.good"]
    scrapes.wait_for("/status.json", 200, f'"changed": "{good_at}"')
    scrapes.wait_for("/status.json", 200, '"UpToDate"')


def test_bridge_is_ready_only_while_rotations_succeed(lab: Lab) -> None:
    """A failed version makes it not ready, and so does a rejected configuration."""
    scrapes = Scrapes()
    lab.settings(http={"listen": f":{scrapes.port}"}, rollout={"bake": "1s", "timeout": "15s"})
    lab.secret("pw", {"api": {"target": "pw"}})
    lab.rotate("pw")
    lab.sync()
    lab.service("api", command=POISON, secrets=[(lab.name("pw_v1"), "pw")])
    bridge = lab.start()
    scrapes.wait_for("/readyz", 200, '"role": "leads"')
    assert scrapes.get("/livez")[1].startswith("leads; last cycle ")
    _wait_until_nothing_changes(lab, bridge, scrapes)
    served, printed = scrapes.json("/status.json"), lab.json("status")
    assert served["secrets"] == printed["secrets"]
    assert served.keys() == printed.keys()
    assert served["leader"]["host"] == printed["leader"]["host"]

    second = lab.start()
    second.wait_for("http_failed")
    second.wait_for("stands_by")

    lab.vault.write(lab.mount, "pw", password="poison")
    reasons = scrapes.wait_for("/readyz", 503, "RollFailed")
    assert "a task exited with code 3" in reasons
    page = scrapes.wait_for("/", 200, f"vault-bridge retry {lab.name('pw')}")
    assert "The secret needs attention." in page
    assert "a task exited with code 3" in page
    assert f"<code>{lab.name('pw')}@2-" in page
    lab.rotate("pw")
    scrapes.wait_for("/readyz", 200)
    reached = 'vault_bridge_rotation_lag_seconds_count{stage="last_task"} 1.0'
    measured = scrapes.wait_for("/metrics", 200, reached)
    assert f'vault_bridge_secret_running_version{{secret="{lab.name("pw")}"}} 3.0' in measured
    assert scrapes.json("/status.json")["secrets"][0]["running_version"] == 3
    assert 'vault_bridge_rolls_total{outcome="failed"} 1.0' in measured
    page = scrapes.wait_for("/", 200, "The secret is current.")
    drawn = re.findall(r'<text class="v(?: aside)?" [^>]*>v(\d)</text>', page)
    assert drawn == ["3", "2", "1"]
    assert scrapes.get("/?q=nothing")[1].count("<details") == 0

    good = lab.config.read_text()
    lab.config.write_text(f"{good}\nunknown: 1\n")
    bridge.process.send_signal(signal.SIGHUP)
    assert "unknown key" in scrapes.wait_for("/readyz", 503, "the new configuration is invalid")
    lab.config.write_text(good)
    bridge.process.send_signal(signal.SIGHUP)
    scrapes.wait_for("/readyz", 200)

    bridge.kill()
    second.wait_for("http_listening")
    scrapes.wait_for("/readyz", 200, '"role": "leads"')
    assert second.stop() == 0
    assert not [canary for canary in lab.canaries if canary in "".join(scrapes.heard)]


def test_status_command_matches_the_bridge_on_an_unusable_version(lab: Lab) -> None:
    """The command does not read Vault. Other secrets of the path may still have their field."""
    scrapes = Scrapes()
    lab.settings(http={"listen": f":{scrapes.port}"})
    for name, field in (("a", "password"), ("b", "other"), ("c", "password")):
        lab.secret(name, {}, kv={"mount": lab.mount, "path": "shared", "field": field})
    lab.vault.write(lab.mount, "shared", password=lab.canary(), other=lab.canary())
    lab.sync()
    bridge = lab.start()
    scrapes.wait_for("/readyz", 200)
    lab.vault.write(lab.mount, "shared", password=lab.canary())

    def summary() -> list[tuple[object, ...]]:
        secrets = scrapes.json("/status.json")["secrets"]
        return [(s["reason"], s["vault_version"], s["versions"][-1]) for s in secrets]

    eventually(
        lambda: summary() == [("UpToDate", 2, 2), ("FieldMissing", 2, 1), ("UpToDate", 2, 2)]
    )
    served = scrapes.json("/status.json")["secrets"]
    eventually(lambda: lab.json("status", code=None)["secrets"] == served)
    assert bridge.stop() == 0


def test_page_and_metrics_show_the_phase_of_each_rollout(lab: Lab) -> None:
    scrapes = Scrapes()
    lab.settings(http={"listen": f":{scrapes.port}"})
    lab.secret("pw", {"api": {"target": "pw"}, "batch": {"target": "pw"}})
    lab.rotate("pw")
    lab.sync()
    lab.service("api", secrets=[(lab.name("pw_v1"), "pw")])
    lab.service("batch", secrets=[(lab.name("pw_v1"), "pw")], replicas=0)
    lab.rotate("pw")
    lab.sync()
    lab.start()
    api, batch = lab.name("api"), lab.name("batch")

    def phases() -> set[tuple[str, str]]:
        series = r'^vault_bridge_rollout_phase{phase="(\w+)",service="(.+)"} 1.0$'
        return set(re.findall(series, scrapes.get("/metrics")[1], re.MULTILINE))

    eventually(lambda: phases() == {("Idle", api), ("Deferred", batch)})
    page = scrapes.wait_for("/", 200, "not run yet")
    in_one_row = r"</svg>([\w-]+)</th>(?:(?!</tr>).)*not run yet"
    assert re.findall(in_one_row, page, re.DOTALL) == [batch]
