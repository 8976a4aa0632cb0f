"""Admitting: which of a service's pending changes may go into its next update."""
