"""The output of ``status`` and ``plan``."""

from bridge.report.status.table import print_status, status_json

__all__ = ["print_status", "status_json"]
