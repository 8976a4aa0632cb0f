"""A Vault that is polled on a clock that the tests move."""

from types import SimpleNamespace

from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import DockerSettings, Settings, VaultSettings
from bridge.observe.vault.watcher import VaultWatcher
from bridge.runtime.clock import Clock
from bridge.sources.kv.source import KvPath
from tests.support.builders import created, desired_of, wanted


def polling_settings(interval=None, at_rest=1.0):
    vault = VaultSettings(address="http://v", auth=TokenFile(""))
    return Settings(
        vault=vault,
        docker=DockerSettings("unix:///d"),
        poll_interval=interval,
        poll_at_rest=at_rest,
    )


class Polled:
    def __init__(self, count, interval=None, at_rest=1.0):
        self.now, self.reads, self.error, self.up = 1000.0, [], None, True
        self.paths = [KvPath("", "kv", f"p{n}/db") for n in range(count)]
        self.versions = dict.fromkeys(self.paths, 1)
        desired = desired_of(secrets=[wanted(f"s{n}", path=p) for n, p in enumerate(self.paths)])
        vault = SimpleNamespace(kv=self, is_up=lambda: self.up)
        clock = Clock(lambda: self.now, lambda: self.now)
        self.watcher = VaultWatcher(
            vault, lambda: vault, desired, polling_settings(interval, at_rest), clock
        )
        self.watcher.read_all_due()

    def metadata(self, path, **_):
        self.reads.append((self.now, path))
        if self.error:
            raise self.error
        return {"created_time": created(1), "current_version": self.versions[path], "versions": {}}

    def run(self, seconds):
        """Let time pass; return the paths that were read."""
        end, before = self.now + seconds, len(self.reads)
        while self.watcher.next_due_at < end:
            self.now = max(self.now, self.watcher.next_due_at)
            self.watcher.read_all_due()
        self.now = end
        return [path for _, path in self.reads[before:]]
