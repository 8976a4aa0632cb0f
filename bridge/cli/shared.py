"""Code that the commands share: options, a loop that stops on signals, and output."""

import os
import re
import signal
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any
lazy from datetime import UTC, datetime

import click
from click.core import ParameterSource
lazy from rich.console import Console

from bridge import encode
from bridge.cli.help import EXAMPLES
from bridge.errors import NeedsLinux
from bridge.keys.durations import duration
from bridge.model.reporting.events import Event
from bridge.runtime import logs
from bridge.runtime.processes import this_host, was_started_by_launcher
from bridge.runtime.system import is_linux
lazy from bridge.cli.launched import prepare_launched_command
lazy from bridge.cli.screen import Screen
lazy from bridge.config import Configuration
lazy from bridge.config.load import load, load_without_vault
lazy from bridge.encode.console import TextConsole
lazy from bridge.loop.controller import Loop
lazy from bridge.report.log.brief_lines import brief_formatter
lazy from bridge.servers.vault import Vault


def parse_seconds_or_duration(value: str) -> float:
    """Parse seconds, or a duration as in the configuration."""
    try:
        return float(value) if re.fullmatch(r"\d+(\.\d+)?", value) else duration(value)
    except ValueError:
        raise ValueError("seconds are needed, or a duration as in 90s or 10m") from None


def parse_time(value: str) -> float:
    """Parse a time into seconds since the epoch.

    Accepts a date, which means its midnight, a date with a time, or a duration before now. Without
    an offset it is UTC, like all printed times.
    """
    with suppress(ValueError):
        return time.time() - duration(value)
    try:
        parsed = datetime.fromisoformat(value.strip())
        return (parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC)).timestamp()
    except ValueError, OverflowError:
        raise ValueError(
            "a date or a time is needed, as 2026-11-01 or 2026-11-01T09:30+01:00, or 7d for seven"
            " days ago"
        ) from None


def parse_version_or_name(
    _context: click.Context, _option: click.Parameter, value: str | None
) -> int | str | None:
    """Parse a version number, also as `status` shows it (``v7``), or a Docker secret's name."""
    if value is None:
        return None
    if number := re.fullmatch(r"[vV]?([1-9]\d*)", value, re.ASCII):
        return int(number[1])
    if re.fullmatch(r"\W*|[vV]?-?[\d.]+", value, re.ASCII):
        raise click.BadParameter("a version's number is needed, as in 7 or v7")
    return value


STDIO = Path("-")
"""The file name that stands for stdin or stdout."""


DEFAULT_CONFIG = "/etc/vault-bridge/bridge.yaml"


@dataclass(frozen=True, slots=True)
class Options:
    """The options that every command has.

    Attributes:
        config: The configuration file.
        as_json: Whether to print JSON, and to log JSON even on a terminal.
        log_level: ``debug``, ``info``, ``warning`` or ``error``; empty if it is not given.
        log_format: ``json`` or ``text``; empty if it is not given.
    """

    config: str = DEFAULT_CONFIG
    verbose: bool = False
    as_json: bool = False
    log_level: str = ""
    log_format: str = ""

    @property
    def chosen_log_level(self) -> str:
        """The level that ``--log-level`` or ``--verbose`` asks for; empty for the default."""
        return self.log_level or ("debug" if self.verbose else "")

    @property
    def chosen_log_format(self) -> str:
        """The format that ``--log-format`` or ``--json`` asks for; empty for the default."""
        return self.log_format or ("json" if self.as_json else "")

    @property
    def shows_live_progress(self) -> bool:
        """Whether stderr is a terminal, and no option asks for the log there.

        A container with ``tty: true`` has a terminal too, but of no size while nobody is attached.
        """
        if self.log_level or self.log_format or self.verbose or self.as_json:
            return False
        with suppress(OSError):
            return os.get_terminal_size(sys.stderr.fileno()).columns > 0
        return False

    def screen(self, *, first: str = "", only: str = "", table: bool = True) -> Screen:
        """Return a screen that follows the command's cycles, and shows them on a terminal.

        The screen replaces the log, which would repeat it, unless an option asks for the log.

        Args:
            first: The waiting message until the first cycle finishes; empty for none.
            only: Name of the one secret to show; empty for all.
            table: Whether the command prints a table of all secrets when it finishes.
        """
        screen = Screen(live=self.shows_live_progress, first=first, only=only)
        if screen.live:
            write = brief_formatter(screen.kinds, table=table, configured=screen.configured)
            logs.configure_for_progress_display(screen, write)
        return screen

    @property
    def has_config_file(self) -> bool:
        """Whether a configuration file was named, or exists at the default path."""
        return self.config != DEFAULT_CONFIG or os.path.lexists(DEFAULT_CONFIG)

    def load(
        self,
        *,
        swarm_only: bool = False,
        warn: bool = False,
        log_ignored: bool = True,
    ) -> Configuration:
        """Read the configuration. Raises ``ConfigError``.

        Args:
            swarm_only: Whether the command works without ``vault``, and even without a file.
            warn: Log its warnings. That is for commands that apply it; `check` lists them.
            log_ignored: Log the variables of ``vault`` and ``bao`` that have no effect.
        """
        if swarm_only:
            file = self.config if self.has_config_file else None
            configuration = load_without_vault(file, os.environ)
        else:
            configuration = load(self.config, os.environ)
        logs.add_instance_and_bridge_to_logs(configuration.desired.instance, this_host())
        warnings = configuration.warnings if warn else ()
        if log_ignored:
            warnings += configuration.ignored_variables
        for warning in warnings:
            logs.logger().warning(Event.CONFIGURATION_WARNING, message=warning)
        return configuration


