"""Answers of something that stands between the bridge and Vault."""

from bridge.sources.database.source import DatabaseRole
from tests.contract.vault_sessions import granted
from tests.support.answers import Reply

ROLE = DatabaseRole("", "database", "app")
USUAL = {
    "lookup-self": Reply(200, {"data": {"ttl": 60, "renewable": True}}),
    "wrapping/lookup": Reply(200, {"data": {"creation_path": "auth/approle/role/r/secret-id"}}),
    "unwrap": Reply(200, {"data": {"secret_id": "s"}}),
    "creds/app": Reply(
        200, {"lease_id": "database/creds/app/1", "data": {}}, {"X-Vault-Index": "7"}
    ),
    "leases/lookup": Reply(200, {"data": {"issue_time": "2026-11-01T00:00:00Z"}}),
    "": granted(60, accessor="a"),
}


def first(path, *replies):
    """Answer as Vault does, except for the first requests to ``path``."""
    left = list(replies)

    def reply(request):
        if left and request.path.endswith(path):
            return left.pop(0)
        return next(usual for end, usual in USUAL.items() if request.path.endswith(end))

    return reply
