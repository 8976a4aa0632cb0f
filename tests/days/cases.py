"""The rows that each stand for one rule."""

from tests.days.rows import Row

CASES = {
    "a precheck keeps a typo from all tasks": "wrong,shared,precheck",
    "so does one that has to wait for its server": "pool,wrong,away-2m,precheck",
    "a refused value is tried again": "accepts-late",
    "a service that is down waits for no precheck": "revoked,unreachable",
    "scaling restarts no proof": "check-30-30-3,leak,scaling,after-10s",
    "another secret waits only for the bake": "check-30-10-10,unhealthy,second-key-revoked",
    "a rollback that is starting acquits nothing": (
        "2-tasks,3-attempts,check-10-5-3,one-probe,wrong"
    ),
    "a leak waits behind no slow rollout": "leak,slow",
    "short lives do not add up": "check-30-30-3,one-probe,wrong,deploys",
    "deploys let a good value be proved": "check-30-10-10,deploys",
    "a restart of the database only restarts the proof": "check-30-30-3,away-15s,after-100s",
    "a slow starter gets its time": "slow-start,deploys,during",
    "an old task ends no tries and no alert": "start-first,check-10-5-3,pool-12m,revoked,away-2m",
    "a restart ends no tries": "revoked,away-2m,forces",
    "the pause stays short": "revoked,away-9m",
    "healthy services wait": "pool,shared,away-9m",
    "nobody waits for a switch that cannot come": "revoked,broken,deploy,after-100s",
    "a broken service takes no place": "check-30-10-10,unhealthy,no-alias,revoked,broken",
    "a repair waits for no rollout": "revoked,slow",
    "nor does one after an exit with 0": "check-30-10-10,exits-0,revoked,slow",
    "nor one whose tasks look healthy in between": "check-10-5-3,one-probe,revoked,slow",
    "a restart is no release": "check-30-30-3,unhealthy,wrong,force,during",
    "a deploy hides no failure": "check-30-10-10,unhealthy,no-alias,wrong,deploys",
    "a start that takes too long is an outage": "check-30-30-3,unhealthy,wrong",
    "scaling down restarts no monitor": "monitor-180s,check-10-5-3,scaling,during",
    "stopped is not at 0": "global,3-attempts,check-10-5-3,one-probe,wrong,force,after-10s",
    "a reboot makes no worker": "slow-start,one-probe,wrong,second-key-revoked,reboot",
    "Swarm's rollback hides no outage": (
        "3-tasks,start-first,3-attempts,check-30-10-10,unhealthy,leak,wrong,broken,away-2m,forces"
    ),
    "a release hides no outage": "rollback,slow-start,unhealthy,revoked,release,forces",
    "a deploy does not make a broken service healthy": (
        "global,rollback,3-attempts,check-30-30-3,one-probe,pool,leak,broken,deploys,during,forces"
    ),
    "all secrets share the retry after a failed release": (
        "3-tasks,start-first,3-attempts,check-10-5-3,pool,role,revoked,second-key-revoked,"
        "release,during"
    ),
    "a lost node hides no outage": "start-first,check-30-30-3,unhealthy,wrong,reboot,after-10s",
    "a rollback hides no outage of a broken service": (
        "3-tasks,3-attempts,slow-start,unhealthy,pool-12m,role,broken,deploy,during"
    ),
    "an outage makes no worker": "check-10-5-3,one-probe,role,wrong,away-9m",
    "nor one of a slow starter": "slow-start,one-probe,role,wrong,away-20m",
    "a restart hides no outage": (
        "monitor-180s,3-attempts,check-30-10-10,one-probe,pool-12m,no-alias,broken,away-20m,"
        "after-10s,forces"
    ),
    "a suspect on which tasks have baked is kept": (
        "rollback,3-attempts,check-30-10-10,unhealthy,leak,revoked,second-key-revoked,away-20m,"
        "after-10s,forces"
    ),
    "no failure passes unseen between tries": (
        "slow-start,one-probe,pool-12m,no-alias,revoked,shared,away-9m,during,forces"
    ),
    "the next generation hides no outage": (
        "global,start-first,slow-start,pool,leak,revoked,broken,bad-release,after-100s,redeploys"
    ),
    "healthy services wait after a bake too": (
        "3-tasks,rollback,slow-start,pool,no-alias,revoked,shared,away-9m,after-100s,redeploys"
    ),
    "a faulty release does not fail its correction": (
        "global,monitor-180s,check-30-10-10,one-probe,no-alias,revoked,shared,bad-release,during,"
        "forces"
    ),
    "a short task history hides no outage": (
        "monitor-180s,check-10-5-3,unhealthy,pool-12m,leak,broken,deploys,after-10s"
    ),
    "nor does a deploy that sends a broken service back": (
        "global,rollback,slow-start,pool-12m,leak,broken,deploys,redeploys"
    ),
    "a paused rollback ends once its tasks stay up": (
        "3-tasks,check-30-30-3,unhealthy,leak,broken,away-9m,after-10s,forces"
    ),
    "two restarts hide no outage": (
        "3-attempts,check-30-10-10,pool-12m,no-alias,revoked,second-key-revoked,away-20m,after-100s"
    ),
    "a suspect's rollback hides no outage": (
        "global,start-first,3-attempts,check-30-10-10,unhealthy,pool,role,revoked,broken,sealed,"
        "after-100s,redeploys"
    ),
    "a switch stops no old task": "start-first,slow-start,deploys,during",
    "the pull of an image makes no start late": "check-10-5-3,slow-pull,during",
    "a stopped old task is no outage": "3-tasks,delay-10s,check-30-10-10,stop,during",
    "not even the only one, while the new task is in time": "start-first,check-30-30-3,stop,during",
    "a certificate waits for its key, and so does its alias": "shared,deploy,after-10s,late-key",
    "a pair stays whole beside a wrong password": "wrong,two-paths",
    "no typo of a burst is Swarm's rollback target": (
        "start-first,check-10-5-3,unhealthy,wrong,burst"
    ),
    "a correction follows its typos without an outage": (
        "start-first,check-10-5-3,unhealthy,pair,typos"
    ),
    "a service that works is not sent back to a version that has just failed": (
        "2-tasks,rollback,check-30-10-10,unhealthy,pool,revoked,second-key,stop,after-10s"
    ),
}

