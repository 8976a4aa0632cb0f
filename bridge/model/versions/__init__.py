"""What identifies a version: its source, its number, its name and its labels."""
