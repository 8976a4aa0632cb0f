"""`make install` recognises Docker's snap. A script stands in for its `docker`."""

import os
import subprocess

import pytest

from tests.support.lab import ROOT


@pytest.mark.parametrize(
    ("data_root", "is_snap"),
    [("/var/snap/docker/common/var-lib-docker", True), ("/var/lib/docker", False)],
)
def test_the_snap_is_refused_before_the_image_is_built(tmp_path, data_root, is_snap):
    (tmp_path / "docker").write_text(f"#!/bin/sh\necho {data_root}\n")
    (tmp_path / "docker").chmod(0o755)
    environ = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    check = ["sh", "image/install.sh", "--check"]
    result = subprocess.run(
        check, cwd=ROOT, env=environ, capture_output=True, text=True, check=False
    )
    assert ("docker.io or docker-ce" in result.stderr) == is_snap
    assert result.returncode == 2 or not is_snap

    commands = subprocess.check_output(["make", "-n", "install"], cwd=ROOT, text=True)
    assert commands.index(" ".join(check)) < commands.index("image/build.sh")
