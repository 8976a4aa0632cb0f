"""Deploys an unchanged stack file repeatedly, as SwarmCD or a pipeline does."""

import subprocess
import threading
import time
from contextlib import contextmanager

import yaml


class Deployer:
    """One stack of a lab.

    Attributes:
        failures: The time and the error of each deploy that failed.
    """

    def __init__(self, lab, name, document):
        self._lab, self._name = lab, lab.name(name)
        self._file = lab.folder / f"{name}.yml"
        self._file.write_text(yaml.safe_dump({"version": "3.8", **document}))
        self.count = 0
        self.failures = []

    def deploy(self):
        """Deploy once; return whether that worked."""
        command = ["docker", "stack", "deploy", "--resolve-image", "never", "-c", str(self._file)]
        environ = self._lab.environ(DOCKER_HOST=self._lab.swarm.host)
        result = subprocess.run(
            [*command, self._name], env=environ, capture_output=True, text=True, check=False
        )
        self.count += 1
        if result.returncode:
            self.failures.append((time.time(), result.stderr))
        return not result.returncode

    @contextmanager
    def every(self, seconds):
        """Deploy in the background until the block ends."""
        stopped = threading.Event()

        def repeat():
            while not stopped.wait(seconds):
                self.deploy()

        thread = threading.Thread(target=repeat)
        thread.start()
        try:
            yield
        finally:
            stopped.set()
            thread.join()
