"""The names that stack files use: switching aliases, and deploys that name a retired version."""
