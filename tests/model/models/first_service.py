"""Any model, with ``start_with_one`` and more places than one."""


def starting_with_one(model):
    """Return the model with the key set. A seed draws the same steps as without it."""

    class StartsWithOne(model):
        def begin(self, *arguments, in_flight, **choices):
            super().begin(*arguments, in_flight=max(2, in_flight), **choices)
            self.configure_rollout(starts_with_one=True)

    StartsWithOne.__name__ = f"starting_with_one({model.__name__})"
    return StartsWithOne
