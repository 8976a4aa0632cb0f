"""Lists the Python names that a release offers, as ``MODULE:NAME`` and ``MODULE:CLASS.MEMBER``.

These are the names in an ``__all__``. The releases up to 70793cf3 recorded every public function
and class, and their names stay on offer too. So does each member that such a class gains later.

Run as a script with a release on ``PYTHONPATH``, it prints that release's ``importable.txt``.
The arguments are those files of the earlier releases.
"""

import inspect
import pkgutil
import sys
from importlib import import_module
from pathlib import Path

import bridge


def importable():
    paths = ["bridge", *(each.name for each in pkgutil.walk_packages(bridge.__path__, "bridge."))]
    for path in paths:
        yield from offered_by(import_module(path))


def offered_by(module):
    """Yield the lines for the names that a module exports, and for the members of its classes."""
    for name in getattr(module, "__all__", ()):
        yield f"{module.__name__}:{name}"
        value = getattr(module, name)
        if inspect.isclass(value):
            yield from (f"{module.__name__}:{name}.{member}" for member in _members(value))


def gained_members(earlier):
    """Yield the lines for the members that the classes among some recorded lines have gained."""
    line_by_class = {}
    recorded = set()  # by class, since one class may be recorded under several paths
    for line in sorted(earlier):
        path, _, qualified_name = line.partition(":")
        name, _, member = qualified_name.partition(".")
        value = getattr(import_module(path), name)
        if inspect.isclass(value):
            line_by_class.setdefault(value, f"{path}:{name}")
            recorded.add((value, member))
    for cls, line in line_by_class.items():
        yield from (f"{line}.{member}" for member in _members(cls) if (cls, member) not in recorded)


def is_importable(line):
    """Return whether a line of ``importable.txt`` resolves in the code on the path."""
    path, _, qualified_name = line.partition(":")
    name, _, member = qualified_name.partition(".")
    try:
        module = import_module(path)
        value = getattr(module, name)
    except (ImportError, AttributeError):
        return False
    if member:
        return inspect.isclass(value) and member in _members(value)
    return callable(value) or name in getattr(module, "__all__", ())  # a constant


def _members(cls):
    """Return the public methods, properties, fields and constants, with the inherited ones."""
    names = set()
    for base in cls.__mro__:
        if base.__module__.startswith("bridge."):
            names.update(vars(base))
            names.update(inspect.get_annotations(base))  # a field without a default has no value
    return {name for name in names if not name.startswith("_")}


if __name__ == "__main__":
    earlier = {line for file in sys.argv[1:] for line in Path(file).read_text().splitlines()}
    print("\n".join(sorted({*importable(), *gained_members(earlier)})))
