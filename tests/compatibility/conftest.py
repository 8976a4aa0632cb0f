import pytest

from tests.integration.conftest import leased_database
from tests.support.prechecks import serving_api

__all__ = ["leased_database"]


@pytest.fixture
def api():
    with serving_api() as server:
        yield server
