"""The next steps that the bridge advises: their types, their text, and those for each reason."""
