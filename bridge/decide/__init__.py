"""Pure decision rules; ``cycle.decide`` combines their results into one plan.

Several predicates ask whether a service is failing. They need different evidence, because a wrong
answer costs more in some places than in others. The table uses these words:

- A *slot* is one replica, or one node of a global service.
- A *crash* is a task that started and then failed, or a server's task that exited with 0.
- A *failed run* is a crash, or a repeated exit with 0 in a service whose tasks used to stay up.
- A *failure* is a failed run, a task that could not start, or a task with an unknown outcome.

predicate                           evidence               time window     consequence

-- Reporting: no version is blamed ---------------------------------------------------------------
TaskHistory.failure_loop_to_report  Two failures in one    last 10 min,    Reported as unhealthy.
                                    slot, on the secrets   since the       A missing file, or a
                                    now in the spec.       latest update   retired version that an
                                                                           operator chose, then
                                                                           counts as damage until
                                                                           all tasks stay up. A
                                                                           loop just before an
                                                                           update can excuse its
                                                                           version.

TaskHistory.suspected_crash_loop    One crash of a         60 s from that  Only reported.
                                    restarted task, in a   task's
                                    history too short to   creation
                                    show more.

hidden_crash_loop_expiry            Two restarts in one    at most 10 min  Only reported.
                                    slot that Swarm has
                                    forgotten, kept in a
                                    label.

-- Blaming: only crashes count -------------------------------------------------------------------
TaskHistory.blames_version          Two crashes on the     since a given   A candidate whose first
                                    version in one slot.   time; two       tasks crash after a
                                    Or one crash, if       crashes must    scale-up becomes a
                                    tasks are missing and  be in the last  suspect.
                                    no task replaces it.   10 min

crashes_after_rollout               ``blames_version``,    since the       The version does not
                                    once the service's     rollout, and    become good.
                                    rollout has finished.  the latest
                                                           finished
                                                           update

crashes_after_rollout_or_deploy     As above, or           as above;       A candidate from a
                                    ``blames_version`` if  after a         deploy becomes a
                                    a deploy brought the   deploy, since   suspect. A good leased
                                    version, unless it is  the latest      credential is replaced.
                                    a static role's        finished
                                    password.              update

is_stalled_by_crashes               The predicate above    as above        The next credential no
                                    for any service,                       longer waits for this
                                    while no older                         version to become good.
                                    version is in use or
                                    a rollback target.

-- Delaying success: other failures count too ----------------------------------------------------
has_failures_delaying_success       A failure on the       last 60 s; the  If a credential that
                                    version, in a slot     two failures    was issued for crashes
                                    with two failures on   in the last 10  did not help, the next
                                    any versions.          min             one waits longer.

must_delay_success                  As above, or a young   as above; a     Delays confirmation,
                                    task whose             task is young   `wait`, and new
                                    predecessors Swarm     for 60 s        ``unused`` labels.
                                    may have forgotten.

has_recent_failures                 One failure on the     last 10 min     No older value counts
                                    version that no other                  as unused.
                                    secret's version
                                    explains.

-- Ordering and holding updates ------------------------------------------------------------------
TaskHistory.is_down                 No task runs, and a    now             Reported. The service's
                                    slot has not                           update does not wait
                                    recovered from a                       for ``max_in_flight``.
                                    failed run, or Swarm                   Even an old verdict
                                    has given up.                          can be withdrawn.

TaskHistory.fails_in_every_slot     No task stays up,      Swarm's whole   The service's update is
                                    each slot has two      task history    queued as a repair.
                                    failed runs, and one
                                    has just failed.

fails_on_new_and_previous_version   Labels show that the   until the       Healthy services do not
                                    service was up before  service has     get the version. If it
                                    the version, and       stayed up       has baked elsewhere, a
                                    fails with and                         single failing service
                                    without it.                            holds it for at most 30
                                                                           min.
"""
