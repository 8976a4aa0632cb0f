"""Lists the parameters of public functions, methods and constructors, a line for each callable.

A line reads ``MODULE:NAME(a, /, b, c=, *, d, e=, **more)``; ``=`` marks a parameter with a default.
Run as a script with a release on ``PYTHONPATH``, it prints that release's ``parameters.txt``.
The arguments are the folders of that release and of the earlier ones. Of the classes that only the
earlier ones list, it prints the constructors and methods whose signatures have changed.
"""

import enum
import inspect
import re
import sys
from importlib import import_module
from inspect import Parameter
from pathlib import Path

from pydantic import BaseModel

POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)


def lines_for(names):
    """Yield the line of each callable among some lines of ``importable.txt``."""
    for name in names:
        for callable_name in (name, f"{name}.__call__") if _is_class(name) else (name,):
            parameters = parameters_of(callable_name)
            if parameters is not None:
                yield callable_name + as_text(parameters)


def _is_class(name):
    path, _, qualified_name = name.partition(":")
    return inspect.isclass(getattr(import_module(path), qualified_name, None))


def parameters_of(name):
    """Return what a caller passes, so without ``self``; None unless the bridge defines the call."""
    path, _, qualified_name = name.partition(":")
    owner_name, _, member = qualified_name.partition(".")
    try:
        value = getattr(import_module(path), owner_name)
        stored = inspect.getattr_static(value, member) if member else value
    except (ImportError, AttributeError):
        return None
    if not member:
        return _parameters(value) if _has_own_signature(value) else None
    if isinstance(stored, staticmethod | classmethod):
        return _parameters(getattr(value, member))
    if inspect.isfunction(inspect.unwrap(stored)):
        return _parameters(stored)[1:]
    return None


def _has_own_signature(value):
    if not inspect.isclass(value):
        return inspect.isfunction(inspect.unwrap(value))
    if issubclass(value, enum.Enum) or getattr(value, "_is_protocol", False):
        return False
    is_named_tuple = issubclass(value, tuple) and hasattr(value, "_fields")
    return is_named_tuple or inspect.isfunction(value.__init__)


def _parameters(value):
    if inspect.isclass(value) and issubclass(value, BaseModel):
        # The signature of a deferred model is `(**data)` until something has built it.
        return [
            Parameter(name, Parameter.KEYWORD_ONLY)
            if field.is_required()
            else Parameter(name, Parameter.KEYWORD_ONLY, default=...)
            for name, field in value.model_fields.items()
        ]
    return list(inspect.signature(value).parameters.values())


def as_text(parameters):
    """Return a signature without annotations and without the values of defaults."""
    bare = [
        Parameter(p.name, p.kind, default=p.empty if p.default is p.empty else ...)
        for p in parameters
    ]
    return str(inspect.Signature(bare)).replace("=Ellipsis", "=")


def from_text(text):
    """Return the parameters of a signature that ``as_text`` has written."""
    parameters = []
    kind = Parameter.POSITIONAL_OR_KEYWORD
    for word in text.strip("()").replace(",", " ").split():
        if word == "/":
            parameters = [p.replace(kind=Parameter.POSITIONAL_ONLY) for p in parameters]
        elif word.startswith("**"):
            parameters.append(Parameter(word[2:], Parameter.VAR_KEYWORD))
        elif word.startswith("*"):
            kind = Parameter.KEYWORD_ONLY
            if word != "*":
                parameters.append(Parameter(word[1:], Parameter.VAR_POSITIONAL))
        else:
            default = ... if word.endswith("=") else Parameter.empty
            parameters.append(Parameter(word.rstrip("="), kind, default=default))
    return parameters


def breaks(released, present):
    """Yield each way in which a call of the released signature fails or changes its meaning."""
    successors = set()
    for position, old in enumerate(released):
        new = _successor(old, position, present)
        if new is None:
            yield f"`{old.name}` is gone, renamed or moved"
            continue
        successors.add(new.name)
        if old.default is not old.empty and new.default is new.empty:
            yield f"`{old.name}` has lost its default"
    for new in present:
        if new.name not in successors and new.kind not in VARIADIC and new.default is new.empty:
            yield f"`{new.name}` is new and has no default"


def _successor(old, position, present):
    """Return the parameter that gets the argument, however a caller has passed it."""
    if old.kind in VARIADIC:
        same_kind = (new for new in present if new.kind == old.kind)
        if old.kind == Parameter.VAR_POSITIONAL:
            same_kind = (new for new in same_kind if present.index(new) == position)
        return next(same_kind, None)
    if old.kind == Parameter.KEYWORD_ONLY:
        by_keyword = (Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY)
        return next((p for p in present if p.name == old.name and p.kind in by_keyword), None)
    if position >= len(present):
        return None
    new = present[position]
    if old.kind == Parameter.POSITIONAL_ONLY:
        return new if new.kind in POSITIONAL else None
    return new if (new.name, new.kind) == (old.name, old.kind) else None


def broken_calls(line):
    """Return what today's code has broken of a line of ``parameters.txt``."""
    name, bracket, rest = line.partition("(")
    present = parameters_of(name)
    if present is None:
        return [f"{name} can no longer be called"]
    return [f"{name}: {problem}" for problem in breaks(from_text(bracket + rest), present)]


def _is_about_a_class(line):
    return _is_class(re.match(r"[\w.]+:\w+", line)[0])


def _recorded(name, folders):
    files = [Path(folder, name) for folder in folders]
    return {line for file in files if file.exists() for line in file.read_text().splitlines()}


if __name__ == "__main__":
    own, *earlier = sys.argv[1:]
    known = _recorded("parameters.txt", earlier)
    of_classes = {line.partition("(")[0] for line in known if _is_about_a_class(line)}
    changed = set(lines_for(of_classes)) - known
    print("\n".join(sorted({*lines_for(_recorded("importable.txt", [own])), *changed})))
