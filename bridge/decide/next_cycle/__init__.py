"""The handover to the next cycle: when it starts, and what it remembers."""
