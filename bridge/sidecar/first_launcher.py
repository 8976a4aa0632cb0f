"""Prints the launcher for a folder and an image. install.sh needs it before `init` can run."""

import sys
from pathlib import Path

from bridge.sidecar.launcher import Launcher

if __name__ == "__main__":
    folder, image = sys.argv[1:]
    launcher = Launcher(Path(folder, "bridge.yaml"), Path(folder, "bridge.yml"), "bridge", image)
    sys.stdout.write(launcher.text())
