"""The steps of ``deploy``.

The launcher calls it before and after `docker stack deploy`, with a folder that both calls share.
"""

import json
import os
import sys
import time
from collections.abc import Iterator, Mapping
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any, NoReturn

import click

from bridge.check import check
from bridge.check.folder_lists import POLLING
from bridge.check.summary import is_about_the_installation, with_one_line_for_each_gist
from bridge.cli.check import findings_to_print, run_checks
from bridge.cli.init.questions import on_terminal
from bridge.cli.output import file_has_content, say, write_atomically
from bridge.cli.shared import Options, console, open_loop, print_json
from bridge.config import Configuration
from bridge.config.load import configuration_of
from bridge.config.yaml_file import parse_yaml_text
from bridge.decide.preview.forecast import forecast_changes
from bridge.errors import ConfigError, Exit, SwarmError
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.report.findings import print_findings
from bridge.report.status.origin import leader_json
from bridge.report.status.plan import print_plan
from bridge.runtime.text_files import decode
from bridge.sidecar.checks import downgrade_unreachable_database
from bridge.sidecar.deployment import (
    GENERATED_MARKER,
    Deployment,
    configuration_diff,
    describe_undeployed_edit,
    ids_of_configs_created_by_deploy,
    remove_unused_configs,
    text_diff,
    write_secret_files,
)
from bridge.sidecar.engine import open_engine
from bridge.sidecar.launcher import MODE, Launcher
from bridge.sidecar.progress import ExpectedDeployment, wait_for_deploy
from bridge.sidecar.stand_in import join_networks

_EXPECTED = "expected.json"
_HAPROXY = "haproxy:3.0"


def deploy_stack(options: Options, given: Mapping[str, Any]) -> None:
    """Prepare a deploy, or on the second call wait for it."""
    if "BRIDGE_DEPLOY_FOLDER" not in os.environ:
        options.load()  # the advice below needs a valid file
        raise click.UsageError(
            "run `deploy` on a manager, with the launcher that `vault-bridge init --existing"
            " --write-stack` writes beside the configuration. With systemd, use `systemctl reload"
            " vault-bridge`"
        )
    launcher, folder = Launcher.of(os.environ), Path(os.environ["BRIDGE_DEPLOY_FOLDER"])
    if (folder / _EXPECTED).exists():  # the launcher's call after `docker stack deploy`
        _wait_and_finish_deploy(options, launcher, folder, given["timeout"])
        return
    with open_engine() as engine:
        deployment = Deployment(engine, launcher, options.config)
        if deployment.has_other_proxy_than_guard:
            raise click.UsageError(
                "nothing was deployed: the stack's service `proxy` is not the guard, as before"
                " release 0.11.0. First deploy the image of release 0.11.0, which puts the guard"
                " in its place. Then repeat this command"
            )
        if deployment.stack.image == launcher.image:
            join_networks(engine, launcher, deployment.stack.networking)
            _review_and_prepare_deploy(options, deployment, folder, given)
        elif given["image"] or (folder / "image").exists():
            raise click.UsageError(f"{launcher.stack_file} names the image: change it there")
        else:
            # The stack file names another image: the launcher repeats this call in that one.
            (folder / "image").write_text(deployment.stack.image)


def _review_and_prepare_deploy(
    options: Options, deployment: Deployment, folder: Path, arguments: Mapping[str, Any]
) -> None:

    launcher = deployment.launcher
    # A deployed pin stays while its registry is down.
    published = os.environ.get("BRIDGE_PULLED", ""), deployment.deployed_image("bridge")
    images = {
        "bridge": deployment.engine.image_with_digest(launcher.image, published),
        "status": arguments["proxy_image"] or deployment.deployed_image("status") or _HAPROXY,
    }
    write_secret_files(deployment.read_secrets())
    for line in _describe_changes(deployment, images):
        say(line, err=options.as_json)
    code = _review_plan_and_findings(options, deployment, force=arguments["force"])
    if staleness := deployment.stale_folder_warning():
        say(f"Warning: {staleness}.", err=True)
    if code:
        _exit_without_deploying(
            options, code, "Nothing was deployed. Correct the errors, or use --force."
        )
    if arguments["dry_run"]:
        _exit_without_deploying(options, Exit.DONE, "Nothing was deployed.")
    if not arguments["yes"]:
        _require_consent(options, is_stale=bool(staleness))
    deployment.engine.tag_pinned_image(images["bridge"], launcher.stack)
    files = [
        (str(launcher.file), replace(launcher, image=images["bridge"]).text(), MODE),
        (str(launcher.digest_file), f"{deployment.origin.files}\n", 0o644),
    ]
    for file, present, text in deployment.haproxy_rules.values():
        if present != text:
            files += [(f"{file}.old", present, 0o644)] * bool(present) + [(str(file), text, 0o644)]
    expected = asdict(ExpectedDeployment.of(deployment))
    # Listed now, since a later config may be that of somebody else's deploy, and not yet in a spec.
    configs = ids_of_configs_created_by_deploy(deployment.engine, launcher.stack)
    prepared = {"stack": expected, "files": files, "configs": configs}
    (folder / _EXPECTED).write_text(json.dumps(prepared))
    deployment.write(folder, images, registry_auth=arguments["with_registry_auth"])


def _require_consent(options: Options, *, is_stale: bool) -> None:
    """Ask on a terminal. Without one, go on unless the deploy would undo somebody's change."""
    if on_terminal():
        question = "Deploy this, and undo that change?" if is_stale else "Deploy this?"
        click.confirm(question, abort=True, err=True)
    elif is_stale:
        _exit_without_deploying(
            options, Exit.HELD, "Nothing was deployed. To undo that change, use --yes."
        )


