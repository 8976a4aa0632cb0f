"""The part of the configuration that the guard gets: names and file fields, as JSON values.

It holds no template, no setting of a rollout, and no place in Vault. A rule that needs a further
key must have it added to both directions here.
"""

from dataclasses import asdict, dataclass
from typing import Any, Self, cast

from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    Grant,
    Mapping,
    Tree,
)
from bridge.model.versions.source import Prefix

Json = dict[str, Any]


def write_names(desired: Desired) -> Json:
    """Return all that the guard's rules read of a configuration."""
    return {
        "instance": desired.instance,
        "secrets": [_write_secret(secret) for secret in desired.secrets],
        "trees": [_write_tree(tree) for tree in desired.trees],
        "discovery": {grant.services: grant.secrets for grant in desired.discovery},
    }


def read_names(raw: Json) -> Desired:
    """Return a configuration that is good only for ``GuardRules``."""
    grants = raw["discovery"].items()
    return Desired(
        instance=raw["instance"],
        secrets=tuple(map(_read_secret, raw["secrets"])),
        trees=tuple(map(_read_tree, raw["trees"])),
        discovery=tuple(Grant(services, tuple(secrets)) for services, secrets in grants),
    )


def _write_secret(secret: DesiredSecret) -> Json:
    return {
        "name": secret.name,
        "leased": secret.leased or secret.content.lease is not None,
        "content": _write_content(secret.content),
        "services": {each.service: list(map(asdict, each.files)) for each in secret.services},
        "aliases": secret.aliases,
        "adopt_names": secret.adopt_names,
        "file_adopt_names": secret.file_adopt_names,
    }


def _read_secret(raw: Json) -> DesiredSecret:
    return DesiredSecret(
        name=raw["name"],
        source=cast("Prefix", _UntoldSource(leased=raw["leased"])),
        content=_read_content(raw["content"]),
        services=tuple(
            Mapping(service, tuple(FileFields(**file) for file in files))
            for service, files in raw["services"].items()
        ),
        aliases=tuple(map(tuple, raw["aliases"])),
        adopt_names=tuple(raw["adopt_names"]),
        file_adopt_names=tuple(map(tuple, raw["file_adopt_names"])),
    )


def _write_tree(tree: Tree) -> Json:
    return {
        "name": tree.name,
        "content": _write_content(tree.content),
        "max_secrets": tree.max_secrets,
        "alias": tree.alias,
    }


def _read_tree(raw: Json) -> Tree:
    return Tree(
        folder=cast("Prefix", _UntoldSource(leased=False)),
        name=raw["name"],
        content=_read_content(raw["content"]),
        max_secrets=raw["max_secrets"],
        alias=raw["alias"],
    )


def _write_content(content: Content) -> Json:
    return {
        "files": [name for name, _ in content.files],
        "every_field": content.every_field,
        "template_driver": content.template_driver,
    }


def _read_content(raw: Json) -> Content:
    return Content(
        format=Format.FILES if raw["files"] or raw["every_field"] else Format.RAW,
        files=tuple((name, Content(format=Format.RAW)) for name in raw["files"]),
        every_field=raw["every_field"],
        template_driver=raw["template_driver"],
    )


@dataclass(frozen=True, kw_only=True, slots=True)
class _UntoldSource:
    """Stands for a source or a tree's folder. A rule that asks it for more raises an error."""

    leased: bool

    def below(self, _path: str) -> Self:
        return self
