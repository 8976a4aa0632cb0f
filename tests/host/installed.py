"""The system packages that a stand-in host has."""

from tests.host.stand_in import StandInHost
from tests.support.requirements import postgres_programs


def postgres_packages(host: StandInHost) -> set[str]:
    """Return the packages of the server; those of the client stay."""
    programs = postgres_programs()
    assert programs
    names = {"postgresql", "postgresql-contrib", f"postgresql-{programs.parent.name}"}
    return names & host.packages()
