"""A lasting 403 leads to logins at a bounded rate."""

from bridge.servers.vault.login import DeniedRequests


def test_many_denied_paths_share_one_rate() -> None:
    denials = DeniedRequests()
    logins = [at for at in range(300) for path in "abc" if denials.record(path, at)]
    assert logins == [5, 20, 40, 80, 140, 200, 260]


def test_a_denial_that_passes_leads_to_no_login() -> None:
    denials = DeniedRequests()
    assert not denials.record("a", 0.0)
    denials.forget("a")
    assert not denials.record("a", 100.0)
