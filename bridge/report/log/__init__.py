"""What a cycle writes to the log."""
