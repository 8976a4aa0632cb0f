"""`init` turns the guess at workers off."""

from bridge.config import load
from bridge.setup.first_config import Answers, config_text


def test_init_turns_the_guess_off(tmp_path):
    (tmp_path / "bridge.yaml").write_text(config_text(Answers(address="https://vault")))
    assert not load(str(tmp_path / "bridge.yaml"), {}).desired.rollout.guesses_workers
