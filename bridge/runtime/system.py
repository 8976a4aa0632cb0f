"""Tells Linux from the systems of laptops, where only some commands work."""

import sys
import time


def is_linux() -> bool:
    """Return whether this is Linux, with a Python that offers its system calls."""
    return sys.platform == "linux" and hasattr(time, "CLOCK_BOOTTIME")
