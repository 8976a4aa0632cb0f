"""Reports word what ``decide`` has found, so no two of them can judge a swarm differently."""

import ast
import re

from bridge.model.swarm.view import SwarmView
from tests.house.source import modules

ABOUT_WORKLOADS = re.compile(r"service|task|health|used|use$|users|rollback_target|needed")
"""Matches the members of ``SwarmView`` that hold services or tasks, or are derived from them."""

SHARED_NAMES = {"services", "tasks"}
"""Conditions have these too, so they count only on a variable that is named like a view."""


def reads_of_workloads(tree):
    members = set(filter(ABOUT_WORKLOADS.search, dir(SwarmView))) - SHARED_NAMES
    for node in ast.walk(tree):
        if isinstance(node, ast.ImportFrom):
            is_of_swarm = (node.module or "").startswith("bridge.model.swarm.")
            if is_of_swarm and node.module != "bridge.model.swarm.view":
                yield node
        elif isinstance(node, ast.Attribute):
            is_on_view = ast.unparse(node.value).endswith(("swarm", "view"))
            if node.attr in members or (is_on_view and node.attr in SHARED_NAMES):
                yield node


def test_reports_read_no_service_or_task():
    reports = [module for module in modules() if str(module.path).startswith("bridge/report/")]
    assert reports
    reads = [
        f"{module.place(node)} {ast.unparse(node)}"
        for module in reports
        for node in reads_of_workloads(module.tree)
    ]
    assert not reads, "let decide/status find this out:\n" + "\n".join(reads)


def test_each_way_to_read_them_is_noticed():
    source = "from bridge.model.swarm.service import Task\nworld.swarm.tasks\nx.used_secret_ids"
    assert len(list(reads_of_workloads(ast.parse(source)))) == 3


def test_no_output_judges_a_test():
    """Only `decide/status/outcome` reads what tests a value, or which fields are tested."""
    facts = {"prechecked", "has_passed_precheck", "tested_fields", "repeats_login"}
    reads = [
        f"{module.place(node)} {ast.unparse(node)}"
        for module in modules()
        if str(module.path).startswith(("bridge/report/", "bridge/cli/", "bridge/evidence/"))
        for node in ast.walk(module.tree)
        if isinstance(node, ast.Attribute) and node.attr in facts
    ]
    assert not reads
