"""Functions that a release offered, and that the bridge itself no longer calls.

``former_paths.RETIRED`` keeps each importable from the module that had it.
"""
