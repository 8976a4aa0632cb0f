"""Operators' commands: which version a request means, and what it still waits for."""
