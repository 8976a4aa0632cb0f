"""The help: the commands grouped by task, and examples of each, of which the reference has one."""

from collections.abc import Mapping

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


EXAMPLES: Mapping[str, Mapping[str, str]] = {
    "init": {
        "Write a configuration for one secret and one service, and the stack": (
            "vault-bridge init --address https://vault.example.net:8200"
            " --secret db_password=shop/db:password@shop_api"
        ),
        "Also write the policy and an AppRole to Vault": ("vault-bridge init --existing --apply"),
    },
    "deploy": {
        "Apply an edit of the configuration": "vault-bridge deploy",
        "Update the bridge": "vault-bridge deploy --image vault-swarm-bridge:0.13.0",
    },
    "run": {
        "Run in a terminal, and show each service that is rolled": "vault-bridge run",
        "Run under another supervisor, with warnings only": "vault-bridge run --log-level warning",
    },
    "guard": {
        "Guard the engine for a bridge on this machine": (
            "vault-bridge guard --listen unix:///run/vault-bridge-guard/engine.sock"
            " --engine unix:///run/docker.sock"
        ),
        "Allow a secret more versions": (
            "vault-bridge guard --listen unix:///run/engine/engine.sock"
            " --engine unix:///run/docker.sock --max-versions 5000"
        ),
    },
    "sync": {
        "Wait for one team's secrets before its deploy, and give up after ten minutes": (
            "vault-bridge sync db_password api_key --timeout 10m"
        ),
        "Carry out a plan that somebody has reviewed": "vault-bridge sync --plan plan.json",
    },
    "plan": {
        "Fail a pipeline if something would change": "vault-bridge plan --exit-code",
        "Write the plan to a file for a review": "vault-bridge plan --out plan.json",
    },
    "status": {
        "Show one secret's versions, services, rollouts and marks": (
            "vault-bridge status db_password"
        ),
        "List the secrets that are not synced": (
            "vault-bridge status --json | jq -r '.secrets[] | select(.state != \"Synced\") | .name'"
        ),
    },
    "list": {
        "Fail in a scheduled job if a secret is overdue or a bridge is absent": (
            "vault-bridge list --overdue"
        ),
        "Write all secrets for a spreadsheet": "vault-bridge list --csv > secrets.csv",
    },
    "wait": {
        "After `vault kv put` has printed version 7, wait until the former key may be revoked": (
            "vault-bridge wait secret/shop/api --version 7 --until unused"
        ),
        "Require two swarms to run version 7": (
            "vault-bridge wait secret/shop/api --version 7 --instance berlin --instance paris"
        ),
    },
    "rollback": {
        "Roll back to the previous version, and wait until services are on it": (
            'vault-bridge rollback db_password --reason "logins fail" --wait'
        ),
        "Roll back to version 7": "vault-bridge rollback db_password --to 7",
    },
    "pause": {
        "Pause the rollouts of one secret": 'vault-bridge pause db_password --reason "migration"',
        "Pause all rollouts": "vault-bridge pause",
    },
    "resume": {
        "Lift a pause, or else undo a rollback, and wait until services are rolled": (
            "vault-bridge resume db_password --wait"
        ),
        "Lift all pauses, or else undo all rollbacks": "vault-bridge resume",
    },
    "retry": {
        "Retry a version once the service is fixed": "vault-bridge retry db_password",
        "Retry a certificate with its key, and wait for five minutes": (
            "vault-bridge retry tls_cert tls_key --wait --timeout 5m"
        ),
    },
    "rotate": {
        "Issue a new credential, and wait until the former one has expired": (
            "vault-bridge rotate shop_dsn --wait=ended"
        ),
        "A credential has leaked: revoke it before services leave it": (
            'vault-bridge rotate shop_dsn --revoke-first --reason "leaked"'
        ),
    },
    "resync": {
        "Apply a changed template to the current version": "vault-bridge resync shop_config",
        "Do so, and wait until services are rolled": "vault-bridge resync shop_config --wait",
    },
    "approve": {
        "Let the newest version roll to all of its services": "vault-bridge approve db_password",
        "Approve every waiting version": "vault-bridge approve",
    },
    "forget": {
        "Remove the versions of a secret that the configuration no longer has": (
            "vault-bridge forget old_password"
        ),
        "Note why": 'vault-bridge forget old_password --reason "service is gone"',
    },
    "check": {
        "Check everything that needs no value": "vault-bridge check",
        "Also read the current values, and check their fields and formats": (
            "vault-bridge check --values"
        ),
    },
    "health": {
        "Ask the bridge on this machine": "vault-bridge health",
        "Ask the bridge in a container": "docker exec CONTAINER vault-bridge health",
    },
    "policy": {
        "Write the policy to Vault": "vault-bridge policy | vault policy write swarm-bridge -",
        "Show all commands that put policies and roles in place": "vault-bridge policy --commands",
    },
    "database setup": {
        "Print the script for PostgreSQL": (
            "vault-bridge database setup --kind postgresql --database shop --user app"
            " --address db.example.net > setup.sh"
        ),
        "Use a client with its own login file": (
            "vault-bridge database setup --kind mariadb --database shop --user app --address db"
            " --tls disable --client 'mariadb --defaults-file=admin.cnf' > setup.sh"
        ),
    },
    "database leave": {
        "Print the script for PostgreSQL": (
            "vault-bridge database leave --kind postgresql --database shop"
            " --address db.example.net > leave.sh"
        ),
        "Name the mount, if it is not found": (
            "vault-bridge database leave --kind mysql --database shop --address db"
            " --mount team/mysql > leave.sh"
        ),
    },
    "notify": {
        "Try every receiver once": "vault-bridge notify --test",
        "Do so in a script": "vault-bridge notify --test --json",
    },
    "render": {
        "Deploy a stack with the current names of the secrets": (
            "vault-bridge render stack.yml > secrets.yml &&"
            " docker stack deploy -c stack.yml -c secrets.yml shop"
        ),
        "Print variables for the stack's file": "vault-bridge render --env",
    },
    "evidence": {
        "Verify the record, and show what happened to one secret": (
            "vault-bridge evidence --secret db_password"
        ),
        "Make a report for an auditor": (
            "vault-bridge evidence --report --since 2026-01-01 > report.md"
        ),
    },
    "adopt": {
        "Copy the values that services use to Vault": "vault-bridge adopt --copy",
        "Adopt the hand-made Docker secrets of one entry, and wait until it is done": (
            "vault-bridge adopt db_password --wait"
        ),
    },
    "config show": {
        "Check the configuration, and print it as one file": "vault-bridge config show",
        "Also fill in the environment and the defaults": "vault-bridge config show --resolved",
    },
    "config convert": {
        "Write entries for all running services": (
            "vault-bridge config convert --no-services > secrets.yaml"
        ),
        "Name the stack, its files, and the path of each secret": (
            "vault-bridge config convert stack.yml prod.yml --stack shop --path 'apps/{name}'"
        ),
    },
    "config schema": {
        "Save the schema beside the configuration": "vault-bridge config schema > schema.json",
        "List its top-level keys": "vault-bridge config schema | jq '.properties | keys'",
    },
    "completion": {
        "In ~/.bashrc; with zsh in place of bash, in ~/.zshrc": (
            'eval "$(vault-bridge completion bash)"'
        ),
        "In fish, for this and each new shell": (
            "vault-bridge completion fish > ~/.config/fish/completions/vault-bridge.fish"
        ),
    },
}
"""Command lines by their description, under the full name of each command."""
