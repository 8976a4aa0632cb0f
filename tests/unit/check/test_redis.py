"""``check`` recognises a Redis server, which may share its only password with its clients."""

import pytest

from bridge.check.redis import looks_like_redis

PASSWORD = "REDIS_PASSWORD_FILE=/run/secrets/pw"


@pytest.mark.parametrize(
    ("container", "is_redis"),
    [
        ({"Image": "redis:7-alpine"}, True),
        ({"Image": "valkey/valkey"}, True),
        ({"Image": "own", "Args": ["sh", "-c", "serve --requirepass $(cat pw)"]}, True),
        ({"Image": "own", "Env": [PASSWORD]}, True),
        ({"Image": "own", "Env": [PASSWORD, "REDIS_HOST=redis-server"]}, False),
        ({"Image": "own", "Env": [PASSWORD, "REDIS_HOST=cache"], "Mounts": [{}]}, True),
        ({"Image": "redis_exporter"}, False),
        ({}, False),
    ],
)
def test_a_redis_server_is_told_from_its_clients(container, is_redis):
    assert looks_like_redis({"TaskTemplate": {"ContainerSpec": container}}, None) == is_redis
