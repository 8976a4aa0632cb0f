"""The leader's lease: one at a time, whatever stops, is cut off, or wakes up late."""

import subprocess
from dataclasses import replace
from pathlib import Path
from typing import cast

import pytest

from bridge.errors import AnswerLost, OutOfSequence, SwarmRefused, SwarmUnreachable
from bridge.leader.lease import LeaderLease, Leadership, read_lease_holder
from bridge.model.cycle.leadership import HOLDER_LABEL, LeaderLeaseHolder, leader_lease_config_name
from bridge.runtime.processes import has_exited, this_container, unique_id_of_this_process
from bridge.servers.swarm import Swarm
from tests.support.fakes import Clock, FakeSwarm

TTL = 30.0


class Rivals:
    """Some bridges that want the lease of one instance."""

    def __init__(self) -> None:
        self.clock = Clock()
        self.fake = FakeSwarm(self.clock)
        self.swarm = cast("Swarm", self.fake)

    def lease(self, instance: str = "default") -> LeaderLease:
        return LeaderLease(self.swarm, instance=instance, ttl=TTL, clock=self.clock)

    def later(self, seconds: float) -> None:
        self.clock.now += seconds

    def no_writes(self) -> None:
        """Let every write fail, as on a manager that was cut off from the others."""

        def cut_off(_what: str, _after: bool) -> None:
            raise AnswerLost("node lost leader status")

        self.fake.trouble = cut_off

    def writes_again(self) -> None:
        self.fake.trouble = lambda _what, _after: None


@pytest.fixture
def rivals() -> Rivals:
    return Rivals()


def test_one_leads_and_the_other_stands_by(rivals: Rivals) -> None:
    first, second = rivals.lease(), rivals.lease()
    assert first.take_or_renew_if_due()
    for _ in range(100):
        rivals.later(5)
        assert first.take_or_renew_if_due()
        assert not second.take_or_renew_if_due()
    holder = read_lease_holder(rivals.swarm, "default")
    assert holder
    assert second.other_holder == holder


def test_lease_is_renewed_after_a_third_of_its_duration(rivals: Rivals) -> None:
    lease = rivals.lease()
    assert lease.take_or_renew_if_due()
    rivals.later(9)
    assert lease.take_or_renew_if_due()
    assert len(rivals.fake.writes) == 1
    assert lease.seconds_until_due == 1
    rivals.later(1)
    assert lease.take_or_renew_if_due()
    assert len(rivals.fake.writes) == 2


def test_unrenewed_lease_is_taken_over_after_its_duration(rivals: Rivals) -> None:
    first, second = rivals.lease(), rivals.lease()
    assert first.take_or_renew_if_due()
    rivals.later(1000)  # only the time for which the rival has watched it counts
    assert not second.take_or_renew_if_due()
    rivals.later(29)
    assert not second.take_or_renew_if_due()
    rivals.later(1)
    assert second.take_or_renew_if_due()
    assert not first.take_or_renew_if_due()  # it wakes up late


def test_released_lease_is_taken_at_once(rivals: Rivals) -> None:
    first, second = rivals.lease(), rivals.lease()
    assert first.take_or_renew_if_due()
    assert not second.take_or_renew_if_due()
    first.release()
    assert read_lease_holder(rivals.swarm, "default") is None
    assert second.take_or_renew_if_due()
    first.release()  # it no longer holds the lease
    assert second.take_or_renew_if_due()
    assert read_lease_holder(rivals.swarm, "default")


def test_leader_that_cannot_write_steps_down_before_a_takeover(rivals: Rivals) -> None:
    lease = rivals.lease()
    assert lease.take_or_renew_if_due()
    rivals.no_writes()
    rivals.later(19)
    assert lease.take_or_renew_if_due()  # a write is valid for two thirds of the duration
    rivals.later(1)
    with pytest.raises(AnswerLost):
        lease.take_or_renew_if_due()
    rivals.writes_again()
    assert lease.take_or_renew_if_due()


def test_the_time_counts_from_when_a_write_was_sent(rivals: Rivals) -> None:
    """An election may delay a write for longer than the lease is valid."""
    lease = rivals.lease()

    def slow(_what: str, after: bool) -> None:
        if not after:
            rivals.later(15)

    rivals.fake.trouble = slow
    assert lease.take_or_renew_if_due()
    assert lease.seconds_until_due == 1  # it is renewed soon, and not in a spin


def test_renewal_succeeds_only_on_an_acknowledged_write(rivals: Rivals) -> None:
    lease = rivals.lease()
    assert lease.take_or_renew_if_due()
    rivals.no_writes()
    with pytest.raises(AnswerLost):
        lease.renew()
    assert lease.take_or_renew_if_due()  # which suffices for reversible writes
    rivals.writes_again()
    assert lease.renew()


