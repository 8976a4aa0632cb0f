"""Computes when the next cycle starts, and what it remembers from this cycle."""
