"""Advice for adopting a Docker secret that a stack file defines with ``file:``.

To *adopt* a hand-made Docker secret, the bridge labels it as a version of one of its secrets. But
each deploy of such a stack file replaces all labels of the Docker secret, and fails if the content
differs.
"""

from bridge.model.advice.step import (
    Command,
    Step,
    Steps,
)
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.service import STACK_LABEL

DEPLOY_ERROR = '"only updates to Labels are allowed"'
"""The engine's answer to a deploy whose ``file:`` differs from the Docker secret of that name."""


def advice_to_declare_secret_external(docker_name: str) -> str:
    """Return the advice to change a stack file's secret from ``file:`` to ``external: true``."""
    return f"replace its `file:` with `external: true` and `name: {docker_name}`"


def warning_that_deploy_undoes_adoption(docker_secret: DockerSecret) -> str | None:
    """Return a warning that a stack deploy may undo a Docker secret's adoption, with the remedy.

    The result is None if no stack created the Docker secret. The swarm does not keep a stack's
    file, so the user may have applied the remedy already.
    """
    stack = docker_secret.labels.get(STACK_LABEL)
    if not stack:
        return None
    return (
        f"the stack {stack} once wrote {docker_secret.name} from a `file:`. If its file still says"
        " so, each deploy undoes an adoption, and after a rotation fails with"
        f" {DEPLOY_ERROR}: {advice_to_declare_secret_external(docker_secret.name)}"
    )


def condition_that_it_is_related(docker_secret: DockerSecret) -> str:
    """Return the condition for a step that gives Vault's value to a Docker secret's services.

    Only its name ties a hand-made Docker secret to an entry, so it may be another team's.
    """
    return f"{docker_secret.name} belongs to this secret"


def renaming_step(docker_secret: DockerSecret) -> Step:
    """Return the step for a Docker secret that only happens to be named like an entry."""
    page = "how-to/add-a-secret.md#rename-a-secret"
    return Step("rename the entry", when=f"{docker_secret.name} is unrelated", page=page)


def adoption_steps(docker_secret: DockerSecret) -> Steps:
    """Return the steps that adopt a Docker secret, with any edit that its stack needs first."""
    related = condition_that_it_is_related(docker_secret)
    adopt = Step("let the bridge take it over", Command("adopt"), when=related, then=True)
    stack = docker_secret.labels.get(STACK_LABEL)
    if not stack:
        return (adopt,)
    when = "it still has one: each deploy would undo the adoption"
    return Step(
        f"edit the stack {stack}: {advice_to_declare_secret_external(docker_secret.name)}",
        when=when,
    ), adopt
