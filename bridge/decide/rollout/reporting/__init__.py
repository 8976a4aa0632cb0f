"""Reporting: what is still wrong with a service once its updates are decided."""
