"""Rules that complete a decision's inputs: which secrets there are, and what to read or infer."""
