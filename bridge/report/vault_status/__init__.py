"""Builds the status documents that the bridge writes to Vault, and interprets them for readers.

The readers are ``wait`` and ``list``, which need no access to Docker.
"""