def test_late_acknowledgement_does_not_count(rivals: Rivals) -> None:
    """An election delayed the write, so too little of the lease's duration is left."""
    lease = rivals.lease()
    assert lease.take_or_renew_if_due()
    pauses = [0.0, 15.0]

    def slow(_what: str, after: bool) -> None:
        if not after:
            rivals.later(pauses.pop() if pauses else 0.0)

    rivals.fake.trouble = slow
    assert lease.renew()
    assert len(rivals.fake.writes) == 3
    rivals.fake.trouble = lambda _what, after: None if after else rivals.later(15.0)
    assert not lease.renew()
    rivals.fake.trouble = lambda _what, _after: None
    assert lease.take_or_renew_if_due()


def test_renewal_with_a_lost_answer_is_not_mistaken_for_a_rival(rivals: Rivals) -> None:
    lease = rivals.lease()
    assert lease.take_or_renew_if_due()
    rivals.later(10)

    def lost(_what: str, after: bool) -> None:
        if after:
            raise AnswerLost("no answer")

    rivals.fake.trouble = lost
    assert lease.take_or_renew_if_due()
    rivals.writes_again()
    rivals.later(10)
    assert lease.take_or_renew_if_due()


def test_of_two_writes_at_once_one_wins(rivals: Rivals) -> None:
    first, second = rivals.lease(), rivals.lease()
    got: list[bool] = []

    def meanwhile(_what: str, _after: bool) -> None:
        rivals.writes_again()
        got.append(second.take_or_renew_if_due())

    rivals.fake.trouble = meanwhile
    assert not first.take_or_renew_if_due()
    assert got == [True]


def test_endless_write_conflicts_leave_the_lease_untaken(rivals: Rivals) -> None:
    lease = rivals.lease()

    def quicker(_what: str, after: bool) -> None:
        raise OutOfSequence("update out of sequence")

    rivals.fake.trouble = quicker
    assert not lease.take_or_renew_if_due()


def test_an_instance_that_differs_in_capital_letters_is_refused(rivals: Rivals) -> None:
    """Docker takes both names of the lease for one. The second bridge would stand by for ever."""
    assert rivals.lease("shop").take_or_renew_if_due()
    with pytest.raises(SwarmRefused, match="another `instance`"):
        rivals.lease("Shop").take_or_renew_if_due()


def test_lease_of_an_exited_local_process_is_free(rivals: Rivals) -> None:
    process = subprocess.Popen(["sleep", "60"])
    try:
        boot, namespace, _, _ = unique_id_of_this_process().split("/")
        stat = Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
        name = f"{boot}/{namespace}/{process.pid}/{stat[19]}"
        assert not has_exited(name)
    finally:
        process.kill()
        process.wait()
    assert has_exited(name)
    lease = rivals.lease()
    assert lease.take_or_renew_if_due()
    successor = rivals.lease()
    config = rivals.fake.config(leader_lease_config_name("default"))
    assert config
    holder = LeaderLeaseHolder.read(config["Spec"]["Labels"])
    assert holder
    labels = {HOLDER_LABEL: replace(holder, id="other", process=name).write()}
    rivals.fake.set_config_labels(config, labels)
    assert successor.take_or_renew_if_due()


CONTAINER = "4f" * 32


@pytest.mark.parametrize(
    ("state", "container", "ended"),
    [
        ("failed", CONTAINER, True),
        ("complete", CONTAINER, True),
        ("shutdown", CONTAINER, True),
        ("running", CONTAINER, False),
        ("starting", CONTAINER, False),
        ("rejected", CONTAINER, False),
        ("orphaned", CONTAINER, False),
        ("failed", "5e" * 32, False),
        ("failed", "", False),
    ],
)
def test_lease_of_an_exited_task_is_free(
    rivals: Rivals, monkeypatch: pytest.MonkeyPatch, state: str, container: str, ended: bool
) -> None:
    """Neither the task's desired state nor a node that is reported down counts."""
    status = {"State": state, "ContainerStatus": {"ContainerID": CONTAINER}}
    task = {"ID": "t", "DesiredState": "shutdown", "Status": status}
    tasks = [{"ID": "u", "Status": {"State": "pending"}}, task]
    monkeypatch.setattr(rivals.fake, "tasks", lambda: tasks)
    _held_by_another(rivals, container=container)
    assert rivals.lease().take_or_renew_if_due() is ended


