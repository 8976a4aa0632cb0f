"""A team that has only Vault, and follows the advice that it finds there."""

import json
import re
from contextlib import suppress

import requests

from tests.docs.pages import bash, tools
from tests.integration.vault_status import enable, token_for
from tests.support.leases import ROTATE_ON_PATH
from tests.support.processes import eventually


class Team:
    """Reads with the reader's policy, and writes with the requester's and one for the values."""

    def __init__(self, lab, **vault):
        self.lab = lab
        enable(lab, lab.mount, trigger=False, **vault, requests={"mount": lab.mount})
        token_for(lab, "requester", "--requester")
        rules = {
            f"{lab.mount}/{part}/{path}": {"capabilities": ["create", "read", "update"]}
            for part in ("data", "undelete")
            for path in ("key", ROTATE_ON_PATH)
        }
        lab.vault.policy(lab.name("team"), json.dumps({"path": rules}))
        policies = map(lab.name, ("reader", "requester", "team"))
        self.environ = lab.environ(
            PATH=tools(lab.folder),
            VAULT_ADDR=lab.vault.address,
            VAULT_TOKEN=lab.vault.make_token(*policies, no_default_policy=True),
        )

    def list(self, *flags, code=None):
        environ = {"VAULT_ADDR": self.lab.vault.address, "VAULT_TOKEN": ""}
        return self.lab.cli("list", "--status", self.prefix, *flags, code=code, **environ)

    @property
    def prefix(self):
        return f"{self.lab.mount}/bridge-status"

    def row(self):
        (row,) = json.loads(self.list("--json"))["secrets"]
        return row

    def follow(self, part):
        """Wait until a command with this part is advised, and run it as it is printed."""
        eventually(lambda: part in self._page())
        advised = re.findall("`(vault .*?)`", self.list())
        (command,) = (command for command in advised if part in command)
        bash(command, self.lab.folder, self.environ)

    def _page(self):
        path = f"{self.lab.mount}/data/bridge-status/{self.lab.name('bridge')}/list/0"
        with suppress(requests.HTTPError):  # not written yet
            return self.lab.vault.get(path)["data"]["packed"]
        return ""
