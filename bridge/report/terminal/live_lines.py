"""Writes one line for each service that is being rolled, cut to the size of the terminal."""

from rich.cells import cell_len
from rich.text import Text

from bridge.decide.status.progress import LiveProgress, RollProgress
from bridge.model.text.names import abbreviated_list
from bridge.model.text.times import two_unit_duration
from bridge.report.terminal.rows import DONE, FAILED, ROLLING, counted

_NARROWEST, _WIDEST = 8, 40
"""Smallest and largest width of the services' names."""

_MIN_TASKS_WIDTH = 17
"""Smallest width of the counts of tasks, which aligns most lines."""

_SPARE_LINES = 2
"""Lines left free for the prompt and for the terminal's own output."""


def live_lines(progress: LiveProgress, now: float, width: int, height: int) -> Text:
    """Return the progress lines that a command redraws while it waits, cut to fit the terminal.

    Args:
        now: Seconds since the epoch.
        width, height: Columns and lines of the terminal.
    """
    max_lines = max(1, height - _SPARE_LINES)
    others = [f"{progress.error}; it is tried again"] if progress.error else []
    others += progress.waits
    if turns := progress.turns:
        verb = "wait for their turn" if turns[1:] else "waits for its turn"
        others.append(f"{counted(len(turns), 'service')} {verb}: {abbreviated_list(turns)}")
    others = others[: max(1, max_lines // 2)]
    room = max(1, max_lines - len(others))
    rolls = list(progress.rolls.values())
    if len(rolls) > room:
        hidden = len(rolls) - room + 1
        rolls, others = rolls[: room - 1], [f"and {counted(hidden, 'more service')}", *others]
    names, tasks = (
        name_column_width(progress, width),
        max((len(_task_counts(roll)) for roll in rolls), default=0),
    )
    lines = [roll_line(roll, now, names, tasks) for roll in rolls]
    lines += [Text(f"… {text}", style="dim") for text in others]
    for line in lines:
        line.truncate(max(1, width - 1), overflow="ellipsis")
    return Text("\n").join(lines)


def name_column_width(progress: LiveProgress, width: int) -> int:
    """Return the width of the services' names on a terminal of this width."""
    return max(_NARROWEST, min(progress.widest, _WIDEST, width // 3))


def roll_line(roll: RollProgress, now: float, names: int, tasks: int = 0) -> Text:
    """Return the progress line of one service's rollout.

    The most important facts come first, since a narrow terminal cuts the end of the line.

    Args:
        names: Width of the column with the service's name.
        tasks: Minimum width of the column with the task counts.
    """
    mark, style = ("~", ROLLING) if roll.finished_at is None else ("✓", DONE)
    if roll.is_rollback or (roll.finished_at is not None and not roll.succeeded):
        mark, style = "x", FAILED
    took = two_unit_duration((now if roll.finished_at is None else roll.finished_at) - roll.began)
    name = roll.service
    if cell_len(name) > names:  # the middle is cut, since names often differ at the end
        tail = (names - 1) // 2
        name = f"{name[: names - 1 - tail]}…{name[-tail:]}"
    line = Text.assemble((mark, style), f" {name:<{names}}")
    text = f"  {_task_counts(roll):<{max(tasks, _MIN_TASKS_WIDTH)}}  {took:>6}  {roll.move}"
    line.append(text + (f" ({roll.note})" if roll.note else ""))
    return line


def _task_counts(roll: RollProgress) -> str:
    counts = {"old": roll.old, "ending": roll.stopping, "failed": roll.failed}
    others = [f"{count} {label}" for label, count in counts.items() if count]
    others += ["baking"] if roll.bakes else []
    direction = "back" if roll.is_rollback else "new"
    return ", ".join([f"{roll.new}/{roll.desired} {direction}", *others])


def unfinished_work_message(progress: LiveProgress, why: str, *, planned: bool = False) -> str:
    """Return the message of a command that exits before its rollouts have finished.

    The message says which work continues without the command, and how to resume the rest.

    Args:
        why: Why the command exits, as a sentence.
        planned: Whether the command was applying a saved plan that somebody has reviewed.
    """
    if progress.leader:
        return (
            f"{why} The bridge on {progress.leader} leads and continues: see `vault-bridge status`."
        )
    sentences = [why]
    if progress.rolls:
        sentences.append(
            f"Swarm completes the update of {abbreviated_list(progress.rolls)}; if that fails, "
            "the next `sync`"
            " or `run` rolls it back."
        )
    if progress.turns:
        verb = "keeps its" if len(progress.turns) == 1 else "keep their"
        sentences.append(f"{abbreviated_list(progress.turns)} {verb} former version until then.")
    next_step = "`vault-bridge sync` continues."
    if planned:  # a plain `sync` would also apply changes that nobody reviewed
        next_step = "Make a new plan for the rest: `vault-bridge plan --out FILE`."
    return " ".join([*sentences, next_step])
