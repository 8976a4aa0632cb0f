"""The note about files that were edited and not deployed."""

from unittest.mock import Mock

import pytest

from bridge.sidecar.deployment import (
    DeployOrigin,
    config_content,
    describe_undeployed_edit,
    digest_of_file_contents,
)
from bridge.sidecar.launcher import Launcher


@pytest.fixture
def launcher(tmp_path):
    launcher = Launcher(tmp_path / "bridge.yaml", tmp_path / "bridge.yml", "bridge", "image")
    launcher.config.write_text("include: [more.yaml]\n")
    launcher.stack_file.write_text("services: {}\n")
    (tmp_path / "more.yaml").write_text("secrets: {}\n")
    return launcher


def deployed(launcher, place=None):
    """Return an engine whose stack has the files as they are now."""
    stack_file = digest_of_file_contents(launcher.stack_file.read_bytes())
    labels = DeployOrigin("files", place or launcher.host_and_folder, stack_file).labels()
    services = {launcher.service: {"Spec": {"Labels": labels}}}
    content = config_content(str(launcher.config))
    return Mock(services=lambda _: services, config=lambda *_: content)


@pytest.mark.parametrize(
    ("file", "text", "named"),
    [
        ("bridge.yaml", "secrets: {db: {}}", "bridge.yaml"),
        ("bridge.yaml", "secrets: [", "bridge.yaml"),
        ("more.yaml", "secrets: {db: {}}", "bridge.yaml"),
        ("bridge.yml", "services: [", "bridge.yml"),
    ],
)
def test_an_edit_of_any_file_is_noted(launcher, tmp_path, file, text, named):
    engine = deployed(launcher)
    assert describe_undeployed_edit(engine, launcher, launcher.config) is None
    (tmp_path / file).write_text(text)
    assert f"{named}. `vault-bridge deploy`" in describe_undeployed_edit(
        engine, launcher, launcher.config
    )


def test_a_stale_copy_is_not_advised_to_deploy(launcher):
    engine = deployed(launcher, "other:/etc/vault-bridge")
    launcher.config.write_text("secrets: {}")
    assert "stale copy" in describe_undeployed_edit(engine, launcher, launcher.config)
    launcher.digest_file.write_text("files\n")
    assert "stale copy" not in describe_undeployed_edit(engine, launcher, launcher.config)


def test_a_missing_stack_is_noted_only_beside_its_files(launcher):
    engine = Mock(services=lambda _: {})
    assert "`vault-bridge deploy`" in describe_undeployed_edit(engine, launcher, launcher.config)
    launcher.config.unlink()
    assert describe_undeployed_edit(engine, launcher, launcher.config) is None
