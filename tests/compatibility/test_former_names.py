"""A former name does what its successor does."""

import inspect
from dataclasses import replace
from importlib import import_module

import pytest

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.binding.damage import SpecDamage
from bridge.health.heartbeat import Heartbeat
from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason, State
from bridge.released.names import FORMER_NAMES
from bridge.report.status.aliases import AliasSummary
from bridge.setup.stack_file import Stack


def condition(**fields):
    versions = {"vault_version": None, "running_version": None}
    return Condition(
        name="db", state=State.HELD, reason=Reason.PAUSED, message="", **versions, **fields
    )


def test_every_row_of_the_table_resolves():
    for path, rows in FORMER_NAMES.items():
        for former in rows:
            owner = import_module(f"bridge.{path}")
            for name in former.split("."):
                assert hasattr(owner, name), (path, former)
                owner = getattr(owner, name)


def test_every_former_member_leads_to_one_that_its_class_has_or_sets():
    for path, rows in FORMER_NAMES.items():
        for former, present in rows.items():
            if "." in former:
                owner = getattr(import_module(f"bridge.{path}"), former.partition(".")[0])
                assert (
                    hasattr(owner, present)
                    or present in getattr(owner, "__dataclass_fields__", ())
                    or present in inspect.unwrap(owner.__init__).__code__.co_names
                ), (path, former)


def test_a_former_attribute_of_an_instance_is_read_and_set():
    heartbeat = Heartbeat.__new__(Heartbeat)
    heartbeat.refused = ("a typo",)
    assert heartbeat.config_errors == heartbeat.refused == ("a typo",)


def test_a_module_with_moved_names_still_lacks_other_names():
    with pytest.raises(AttributeError, match="nothing"):
        _ = import_module("bridge.report.remedies").nothing


def test_a_former_field_is_passed_read_and_replaced():
    lost = condition(lost=True)
    assert lost == condition(has_lost_credential=True)
    assert lost.lost is True
    assert replace(lost, lost=False) == condition()


def test_a_former_field_that_became_a_property_is_converted():
    fields = dict.fromkeys(("service", "target", "current", "wanted", "files"))
    assert Binding(**fields, dangling=True).damage == SpecDamage.REMOVED_SECRET
    assert Binding(**fields, dangling=True).dangling
    assert not Binding(**fields, dangling=False).dangling


def test_the_line_of_an_alias_shows_its_warning():
    line = AliasSummary(name="db", file=None, version=1, services=(), warning="it may fail")
    assert str(line).endswith("; it may fail")


def test_a_stack_says_which_services_may_finish():
    stack = Stack()
    once = {"deploy": {"restart_policy": {"condition": "${WHEN}"}}}
    stack.add({"services": {"migrate": once, "web": {}}}, None, {"WHEN": "none"})
    assert stack.may_finish("migrate")
    assert not stack.may_finish("web")
