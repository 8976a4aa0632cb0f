"""Others' changes to services are recorded, so the report shows every overlap of two versions."""

from collections.abc import Mapping
from dataclasses import replace
from itertools import count
from typing import Any

import pytest

from bridge.evidence.drift import DriftRecorder
from bridge.evidence.overlap import overlaps_from_records
from bridge.evidence.records import RecordAuthor
from bridge.model.cycle.actions import RollService
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.reasons import Reason
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service import Service, Task, UpdateState
from bridge.model.swarm.spec import Swap
from bridge.model.swarm.view import SwarmView, UnparsedObject
from bridge.model.text.times import timestamp
from bridge.model.versions.overlap import Overlap
from tests.support.builders import NOW, document, secret_of, service_of, task_of, world_of

BACK: Mapping[str, Any] = {
    "update": UpdateState.ROLLBACK_STARTED,
    "previous": frozenset({"id-db_v2"}),
}
ON_2 = (service_of("api", "db_v2"), service_of("web", "db_v2"))


_index = count()


def _view(*given: Service, tasks: list[Task] | None = None, **more: Any) -> SwarmView:
    """Return a view in which every service was written since the previous view."""
    services = [replace(service, index=next(_index)) for service in given]
    secrets = [secret_of(1), secret_of(2, labels=more.pop("labels", None))]
    return world_of(document(2), secrets, services, tasks, **more).swarm


class _Story:
    """A sequence of views of the swarm, a second apart, and the records made from them."""

    def __init__(self, *views: SwarmView, since: float | None = None) -> None:
        self.now = NOW
        self.others = DriftRecorder(RecordAuthor("default", "b"), lambda: self.now)
        self.records: list[dict[str, Any]] = []
        self.former: SwarmView | None = None
        self.since = "" if since is None else timestamp(since)
        for view in views:
            self.observe(view)

    def observe(self, view: SwarmView) -> list[dict[str, Any]]:
        """Return the new records."""
        records = list(self.others.changes_by_others(self.former, view, self.since))
        self.records += records
        self.former = view
        self.now += 1
        return records

    def messages(self) -> list[str]:
        return [record["message"] for record in self.records]

    def window(self) -> Overlap:
        (window,) = overlaps_from_records(self.records)
        return window


def test_rollback_of_one_service_puts_two_versions_into_use() -> None:
    """Of two services, web stays on version 2; the first records show that it came with it."""
    api, web = ON_2
    rolled_back = service_of("api", "db_v1", **BACK)
    both = [
        task_of(rolled_back, "db_v1"),
        task_of(rolled_back, "db_v2", number=2),
        task_of(web, "db_v2"),
    ]
    story = _Story(
        _view(), _view(api, web), _view(rolled_back, web, tasks=both), _view(rolled_back, web)
    )
    assert story.messages() == [
        "api came with version 2",
        "web came with version 2",
        "api went from version 2 to 1: `docker service rollback`",
        "no task of api has another version any more",
    ]
    moved = story.records[2]
    assert (moved["former"], moved["version"], moved["service"]) == (2, 1, "api")
    assert moved["rotation"].startswith("db@2-")  # the report has the period there
    assert story.window().begin == NOW + 2
    assert story.window().end is None
    story.observe(_view(rolled_back))
    assert story.messages()[-1] == "web was removed"
    assert "unused" not in story.records[-1]
    assert story.window().end == NOW + 4


def test_the_only_service_has_two_versions_until_its_last_task_has_moved() -> None:
    api, rolled_back = ON_2[0], service_of("api", "db_v1", **BACK)
    during = _view(rolled_back, tasks=[task_of(rolled_back, "db_v2")])
    story = _Story(_view(), _view(api), during, during, _view(rolled_back))
    assert (story.window().begin, story.window().end) == (NOW + 2, NOW + 4)


@pytest.mark.parametrize(
    ("after", "said"),
    [
        ({}, ""),
        ({"update": UpdateState.UPDATING, "previous": frozenset()}, ""),
        ({"update": UpdateState.ROLLBACK_COMPLETED}, ": Swarm rolled it back"),
    ],
)
def test_stack_deploy_and_swarm_rollback_are_recorded(after: Mapping[str, Any], said: str) -> None:
    story = _Story(_view(*ON_2), _view(service_of("api", "db_v1", **after), ON_2[1]))
    assert story.messages() == [f"api went from version 2 to 1{said}"]


def test_a_reference_that_is_taken_away_and_a_new_service_on_a_former_version() -> None:
    api, web = ON_2
    story = _Story(
        _view(api), _view(service_of("api"), web), _view(service_of("old", "db_v1"), web)
    )
    assert story.messages() == [
        "api does not have the secret any more",
        "web came with version 2",
        "old came with version 1",
    ]
    assert story.window().begin == NOW + 2


def test_the_last_service_that_loses_a_secret_leaves_it_unused() -> None:
    api, web = ON_2
    unread = (UnparsedObject("service", "id-old", "old", error="KeyError"),)
    story = _Story(_view(api, web), _view(service_of("api"), web), _view(service_of("api")))
    assert story.messages() == [
        "api does not have the secret any more",
        "web was removed; no service has it now",
    ]
    assert [record.get("unused") for record in story.records] == [None, True]
    story = _Story(_view(api), _view(service_of("api"), unread=unread))
    assert story.messages() == ["api does not have the secret any more"]  # old may have it


