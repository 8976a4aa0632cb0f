"""Draws the manual's pictures: the output of plan, sync and status for an invented swarm."""

import io
import re
from collections.abc import Callable, Iterator
from dataclasses import replace

from rich.console import Console
from rich.terminal_theme import TerminalTheme
from rich.text import Text

from bridge.decide.preview.forecast import forecast_changes
from bridge.decide.status.progress import LiveProgress, updated_progress
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import CycleReport
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.swarm.service import UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import GOOD, ROLL, UNUSED
from bridge.report.status.plan import print_plan
from bridge.report.status.table import print_status
from bridge.report.terminal.live_lines import live_lines
from tests.support.page_scenes import DAY, MINUTE, NOW, Scene

COLUMNS = 80

_THEME = TerminalTheme(
    (13, 17, 23),
    (230, 237, 243),
    [
        *((72, 79, 88), (255, 123, 114), (63, 185, 80), (210, 153, 34)),
        *((88, 166, 255), (188, 140, 255), (57, 197, 207), (177, 186, 196)),
    ],
)

_FONTS = "ui-monospace, DejaVu Sans Mono, Menlo, Consolas, monospace"
"""Local fonts, so that the picture loads none from elsewhere."""


def pictures() -> Iterator[tuple[str, str]]:
    """Yield the name of each picture and its SVG."""
    yield "plan", _svg("plan", _plan)
    yield "sync", _svg("sync", _sync)
    yield "status", _svg("status", _status)


def _svg(command: str, write: Callable[[Console], None]) -> str:
    console = Console(
        record=True, file=io.StringIO(), width=COLUMNS, force_terminal=True, highlight=False
    )
    console.print(Text(f"$ vault-bridge {command}", style="bold"))
    write(console)
    console.print()
    svg = console.export_svg(title="", theme=_THEME, unique_id=command)
    svg = re.sub(r"@font-face \{.*?\}\s*", "", svg, flags=re.DOTALL)
    return re.sub(r"[ \t]+$", "", svg.replace("Fira Code, monospace", _FONTS), flags=re.MULTILINE)


def _report(scene: Scene) -> CycleReport:
    report = scene.bridge_state().report
    assert report
    return report


def _plan(console: Console) -> None:
    scene = Scene()
    scene.kv("db_password", "shop_api", "shop_worker", current=2, mirrored=1, age=MINUTE)
    report = _report(scene)
    assert report.plan
    assert report.world
    forecast = forecast_changes(scene.desired, report.world, report.plan, Memory(), NOW)
    print_plan(report.plan, forecast, console, max_in_flight=1)


def _sync(console: Console) -> None:
    services = ("shop_api", "shop_mail", "shop_worker")
    new = {GOOD: "", **{f"{ROLL}id-{service}": "" for service in services}}
    scene = Scene()
    scene.kv("db_password", *services, current=20, age=MINUTE, labels={20: new, 19: {UNUSED: ""}})
    _on_former(scene, "db_password", 20, *services)
    scene.roll("db_password", "shop_api", 20, done=3, at=12)
    scene.roll("db_password", "shop_mail", 20, done=0, at=4)
    progress = updated_progress(LiveProgress(), _report(scene), scene.desired.instance)
    console.print(live_lines(progress, NOW, COLUMNS, 30))


def _status(console: Console) -> None:
    error = "a task exited with code 1"
    mark = Quarantine(QuarantineCause.FAILURE, timestamp(NOW - 9 * MINUTE), error)
    scene = Scene()
    scene.kv("session_key", "shop_api", current=4, age=12 * DAY)
    scene.kv(
        "db_password",
        "shop_api",
        "shop_worker",
        current=2,
        age=10 * MINUTE,
        labels={
            2: {GOOD: "", quarantine_label_name("id-shop_worker"): mark.write()},
            1: {UNUSED: ""},
        },
    )
    _on_former(scene, "db_password", 2, "shop_worker")
    worker = scene.services["shop_worker"]
    scene.services["shop_worker"] = replace(worker, update=UpdateState.ROLLBACK_COMPLETED)
    report = _report(scene)
    assert report.plan
    print_status(report.plan.conditions, console, NOW, holds=report.plan.holds)


def _on_former(scene: Scene, name: str, version: int, *services: str) -> None:
    """Put services on the version before ``version``."""
    former = f"{name}_v{version - 1}"
    for service in services:
        state = scene.services[service]
        references = tuple(
            replace(ref, secret_id=f"id-{former}", secret_name=former)
            if ref.secret_name == f"{name}_v{version}"
            else ref
            for ref in state.references
        )
        scene.services[service] = state = replace(state, references=references)
        scene.tasks = [
            replace(task, secret_ids=state.secret_ids) if task.service_id == state.id else task
            for task in scene.tasks
        ]
