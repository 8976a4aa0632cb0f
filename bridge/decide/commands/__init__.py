"""Rules for operators' commands: which version a command means, and what it still waits for."""
