"""Identities are defined with their sources, since each refers to the other."""

from bridge.model.versions.source import BY_HAND, ONE_LIFE, Identity, made_by_hand

__all__ = ["BY_HAND", "ONE_LIFE", "Identity", "made_by_hand"]
