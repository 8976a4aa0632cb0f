"""The command ``notify --test``, which tests the receivers of notifications."""

import click

from bridge.cli.check import print_findings_and_exit
from bridge.cli.shared import Options, command
lazy from bridge.errors import NotDelivered
lazy from bridge.model.reporting.findings import Finding, Level
lazy from bridge.report.notifications.messages import notification_test_message
lazy from bridge.servers.receiver import send


@command
@click.option("--test", is_flag=True, help="Send one message to each receiver of `notify`.")
@click.pass_obj
def notify(options: Options, *, test: bool) -> None:
    """Send a test message to each receiver, and report whether it was accepted.

    It tries each receiver once, and exits with 4 if one did not accept the message.
    """
    configuration = options.load()
    if not test:
        raise click.UsageError(
            "`--test` is needed: only the running bridge sends real notifications"
        )
    receivers = configuration.settings.notify
    if not receivers:
        raise click.UsageError("the configuration has no `notify`")
    message, findings = notification_test_message(configuration.desired.instance), list[Finding]()
    for index, receiver in enumerate(receivers):
        finding = Finding(Level.OK, f"notify[{index}]", f"{receiver.url_file}: accepted")
        try:
            send(receiver, message)
        except NotDelivered as error:
            finding = Finding(Level.ERROR, f"notify[{index}]", str(error), error.exit_code)
        findings.append(finding)
    print_findings_and_exit(options, findings)
