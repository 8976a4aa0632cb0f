"""Carries out a schedule on the servers, and records what each fault has hit.

- rotate: a new KV version, or a write to ``rotate_on``, for up to three secrets.
- bad value, bad role: a KV login that does not work, or a role whose users cannot log in; corrected
  later.
- deploy: ``render`` and ``docker stack deploy``, with a new release of one service.
- deploy unchanged: ``docker stack deploy`` of the second stack: every 40 s while there is a quorum,
  and once after the recovery.
- kill leader: ``kill -9``, and a restart within 5 s.
- kill guard: with ``--guard``: ``kill -9`` of the leader's guard, and a restart within 5 s.
- cut off, power off managers: no quorum for 30 to 90 s, or a third of a short run.
- seal Vault: for up to 12 s.
- revoke: a lease or certificate in use is revoked, or a static role rotated; once, the leases of
  all six dynamic secrets.
- drop user: a user in use is dropped behind Vault's back.
- remove unused secrets: ``docker secret rm`` of all, once a minute while there is a quorum.
- remove unused configs: with every fourth of those, the same for configs; ``resume`` follows within
  8 s.
- failed revocation: after the recovery, a user that owns a table is rotated; later the table is
  dropped and the user revoked.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial

from docker.errors import APIError

from tests.chaos import layout
from tests.chaos.client import fingerprint
from tests.chaos.record import Kill, Outage, Record
from tests.chaos.scene import PKI, Scene
from tests.chaos.schedule import Fault, Kind
from tests.chaos.watcher import Watcher
from tests.support.lab import BridgeProcess

Phases = Iterator[str | None]
"""A fault's code: it causes the fault, yields a detail for the log, and then undoes the fault."""


