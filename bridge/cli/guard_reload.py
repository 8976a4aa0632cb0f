"""The guard's short-lived child: reads the file in its argument, and prints the names as JSON."""

import json
import os
import sys

from bridge.config.load import load_without_vault
from bridge.errors import ConfigError
from bridge.guard.names import write_names

if __name__ == "__main__":
    try:
        names = write_names(load_without_vault(sys.argv[1], os.environ).desired)
        json.dump({"problems": [], "names": names}, sys.stdout)
    except ConfigError as error:
        json.dump({"problems": list(map(str, error.problems))}, sys.stdout)
