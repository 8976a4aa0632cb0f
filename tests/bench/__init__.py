"""The programs behind ``make bench``."""

from tests.support.isolation import forget_host_settings

forget_host_settings()
