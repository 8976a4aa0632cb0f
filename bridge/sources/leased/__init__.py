"""Credentials of any engine that answers with a lease."""
