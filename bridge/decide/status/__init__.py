"""Turns the findings of a cycle's steps into one condition for each secret and service."""
