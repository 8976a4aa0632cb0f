"""Requests through Vault, with the real cycle on servers in memory."""

from dataclasses import replace

from bridge.model.configuration.window import Window
from bridge.report.vault_status.requests import requests_status
from tests.support.requests import PATH, WITH_REQUESTS
from tests.unit.decide.aliases.stack import Stack

CLOSED = (Window.read("Mon 00:00-00:01", "UTC"),)


class Requested(Stack):
    settings = WITH_REQUESTS

    def request(self, command, **fields):
        return self.vault.put(PATH, {"command": command, **fields})

    def answers(self):
        self.cycle()
        return [(answer.version, answer.result) for answer in self.look().vault_requests.answers]

    def close_windows(self):
        self.desired = replace(self.desired, rollout=replace(self.desired.rollout, windows=CLOSED))

    @property
    def status(self):
        return requests_status(self.look(), configured=True)
