"""The programs behind ``make bench``.

``bulk`` and ``speed crowded`` take ``--sizes`` for a quicker run, ``--tree`` to measure another
checkout, and ``--profiles`` for pstats files.
"""

from tests.support.isolation import forget_host_settings

forget_host_settings()
