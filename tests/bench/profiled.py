"""Runs the bridge under cProfile, in all its threads: ``python -P profiled.py FILE ARGUMENT...``.

``CLEAR`` drops what was recorded so far, and ``WRITE`` writes the rest to FILE. Times include
waiting. This needs Python 3.11: later versions allow only one profiler.
"""

import cProfile
import pstats
import signal
import sys
import threading
from pathlib import Path
from types import SimpleNamespace

CLEAR, WRITE = signal.SIGRTMIN, signal.SIGRTMIN + 1

_profiles: list[cProfile.Profile] = []


def _profile_this_thread(*_: object) -> None:
    profile = cProfile.Profile()
    _profiles.append(profile)
    profile.enable()


def _clear(*_: object) -> None:
    for profile in _profiles:
        profile.clear()


def _write(file: Path) -> None:
    _profiles[0].disable()  # that of the main thread, in which this runs
    merged = pstats.Stats()
    for profile in tuple(_profiles):
        profile.snapshot_stats()  # `create_stats` would stop the profiler
        if profile.stats:
            merged.add(SimpleNamespace(stats=profile.stats, create_stats=lambda: None))
    unfinished = file.with_suffix(".new")
    merged.dump_stats(unfinished)
    unfinished.replace(file)
    _profiles[0].enable()


if __name__ == "__main__":
    from bridge.cli import main

    _file = Path(sys.argv.pop(1))
    signal.signal(CLEAR, _clear)
    signal.signal(WRITE, lambda *_: _write(_file))
    threading.setprofile(_profile_this_thread)
    _profile_this_thread()
    main()
