"""The value on which the test application fails."""

from tests.support.swarm import SLEEP

ILL = "it took poison"
POISON = [
    "sh",
    "-c",
    f"""grep -q poison /run/secrets/pw && {{ echo {ILL}; exit 3; }}
    {SLEEP}""",
]
