"""Colours, rows and live progress on a terminal."""
