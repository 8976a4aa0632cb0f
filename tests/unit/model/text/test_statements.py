"""Whether a role's revocation leaves its user is read from SQL statements alone."""

from base64 import b64encode

import pytest

from bridge.model.text.statements import may_revocation_leave_user

CREATE = "CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}'"
DROP = 'DROP ROLE "{{name}}"'
REVOKE = 'REVOKE shop FROM "{{name}}"'


@pytest.mark.parametrize(
    ("creation", "revocation", "leaves_user"),
    [
        (CREATE, [REVOKE], True),
        (CREATE, [f"{REVOKE}; -- {DROP}"], True),
        (CREATE, [REVOKE, DROP], False),
        (CREATE, [b64encode(DROP.encode()).decode()], False),
        (CREATE, [], False),  # Vault's own statements drop the user
        ('{"db": "shop", "roles": []}', ['{"db": "shop"}'], False),
    ],
)
def test_only_statements_that_neither_drop_nor_lock_leave_a_user(creation, revocation, leaves_user):
    role = {"creation_statements": [creation], "revocation_statements": revocation}
    assert may_revocation_leave_user(role) is leaves_user