def test_lease_from_before_a_container_restart_is_free(
    rivals: Rivals, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("bridge.leader.lease.this_container", lambda: CONTAINER)
    boot, _, _, _ = unique_id_of_this_process().split("/")
    _held_by_another(rivals, container=CONTAINER, process=unique_id_of_this_process())
    # that process runs next to ours in the container
    assert not rivals.lease().take_or_renew_if_due()
    _held_by_another(rivals, container=CONTAINER, process=f"{boot}/pid:[1]/1/5")
    assert rivals.lease().take_or_renew_if_due()


def _held_by_another(rivals: Rivals, *, container: str, process: str = "") -> None:
    name = leader_lease_config_name("default")
    holder = LeaderLeaseHolder(
        id="other",
        host="host",
        process=process,
        configuration="",
        at="2026-11-01T00:00:00Z",
        container=container,
    )
    labels = {HOLDER_LABEL: holder.write()}
    config = rivals.fake.config(name)
    if config is None:
        rivals.fake.create_config(name, b"", labels)
    else:
        rivals.fake.set_config_labels(config, labels)


def test_holder_written_by_a_former_release_is_respected(rivals: Rivals) -> None:
    """Its label names no container."""
    text = (
        '{"id": "x", "host": "h", "process": "", "configuration": "", "at": "2026-11-01T00:00:00Z"}'
    )
    rivals.fake.create_config(leader_lease_config_name("default"), b"", {HOLDER_LABEL: text})
    assert not rivals.lease().take_or_renew_if_due()


def test_the_container_is_read_from_what_the_engine_mounts(tmp_path: Path) -> None:
    mounts = tmp_path / "mountinfo"
    other = "5e" * 32
    mounts.write_text(
        f"1 2 0:1 / /var/lib/docker/containers/{other}/mounts/shm rw - tmpfs shm rw\n"
        f"3 2 8:1 /var/lib/docker/containers/{other}/x /srv/x rw - ext4 /dev/sda rw\n"
        f"4 2 8:1 /var/lib/docker/containers/{CONTAINER}/hosts /etc/hosts rw - ext4 /dev/sda rw\n"
    )
    assert this_container(mounts) == CONTAINER
    assert this_container(tmp_path / "none") == ""


@pytest.mark.parametrize("process", ["", "a/b/c/d", "x", "other-boot/pid:[1]/1/2"])
def test_process_elsewhere_is_not_known_to_have_exited(process: str) -> None:
    assert not has_exited(process)


def test_own_process_has_not_exited() -> None:
    assert unique_id_of_this_process()
    assert not has_exited(unique_id_of_this_process())


@pytest.mark.parametrize(
    "text", ["", "{}", "[]", '{"id": "x"}', '{"id":1,"host":2,"process":3,"at":"x"}']
)
def test_damaged_label_names_no_holder(text: str) -> None:
    assert LeaderLeaseHolder.read({HOLDER_LABEL: text}) is None


def test_different_configuration_is_detected(rivals: Rivals) -> None:
    leader, same, other = (
        LeaderLease(
            rivals.swarm, instance="default", configuration=digest, ttl=TTL, clock=rivals.clock
        )
        for digest in ("a", "a", "b")
    )
    for lease in (leader, same, other):
        lease.take_or_renew_if_due()
    assert leader.holder_has_same_config
    assert same.holder_has_same_config
    assert not other.holder_has_same_config


@pytest.mark.parametrize("damage", [{"Version": None}, {"Version": {}}, {"Spec": {"Labels": 7}}])
def test_a_config_that_is_not_understood_is_reported(
    rivals: Rivals, damage: dict[str, object], monkeypatch: pytest.MonkeyPatch
) -> None:
    """No bridge leads with it, and the cycle reports the reason."""
    assert rivals.lease().take_or_renew_if_due()
    config = rivals.fake.config
    monkeypatch.setattr(rivals.fake, "config", lambda name: {**(config(name) or {}), **damage})
    with pytest.raises(SwarmUnreachable, match="is not understood"):
        rivals.lease().take_or_renew_if_due()


def test_error_on_the_first_attempt_is_raised(rivals: Rivals) -> None:
    def unreachable(_what: str, _after: bool) -> None:
        raise SwarmUnreachable("no answer")

    rivals.fake.trouble = unreachable
    with pytest.raises(SwarmUnreachable):
        rivals.lease().take_or_renew_if_due()


def test_leadership_begins_anew_if_another_bridge_has_led_unseen(rivals: Rivals) -> None:
    """Its state and its end of the evidence chain are outdated then."""
    lead, other = Leadership(rivals.lease(), lambda: False), rivals.lease()
    assert lead.take_or_keep()
    assert not other.take_or_renew_if_due()
    rivals.later(TTL)
    assert other.take_or_renew_if_due()
    other.release()
    assert lead.take_or_keep()
    assert lead.just_took_over
    rivals.later(TTL)
    assert lead.take_or_keep()
    assert not lead.just_took_over
