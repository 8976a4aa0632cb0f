"""The output of ``status`` and ``plan``."""