class Saboteur:
    def __init__(self, scene: Scene, record: Record, watcher: Watcher) -> None:
        self._scene = scene
        self._record = record
        self._watcher = watcher
        self._sealed = False
        self._after_unseal: list[Callable[[], object]] = []

    def run(self, faults: Sequence[Fault]) -> None:
        """Return when the last fault is over, and all servers are well."""
        steps = []
        for fault in faults:
            phases = self._phases(fault)
            steps.append((fault.at, str(fault), phases))
            if fault.lasts:
                steps.append((fault.end, f"end of: {fault}", phases))
        for at, title, phases in sorted(steps, key=lambda step: step[0]):
            time.sleep(max(0.0, self._record.start + at - time.time()))
            if not self._sealed:
                self._watcher.read_logins()
            begun = time.time()
            detail = next(phases, None)
            while self._after_unseal and not self._sealed:
                self._after_unseal.pop(0)()
            line = f"{title} ({detail})" if detail else title
            self._record.steps.append((begun, line))
            print(f"{self._record.clock(begun):>9}  {line}", flush=True)
        self._scene.nodes.wait_ready()

    def _phases(self, fault: Fault) -> Phases:
        return {
            Kind.ROTATE: self._rotate,
            Kind.BAD_VALUE: self._bad_value,
            Kind.BAD_ROLE: self._bad_role,
            Kind.DEPLOY: self._deploy,
            Kind.REDEPLOY: self._redeploy,
            Kind.KILL_LEADER: self._kill_leader,
            Kind.KILL_GUARD: self._kill_guard,
            Kind.CUT_OFF: self._lose_quorum,
            Kind.POWER_OFF: self._lose_quorum,
            Kind.SEAL: self._seal,
            Kind.REVOKE: self._lose_credentials,
            Kind.DROP_USER: self._lose_credentials,
            Kind.REMOVE_SECRETS: self._remove_secrets,
            Kind.REMOVE_CONFIGS: self._remove_configs,
        }[fault.kind](fault)

    def _rotate(self, fault: Fault) -> Phases:
        for secret in fault.targets:
            if secret in layout.KV:
                self._write(secret)
            else:
                self._record.outdated.add(self._newest_credential(secret))
                self._scene.request_rotation(secret)
        yield None

    def _bad_value(self, fault: Fault) -> Phases:
        (secret,) = fault.targets
        self._write(secret, valid=False)
        yield None
        self._after_unseal.append(partial(self._write, secret))

    def _bad_role(self, fault: Fault) -> Phases:
        (secret,) = fault.targets
        self._scene.write_role(secret, login=False)
        self._scene.request_rotation(secret)
        yield None
        self._after_unseal.append(partial(self._scene.write_role, secret))

    def _deploy(self, fault: Fault) -> Phases:
        yield self._scene.deploy(*fault.targets)

    def _redeploy(self, _: Fault) -> Phases:
        yield self._scene.redeploy()

    def _kill_leader(self, _: Fault) -> Phases:
        bridges = self._scene.bridges
        manager = max(bridges, key=lambda name: _leads(bridges[name]))
        with self._outage():
            bridges[manager].kill()
            yield f"on {manager}"
            self._scene.start_bridge(manager)

    def _kill_guard(self, _: Fault) -> Phases:
        bridges, guards = self._scene.bridges, self._scene.guards
        assert guards
        manager = max(bridges, key=lambda name: _leads(bridges[name]))
        with self._outage(), guards.killed(manager):
            yield f"on {manager}"

    def _lose_quorum(self, fault: Fault) -> Phases:
        nodes = self._scene.nodes
        remove, restore = nodes.partition, nodes.heal
        if fault.kind == Kind.POWER_OFF:
            remove, restore = nodes.kill, nodes.start
        with self._outage():
            for manager in fault.targets:
                remove(manager)
            yield None
            for manager in fault.targets:
                restore(manager)

    def _seal(self, _: Fault) -> Phases:
        with self._outage():
            self._scene.vault.seal()
            self._sealed = True
            yield None
            self._scene.vault.unseal()
            self._sealed = False

    def _lose_credentials(self, fault: Fault) -> Phases:
        yield ", ".join(self._lose(fault.kind, secret) for secret in fault.targets)

    def _remove_secrets(self, _: Fault) -> Phases:
        yield self._remove_unused("secrets")

    def _remove_configs(self, _: Fault) -> Phases:
        """Rollouts are held until the operator follows the advice of ``status``."""
        with self._outage():
            self._record.state_losses.append(self._record.outages[-1])
            yield self._remove_unused("configs")
            self._scene.command("resume")

    def _remove_unused(self, kind: str) -> str:
        """Remove all Docker secrets or configs that the engine lets go; return their names."""
        lab, removed = self._scene.lab, []
        for raw in lab.swarm.call("GET", f"/{kind}"):
            with suppress(APIError):  # a spec names it, or the bridge has removed it
                lab.swarm.call("DELETE", f"/{kind}/{raw['ID']}")
                removed.append(raw["Spec"]["Name"].replace(lab.prefix, ""))
        return ", ".join(sorted(removed))

    @contextmanager
    def _outage(self) -> Iterator[None]:
        outage = Outage(time.time())
        self._record.outages.append(outage)
        yield
        outage.end = time.time()

    def _write(self, secret: str, *, valid: bool = True) -> None:
        begun = time.time()
        credential = self._scene.write_value(secret, valid=valid)
        version = max(self._scene.values[secret])
        self._record.written.setdefault(secret, {})[version] = (time.time(), credential)
        if not valid:
            self._record.kills[credential] = Kill(begun, secret)

    def _newest_credential(self, secret: str) -> str:
        """Return the credential of a secret that tasks began to use last."""
        first_uses: dict[str, float] = {}
        for use in self._record.uses:
            if use.secret == secret:
                first_uses.setdefault(use.credential, use.at)
        return max(first_uses, key=first_uses.__getitem__)

    def _lose(self, kind: Kind, secret: str) -> str:
        """End a secret's newest credential behind the bridge's back; return a line for the log."""
        credential = self._newest_credential(secret)
        if credential in self._record.kills:
            return f"{secret}: still dead"
        vault, database = self._scene.vault, self._scene.database
        user = credential.partition("#")[0]
        kill = Kill(time.time(), secret, layout.RENEWAL if kind == Kind.DROP_USER else 0.0)
        if secret == layout.CERTIFICATE:
            vault.put(f"{PKI}/revoke", serial_number=credential)
        elif secret == layout.STATIC:
            role = user.removeprefix(database.prefix)
            # The bridge may have rotated the role for a generation that no task has yet.
            password = vault.get(f"{database.mount}/static-creds/{role}")["password"]
            credential = fingerprint(user, password)
            vault.put(f"{database.mount}/rotate-role/{role}")
        elif user not in database.users():
            return f"{secret}: gone already"
        elif kind == Kind.DROP_USER:
            database.drop(user)
        elif user not in self._watcher.leases:
            return f"{secret}: its lease is not known yet"
        else:
            database.revoke(self._watcher.leases[user])
        self._record.kills[credential] = kill
        return credential.removeprefix(database.prefix)


def _leads(bridge: BridgeProcess) -> tuple[bool, bool]:
    """Return whether a bridge runs, and whether its log says that it leads."""
    roles = [line["event"] for line in bridge.lines() if line["event"] in ("leads", "stands_by")]
    return bridge.process.poll() is None, roles[-1:] == ["leads"]
