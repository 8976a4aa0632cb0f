"""No output of ``status NAME`` calls a version unused that has worked nowhere."""

from bridge.report.status.one_secret import secret_details_json
from tests.unit.decide.rollout.exit_scenes import Exiting


def standings(day):
    details = secret_details_json(day.status()[1], day.look(), "default")["version_details"]
    return {each["version"]: each["standing"] for each in details}


def test_a_version_that_was_corrected_during_its_bake_is_not_unused():
    day = Exiting()
    day.vault.write("db", "wrong host")
    day.until(lambda: day.up == ["wrong host"], 20)
    day.rotate("corrected")
    day.until(lambda: day.version(2).unused, 60)
    assert day.status()[1].unused == (1,)
    assert standings(day) == {1: "unused", 2: "never confirmed", 3: "good"}
