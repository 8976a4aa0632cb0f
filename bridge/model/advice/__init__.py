"""Next steps as values: their types, the steps for each reason, and their plain wording."""
