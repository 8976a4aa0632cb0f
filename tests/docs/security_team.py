"""The security team of a company: it has Vault and the manual's policies, and no Docker."""

import re
from fnmatch import fnmatchcase

from tests.docs.pages import bash, blocks, instead, sections, tools
from tests.docs.team import for_the_company
from tests.support.company import MOUNT, RIGHTS, documented_rights
from tests.support.lab import ROOT
from tests.support.processes import eventually

_RIGHT_ON_A_PAGE = re.compile(r"further right `(\w+)` on\s+`(\S+)`")
_RIGHT_IN_ADVICE = re.compile(r"needs the right to (\w+) (\S+)\)")
_REQUESTER = "requester"
_FURTHER_RIGHTS = re.findall(r"\| `(\w+)` \| `(\S+)` \|", (ROOT / RIGHTS).read_text())
"""The capabilities and patterns of the table of further rights."""


class SecurityTeam:
    """Runs each command with a fresh token of 60 s, which has only the rights named before it.

    Attributes:
        followed: The blocks of pages that it has run.
    """

    def __init__(self, site):
        self.company = site.company
        self.folder = site.folder / "security"
        self.folder.mkdir()
        self.followed = set()
        self.environ = {
            "PATH": tools(self.folder),
            "HOME": str(self.folder),
            "PYTHONPATH": str(ROOT),
            "VAULT_ADDR": site.vault.address,
            "VAULT_CACERT": str(site.authority.file),
            "DOCKER_HOST": f"unix://{self.folder}/no-engine.sock",
        }

    def sh(self, script, code=0, further=()):
        """Run commands, and return their output.

        Args:
            further: Capabilities with their paths, from the table of further rights, and the
                requester's policy.
        """
        rights, policies = documented_rights("The security team"), ["swarm-bridge-reader"]
        for right in further:
            if right == _REQUESTER:
                policies.append("swarm-bridge-requester")
                capability, path = "read", f"{MOUNT}/metadata/bridge-requests/default"  # for -cas
            else:
                capability, path = right[0], for_the_company(right[1])
            (pattern,) = (p for c, p in _FURTHER_RIGHTS if c == capability and fnmatchcase(path, p))
            rights.setdefault(pattern, []).append(capability)
        token = self.company.token_with("security", rights, *policies, ttl="60s")
        script = f"exec 2>&1; set -u -o pipefail\n{for_the_company(script)}"
        if code is None:
            script += "\ntrue"
        output = bash(script, self.folder, self.environ | {"VAULT_TOKEN": token}, code or 0)
        print(f"security$ {script}\n{output}")
        self.company.assert_other_team_is_untouched()
        return output

    def follow(self, page, title, marker, code=0, *, typed="", names=None, **variables):
        """Run the block of a section that has this marker.

        Args:
            typed: The user's input.
            names: Replacements, with which the block is about another secret.
            variables: Those that the page tells its reader to set.
        """
        section = sections(page)[title]
        (block,) = (block for block in blocks(section) if marker in block)
        self.followed.add(block)
        before = section.partition(block.splitlines()[0])[0]
        further = _RIGHT_ON_A_PAGE.findall(before.rpartition("```\n")[2])
        if _REQUESTER in before:
            further.append(_REQUESTER)
        (self.folder / "typed").write_text(typed)
        settings = "".join(f"{name}={value}\n" for name, value in variables.items())
        # `set -e` would overlook a failure in front of `&&`.
        commands = instead(block, names or {}).replace("&&\n", "\n")
        return self.sh(f"set -e\nexec <typed\n{settings}{commands}", code, further)

    def advice(self, part):
        """Wait until `list` advises a command with this part, and return what it prints."""
        eventually(lambda: part in self.sh("vault-bridge list", None))
        return self.sh("vault-bridge list", None)

    def take_advice(self, output, part):
        """Run the advised command that has this part. A right that it names must be needed."""
        advised = re.findall(r"([^`]*)`(vault [^`]*)`", " ".join(output.split()))
        before, command = next(each for each in advised if part in each[1])
        further = _RIGHT_IN_ADVICE.findall(before)
        if _REQUESTER in before:
            further.append(_REQUESTER)
        if further:
            assert "permission denied" in self.sh(command, 2)
        return self.sh(command, further=further)
