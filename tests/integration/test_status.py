"""`status` is a separate process: it shows the bridge's errors, and reads Vault if needed."""

import socket
from collections.abc import Callable
from contextlib import closing
from typing import Any

import pytest

from tests.support.lab import Lab
from tests.support.leases import LeasedDatabase
from tests.support.processes import eventually
from tests.support.proxy import Answer, Exchange, Phase
from tests.support.vault import VaultServer


def test_an_update_that_the_engine_refuses_is_shown_by_the_next_status(lab: Lab) -> None:
    """The refusal shows as held, not as in progress, and clears once the update succeeds."""
    _, engine = lab.through_proxies()
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}})
    lab.rotate("db")
    refusal = b'{"message": "the engine refuses it"}'

    def refuse(exchange: Exchange, phase: Phase) -> None:
        if phase == Phase.BEFORE and exchange.writes and "/services/" in exchange.path:
            raise Answer(400, refusal)

    engine.hook = refuse
    lab.cli("sync", code=3)
    status = lab.status(code=3)["db"]
    assert (status["state"], status["reason"]) == ("Held", "SwarmRefused")
    assert "the engine refuses it" in status["message"]
    assert status["services"][0]["state"] == "Held"
    engine.hook = lambda _exchange, _phase: None
    lab.cli("sync")
    assert lab.status()["db"]["state"] == "Synced"


@pytest.mark.parametrize(
    ("login", "remedy"),
    [({"token_type": "batch"}, "token_type=service"), ({"token_num_uses": 60}, "token_num_uses=0")],
    ids=["batch", "use-limited"],
)
def test_a_login_that_can_hold_no_lease_is_shown_with_the_remedy(
    lab: Lab,
    leased_database: Callable[..., LeasedDatabase],
    login: dict[str, Any],
    remedy: str,
) -> None:
    leased = leased_database(services=())
    lab.vault.put(f"auth/{leased.mount}/role/bridge", **login)
    lab.cli("sync", code=3)
    lab.vault.put(f"auth/{leased.mount}/role/bridge", token_type="service", token_num_uses=0)
    status = lab.status(code=3)["db"]
    assert (status["state"], status["reason"]) == ("Held", "CustodyRefused")
    assert remedy in status["message"]


def test_status_uses_the_leaders_view_without_a_vault_request(lab: Lab) -> None:
    """Without a login, none is used up, and none is refused while the bridge is healthy."""
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}}, max_age="1s")
    lab.secret("gone", {})
    lab.rotate("db")
    process = lab.start()
    process.wait_for("good", secret=lab.name("db"))
    process.wait_for("overdue", secret=lab.name("db"))
    process.wait_for("held", reason="PathMissing")
    vault, _ = lab.through_proxies()
    wrong = lab.folder / "wrong"
    wrong.write_text("not-a-token")
    auth = {"method": "token", "token_file": str(wrong)}
    lab.settings(vault={"address": lab.vault_address, "auth": auth})
    status = lab.json("status", code=3)
    secrets = {secret["name"].removeprefix(lab.prefix): secret for secret in status["secrets"]}
    assert (secrets["db"]["state"], secrets["db"]["vault_version"]) == ("Synced", 1)
    assert (secrets["db"]["reason"], secrets["db"]["overdue"]) == ("Overdue", True)
    assert secrets["gone"]["reason"] == "PathMissing"
    assert status["vault_asked"] is False
    assert vault.exchanges == []
    assert "use `status --vault`" in lab.cli("status", code=3)
    lab.cli("status", "--vault", code=4)
    assert vault.exchanges
    lab.rotate("gone")
    eventually(lambda: lab.status(code=None)["gone"]["state"] == "Synced")


def test_a_command_that_cannot_reach_vault_shows_what_the_leader_knows(
    lab: Lab, leased_database: Callable[..., LeasedDatabase]
) -> None:
    """As on a drained manager, where no bridge runs and Vault's name may not resolve."""
    leased_database(services=())
    process = lab.start()
    eventually(lambda: lab.versions("db"))
    eventually(lambda: lab.status(code=None)["db"]["state"] == "Synced")
    lab.config = lab.folder / "elsewhere.yaml"  # the running bridge must not reload it
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        address = f"http://127.0.0.1:{unused.getsockname()[1]}"
    lab.settings(vault={**lab.vault_settings(), "address": address})
    status = lab.json("status")
    assert [secret["state"] for secret in status["secrets"]] == ["Synced"]
    assert status["vault_error"]
    assert status["vault_asked"] is False
    assert "unknown" in lab.cli("status")
    lab.cli("status", "--vault", code=4)
    process.stop()
    lab.cli("status", code=4)


def test_a_command_that_finds_vault_sealed_does_not_await_the_leaders_word(
    lab: Lab, leased_database: Callable[..., LeasedDatabase]
) -> None:
    """A second server stands for the time until the leader's next poll."""
    leased_database(services=())
    lab.start()
    eventually(lambda: lab.versions("db"))
    eventually(lambda: lab.status(code=None)["db"]["state"] == "Synced")
    lab.config = lab.folder / "elsewhere.yaml"  # the running bridge must not reload it
    with closing(VaultServer(lab.folder / "sealed")) as sealed:
        sealed.start()
        sealed.seal()
        lab.settings(vault={**lab.vault_settings(), "address": sealed.address})
        status = lab.status(code=4)["db"]
    assert (status["state"], status["reason"]) == ("Held", "VaultUnreachable")


def test_slow_vault_read_happens_only_on_request(lab: Lab) -> None:
    """Even without a bridge, `status` prints the swarm's view at once and says so."""
    lab.service("api", replicas=1)
    lab.secret("db", {"api": {}})
    lab.secret("other", {})
    lab.rotate("db")
    lab.rotate("other")
    lab.sync()
    vault, _ = lab.through_proxies()
    login = {"method": "token", "token_file": str(lab.token_file)}
    lab.settings(vault={"address": lab.vault_address, "auth": login, "max_rps": 0.9})
    status = lab.json("status")
    states = [(secret["state"], secret["vault_version"]) for secret in status["secrets"]]
    assert states == [("Synced", 1), ("Synced", 1)]
    assert status["vault_asked"] is False
    assert "Vault was not read. To read it, use `status --vault`" in lab.cli("status")
    assert vault.exchanges == []
    assert lab.json("status", "--vault")["vault_asked"] is True
    assert vault.exchanges
