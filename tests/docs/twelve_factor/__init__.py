"""A Django application that reads its credentials only from environment variables."""
