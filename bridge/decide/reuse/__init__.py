"""Reuses the results of ``decide`` for the secrets that no change has touched.

A *group* is a set of secrets and services that are linked, directly or through others. Say that
`api` uses `db` and `tls`, and that `web` uses `key`. After a write to `db`, only `db`, `tls` and
`api` are decided again. The cached results for `key` and `web` are reused.

A group is decided again in any of these cases:

- One of its objects has changed, or its Vault path, its lease, or its entries in the state config.
- One of its deadlines has come.
- It has an action to carry out, other than a version to mirror or a postponed write.
- It has a backoff, a request, or a hold from Vault's answer, or its tasks may be in a crash loop.
- One of its services is being updated, has a candidate version or lacks tasks, or one of its
  generations is being replaced.

As a precaution, everything is decided anew at intervals, with the next full read of the swarm. The
interval is 1,000 times as long as the last such decision took, but between one and ten minutes. For
example, it is five minutes after a decision of 0.3 s. The swarm is still read each minute, and what
has changed is decided at once. The loop measures the time on its own clock, which in the model
tests stands still during a decision.

A few rules look beyond a group:

- ``max_in_flight``: Waiting services are kept in a queue. Each decision includes the first
  ``max_in_flight + 1`` of them. The last of those must still wait, and so must all behind it. A
  service may wait for another of its group while one behind it goes, as with ``start_with_one``. So
  only the first service of each group counts towards that number.
- a percentage in ``max_in_flight``; ``max_services``: Each service that is counted is decided in
  every cycle.
- a global pause, a window, a node, a setting: After a change, all secrets are decided again.
- many missing paths or leases; an adoption; an update of the bridge's own service; an object that
  is not understood: Everything is decided for as long as it lasts.

The view by version (``observe/swarm/cache.py``) is also recomputed group by group. A reused
condition stays the same object, so the status in Vault rebuilds only the documents of the others.
"""
