"""A tree of paths below a prefix."""

from bridge.model.configuration.desired import Content, Format, Tree
from bridge.sources.kv.source import KvPrefix

APPS = KvPrefix("", "secret", "apps")
TREE = Tree(folder=APPS, name="shop_{path}", content=Content(format=Format.JSON), max_secrets=5)
