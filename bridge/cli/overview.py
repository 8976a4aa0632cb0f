"""The list of commands in ``--help``: grouped by task, each with a summary that fits one line."""

from __future__ import annotations

import click

TASKS = {
    "Set up": {
        "init": "Write a first configuration and its Vault policy.",
        "config": "Show the configuration, or convert a Compose file.",
        "policy": "Print the Vault policy that the configuration needs.",
        "database": "Print a script that moves a database in or out.",
        "check": "Check the configuration, Vault and the swarm.",
        "adopt": "Take over Docker secrets that were made by hand.",
        "notify": "Send a test message to each receiver.",
        "completion": "Print the completion script for a shell.",
    },
    "Run": {
        "deploy": "Deploy or update the bridge's own stack.",
        "run": "Run as a service until stopped.",
        "sync": "Carry out what is due, then exit.",
        "guard": "Limit what a bridge may do at the Docker socket.",
        "render": "Print current secret names for `docker stack deploy`.",
    },
    "Inspect": {
        "status": "Show the state of each secret and its services.",
        "plan": "Show what would change, and what is held.",
        "health": "Report the health of the bridge that runs here.",
        "evidence": "Verify and show the audit evidence.",
    },
    "Inspect with Vault alone": {
        "list": "List the secrets of all swarms.",
        "wait": "Wait until all swarms run a version.",
    },
    "Steer rollouts": {
        "pause": "Pause the rollouts of one secret, or of all.",
        "resume": "Lift a pause, or undo a rollback.",
        "approve": "Let a rollout that is held go ahead.",
        "retry": "Retry a failed or blocked rollout now.",
        "rollback": "Roll services back to a former version.",
    },
    "Replace or remove secrets": {
        "rotate": "Issue a new credential, and roll it out.",
        "resync": "Recreate the current version after a change of format.",
        "forget": "Remove a secret that is no longer configured.",
    },
}
"""The summary of each command, by task. Shell completion shows the summaries too."""


class CommandsByTask(click.Group):
    """A group whose help lists its commands under the headings of ``TASKS``."""

    def add_command(self, cmd: click.Command, name: str | None = None) -> None:
        """Add a command, and give it its summary."""
        for summaries in TASKS.values():
            cmd.short_help = summaries.get(str(cmd.name), cmd.short_help)
        super().add_command(cmd, name)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write one section for each task, with the summaries of all in one column."""
        width = max(map(len, self.list_commands(ctx)))
        for task, summaries in TASKS.items():
            with formatter.section(task):
                formatter.write_dl([(name.ljust(width), text) for name, text in summaries.items()])
