"""The table of ordinary days; ``README.md`` explains it.

A row's name seeds Swarm's races, so a row always takes the same course, and its twin draws the same
luck. Each race goes the harmful way half of the time. The models and the unit tests give no seed.

Swarm does the following, and each line says when the fake does so too:

- updates slots in any order: with a seed.
- may begin the next slot before it handles a failure: with a seed.
- may report a task as ``running`` that was never healthy and has exited with 0, and then stops the
  old task: with a seed, for one second.
- handles no failure from the start of the last slot until that slot is finished: with a seed or a
  delay.
- waits for ``update_config.delay`` after each slot: always.
- refills the slots whose tasks are not restarted, when it rolls back: always.
"""
