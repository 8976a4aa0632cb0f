"""``check`` warns of a database's own password, and ``deploy`` gives one line for each kind."""

from __future__ import annotations

import time

from bridge.check import Level, check
from bridge.check.summary import with_one_line_for_each_gist
from bridge.config import load

_NOWHERE = {"Constraints": ["node.labels.none==1"]}
_VARIABLE = ["POSTGRES_PASSWORD_FILE=/run/secrets/pw"]
_DATA = [{"Type": "volume", "Source": "data", "Target": "/data"}]


def test_a_database_with_an_image_of_its_own(lab):
    def service(name, **fields):
        lab.service(name, runs=False, placement=_NOWHERE, **fields)

    hand_made = f"{lab.name('pw')}_v1"
    lab.swarm.create_secret(hand_made, b"first")
    service("db", Env=_VARIABLE, Mounts=_DATA)
    service("before-adoption", Env=_VARIABLE, secrets=[(hand_made, "pw")])
    service("without-the-secret", Env=_VARIABLE, Mounts=_DATA)
    service("client", Env=[*_VARIABLE, "POSTGRES_HOST=db"])
    lab.rotate("pw")
    lab.secret("pw", {"db": {}, "client": {}})

    printed = lab.json("check")["findings"]  # it exits with 0
    warned = {each["where"] for each in printed if "a database server" in each["message"]}
    assert warned == {lab.name("db"), lab.name("before-adoption")}

    configuration = load(str(lab.config), {})
    findings = check(configuration.desired, configuration.settings, time.time())
    warnings = [finding for finding in findings if finding.level == Level.WARNING]
    lines = {each.message: each.where for each in with_one_line_for_each_gist(warnings)}
    assert lines["it has no health check"] == f"{lab.name('db')}, {lab.name('client')}"
    (database,) = (line for line in lines if "a database server" in line)
    assert set(lines[database].split(", ")) == warned
