"""Pure decision rules; ``cycle.decide`` combines their results into one plan.

A rule that asks whether a service is failing reads ``Context.health_of``. ``model/swarm/health.py``
lists the answers, with the evidence that each needs.
"""
