"""The script of ``database setup`` matches users to leases, of which it knows only the times."""

import subprocess
from importlib import resources

import pytest

from bridge.model.text.times import exact_timestamp

_PROGRAM = resources.files("bridge.setup.database_scripts") / "without_lease.awk"
_START = 1_800_000_000
S, U, _ = "stray", "uncertain", None


@pytest.mark.parametrize(
    ("named", "leases", "of_other_roles", "verdicts"),
    [
        pytest.param([0, 0, 1, 2], [0.9, 1.1, 2.5, 2.6], [], [_, _, _, _], id="all have one"),
        pytest.param([0, 0, 600], [600.1], [], [S, S, _], id="a whole tie is revoked"),
        pytest.param([0, 0, 0, 600], [0.1, 0.2, 600.1], [], [U, U, U, _], id="a part of a tie"),
        pytest.param([0, 1], [1.01], [], [U, U], id="a tie across two seconds"),
        pytest.param([0, 5], [5.2], [], [U, U], id="the slower one may have the lease"),
        pytest.param([0, 30], [30.2], [], [S, _], id="a later rotation"),
        pytest.param([0, 5], [0.2], [], [_, S], id="no lease is older than its user"),
        pytest.param([0], [40.0], [], [U], id="a slow creation, or the lease of a lost user"),
        pytest.param([0, 0], [5.0, 5.0], [], [U, U], id="lost users hide no revoked ones"),
        pytest.param([0], [600.0], [], [S], id="a lost user of much later"),
        pytest.param([0], [], [0.3], [U], id="another role"),
    ],
)
def test_verdicts(named, leases, of_other_roles, verdicts):
    users = [f"v-shop-{number}-{_START + time}" for number, time in enumerate(named)]
    lines = [f"user {user}" for user in users]
    lines += [f"lease {exact_timestamp(_START + time)}" for time in leases]
    lines += [f"other {exact_timestamp(_START + time)}" for time in of_other_roles]
    command = ["awk", "-f", str(_PROGRAM)]
    output = subprocess.check_output(command, input="\n".join(lines) + "\n", text=True)
    printed = {user: verdict for verdict, user in map(str.split, output.splitlines())}
    assert [printed.get(user) for user in users] == verdicts
