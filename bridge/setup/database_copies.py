"""Tells whether a database reads a variable only at its first start, when it creates its users.

Such a copy of a password stays where it is. No rotation has to replace it, so none restarts the
database, and it keeps no former value in use.
"""

import re
from collections.abc import Mapping
from typing import Any

from bridge.model.swarm.command_line import command_and_check_of
from bridge.model.swarm.restart_risks import restart_risks_of
from bridge.model.swarm.service import Reference, mount_path_of
from bridge.model.swarm.variables import variables_of
from bridge.setup.command_values import has_password
from bridge.setup.credential_variables import Variable

Spec = Mapping[str, Any]

_FOR_FIRST_START = re.compile(
    r"(?!.*(REPLICA|MASTER|BACKUP|GALERA))"
    r"(POSTGRES(QL)?|MYSQL|MARIADB|MONGO(DB)?|MSSQL|SA|(DOCKER_)?INFLUXDB)_(\w+_)?(PASSWORD|TOKEN)"
)
_NEEDS_NO_LOGIN = re.compile(r"\b(mysqladmin|mariadb-admin)\b[^|;&]*\bping\b[^|;&]*")
"""It exits with 0 when its login is refused, since the server has answered."""

_STEP_WITHOUT_LOGIN = re.compile(
    r"\s*(/bin/sh -c |(/bin/)?(ba)?sh -c )*(/usr(/local)?/bin/)?"
    r"($|(pg_isready|(mysqladmin|mariadb-admin) .*\bping|mongo(sh)? .*\bping|influx ping"
    r"|curl|wget|nc|grep|exit|true)\b|healthcheck\.sh --)"
)
"""A step of a health check that reads only the variables that it names. A script may read any.

MariaDB's own `healthcheck.sh` has a user of its own. Bitnami's takes no options, and is root.
"""


def is_database(spec: Spec) -> bool:
    """Return whether a service seems to be a database server."""
    risks = restart_risks_of(spec)
    return (risks.has_database_folder or risks.has_database_image) and not _is_job(spec)


def _is_job(spec: Spec) -> bool:
    restarts = (spec["TaskTemplate"].get("RestartPolicy") or {}).get("Condition") != "none"
    return not restarts or any(mode.endswith("Job") for mode in spec.get("Mode") or ())


def secrets_for_first_start(spec: Spec) -> list[str]:
    """Return the Docker secrets that a database reads by a variable such as `*_PASSWORD_FILE`."""
    container = spec["TaskTemplate"].get("ContainerSpec") or {}
    files = {
        path
        for name, path in variables_of(container).items()
        if name.endswith("_FILE") and _FOR_FIRST_START.fullmatch(name.removesuffix("_FILE"))
    }
    references = map(Reference.read, container.get("Secrets") or ())
    names = [each.secret_name for each in references if mount_path_of(each.target) in files]
    return names if names and is_database(spec) else []


def without_pings(health_check: str) -> str:
    """Return the text of a health check without the calls that pass with any password."""
    return health_check if "grep" in health_check else _NEEDS_NO_LOGIN.sub("", health_check)


def why_database_needs(variable: Variable, spec: Spec) -> str | None:
    """Return why a database reads a variable after its first start; None if it does not."""
    risks = restart_risks_of(spec)
    # A backup may mount the data folder too, and logs in with variables of the same names.
    if not (risks.has_database_image and _FOR_FIRST_START.fullmatch(variable.name)):
        return "may read it at each start"
    if not risks.keeps_database:
        return "has no volume for its data, so that each start sets this password again"
    command, check = map(" ".join, command_and_check_of(spec))
    for where, text in (("health check", without_pings(check)), ("command", command)):
        if re.search(rf"\$\{{?{variable.name}\b", text) or has_password([text], variable.value):
            return f"logs in with it in its {where}"
    if not all(map(_STEP_WITHOUT_LOGIN.match, re.split(r"[|;\n`]|(?<!>)&|\$\(", check))):
        return "may log in with it in its health check"
    return None


def is_first_start_copy(variable: Variable, spec: Spec) -> bool:
    """Return whether a service is a database that has needed a variable only at its first start."""
    return not _is_job(spec) and why_database_needs(variable, spec) is None
