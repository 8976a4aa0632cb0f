"""The output of ``status`` and ``plan``."""

from bridge.report.status.messages import message_and_step_lines
from bridge.report.status.table import (
    age_text,
    lease_lines,
    print_status,
    status_json,
    task_count_text,
)

__all__ = ["age", "lease_words", "print_status", "status_json", "tasks_of", "words_of"]


# Former names, which are released.
words_of = message_and_step_lines
age = age_text
lease_words = lease_lines
tasks_of = task_count_text
