"""The import paths of earlier releases lead to the same objects as today's."""

from importlib import import_module

import pytest

from bridge.former_paths import MODULES, NAMES
from bridge.model.stored.secret_version import SecretVersion


def test_every_former_path_and_name_resolves():
    modules = [import_module(f"bridge.{path}") for path in MODULES]
    assert [name for name in NAMES if not any(hasattr(m, name) for m in modules)] == []
    assert import_module("bridge.model.mirror").Mirror is SecretVersion


def test_a_path_that_never_existed_is_not_found():
    with pytest.raises(ModuleNotFoundError):
        import_module("bridge.model.nothing")
