"""A database that refuses a creation statement is distinguished from one that is down."""

import pytest

from bridge.model.text.masking import mask_database_text
from bridge.servers.vault.leases import database_error_in_answer

_VAULT = "Vault at http://v:8200 is not ready (500 1 error occurred: * {})"


@pytest.mark.parametrize(
    ("told", "words"),
    [
        (
            "failed to execute query: ERROR: function f(unknown) does not exist (SQLSTATE 42883)",
            "ERROR: function f(unknown) does not exist (SQLSTATE 42883)",
        ),
        (
            'failed to execute query: ERROR: syntax error at or near "c4n4ry" (SQLSTATE 42601)',
            "ERROR: syntax error at or near ... (SQLSTATE 42601)",
        ),
        (
            "Error 1064 (42000): You have an error in your SQL syntax near 'c4n4ry' at line 1",
            "Error 1064 (42000): You have an error in your SQL syntax near ... at line 1",
        ),
        ("FATAL: the database system is starting up (SQLSTATE 57P03)", ""),
        ("ERROR: out of shared memory (SQLSTATE 53200)", ""),
        ("Error 1040 (08004): Too many connections", ""),
        ("dial tcp 127.0.0.1:5432: connect: connection refused", ""),
    ],
)
def test_a_refused_statement_is_extracted_and_masked(told: str, words: str) -> None:
    """A syntax error quotes the statement, which has the password in it."""
    assert database_error_in_answer(_VAULT.format(mask_database_text(told))) == words


@pytest.mark.parametrize(
    "told",
    [
        """ERROR: unterminated quoted identifier at or near ""v-x PASSWORD 'c4n4ry'" (SQLSTATE""",
        """pq: unterminated quoted string at or near "'c4n4ry VALID UNTIL "2027""",
        """ERROR: invalid input syntax for type timestamp with time zone: "c4n4ry" (SQL""",
        "Error 1064 (42000): use near 'IDENTIFED BY 'c4n4ry'' at line 1",
        "mssql: Unclosed quotation mark after the character string 'c4n4ry;'.",
    ],
)
def test_no_answer_quotes_a_statement(told: str) -> None:
    """With unbalanced quotes, the database quotes the statement up to its end."""
    assert "c4n4ry" not in mask_database_text(told)
