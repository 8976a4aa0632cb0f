"""Lists the public functions and classes, as ``MODULE:NAME`` and ``MODULE:CLASS.MEMBER``.

Run as a script with a release on ``PYTHONPATH``, it prints that release's ``importable.txt``.
"""

import ast
import inspect
import pkgutil
from importlib import import_module

import bridge
from bridge import former_paths


def importable():
    paths = ["bridge", *(each.name for each in pkgutil.walk_packages(bridge.__path__, "bridge."))]
    for path in paths:
        module = import_module(path)
        for name in _offered_by(module):
            yield f"{path}:{name}"
            value = getattr(module, name)
            if inspect.isclass(value) and value.__module__ == path:
                yield from (f"{path}:{name}.{member}" for member in _members(value))
    yield from _under_former_paths()


def is_importable(line):
    """Return whether a line of ``importable.txt`` resolves in the code on the path."""
    path, _, qualified_name = line.partition(":")
    name, _, member = qualified_name.partition(".")
    try:
        value = getattr(import_module(path), name)
    except (ImportError, AttributeError):
        return False
    if member:
        return inspect.isclass(value) and member in _members(value)
    return callable(value)


def _offered_by(module):
    """Return the functions and classes that a module defines, or exports by ``__all__``."""
    statements = ast.parse(inspect.getsource(module)).body
    definitions = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)
    names = {each.name for each in statements if isinstance(each, definitions)}
    for name in getattr(module, "__all__", ()):
        if callable(getattr(module, name)):
            names.add(name)
    return {name for name in names if not name.startswith("_")}


def _members(cls):
    """Return the public methods, properties, fields and constants, with the inherited ones."""
    names = set()
    for base in cls.__mro__:
        if base.__module__.startswith("bridge."):
            names.update(vars(base))
            names.update(inspect.get_annotations(base))  # a field without a default has no value
    return {name for name in names if not name.startswith("_")}


def _under_former_paths():
    for former_path, paths in former_paths.MODULES.items():
        names = set()
        for path in paths.split():
            names |= _offered_by(import_module(f"bridge.{path}"))
        aliases = {former for former, name in former_paths.NAMES.items() if name in names}
        yield from (f"bridge.{former_path}:{name}" for name in names | aliases)


if __name__ == "__main__":
    print("\n".join(sorted(importable())))