WITH_EXCEPTIONS = {
    "the cure joins an update whose next task is late": (
        "3-tasks,start-first,check-30-10-10,unhealthy,leak,second-key-revoked,force,"
        "after-10s,forces"
    ),
    "two secrets wait for a slow restart, and then share an update": (
        "3-tasks,monitor-180s,3-attempts,slow-start,one-probe,pool,no-alias,second-key,"
        "force,redeploys"
    ),
    "a second secret gets its turn between wrong credentials and deploys": (
        "3-tasks,monitor-180s,slow-start,exits-0,pool-12m,role,wrong,second-key,deploys,"
        "after-10s,forces"
    ),
    "a second secret gets its try after a leak's slow failure": (
        "3-tasks,rollback,3-attempts,check-30-10-10,unhealthy,pool,leak,wrong,second-key,"
        "deploy,after-10s,redeploys"
    ),
    "the cure joins an update that `--force` has stalled": (
        "start-first,check-30-10-10,unhealthy,leak,second-key-revoked,force,during"
    ),
    "a restart during the bake hides no outage": (
        "monitor-180s,check-30-10-10,unhealthy,second-key-revoked,force,after-10s"
    ),
    "a slot that Swarm has given up on is reported": (
        "global,3-attempts,slow-start,one-probe,pool,revoked,shared,away-20m,during,redeploys"
    ),
    "a crash loop waits for no rollout": (
        "global,check-10-5-3,one-probe,revoked,slow,sealed,after-10s,forces"
    ),
    "another secret cuts no proof on the alias short": (
        "global,monitor-180s,check-30-10-10,one-probe,pool-12m,role,wrong,second-key,deploys,"
        "after-100s"
    ),
    "a corrected value hides no outage": (
        "rollback,slow-start,one-probe,pool-12m,no-alias,wrong,second-key,bad-release,forces"
    ),
    "a wait for a place hides no outage": (
        "monitor-180s,slow-start,unhealthy,no-alias,revoked,shared,release,redeploys"
    ),
    "Swarm's rollback makes no broken service look healthy": (
        "global,rollback,3-attempts,check-30-10-10,unhealthy,role,wrong,broken,release,after-100s"
    ),
    "a rollback that blames no version ends no alert": (
        "global,start-first,check-10-5-3,unhealthy,pool-12m,role,revoked,second-key,away-20m"
    ),
    "restarts in quick succession hide no outage": (
        "3-tasks,rollback,3-attempts,check-30-10-10,unhealthy,revoked,shared,deploys,after-100s,forces"
    ),
    "a failed restart holds no new password": (
        "3-tasks,check-30-10-10,pool,revoked,slow,force,during,forces"
    ),
    "a leak's second wrong successor takes no other secret with it": (
        "3-tasks,check-30-10-10,one-probe,pool,leak,wrong,second-key,deploys,after-10s,forces"
    ),
    "`--force` on a task that starts in vain hides no outage": (
        "rollback,slow-start,unhealthy,revoked,second-key-revoked,sealed,forces"
    ),
    "a wait on the alias hides no outage": (
        "3-attempts,slow-start,pool-12m,leak,wrong,broken,deploys,after-10s,forces"
    ),
    "Swarm's slow rollback ends no alert": (
        "start-first,3-attempts,slow-start,unhealthy,pool-12m,role,revoked,second-key-revoked,"
        "away-20m,forces"
    ),
    "a secret in its proof does not keep a suspect from recovering": (
        "rollback,check-30-10-10,role,revoked,second-key,away-2m,after-100s,forces"
    ),
    "a rollback that Swarm undoes keeps no other secret from its try": (
        "rollback,3-attempts,slow-start,unhealthy,pool,revoked,second-key-revoked,after-100s,forces"
    ),
    "the tasks that came through a failed restart count too": (
        "3-tasks,monitor-180s,check-30-30-3,pool,no-alias,revoked,force"
    ),
    "tasks that fail in turn wait behind no slow rollout": (
        "global,rollback,check-10-5-3,one-probe,no-alias,revoked,slow,release,after-100s"
    ),
    "a kill makes no worker": (
        "check-30-30-3,one-probe,pool-12m,wrong,second-key-revoked,kill,forces"
    ),
    "a leak ends although one task never starts": (
        "3-tasks,slow-start,unhealthy,pool-12m,leak,shared,deploys,after-10s"
    ),
    "two suspects on which a service recovers are kept": (
        "start-first,check-30-30-3,no-alias,revoked,second-key-revoked,away-9m,after-100s,redeploys"
    ),
    "`--force` after an exit with 0 hides no outage": (
        "global,monitor-180s,slow-start,exits-0,role,revoked,shared,new-leader,during,forces"
    ),
    "a lost node does not make a global service that is down look scaled to 0": (
        "global,rollback,3-attempts,check-30-10-10,pool,no-alias,revoked,second-key-revoked,reboot,"
        "after-10s,redeploys"
    ),
    "the alert lasts while updates replace tasks that are starting": (
        "start-first,3-attempts,slow-start,exits-0,wrong,second-key-revoked,deploys,after-10s"
    ),
}
"""Rows that may pay a price of ``accepted``, and fare far worse without their rule."""

_BY_RULE = {rule: Row.named(name) for rule, name in (CASES | WITH_EXCEPTIONS).items()}
NAMED = list(_BY_RULE.values())

PRICES = {
    # Each combination of two secrets must fail before the next is tried.
    _BY_RULE["a reboot makes no worker"]: {"no harm": 660},
    _BY_RULE["a kill makes no worker"]: {"no harm": 780, "an end": 360},
    _BY_RULE["a rollback that Swarm undoes keeps no other secret from its try"]: {
        "no harm": 1500,
        "an end": 1200,
    },
    # Three slow starters recover from a long outage in turn.
    _BY_RULE["a slot that Swarm has given up on is reported"]: {"an end": 1800},
}
"""The seconds by which single cases with several faults may miss a promise."""