def _exit_without_deploying(options: Options, code: Exit, message: str) -> NoReturn:
    say(message, err=True)
    if options.as_json:
        print_json({"deployed": False, "leader": None})
    sys.exit(code)


def _describe_changes(deployment: Deployment, images: Mapping[str, str]) -> Iterator[str]:
    for key, image in {**images, "proxy": images["bridge"]}.items():
        deployed = deployment.deployed_image(key)
        if key in deployment.stack.services and deployed != image:
            yield f"Image of the {key}: {deployed or 'none'} → {image}"
    if "@" not in images["bridge"] and deployment.engine.api.info()["Swarm"]["Managers"] > 1:
        yield f"Note: {images['bridge']} is from no registry, so each manager needs its own copy."
    if deployment.deployed_content:
        texts = decode(deployment.deployed_content), decode(deployment.content)
        yield from configuration_diff(*texts)
    for file, present, text in deployment.haproxy_rules.values():
        if present and present != text:
            yield from text_diff(file.name, present, text)
            yield f'To keep your own {file}, delete its line with "{GENERATED_MARKER}".'


def _review_plan_and_findings(options: Options, deployment: Deployment, *, force: bool) -> Exit:
    """Print the plan and the findings of `check`; return ``Exit.DONE`` if the deploy may go on."""
    out, configuration = console(stderr=options.as_json), deployment.configuration
    findings = run_checks(options, configuration)
    if not describe_undeployed_edit(deployment.engine, deployment.launcher, Path(options.config)):
        # its outage must not stop an upgrade
        findings = list(map(downgrade_unreachable_database, findings))
    deployed = deployment.deployed_content
    findings = downgrade_standing_errors(findings, configuration, options.config, deployed)
    code = max(finding.code for finding in findings)
    if code in (Exit.DONE, Exit.HELD):  # another refused login would count towards a lockout
        desired = configuration.desired
        with open_loop(configuration) as loop:
            world, planned = loop.plan()
            forecast = forecast_changes(desired, world, planned, loop.memory, time.time())
        # The findings below say the same.
        notices = tuple(each for each in forecast.notices if each.reason != Reason.HAND_MADE_IN_USE)
        forecast = replace(forecast, notices=notices)
        max_in_flight = desired.rollout.max_services_in_flight(forecast.counts["roll"])
        out.print()
        print_plan(planned, forecast, out, max_in_flight=max_in_flight, verbose=options.verbose)
    shown = [f for f in findings if f.level in (Level.WARNING, Level.ERROR) or f.where == POLLING]
    is_shortened = not options.verbose and any(finding.gist for finding in shown)
    if is_shortened:
        shown = with_one_line_for_each_gist(shown)
    print_findings(findings_to_print(options, shown), out)
    if is_shortened:
        out.print("`vault-bridge check` has the details and remedies for these services.")
    return Exit.DONE if force else code


def _wait_and_finish_deploy(
    options: Options, launcher: Launcher, folder: Path, timeout: float
) -> None:

    prepared = json.loads((folder / _EXPECTED).read_text())
    leader = wait_for_deploy(
        launcher, ExpectedDeployment(**prepared["stack"]), timeout, lambda line: say(line, err=True)
    )
    for file, text, mode in prepared["files"]:
        try:
            if not file_has_content(Path(file), text.encode()):
                write_atomically(Path(file), text.encode(), mode)
        except click.UsageError as error:
            say(f"Warning: {error.message}", err=True)
    try:
        with open_engine() as engine:
            remove_unused_configs(engine, prepared["configs"])
    except SwarmError as error:
        say(f"Warning: unused Docker configs stay until the next deploy: {error}", err=True)
    if options.as_json:
        print_json({"deployed": True, "leader": leader_json(leader)})
    else:
        say(f"Deployed. The bridge on {leader.host} leads. Next: `vault-bridge status`")


def downgrade_standing_errors(
    findings: list[Finding], edited: Configuration, file: str, deployed_content: bytes | None
) -> list[Finding]:
    """Return the findings, with the errors that the deployed configuration has too as warnings.

    Say that one team has deleted its value in Vault. That must not stop another team's new entry.

    Args:
        file: The path of the edited configuration.
    """
    if not deployed_content or max(finding.code for finding in findings) != Exit.HELD:
        return findings  # a refused login must not be repeated: it counts towards a lockout
    if not any(map(_is_about_one_secret_or_service, findings)):
        return findings
    try:
        deployed = configuration_of(parse_yaml_text(file, decode(deployed_content)), os.environ)
    except ConfigError:
        return findings
    before, after = deployed.settings.vault, edited.settings.vault
    if (before.address, before.namespace) != (after.address, after.namespace):
        return findings  # what that server lacks, the running bridge may have

    # Only the edited file's login is at hand.
    standing = {(f.where, f.message) for f in check(deployed.desired, edited.settings, time.time())}
    return [
        replace(finding, level=Level.WARNING, code=Exit.DONE)
        if _is_about_one_secret_or_service(finding) and (finding.where, finding.message) in standing
        else finding
        for finding in findings
    ]


def _is_about_one_secret_or_service(finding: Finding) -> bool:
    """Return whether a finding is an error that no new image, login or network can have caused."""
    if finding.code != Exit.HELD or finding.missing or finding.unreachable:
        return False
    return finding.where.startswith("trees") or not is_about_the_installation(finding)
