"""``check`` states how long Vault or the bridge may be away, whichever setting limits that."""

from tests.backends.kinds import certificates
from tests.support.authority import Authority


def _statement(lab):
    findings = lab.json("check", code=None)["findings"]
    (message,) = [finding["message"] for finding in findings if finding["where"] == "outage"]
    return message


def test_the_roles_lifetimes_limit_an_outage(lab, database, leased_database):
    leased_database(services=(), default_ttl="1h", max_ttl="720h")
    assert f"away for 40m before {lab.name('db')} " in _statement(lab)
    assert "raise the role's `default_ttl`" in _statement(lab)

    database.role("app", default_ttl="168h", max_ttl="720h")
    assert "away for 112h " in _statement(lab)
    assert "raise" not in _statement(lab)

    database.role("app", default_ttl="168h", max_ttl="168h")
    assert "away for 56h " in _statement(lab)
    assert "raise the role's `max_ttl`" in _statement(lab)

    role = {"mount": database.mount, "role": "app"}
    for number in range(7):  # so many that the passed checks are only counted
        lab.leased(f"db{number or ''}", {}, role, lease={"rotate_every": "3d"})
    assert "away for 4d " in lab.cli("check")

    lab.leased("late", {}, role, lease={"rotate_before": "10%"})
    lab.leased("other", {}, role | {"role": "absent"})
    assert f"away for 16h before {lab.name('late')} " in _statement(lab)
    assert f"not known for {lab.name('other')}" in _statement(lab)


def test_custody_tokens_limit_an_outage(lab, leased_database):
    leased = leased_database(services=(), default_ttl="168h", max_ttl="720h")
    for setting, reserve in (("token_period", "16h"), ("token_explicit_max_ttl", "8h")):
        lab.vault.put(f"auth/token/roles/{leased.token_role}", **{setting: "24h"})
        assert f"away for {reserve} " in _statement(lab)
        assert f"raise `{setting}`" in _statement(lab)


def test_without_a_token_role_the_login_limits_an_outage(lab, leased_database):
    leased = leased_database(services=(), default_ttl="168h", max_ttl="720h", custody=False)
    for settings, reserve in (
        ({"token_period": "24h"}, "16h"),
        ({"token_period": "168h"}, "112h"),
        ({"token_explicit_max_ttl": "180h"}, "60h"),
        ({"token_max_ttl": "3h"}, "2h"),
    ):
        lab.vault.put(f"auth/{leased.mount}/role/bridge", **settings)
        assert f"away for {reserve} " in _statement(lab)


def test_a_pipelines_lease_limits_an_outage(lab, leased_database):
    leased_database(services=(), default_ttl="3h", max_ttl="3h", pipeline=True)
    assert "away for 2h " in _statement(lab)


def test_vaults_own_rotation_of_a_static_role_limits_an_outage(lab, database, leased_database):
    leased_database(services=(), static=("a", "b"))
    path = f"{database.mount}/static-roles/b"
    lab.vault.put(path, username=lab.vault.get(path)["username"], rotation_period="6h")
    assert "away for 2h " in _statement(lab)


def test_a_certificate_limits_an_outage(lab, leased_database):
    leased_database(services=(), default_ttl="168h", max_ttl="720h")
    authority = Authority(lab)
    try:
        lab.issued("tls", {}, **certificates(authority).entry)
        lab.vault.policy(lab.name("swarm-bridge"), lab.json("policy")["policies"]["swarm-bridge"])
        assert f"away for 8h before {lab.name('tls')} " in _statement(lab)
    finally:
        lab.vault.unmount(authority.mount)