def _store_common_option(context: click.Context, option: click.Parameter, value: object) -> None:
    """Store a common option; a value after the command's name overrides one before it."""
    name, value = str(option.name), "" if value is None else value
    on_command_line = context.get_parameter_source(name) is ParameterSource.COMMANDLINE
    if context.parent is None or on_command_line:
        context.obj = replace(context.obj or Options(), **{name: value})


COMMON_OPTIONS: tuple[click.Option, ...] = (
    click.Option(
        ["-c", "--config"],
        metavar="FILE",
        type=click.Path(),
        envvar="BRIDGE_CONFIG",
        default=DEFAULT_CONFIG,
        show_default=True,
        expose_value=False,
        callback=_store_common_option,
        help="The configuration file; $BRIDGE_CONFIG names it too.",
    ),
    click.Option(
        ["-v", "--verbose"],
        is_flag=True,
        expose_value=False,
        callback=_store_common_option,
        help="Same as `--log-level debug`, unless a level is given.",
    ),
    click.Option(
        ["--log-level"],
        metavar="LEVEL",
        type=click.Choice(tuple(logs.LEVELS), case_sensitive=False),
        envvar="BRIDGE_LOG_LEVEL",
        expose_value=False,
        callback=_store_common_option,
        help="Log this level and above: debug, info (the default), warning or error;"
        " $BRIDGE_LOG_LEVEL sets it too.",
    ),
    click.Option(
        ["--log-format"],
        metavar="FORMAT",
        type=click.Choice(logs.FORMATS, case_sensitive=False),
        envvar="BRIDGE_LOG_FORMAT",
        expose_value=False,
        callback=_store_common_option,
        help="Write log lines as json or text; text on a terminal and json elsewhere by default."
        " $BRIDGE_LOG_FORMAT sets it too.",
    ),
    click.Option(
        ["--json", "as_json"],
        is_flag=True,
        expose_value=False,
        callback=_store_common_option,
        help="Print JSON; log lines are JSON too, even on a terminal.",
    ),
)
"""The options of every command, accepted before or after the command's name."""


