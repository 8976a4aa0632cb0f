"""Swarm's routing mesh, and machines that lose power: ``make test-machines``.

It needs root on Debian for x86-64, two processors to itself, and about 40 minutes.
``python -m tests.machines bad-value worker-cut`` plays only these ``scenarios``, in this order.

QEMU emulates a manager and a worker with Debian's kernel, which has ``ip_vs``. The first run builds
their disk in ``build/machines/cache``. Vault, PostgreSQL and the bridge run on the host's loopback,
with the default ``rollout`` settings. The task that answers a request logs in with a credential
from KV and one from a dynamic role; see ``scene``. A power cut kills the emulator while the machine
runs a task of each version.

``judge`` compares the bridge's log and its status in Vault with the manager's specs and tasks, the
answers to the requests, and PostgreSQL's users. A violation ends its scenario, and makes the exit
code 1. ``build/machines/latest`` keeps the logs, the failed requests and each state that was seen.
"""
