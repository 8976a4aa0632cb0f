"""Judging: which version a failed update is blamed on, and the labels that record it."""
