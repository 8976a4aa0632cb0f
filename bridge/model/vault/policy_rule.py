"""One rule of a Vault policy."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace

from bridge import encode


@dataclass(frozen=True, slots=True)
class Rule:
    """The capabilities that the bridge needs on one API path.

    Attributes:
        parameters: The only parameters that a request may have; empty for any.
        glob: Whether a ``*`` at the end of the path is meant as a wildcard.
        any_segment: Whether a ``+`` in the path is meant as a wildcard.
    """

    path: str
    capabilities: tuple[str, ...]
    why: str
    parameters: tuple[str, ...] = ()
    glob: bool = False
    any_segment: bool = field(default=False, kw_only=True)

    def is_granted_by(self, capabilities: Iterable[str]) -> bool:
        """Return whether a token has ``root``, or at least one of the rule's capabilities.

        ``capabilities`` are those that the token has on the rule's path.
        """
        return not {*self.capabilities, "root"}.isdisjoint(capabilities)

    @property
    def hcl(self) -> str:
        """The rule as one line of policy HCL."""
        body = f"capabilities = [{', '.join(map(encode.hcl, self.capabilities))}]"
        if self.parameters:
            allowed = ", ".join(f"{encode.hcl(name)} = []" for name in self.parameters)
            body += f", allowed_parameters = {{ {allowed} }}"
        return f"path {encode.hcl(self.path)} {{ {body} }}"

    @property
    def problem(self) -> str:
        """Why a Vault policy cannot name exactly this path; empty if it can.

        For example, Vault reads a ``*`` at the end as a wildcard. It looks for wildcards and
        templates after it has parsed the HCL, so escaping does not help.
        """
        if self.path.endswith("*") and not self.glob:
            cause = "Vault reads a `*` at the end as a wildcard"
        elif ("+" in self.path.split("/") and not self.any_segment) or "+*" in self.path:
            cause = "Vault reads this `+` as a wildcard"
        elif "{{" in self.path or "}}" in self.path:
            cause = "Vault reads `{{` and `}}` as a template"
        else:
            return ""
        return f"no policy can grant exactly {encode.line(self.path)}, because {cause}"


def keep_folders_listable(rules: Collection[Rule]) -> tuple[Rule, ...]:
    """Return the rules, with ``list`` added where one could hide a folder from a glob.

    For a list of ``shop/``, Vault prefers the exact rule on ``shop`` to the glob ``shop/*``.
    """
    folders = tuple(r.path.removesuffix("*") for r in rules if r.glob and "list" in r.capabilities)
    return tuple(
        replace(rule, capabilities=("list", *rule.capabilities))
        if "list" not in rule.capabilities and f"{rule.path}/".startswith(folders)
        else rule
        for rule in rules
    )


CAPABILITIES = Rule(
    "sys/capabilities-self", ("update",), "let `vault-bridge check` find missing capabilities"
)
