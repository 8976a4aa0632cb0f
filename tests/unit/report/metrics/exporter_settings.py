"""The settings of an exporter under test."""

from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import DockerSettings, Settings, VaultSettings

SETTINGS = Settings(
    vault=VaultSettings(address="http://v", auth=TokenFile("t")),
    docker=DockerSettings("unix:///d"),
    poll_interval=10.0,
)
