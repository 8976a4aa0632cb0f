"""Switch aliases, and report deploys whose stack file names a retired version.

An alias is normally switched once the new version is good. It is switched earlier if only a deploy
can start the tasks that would prove the version. That applies to a secret's first version, to a
file that only jobs or stopped services take, and to a proof or a slow start that deploys keep
interrupting. Those tasks often start together with their database, so their crash loop only makes
the version a suspect.

Each deploy moves its services back to the alias. A rotation must finish even if deploys keep
coming:

- A deploy that interrupts a rollout does not count against the version. Two tasks that fail between
  deploys do lead to a verdict.
- A service that has proved the version stays on the alias while the other services try the version,
  unless their tasks fail or cannot start.
- Once the alias's credential has expired or been revoked, all services leave the alias together.
  Those updates obey pauses and windows.
"""
