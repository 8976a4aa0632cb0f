"""The memory that a bridge keeps for each secret is bounded by the size of the engine's answer.

Bytes are counted, and compared with the length of the engine's own lists.
"""

import gc
import json
import tracemalloc
from pathlib import Path
from typing import Any, cast

from bridge.config import load
from bridge.decide.cycle import decide
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.vault.view import VaultView
from bridge.observe.swarm.read import read_swarm_view
from bridge.servers.swarm import Swarm
from tests.bench.growth import interns
from tests.bench.stubs import EngineStub, configuration
from tests.support.builders import NOW

COUNT, SERVICES = 500, 50
MOST = 4.2
"""The size of a view and its plan, divided by the length of the engine's lists.

A mapping in each version, and unshared strings in each reference, would raise it to 5.1."""


class _Engine:
    """Answers with the lists of a swarm, read anew from their text as the engine's are."""

    def __init__(self, folder: Path) -> None:
        stub = EngineStub(folder / "engine.sock", COUNT, SERVICES)
        kinds = ("services", "tasks", "nodes", "secrets")
        self._texts = {kind: json.dumps(getattr(stub.swarm, kind)()) for kind in kinds}
        self.length = sum(map(len, self._texts.values()))
        stub.close()

    def __getattr__(self, kind: str) -> Any:
        return lambda: json.loads(self._texts[kind])

    def config(self, _name: str) -> None:
        """Return nothing: there is no state config."""


def test_view_takes_little_more_memory_than_the_engines_answer(tmp_path: Path) -> None:
    engine = _Engine(tmp_path)
    file = configuration(tmp_path, COUNT, SERVICES, vault={"address": "https://v:8200"})
    desired, vault = load(str(file), {}).desired, VaultView(as_of=NOW, paths={})
    swarm = cast("Swarm", engine)
    decide(desired, World(vault, read_swarm_view(swarm, "default", NOW)), Memory(), NOW)
    gc.collect()
    tracemalloc.start()
    try:
        world = World(vault, read_swarm_view(swarm, "default", NOW))
        plan = decide(desired, world, Memory(), NOW)
        gc.collect()
        traces = tracemalloc.take_snapshot().traces
    finally:
        tracemalloc.stop()
    # Now and then the interpreter replaces its table of interned texts, which is not ours.
    kept = sum(
        trace.size for trace in traces if trace.size < 2**20 or not interns(trace.traceback[-1])
    )
    assert len(plan.conditions) == len(world.swarm.versions) == COUNT
    assert kept < MOST * engine.length, kept / engine.length
