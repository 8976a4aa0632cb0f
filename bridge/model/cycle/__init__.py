"""The input and the output of one cycle."""
