"""The login methods of the model, of the configuration and of ``init`` are the same."""

from typing import get_args

import pytest

from bridge.config.schema import Vault
from bridge.model.configuration.auth import METHODS

SECTIONS = {
    get_args(section.model_fields["method"].annotation)[0]: section
    for section in get_args(Vault.model_fields["auth"].annotation)
}


def test_each_method_has_a_section_in_the_schema():
    assert SECTIONS.keys() == METHODS.keys()


@pytest.mark.parametrize("name", METHODS)
def test_init_writes_the_keys_that_the_section_needs(name):
    fields, method = SECTIONS[name].model_fields, METHODS[name]
    required = {key for key, field in fields.items() if field.is_required()}
    assert required == {"method", *method.file_keys}
    assert ("role" in fields, "mount" in fields) == (method.takes_role, method.logs_in)
