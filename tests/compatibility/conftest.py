from tests.integration.conftest import leased_database

__all__ = ["leased_database"]
