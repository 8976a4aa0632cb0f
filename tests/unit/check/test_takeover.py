"""`check` expects the same takeovers of hand-made secrets as a rollout makes."""

from dataclasses import replace

import pytest

from bridge.check.swarm import _check_services
from bridge.model.content.payload import Concealed
from bridge.model.reasons import State
from bridge.model.reporting.findings import Level
from tests.support.one_service import OneService


@pytest.mark.parametrize(("name", "is_held"), [("db_v7", False), ("db_v9", True)])
def test_the_name_of_another_entry_is_no_hand_made_version(name, is_held):
    day = OneService()
    (db,) = day.desired.secrets
    other = replace(db, name="db_v9", source=replace(db.source, path="x"), services=())
    day.desired = replace(day.desired, secrets=(db, other))
    file = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}
    secret_id = day.swarm.create_secret(name, Concealed(b"by hand"), {})
    secrets = [{"File": file, "SecretID": secret_id, "SecretName": name}]
    day.swarm.edit(
        day.api, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=secrets)
    )
    day.tick()

    assert (day.status()[1].services[0].state == State.HELD) == is_held
    services = {day.api: day.swarm.service(day.api)}
    findings = _check_services(day.desired, day.look(), services, None, (), ())
    assert any(finding.level == Level.ERROR for finding in findings) == is_held
