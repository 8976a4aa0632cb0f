"""Reads the servers, for the World that a cycle decides on."""
