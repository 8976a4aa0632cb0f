"""A cycle that acts gets a fresh read of the request path, unless that cannot help."""

from unittest.mock import Mock

import pytest

from bridge.errors import VaultRefused, VaultUnreachable
from bridge.model.reasons import Reason
from bridge.observe.vault import requests
from bridge.observe.vault.requests import NO_VERSIONS, RequestPathWatcher


@pytest.mark.parametrize(
    ("error", "is_read_again"),
    [
        (VaultUnreachable("sealed"), True),
        (VaultUnreachable("rate limit", retry_after=60.0), False),
        (VaultRefused(Reason.PERMISSION_DENIED, "denied"), False),
    ],
)
def test_a_pause_is_seen_right_after_an_outage_of_vault(monkeypatch, error, is_read_again):
    monkeypatch.setattr(
        requests, "read_kv_version_metadata", Mock(side_effect=[error, NO_VERSIONS])
    )
    monkeypatch.setattr(requests, "FRESH_READ_TIMEOUT", 60.0)
    watcher = RequestPathWatcher(Mock(), Mock(), Mock)
    with watcher.watching(lambda: None):
        assert watcher.latest(fresh=True) is error
        assert watcher.latest(fresh=True) is (NO_VERSIONS if is_read_again else error)
