# The second Compose file of `make demo`. It refers to the alias, so it never changes after a rotation.
version: "3.8"

services:
  api:
    secrets:
      - {source: db_password, target: db_password, uid: "1000", gid: "1000", mode: 0400}
  worker:
    secrets: [db_password]

secrets:
  db_password: {external: true, name: "${DEMO_SECRET:?}"}
