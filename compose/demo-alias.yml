# The second file of `make demo`'s stack. It names the alias, and is the same at every deploy.
version: "3.8"

services:
  api:
    secrets:
      - {source: db_password, target: db_password, uid: "1000", gid: "1000", mode: 0400}
  worker:
    secrets: [db_password]

secrets:
  db_password: {external: true, name: "${DEMO_SECRET:?}"}
