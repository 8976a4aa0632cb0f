"""Measures whether the everyday tests notice a broken rule."""
