"""The output of ``status`` and ``plan``."""

from bridge.report.status.messages import words_of
from bridge.report.status.table import age, lease_words, print_status, status_json, tasks_of

__all__ = ["age", "lease_words", "print_status", "status_json", "tasks_of", "words_of"]
