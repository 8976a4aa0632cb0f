"""Answers to HTTP requests, apart from page and metrics."""
