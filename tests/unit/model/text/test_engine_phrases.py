"""The engine's phrases are translated, also in the marks that releases have stored."""

import pytest

from bridge.decide.services.progress import CLEAN_EXIT_MESSAGE
from bridge.model.text.engine_phrases import cause_of_failure, translate_engine_phrases
from bridge.model.text.masking import mask_stored_text

EARLY = "due to failure or early termination of task mo9y2"
BACK = f"Swarm rolled the service back (update rolled back {EARLY})"
COMPLETED = "Swarm rolled the service back (rollback completed)"
EXIT = "a task reported: task: non-zero exit (3)"
UNHEALTHY = "task: non-zero exit (137): dockerexec: unhealthy container"


@pytest.mark.parametrize(
    ("why", "cause"),
    [
        (f"{BACK}; a task reported: {UNHEALTHY}", "its health check failed (exit 137)"),
        (f"{BACK}; a task reported: {UNHEALTHY}: Hunter2", "its health check failed (exit 137)"),
        (
            f"{COMPLETED}; a task said: task: non-zero exit (3)",
            "a task exited with code 3",
        ),
        (
            f"Swarm stopped the update (update paused {EARLY}); a task reported: disk full",
            "a task reported: disk full",
        ),
        (BACK, "Swarm rolled the service back"),
        (
            f"a task did not stay up on it; {EXIT}; the service fails on db_v1 too; {EXIT}",
            "a task exited with code 3. The service fails on db_v1 too",
        ),
        (
            f"{BACK}; {EXIT}; the service fails on db_v1 too; a task reported: {UNHEALTHY}",
            (
                "a task exited with code 3. The service fails on db_v1 too, and its health check"
                " failed (exit 137)"
            ),
        ),
        ("adoption restarts no task, so pay keeps key_v2", "pay still uses key_v2"),
    ],
)
def test_cause_of_a_stored_failure(why, cause):
    assert cause_of_failure(mask_stored_text(why)) == cause


def test_a_marks_advice_ends_the_message_once():
    error = f"a task reported: {CLEAN_EXIT_MESSAGE}"
    cause = cause_of_failure(f"{BACK}; {error}; the service fails on db_v1 too; {error}")
    message = translate_engine_phrases(f"v2 failed: {cause}. A rollback is due.")
    facts, advice = message.split(" A rollback is due. ")
    assert facts == "v2 failed: a task exited with code 0. The service fails on db_v1 too."
    assert advice.count("`kind: worker`") == 1
    assert translate_engine_phrases(message) == message


@pytest.mark.parametrize("text", ["connect() hangs", "see (update_config.order)", "bad ()"])
def test_other_text_stays(text):
    assert translate_engine_phrases(text) == text
