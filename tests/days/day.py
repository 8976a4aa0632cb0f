"""Plays one row, second by second, on a swarm with a bridge and on its twin without one."""

from collections import Counter, defaultdict
from dataclasses import replace
from functools import partial
from math import inf

from bridge.errors import Exit
from bridge.model.advice.step import Command, Setting, Shell
from bridge.model.configuration.desired import ServiceKind, ServiceRule
from bridge.model.content.payload import Concealed
from bridge.model.reasons import State
from bridge.operate.requests import Operator
from bridge.report.status.exits import exit_code
from tests.days.record import Record, Second, Task, Update
from tests.days.rows import BURST, LATE_ACCEPTANCE, LATE_KEY, OUTAGES, UNREACHABLE
from tests.days.shown import Sidecar
from tests.days.stack import HALVES, SLOW_NEIGHBOUR, SLOW_TASKS, Stack, text_of
from tests.support.fakes import Clock, FakeSwarm
from tests.support.fakes.cluster import BROKEN_IMAGE, PULL

REPEATED = {"deploys": (Stack.deploy, 120), "scaling": (Stack.scale, 180)}
ONCE = {
    "deploy": Stack.deploy,
    "force": Stack.force,
    "release": Stack.release,
    "kill": Stack.kill,
    "stop": Stack.stop,
}

OVERTIME = 1800

AFTERMATH = 130
"""Seconds for which a day goes on after the rotation and the events: one more deploy."""


def play(row, *, checks_reuse=False, has_races=True, **settings):
    """Return the record of a row's day. Its name seeds Swarm's races.

    Args:
        settings: The arguments of ``Sidecar`` that change the configuration.
    """
    seed = str(row) if has_races else None
    day = Day(row, Sidecar(row, checks_reuse=checks_reuse, **settings), seed)
    record = day.record
    day.run_until(record.deadline)
    # The promise is broken by now, and the rest of the day shows at which price.
    while record.ended_at is None and day.at < record.deadline + OVERTIME and day.is_advancing():
        day.run_until(day.at + 300)
    for _ in range(3):  # each of several faults may need its own step
        if record.ended_at is None:
            day.follow_advice()
            day.run_until(day.at + OVERTIME)
    if row.secret == "leak" and row.neighbour in ("broken", "slow") and record.replaced_at:
        record.replaced_alone_at = _replaced_alone_at(row, seed, record.replaced_at, settings)
    return record


def _replaced_alone_at(row, seed, until, settings):
    """Play a day again without the neighbour, to tell its delay from that of the event."""
    alone = replace(row, neighbour="alone")
    day = Day(alone, Sidecar(alone, checks_reuse=False, **settings), seed)
    while day.record.replaced_at is None and day.at < until:
        day.pass_second()
    return day.record.replaced_at


