"""The console through which all styled output passes."""

from collections.abc import Iterable
from typing import IO

from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment

from bridge import encode


class TextConsole(Console):
    """A console that interprets no markup or emoji codes, and emits escapes only for styles."""

    def __init__(
        self,
        *,
        stderr: bool = False,
        soft_wrap: bool = False,
        file: IO[str] | None = None,
        width: int | None = None,
    ) -> None:
        super().__init__(
            stderr=stderr,
            soft_wrap=soft_wrap,
            file=file,
            width=width,
            highlight=False,
            markup=False,
            emoji=False,
        )

    def render(
        self, renderable: RenderableType, options: ConsoleOptions | None = None
    ) -> Iterable[Segment]:
        """Escape the control characters that a caller left in its text."""
        for text, style, control in super().render(renderable, options):
            yield Segment(text if control else encode.terminal(text), style, control)