class OptionalValue(click.Option):
    """An option with an optional value, which must follow ``=``.

    click would take the next argument as the value, but ``rotate --wait NAME`` must work.

    Args:
        alone: The value if none is given.
    """

    def __init__(self, *args: Any, alone: str, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.alone = alone


class Duration(click.Option):
    """An option with seconds, or a duration as in the configuration."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        kwargs |= {"type": parse_seconds_or_duration, "show_default": "default" in kwargs}
        super().__init__(*args, metavar="DURATION", **kwargs)


def is_timeout_option_omitted() -> bool:
    """Return whether the running command got no ``--timeout``, and so waits for a rollout's end."""
    context = click.get_current_context(silent=True)
    return bool(context and context.get_parameter_source("timeout") is ParameterSource.DEFAULT)


_PORTABLE = frozenset(
    ("completion", "config", "database", "evidence", "init", "list", "notify", "policy", "wait")
)
"""The commands that need only Vault or a file, and so also work on macOS."""


class _Command(click.Command):
    """A command that also has the common options, and sets up the log with them.

    Args:
        more: Options to list after the command's own.
    """

    def __init__(self, *args: Any, more: tuple[click.Option, ...] = (), **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.params += (*more, *COMMON_OPTIONS)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        for option in self.params:
            if isinstance(option, OptionalValue):
                args = [f"{arg}={option.alone}" if arg in option.opts else arg for arg in args]
        return super().parse_args(ctx, args)

    def invoke(self, ctx: click.Context) -> Any:
        name = self._command_path(ctx)[0]
        if name not in _PORTABLE and not is_linux():
            raise NeedsLinux(f"`{name}` needs Linux", hint="run it on a swarm manager")
        options: Options = ctx.obj
        logs.configure(level=options.chosen_log_level, form=options.chosen_log_format)
        if was_started_by_launcher():
            config = prepare_launched_command(options.config, str(self.name), ctx.params)
            ctx.obj = replace(options, config=config)
        return super().invoke(ctx)

    def _command_path(self, ctx: click.Context) -> list[str]:
        """Return the words that name the command, such as ``config`` and ``show``."""
        names, parent = [str(self.name)], ctx.parent
        while parent and parent.parent:
            names, parent = [str(parent.info_name), *names], parent.parent
        return names

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the examples last, just above the prompt."""
        examples = EXAMPLES.get(" ".join(self._command_path(ctx)), {})
        with formatter.section("Examples"):
            for description, line in examples.items():
                formatter.write(f"{'':{formatter.current_indent}}# {description}\n")
                formatter.write(f"{'':{formatter.current_indent}}{line}\n")
        super().format_epilog(ctx, formatter)

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the command's own options first, and the common ones below them."""
        options = (p for p in self.get_params(ctx) if isinstance(p, click.Option))
        own = [option for option in options if option not in COMMON_OPTIONS]
        for title, part in (("Options", own), ("Options of every command", COMMON_OPTIONS)):
            with formatter.section(title):
                records = (option.get_help_record(ctx) for option in part)
                formatter.write_dl([record for record in records if record])


def command(function: Callable[..., None], *more: click.Option) -> click.Command:
    """Turn a function into a command; ``more`` are options that several commands share."""
    return click.command(cls=_Command, more=more)(function)


@contextmanager
def open_loop(configuration: Configuration, vault: Vault | None = None) -> Iterator[Loop]:
    """Yield a loop for one command. ``vault`` is an existing session, which outlives the loop."""
    session = vault or Vault.for_command(configuration.settings.vault)
    with (
        stopping_on_signals(Loop(configuration, vault=session)) as loop,
        nullcontext() if vault else closing(session),  # no signal interrupts the logout
        closing(loop),
    ):
        yield loop


@contextmanager
def stopping_on_signals(loop: Loop) -> Iterator[Loop]:
    """Yield a loop that stops after its current action on SIGTERM and SIGINT."""

    def on_signal(*_: object) -> None:
        loop.stop()

    signals = (signal.SIGTERM, signal.SIGINT)
    previous_handlers = {number: signal.signal(number, on_signal) for number in signals}
    try:
        yield loop
    finally:
        for number, handler in previous_handlers.items():
            signal.signal(number, handler)


@contextmanager
def unreadable_as_usage_error(file: str | Path) -> Iterator[None]:
    """Turn an ``OSError`` in the block into a usage error that names the unreadable file."""
    try:
        yield
    except OSError as error:
        raise click.UsageError(f"{file}: cannot be read ({error.strerror})") from None


def console(*, stderr: bool = False) -> Console:
    """Return the console for output; without a terminal, lines are not cut."""
    is_terminal = (sys.stderr if stderr else sys.stdout).isatty()
    return TextConsole(stderr=stderr, soft_wrap=not is_terminal)


def print_json(document: dict[str, Any]) -> None:
    """Print a JSON document to stdout."""
    click.echo(encode.json_text(document, 2))
