"""Which notifications a cycle calls for."""
