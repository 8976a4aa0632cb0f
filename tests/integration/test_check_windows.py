"""``check`` warns of windows for which a credential cannot wait."""

import re

WEEKLY = {"windows": [{"allow": "Sat 02:00-04:00"}]}


def _warnings(lab):
    findings = lab.json("check", code=None)["findings"]
    messages = (finding["message"] for finding in findings if finding["level"] == "warning")
    return [message for message in messages if "ForcedByExpiry" in message]


def test_a_weekly_window_needs_more_than_a_weeks_lifetime(lab, database, leased_database):
    leased_database(services=(), default_ttl="24h", max_ttl="168h", rollout=WEEKLY)
    (warning,) = _warnings(lab)
    advised = int(re.search(r"`max_ttl` to (\d+)h", warning)[1])
    assert advised == 499  # a third of it spans 166 h and two rollouts
    database.role("app", default_ttl="24h", max_ttl=f"{advised}h")
    assert not _warnings(lab)
    database.role("app", default_ttl="24h", max_ttl=f"{advised - 1}h")
    assert _warnings(lab)
    lab.change("db", lease={"rotate_every": "6d"})
    assert not _warnings(lab)


def test_a_static_pair_must_outlast_the_closure_too(lab, database, leased_database):
    leased_database(services=(), static=("a", "b"), rollout=WEEKLY)
    assert not _warnings(lab)
    database.change_static_role("b", rotation_period="168h")
    (warning,) = _warnings(lab)
    assert "`rotation_period`" in warning
