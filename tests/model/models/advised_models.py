"""The models with an operator who takes the advice of ``status`` after most steps."""

from tests.model.harness.runs import step
from tests.model.models.advice import TakesAdvice
from tests.model.models.kv_model import Model
from tests.model.models.leased_model import LeasedModel


class Advised(TakesAdvice, Model):
    """KV secrets."""

    def an_advised_command_is_accepted(self, words: list[str]) -> None:
        if words[0] == "rollback":
            self.a_rollback_is_requested(words[1], by_name="--to" in words)

    def earlier_waves_have_the_version(
        self, service_id: str, before: frozenset[str], after: frozenset[str]
    ) -> None:
        if not any("--all-waves" in command for command in self.advice_taken):
            super().earlier_waves_have_the_version(service_id, before, after)

    @step(times=range(1, 9), choice=range(12))
    def time_passes(self, times: int, choice: int | None = None) -> None:
        super().time_passes(times)
        if choice is not None:
            self.the_advice_is_taken(choice)


class LeasedAdvised(TakesAdvice, LeasedModel):
    """Leased credentials."""

    def an_advised_command_is_accepted(self, words: list[str]) -> None:
        self.troubled(*words[1:2])
        if words[0] == "rotate":
            self.requested.add(words[1])

    @step(times=range(1, 9), choice=range(12))
    def time_passes(self, times: int, choice: int | None = None) -> None:
        super().time_passes(times)
        if choice is not None:
            self.the_advice_is_taken(choice)
