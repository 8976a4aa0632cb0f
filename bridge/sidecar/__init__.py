"""Operates the bridge's own stack from a manager: the launcher, and what ``deploy`` needs.

The running bridge uses none of this. The launcher runs each command in a container of its own, with
the operator's files and the engine's socket.
"""