class Day:
    """The values of a secret ``db`` are ``db1``, ``db2`` and so on."""

    def __init__(self, row, bridge, seed=None):
        self.row = row
        self.bridge = bridge
        self.record = Record(row)
        self.at = -10
        self._leases = bridge.vault.leases
        self._operator = Operator(bridge.swarm, bridge.desired, clock=bridge.clock)
        self.agenda = defaultdict(list)
        self.revoked = set()
        self.locked_out = set()
        self._is_corrected = False
        self._disturbed_until = 0
        self._unseen = []
        self._tried = set()
        self._waits = {}
        self._waited = None
        self._down_for = Counter()
        self._up_for = Counter()
        self._noted = {}
        self._start()
        self.stack.swarm.seed_races(seed)
        self.twin.swarm.seed_races(seed)
        self._plan_rotation()
        self._plan_event()
        self.record.deadline = self._disturbed_until + 900 + 2 * row.proof

    def _start(self):
        bridge, names = self.bridge, list(self.bridge.entries())
        self._leases.set_role("db", 86400.0, 30 * 86400.0)
        self._leases.passwords = [f"db{number}" for number in range(200, 0, -1)]
        plain = FakeSwarm(Clock(), nodes=3)
        bridge.store({name: f"{name}1" for name in names})
        for name in names:
            plain.create_secret(f"{name}1", Concealed(text_of(f"{name}1").encode()), {})
        bridge.seconds_pass(6)
        suffix = "_v1" if self.row.secret == "no-alias" else ""
        in_file = {name: name + suffix for name in names}
        self.stack = Stack(self.row, bridge.swarm, self._logs_in_with_lease, in_file)
        self.twin = Stack(self.row, plain, self._logs_in, {name: f"{name}1" for name in names})
        if suffix:
            in_file.clear()
        for _ in range(SLOW_NEIGHBOUR.time_to_start):
            bridge.tick()
            plain.tick()
        for _ in range(3):  # the stack has run for an hour
            bridge.clock.now += 1200
            bridge.seconds_pass(2)
        bridge.swarm.seen_update = self._note_update
        bridge.ask_database = self._answer_precheck

    # --- the database ----------------------------------------------------------------------------

    def _logs_in(self, service, values):
        if service == "slow":
            return True
        if self._leases.database_away or service in self.locked_out:
            return False
        if self._is_yet_to_accept() and "db1" not in values:
            return False
        is_tolerant = (self.row.neighbour, service) == ("tolerant", "api")
        if any(map(self.row.is_wrong, values)) and not is_tolerant:
            return False
        return self.revoked.isdisjoint(values)

    def _is_yet_to_accept(self):
        return self.row.precheck == "accepts-late" and 0 <= self.at < LATE_ACCEPTANCE

    def _answer_precheck(self, value):
        self._tried.add(value)
        is_cut_off = self.row.precheck == "unreachable" and self.at < UNREACHABLE
        if is_cut_off or self._leases.database_away:
            return None
        return self._logs_in("the bridge", {value})

    def _logs_in_with_lease(self, service, values):
        needs_user = self.row.is_leased and service != "slow"
        if needs_user and values.isdisjoint(self._leases.users.values()):
            return False
        return self._logs_in(service, values)

    # --- what happens ----------------------------------------------------------------------------

    def _plan(self, at, text, action):
        self.agenda[at].append((text, action))
        self._disturbed_until = max(self._disturbed_until, at)
        self.at = min(self.at, at - 1)

    def _plan_rotation(self):
        row = self.row
        self._plan(0, "db is rotated", partial(self._rotate, "db", row.value == "revoked"))
        for at in BURST[1:] if row.has_burst else ():
            self._plan(at, "db is written again", partial(self._rotate, "db", False))
        if row.has_pair:
            self._plan_renewal()
        if row.precheck == "unreachable":
            self._disturbed_until = UNREACHABLE
        if row.neighbour.startswith("second-key"):
            revokes = row.neighbour.endswith("revoked")
            self._plan(40, "key is rotated", partial(self._rotate, "key", revokes))
        elif row.neighbour == "broken":
            breaks = partial(self.locked_out.add, "broken")
            self._plan(-row.time_to_fail - 60, "the neighbour breaks", breaks)
        elif row.neighbour == "slow":
            self._plan(-30, "other is rotated", partial(self._rotate, "other", False))
            self._disturbed_until = max(
                self._disturbed_until, SLOW_TASKS * SLOW_NEIGHBOUR.time_to_start
            )

    def _plan_renewal(self):
        if self.row.pair == "late-key":
            self._plan(0, "the certificate is renewed", partial(self._renew, "crt"))
            self._plan(LATE_KEY, "its key follows", partial(self._renew, "pem"))
        else:
            self._plan(0, "the pair is renewed", partial(self._renew, *HALVES))
        self._unseen.append({name: f"{name}2" for name in HALVES})

    def _renew(self, *names):
        self.bridge.write_together({name: f"{name}2" for name in names})
        self._waits |= dict.fromkeys(names)

    def _rotate(self, name, revokes):
        value = self.row.values_of(name, self.at)[-1]
        if name == "db" and self.row.is_leased:
            self._operator.rotate("db", "", at_once=self.row.secret == "leak", first=False)
            if revokes:
                self._leases.revoke_as_admin(next(iter(self._leases.history)))
        else:
            self.bridge.write(name, value)
        if revokes:
            self.revoked.add(f"{name}1")
        self._waits[name] = None
        is_last = value == self.row.values_of(name, inf)[-1]
        if is_last and not self.row.is_wrong(value):
            self._unseen.append({name: value})

    def _plan_event(self):
        row, event = self.row, self.row.event
        update = row.time_to_update
        after = {"after-10s": update + 10, "after-100s": update + 100}
        at = {"before": -3, "during": update // 2 + 1, **after}[row.begins]
        if event in OUTAGES:
            away = partial(setattr, self._leases, "database_away")
            self._plan(at, "the database is away", partial(away, True))
            self._plan(at + OUTAGES[event], "the database is back", partial(away, False))
        elif event in REPEATED:
            self._plan(at, event, self._repeat)
        elif event in ONCE:
            self._plan(at, event, partial(self._on_both, ONCE[event]))
        elif event == "slow-pull":
            self._plan(at, event, partial(self._on_both, Stack.release_a_large_image))
            self._disturbed_until = max(self._disturbed_until, at + row.count * PULL)
        elif event == "bad-release":
            self._plan(at, event, partial(self._on_both, Stack.release_a_bug))
            self._plan(at + 600, "it is corrected", partial(self._on_both, Stack.release))
        elif event == "reboot":
            self._plan(at, "a node is down", partial(self._on_both, Stack.lose_node))
            self._plan(at + 60, "the node is back", partial(self._on_both, Stack.bring_node))
        elif event == "new-leader":
            self._plan(at, event, self._change_leader)
        elif event == "sealed":
            away = partial(setattr, self.bridge.vault, "away")
            self._plan(at, "Vault is sealed", partial(away, True))
            self._plan(at + 300, "Vault is unsealed", partial(away, False))

    def _on_both(self, action):
        self.record.writes.append(self.at)
        action(self.twin)
        action(self.stack)

    def _repeat(self):
        action, period = REPEATED[self.row.event]
        self._on_both(action)
        self.agenda[self.at + period].append((self.row.event, self._repeat))

    def _change_leader(self):
        self.bridge.restart()
        self.bridge.away_until = self.bridge.clock() + 20

    def _let_operator_act(self, stack, name, runs):
        """Act once in each outage, when it has lasted for a minute longer than a start."""
        # A task without a health check runs for a moment before each crash.
        self._up_for[stack, name] = self._up_for[stack, name] + 1 if runs else 0
        is_up = self._up_for[stack, name] > 2
        self._down_for[stack, name] = 0 if is_up else self._down_for[stack, name] + 1
        is_due = self._down_for[stack, name] == self.row.time_to_start + 60
        if not is_due or self.row.operator == "waits" or name in ("broken", "slow"):
            return
        if self.row.operator == "forces":
            stack.force(name)
        else:
            stack.deploy()
        if stack is self.stack:
            self._note(f"the operator {self.row.operator}")
            self.record.writes.append(self.at)

    def follow_advice(self):
        """Mend the neighbour and the value, and run the commands that `status` advises."""
        record = self.record
        code, advice = self.bridge.status()
        if record.helped_at is None:
            record.helped_at = self.at
            record.status_when_helped = code
        if not code:
            return
        self.locked_out.clear()
        self._disturbed_until = self.at + 1
        for name, actions in advice.items():
            self._follow(name, actions)
        self._note(f"status exits with {code}; followed: {record.followed}")

    def _follow(self, name, actions):
        record = self.record
        commands = {each.name_with_flag: each for each in actions if isinstance(each, Command)}
        if any(str(action).startswith("stop the deploys") for action in actions):
            self.agenda.clear()
            record.followed.append("no deploys")
        elif (name, self.row.value) == ("db", "wrong") and not self._is_corrected:
            self._correct_value()
        elif Setting("kind", "server") in actions:
            self.bridge.configure_rollout(services=(ServiceRule("api", ServiceKind.SERVER),))
            record.followed.append("kind: server")
        elif "retry" in commands:
            self.bridge.retry(commands["retry"].secrets or [name])
            record.followed.append("retry")
        elif "rotate" in commands:
            self._operator.rotate(name, "", at_once=False, first=False)
            record.followed.append("rotate")
        for action in actions:
            if isinstance(action, Shell) and "--force" in action.words:
                self.stack.force(action.words[-1])
                record.followed.append("--force")

    def _correct_value(self):
        self.record.followed.append("a corrected value")
        self._is_corrected = True
        self._leases.passwords = [f"corrected{number}" for number in range(100)]
        if self.row.is_leased:
            self._operator.rotate("db", "", at_once=False, first=False)
        else:
            self.bridge.write("db", "corrected")

    # --- time ------------------------------------------------------------------------------------

    def is_advancing(self):
        """Return whether an operator would leave the rotation to the bridge for now."""
        since = self.at - 600 - self.row.proof
        has_updates = any(update.at > since for update in self.record.updates)
        return (has_updates and not self.locked_out) or not self.bridge.status()[0]

    def run_until(self, deadline):
        """Let time pass until a second, or until the rotation has ended and all is calm."""
        record = self.record
        calm_for = 0
        while calm_for < AFTERMATH and (self.at < deadline or calm_for):
            self.pass_second()
            has_ended = self.at >= self._disturbed_until and self._has_ended()
            if has_ended and record.ended_at is None:
                record.ended_at = self.at
            all_work = all(s[-1].works for name, s in record.seconds.items() if name != "broken")
            calm_for = calm_for + 1 if record.ended_at is not None and all_work else 0

    def _has_ended(self):
        wanted = dict.fromkeys(self._waits, Exit.DONE)
        if self.row.value == "wrong" and not self._is_corrected:
            wanted["db"] = Exit.ROLL_FAILED
            if self.row.is_leased and any(w[1:] == ("db", wanted["db"]) for w in self.record.waits):
                wanted["db"] = self._waits["db"]  # the next credential is another rotation
            if self.row.has_precheck and self.bridge.holds_refused_value():
                wanted["db"] = Exit.HELD
        return self._waits == wanted

    def pass_second(self):
        self.at += 1
        before = self.stack.swarm.live_tasks()
        self.bridge.tick()
        self.twin.swarm.tick()
        for text, action in self.agenda.pop(self.at, ()):
            self._note(text)
            action()
        self._note_failures(before)
        if self.bridge.run_if_due():
            self._read_outputs()
            self._rotate_twin()
        for name in self.stack.ids:
            self._observe(name)

    def _rotate_twin(self):
        mirrored = {raw["Spec"]["Name"] for raw in self.stack.swarm.stored_secrets().values()}
        for values in sorted(self._unseen, key=list):
            names = {value.replace(name, f"{name}_v") for name, value in values.items()}
            # Somebody without a precheck would wait for no answer.
            is_tried = self._tried.issuperset(values.values()) and not self._is_yet_to_accept()
            if names <= mirrored or is_tried:
                self._unseen.remove(values)
                self.twin.rotate_by_hand(values)

    # --- the record ------------------------------------------------------------------------------

    def _observe(self, name):
        stack, twin = self.stack, self.twin
        tasks = tuple(
            Task(
                id=task["ID"],
                state=task["Status"]["State"],
                values=stack.values_in(task["Spec"]),
                works=stack.swarm.works(task),
                has_exited=stack.swarm.has_completed(task),
            )
            for task in stack.tasks(name)
        )
        twin_tasks = twin.tasks(name)
        down_for = self._down_for[stack, name] - stack.row_of(name).time_to_start
        second = Second(
            at=self.at,
            tasks=tasks,
            twin_works=any(map(twin.swarm.works, twin_tasks)),
            has_cause=self._leases.database_away or stack.images[name] == BROKEN_IMAGE,
            status=self.bridge.status()[0] if down_for > 60 and down_for % 37 == 25 else None,
            is_alerted=self.bridge.is_alerted(name),
        )
        self.record.seconds[name].append(second)
        states = (f"{'+'.join(t.values)} {'works' if t.works else t.state}" for t in tasks)
        self._note_change(name, ", ".join(sorted(states)) or "no task")
        self._note_change(f"twin of {name}", "works" if second.twin_works else "down")
        self._note_change(f"alert for {name}", "on" if second.is_alerted else "off")
        self._let_operator_act(stack, name, second.runs)
        twin_runs = any(task["Status"]["State"] == "running" for task in twin_tasks)
        self._let_operator_act(twin, name, twin_runs)

    def _read_outputs(self):
        self.record.exit_codes.append((self.at, exit_code(self.bridge.plan)))
        if self.row.has_pair:
            self.record.aliases.append((self.at, self.stack.values_in_aliases()))
        conditions = self.bridge.plan.conditions
        for each in conditions:
            self._note_change(f"status of {each.name}", f"{each.reason}: {each.message}")
            if each.state == State.SYNCED:
                self.record.synced.append((self.at, each.name))
        news = self.at // 30, len(self.bridge.swarm.writes), [each.reason for each in conditions]
        if news == self._waited or self.bridge.vault.away:
            return
        self._waited = news
        self._waits = self.bridge.waits(self._waits)
        for name, code in self._waits.items():
            self.record.waits.append((self.at, name, code))
            self._note_change(f"wait for {name}", f"exit {code}")

    def _note_failures(self, tasks):
        for task in tasks:
            if task["Status"]["State"] in ("failed", "complete"):
                name = self.stack.swarm.service(task["ServiceID"])["Spec"]["Name"]
                self.record.failures.append((self.at, name, self.stack.values_in(task["Spec"])))

    def _note_update(self, _service_id, before, after):
        values = [self.stack.values_in(spec["TaskTemplate"]) for spec in (before, after)]
        if before["TaskTemplate"] != after["TaskTemplate"]:
            self.record.updates.append(Update(self.at, after["Name"], *values))
            self._note(f"THE BRIDGE updates {after['Name']} to {'+'.join(values[1])}")

    def _note_change(self, subject, text):
        if self._noted.get(subject) != text:
            self._noted[subject] = text
            self._note(f"  {subject}: {text}")

    def _note(self, text):
        self.record.timeline.append(f"{self.at:5} {text}")
