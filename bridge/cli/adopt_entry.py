"""For `adopt` behind the guard: the names that it would refuse, and the entry that allows them."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from bridge.config.include import read_with_includes
from bridge.decide.versions.adoption import adoptable_docker_secrets, why_not_adoptable
from bridge.encode.yaml import inline
from bridge.guard.rules import GuardRules
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.swarm.view import SwarmView

_SHARED_KEYS = (
    *("format", "template", "decode", "trailing_newline", "template_driver"),
    *("max_age", "alias"),
)
"""The keys that mean the same in a tree and in an entry below ``secrets``."""


def why_guard_would_refuse_adoption(
    secret: DesiredSecret,
    desired: Desired,
    view: SwarmView,
    *,
    config: str,
    patterns: Collection[str],
    owners: Mapping[str, str],
) -> str | None:
    """Return why the guard would refuse to adopt a secret's hand-made Docker secrets, if it would.

    Args:
        desired: The configuration, without the secrets of its trees.
        config: Its file.
        patterns, owners: As for ``compare_with_vault``.
    """
    if why_not_adoptable(secret):
        return None  # only its aliases are handed over, which the guard allows
    rules = GuardRules(desired, max_versions=0)
    hand_made = adoptable_docker_secrets(
        secret, desired.instance, view, patterns=patterns, owners=owners
    )
    refused = sorted(each.name for each in hand_made if not rules.may_adopt(secret.name, each))
    if not refused:
        return None
    adopt_names = [*secret.adopt_names, *refused]
    if rules.has_own_entry(secret.name):
        return (
            "the guard adopts only configured names. Give its entry this line, and repeat `adopt`"
            f" without --pattern:\n    adopt_names: {inline(adopt_names)}"
        )
    entry = _explicit_entry_for_tree_secret(secret, desired, config) | {"adopt_names": adopt_names}
    return (
        "the guard adopts nothing into a tree. Add this entry below `secrets`, and repeat `adopt`:"
        f"\n  {inline(secret.name)}: {inline(entry)}"
    )


def _explicit_entry_for_tree_secret(
    secret: DesiredSecret, desired: Desired, config: str
) -> dict[str, Any]:
    """Return the entry that gives a tree's secret the same source and content."""
    for tree, keys in zip(desired.trees, read_with_includes(config).data["trees"], strict=True):
        path = tree.folder.path_of(secret.source)
        if path is None or not tree.includes(path) or tree.name_of(path) != secret.name:
            continue
        whole_path = f"{keys['kv']['prefix'].strip('/')}/{path}".lstrip("/")
        kv = {"mount": keys["kv"]["mount"], "path": whole_path}
        if keys.get("field"):
            kv["field"] = keys["field"]
        return {"kv": kv} | {key: keys[key] for key in _SHARED_KEYS if keys.get(key) is not None}
    raise LookupError(secret.name)
