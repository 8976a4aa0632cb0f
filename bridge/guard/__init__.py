"""The guard: it alone has the engine's socket, and lets a bridge change only its own secrets.

It forwards nothing. It reads a few fields of a request, judges them by the configuration and by
what the engine has, and writes a request of its own. It keeps no state and has no access to Vault.

    process.py     the start, the signals and the reload
    names.py       the part of the configuration that the guard gets
    server.py      the socket's file, the limits of a request, and the log
    calls.py       one method for each call of the bridge
    requests.py    the fields that are read from a body
    rules.py       the rules for Docker secrets, configs and services
    shown.py       the fields that an answer shows
    write_log.py   the log of allowed writes
    engine.py      the connection to the engine
    refusals.py    the names of the rules

The rule for a service's references is ``bridge.model.swarm.allowed``, which ``decide`` obeys too.

In the stack, the guard's service is called ``proxy``. It needs no health check, since its socket
passes from task to task.
"""
