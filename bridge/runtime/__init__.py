"""Support for the running process."""
