"""Binding: which version of each secret a service has, and which one it should get."""
