"""The output of `check` and `policy` for folders that one request can list."""

import pytest

from bridge.check.folder_lists import check_poll_period
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import DockerSettings, Settings, VaultSettings
from bridge.model.reporting.findings import Level
from bridge.observe.vault.schedule import PollLoad
from bridge.sources.kv.source import KvPath
from tests.support.builders import desired_of, wanted
from tests.support.policies import policy_hcl

DESIRED = desired_of(
    secrets=[
        wanted(f"s{number}", path=KvPath("", "kv", f"{folder}/p{number}"))
        for number, folder in enumerate(["apps"] * 4 + ["few"] * 2 + ["more"] * 3)
    ]
)
RULES = [
    'path "kv/detailed-metadata/apps/" { capabilities = ["list"] }',
    'path "kv/detailed-metadata/more/" { capabilities = ["list"] }',
]


@pytest.mark.parametrize(
    ("interval", "requests", "level", "words"),
    [
        (None, 9, Level.OK, "polls 9 paths in Vault at least every 4.5s"),
        (None, 4, Level.OK, "polls 9 paths in Vault at least every 2s"),
        (1.0, 4, Level.OK, "at least every 1s."),
        (1.0, 9, Level.WARNING, "every 1.2s, and not every 1s: `vault.max_rps: 10` allows no more"),
    ],
)
def test_the_poll_period_depends_on_the_number_of_requests(
    interval: float | None, requests: int, level: Level, words: str
) -> None:
    vault = VaultSettings(address="https://vault", auth=TokenFile("t"), max_rps=10)
    settings = Settings(
        vault=vault, docker=DockerSettings("unix:///d"), poll_interval=interval, poll_at_rest=1.0
    )
    (finding,) = check_poll_period(9, PollLoad(requests), settings)
    assert (finding.level, words in finding.message) == (level, True), finding.message


def test_the_policy_has_a_line_for_each_folder_with_several_paths() -> None:
    settings = VaultSettings(address="https://vault", auth=TokenFile("t"))
    hcl = policy_hcl(DESIRED, settings)
    lists = [line for line in hcl.splitlines() if "detailed-metadata" in line]
    assert [line.partition("  #")[0].rstrip() for line in lists] == RULES
    assert all("optional" in line and "inert on Vault" in line for line in lists)
    single_path_hcl = policy_hcl(desired_of("api"), settings)
    assert "detailed" not in single_path_hcl
