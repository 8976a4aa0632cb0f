"""A leased source of an engine other than a database's."""

from typing import Any

from bridge.sources.leased.source import LeasedPath

QUEUE: Any = LeasedPath(namespace="", mount="rabbitmq", endpoint="creds/shop")
