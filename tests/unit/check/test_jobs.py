"""`check` names the jobs that hold an alias, and those that a deploy runs again."""

from dataclasses import replace

import pytest

from bridge.check.service_settings import check_jobs
from bridge.model.reporting.findings import Level
from bridge.model.swarm.service import ServiceMode
from tests.support.builders import desired_of, secret_of, service_of, wanted, world_of

ONCE = {"runs_once": True, "stack": "shop"}


@pytest.mark.parametrize(
    ("has", "fields", "level", "text"),
    [
        ("db", ONCE, Level.WARNING, "`on_finished_job: scale_to_zero`"),
        ("db", {"completed": True}, Level.WARNING, "`kind: job`"),
        ("db", ONCE | {"was_ever_forced": True}, Level.WARNING, "only while a bridge runs"),
        (
            "db",
            ONCE | {"scales_to_zero": True, "started_by_cronjob": True},
            Level.NOTE,
            "swarm-cronjob",
        ),
        ("db", {"kind": ServiceMode.JOB}, Level.WARNING, "`rollout.on_finished_job` cannot"),
        ("db", ONCE | {"scales_to_zero": True}, Level.NOTE, "as by a deploy"),
        ("db_v2", ONCE | {"scales_to_zero": True}, Level.NOTE, "as by a deploy"),
        ("db_v2", {"runs_once": True, "scales_to_zero": True}, Level.NOTE, "its count is raised"),
        ("db_v2", ONCE, None, ""),
        ("db", {"stack": "shop"}, None, ""),
    ],
)
def test_a_job_is_reported_once_with_the_key(has, fields, level, text):
    aliased = replace(wanted("db", "migrate"), aliases=(("", "db"),))
    desired = desired_of(secrets=[aliased, wanted("mq", "migrate")])
    swarm = world_of({}, [secret_of(2)], [service_of("migrate", has, **fields)]).swarm
    findings = list(check_jobs(desired, swarm))
    assert [(f.where, f.level) for f in findings] == ([("migrate", level)] if level else [])
    assert all(text in finding.message for finding in findings)
