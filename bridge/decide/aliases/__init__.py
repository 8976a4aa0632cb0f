"""The names that stack files use: switching aliases, and deploys that name a retired version.

The switch comes before the version is good where only a deploy can start the tasks that would prove
it. That holds for the first version, for a file that only jobs or stopped services take, and for a
proof or a slow start that deploys keep cutting short. Such tasks often start together with their
database, so their crash loop only makes the version a suspect.

A rotation must end even if deploys keep coming.

- A deploy is no evidence against the version. Two tasks that fail between deploys lead to a
  verdict.
- A service that has proved the version stays on the alias while the others try it, unless their
  tasks fail or cannot start.
- All services also leave the alias together once its credential has ended. Leaving it obeys pauses
  and windows.
"""
