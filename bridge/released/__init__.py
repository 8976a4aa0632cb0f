"""Keeps the Python names of earlier releases working. The bridge's own code uses none of them.

``names.py`` has the tables. The other modules here hold definitions that nothing else calls.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping
from functools import cached_property, partial, wraps
from importlib import import_module
from typing import Any

from bridge.released.names import FORMER_KEYWORDS, FORMER_NAMES, Conversion


def keep_former_names(module: str) -> None:
    """Set the former names of a module, and those of its classes' members.

    A module with a row in ``FORMER_NAMES`` calls this in its last line. A name that has moved to
    another module is imported on first use.
    """
    path = module.removeprefix("bridge.")
    names = vars(sys.modules[module])
    for former, present in FORMER_NAMES[path].items():
        class_name, _, member = former.rpartition(".")
        if class_name:
            setattr(names[class_name], member, _alias_of_member(names[class_name], present))
        elif ":" in present:
            names["__getattr__"] = partial(_import_moved_name, path)
        else:
            names[former] = names[present]
    for method, keywords in FORMER_KEYWORDS.get(path, {}).items():
        class_name, _, member = method.partition(".")
        owner = names[class_name]
        setattr(owner, member, _accept_former_keywords(getattr(owner, member), keywords))


def moved_names(path: str) -> dict[str, object]:
    """Import and return the names that have left a module, which is named below ``bridge``."""
    rows = FORMER_NAMES.get(path, {})
    return {name: _import_moved_name(path, name) for name in rows if ":" in rows[name]}


def _import_moved_name(path: str, name: str) -> object:
    module, has_moved, present = FORMER_NAMES[path].get(name, "").partition(":")
    if not has_moved:
        raise AttributeError(f"module 'bridge.{path}' has no attribute {name!r}")
    return getattr(import_module(f"bridge.{module}"), present)


def _alias_of_member(owner: type, present: str) -> object:
    member = next((vars(base)[present] for base in owner.__mro__ if present in vars(base)), None)
    if member is None or present in getattr(owner, "__dataclass_fields__", ()):
        return property(  # only an instance has the value
            lambda self: getattr(self, present), lambda self, value: setattr(self, present, value)
        )
    if isinstance(member, cached_property):
        return property(lambda self: getattr(self, present))  # it caches under one name only
    return member


def _accept_former_keywords(
    method: Callable[..., object], keywords: Mapping[str, str | Conversion]
) -> Callable[..., object]:
    """Return a method that also takes former keywords, and shows them in its signature.

    A former keyword wins over its successor, which ``dataclasses.replace`` always passes too.
    """
    from inspect import Parameter, signature  # noqa: PLC0415 - `--help` does not need it

    @wraps(method)
    def call(*arguments: object, **given: object) -> object:
        for former in keywords:
            if former in given:
                present, value = keywords[former], given.pop(former)
                given |= {present: value} if isinstance(present, str) else present(value)
        return method(*arguments, **given)

    today = signature(method)
    parameters = dict(today.parameters)
    for former, present in keywords.items():
        parameters[former] = Parameter(former, Parameter.KEYWORD_ONLY, default=None)
        if isinstance(present, str) and parameters[present].default is Parameter.empty:
            parameters[present] = parameters[present].replace(default=None)  # either will do
    function: Any = call
    function.__signature__ = today.replace(parameters=list(parameters.values()))
    return call
