"""A model at rest for scripts about exiting tasks, and the wait for its success."""

from dataclasses import replace

from tests.model.models.kv_model import Model

RUN = 8
"""Seconds after which a worker exits; its bake is longer."""


def at_rest(action="rollback", replicas=2, model_class=Model):
    """Return a model whose services have baked, with a bake that outlasts a worker's run."""
    model = model_class()
    model.begin((action,) * 3, (replicas,) * 3, 3, everybody=False, lags=False, keep=2)
    model.cycles_come_to_rest()
    rollout = replace(model.desired.rollout, bake=RUN + 4.0)
    model.desired = replace(model.desired, rollout=rollout)
    return model


def succeeds_within(model, seconds):
    for _ in range(seconds):
        model.time_passes(1)
        if model.wait_succeeds("db"):
            return True
    return False