def _record(at: float, **more: Any) -> str:
    return RollRecord(before=(), index=1, at=timestamp(at), **more).write()


def _rolls(story: _Story, result: Result = Result.DONE) -> None:
    """Let the bridge roll the service to version 2."""
    swap = Swap(
        secret="db",
        to_id="id-db_v2",
        to_name="db_v2",
        from_name="db_v1",
        replaces=frozenset({"id-db_v1"}),
    )
    roll = RollService(
        service_id="id-api",
        service_name="api",
        template="t",
        swaps=(swap,),
        reason=Reason.NEW_VERSION,
        why="w",
    )
    story.others.note_own_rollout(Outcome(roll, result))


def test_a_roll_of_the_bridge_has_its_own_record() -> None:
    """This holds even if its answer was lost, and the engine carried it out later."""
    on_1, on_2 = service_of("api", "db_v1"), service_of("api", "db_v2")
    story = _Story(before := _view(on_1))
    _rolls(story)
    assert story.observe(before) == []  # its event has not arrived yet
    assert story.observe(_view(on_2)) == []
    assert story.observe(_view(on_1)) != []
    begun = {"vault-bridge.roll.id-api": _record(NOW)}
    assert _Story(_view(on_1), _view(on_2, labels=begun)).records == []


def test_drift_right_after_or_instead_of_a_rollout_is_recorded() -> None:
    """Swarm may roll a service back before the next read, which then finds it unchanged."""
    rolled_back = service_of("api", "db_v1", update=UpdateState.ROLLBACK_COMPLETED)
    story = _Story(_view(service_of("api", "db_v1")))
    _rolls(story)
    story.observe(_view(rolled_back))
    assert story.messages() == ["api went from version 2 to 1: Swarm rolled it back"]
    story = _Story(_view(service_of("api", "db_v1")))
    _rolls(story, Result.MOVED)  # nothing was done, since somebody had changed the service
    story.observe(_view(service_of("api", "db_v2")))
    assert story.messages() == ["api went from version 1 to 2"]


@pytest.mark.parametrize(
    ("results", "is_drift"),
    [
        ([Result.MOVED], True),
        ([Result.FAILED], True),
        ([Result.MOVED, Result.DONE], False),
        ([Result.MOVED, Result.UNKNOWN], False),
        ([Result.UNKNOWN, Result.MOVED], False),
    ],
)
def test_a_deploy_that_overtakes_the_bridges_update_is_recorded(results, is_drift):
    story = _Story(_view(service_of("api", "db_v1")))
    for result in results:
        _rolls(story, result)
    begun = {"vault-bridge.roll.id-api": _record(NOW)}
    story.observe(_view(service_of("api", "db_v2"), labels=begun))
    assert story.messages() == ["api went from version 1 to 2"] * is_drift


def test_a_service_that_cannot_be_read_was_not_removed() -> None:
    unread = (UnparsedObject("service", "id-api", "api", error="KeyError"),)
    assert _Story(_view(*ON_2), _view(ON_2[1], unread=unread)).records == []
    assert _Story(_view(*ON_2), _view(ON_2[1], unclear=frozenset({"id-api"}))).records == []


def test_after_downtime_services_are_compared_with_the_last_rollouts() -> None:
    rolled = {"vault-bridge.roll.id-api": _record(NOW - 99, done=timestamp(NOW - 90))}
    api = service_of("api", "db_v1", written=NOW - 10, update_started=0.0)
    story = _Story(_view(api, labels=rolled), since=NOW - 20)
    assert story.messages() == ["api went from version 2 to 1, while no bridge led"]
    assert _Story(_view(api, labels=rolled), since=NOW).records == []  # it was recorded before
    assert _Story(_view(api, labels=rolled)).records == []  # the evidence begins here
    begun = replace(api, update_started=NOW - 30)
    story = _Story(_view(begun, labels=rolled), _view(begun, labels=rolled), since=NOW - 20)
    assert story.messages() == ["no task of api has another version any more"]
    well = replace(ON_2[0], written=NOW - 10)
    assert _Story(_view(well, labels=rolled), since=NOW - 20).records == []


@pytest.mark.parametrize(("started", "begin"), [(5, 5), (-60, 20), (90, 20)])
def test_an_overlap_begins_with_the_deploy_that_a_long_cycle_has_missed(started, begin):
    """An update from before the previous view, or from the future, is not that deploy's."""
    story = _Story(_view(), _view(*ON_2))
    story.now = NOW + 20
    deployed = replace(service_of("api", "db_v1"), update_started=NOW + started)
    story.observe(_view(deployed, ON_2[1]))
    assert story.window().begin == NOW + begin


@pytest.mark.parametrize("end", [("converged", 1, [1]), ("unused", 1, [])])
def test_a_period_lasts_although_the_deploy_had_no_task_yet(end: tuple[Any, ...]) -> None:
    """The bridge closes the rollout that the deploy has cut short in the very same cycle."""
    acts = [("rolling", 2, [1]), ("moved_by_others", 1, [2]), ("converged", 2, [2]), end]
    common = {"outcome": "done", "service": "api", "former": 1}
    records = []
    for second, (act, version, in_tasks) in enumerate(acts):
        tasks = [{"service": "api", "version": number} for number in in_tasks]
        at = timestamp(NOW + second)
        records.append({**common, "at": at, "act": act, "version": version, "tasks": tasks})
    assert [(period.begin, period.end) for period in overlaps_from_records(records)] == [
        (NOW, NOW + 3)
    ]
