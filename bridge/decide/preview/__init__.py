"""Previews the changes that are due, and limits a run to the changes in a reviewed plan file."""
