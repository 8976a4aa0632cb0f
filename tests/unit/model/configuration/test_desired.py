"""The Vault sources that a configuration reads."""

from dataclasses import replace

from bridge.model.configuration.desired import Content, Format, KvLease
from bridge.sources.kv.source import KvPath
from tests.support.builders import PATH, ROLE, desired_of, leased, wanted

GO = KvPath("", "kv", "go")
OTHER = replace(ROLE, role="other")


def test_sources_are_listed_once_however_many_secrets_share_them() -> None:
    """They include the role of a KV version's lease, and the `rotate_on` path."""
    holds = Content(format=Format.JSON, lease=KvLease("lease_id", "accessor", ROLE))
    secrets = [
        replace(wanted("db", "api"), content=holds),
        wanted("same", "api"),
        leased("api", name="minted", role=OTHER, rotate_on=GO),
    ]
    assert desired_of(secrets=secrets).sources == (PATH, ROLE, OTHER, GO)
