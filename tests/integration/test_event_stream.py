"""Events reach the bridge at once through a proxy that does not chunk the stream."""

import queue
import threading
import time
from contextlib import closing

from bridge.config import load
from bridge.servers.swarm import Swarm


def test_a_single_event_is_not_held_back_until_more_follow(lab):
    lab.secret("db", {})
    lab.through_proxies()
    settings = load(str(lab.write_config()), {}).settings.docker
    with closing(Swarm(settings)) as listener:
        events, received = listener.events(), queue.Queue()
        assert next(events) == {}
        time.sleep(1)  # the engine subscribes only after it has sent the head, and says nothing
        threading.Thread(target=lambda: received.put(next(events)), daemon=True).start()
        lab.swarm.create_secret(lab.name("one"), b"x")
        assert received.get(timeout=15)["Type"]
