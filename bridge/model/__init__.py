"""Immutable values that the other packages exchange. No SDK, no clock, no I/O."""
