"""Log events, findings and health."""
