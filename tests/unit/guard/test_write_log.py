"""Only plain renewals of the leader's lease are summed up."""

import io
from dataclasses import replace

import pytest

from bridge.guard.write_log import AllowedWrite, WriteLog, WriteVerb, annotate_leader_lease_write
from bridge.model.cycle.leadership import HOLDER_LABEL, VAULT_ERRORS_LABEL, LeaderLeaseHolder
from bridge.model.text.times import timestamp
from bridge.runtime import logs
from tests.support.log_lines import log_lines

LEADER = LeaderLeaseHolder(
    id="a", host="manager-1", process="p", configuration="c", at=timestamp(0)
)
PATH = f"/v1.41/configs/{'x' * 25}/update"


def labels(**changes):
    return {HOLDER_LABEL: replace(LEADER, **changes).write()}


def write_of(after):
    write = AllowedWrite(
        write=WriteVerb.UPDATE, object="config vault-bridge.default.leader", labels=HOLDER_LABEL
    )
    return annotate_leader_lease_write(write, labels(), after)


@pytest.fixture
def output():
    stream = io.StringIO()
    logs.configure(stream)
    return stream


def test_an_idle_day_takes_a_line_an_hour_and_counts_every_renewal(output):
    now = 0
    log = WriteLog(lambda: now)
    for now in range(0, 86400, 10):
        log.flush_if_due()
        log.record(write_of(labels(at=timestamp(now))), PATH)
    log.flush()
    assert [line["count"] for line in log_lines(output.getvalue())] == [360] * 24
    assert len(output.getvalue()) < 20_000


@pytest.mark.parametrize(
    "after",
    [
        labels(id="b"),
        labels(host="manager-2"),
        labels(configuration="edited"),
        labels(at="no time"),
        labels() | {VAULT_ERRORS_LABEL: "{}"},
        {HOLDER_LABEL: LEADER.write().replace("{", '{"more": 1, ')},
        {HOLDER_LABEL: "[" * 100_000},
        {},
    ],
)
def test_any_other_write_of_the_lease_is_logged_at_once_after_the_count(output, after):
    log = WriteLog()
    log.record(write_of(labels(at=timestamp(10))), PATH)
    log.record(write_of(after), PATH)
    assert [line.get("count") for line in log_lines(output.getvalue())] == [1, None]
